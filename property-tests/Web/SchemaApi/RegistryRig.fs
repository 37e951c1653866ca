/// Sends requests of Confluent's REST API to a broker in this process, without a socket.
module Tansu.PropertyTests.Handlers.RegistryRig

open System
open System.Net
open System.Text
open System.Text.Json.Nodes
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Web.SchemaApi
open Tansu.PropertyTests.Handlers.Desk

let wait (work: Threading.Tasks.Task<'value>) =
    work.WaitAsync(patience * 3.0).GetAwaiter().GetResult()

/// Makes a JSON string.
let quoted (text: string) = JsonValue.Create(text).ToJsonString()

/// Makes the body for a schema, with further fields. Single quotes in both stand for double ones.
let bodyWith (fields: string) (schema: string) =
    let further = if fields = "" then "" else "," + fields.Replace('\'', '"')
    "{\"schema\":" + quoted (schema.Replace('\'', '"')) + further + "}"

let body = bodyWith ""

/// Makes an Avro record. A field whose name ends with a question mark has a default.
let record (fields: string list) =
    let field (name: string) =
        if name.EndsWith '?' then
            "{'name':'" + name.TrimEnd '?' + "','type':'int','default':0}"
        else
            "{'name':'" + name + "','type':'int'}"

    "{'type':'record','name':'R','fields':["
    + String.Join(",", List.map field fields)
    + "]}"

/// A broker's registry, as one user sees it.
type Api(desk: Desk) =
    member _.Desk = desk
    member _.Schemas = desk.Broker.Cluster.Schemas

    /// Sends a request such as `GET /subjects`. Returns the status and the body.
    member _.Send(line: string, sent: string) =
        let parts = line.Split([| ' '; '?' |], 3)
        let sender: Tansu.Domain.Requester = { Principal = desk.Principal; Address = IPAddress.Loopback }
        let query = if parts.Length > 2 then parts[2] else ""

        let call =
            RegistryCall(parts[0], parts[1], query, Encoding.UTF8.GetBytes sent, sender)

        let answer = wait (Tansu.Web.WebWiring.RegistryApiOf(desk.Broker).AnswerAsync call)
        answer.Status, Encoding.UTF8.GetString answer.Body

    /// Sends a request that must succeed.
    member this.Ok(line: string, ?sent: string) : JsonNode =
        let status, text = this.Send(line, defaultArg sent "")
        Expect.equal status 200 $"{line}: {text}"
        JsonNode.Parse text

    /// Checks the whole answer to a request. Single quotes stand for double ones.
    member this.Is(line: string, expected: string, ?sent: string) =
        let status, text = this.Send(line, (defaultArg sent "").Replace('\'', '"'))
        Expect.equal (status, text) (200, expected.Replace('\'', '"')) line

    /// Checks that a request fails with this code, and with no other field than the message. Returns the message.
    member this.Message(line: string, code: int, ?sent: string) =
        let status, text = this.Send(line, (defaultArg sent "").Replace('\'', '"'))
        Expect.equal status (if code < 1000 then code else code / 100) $"{line}: {text}"
        let error = JsonNode.Parse(text).AsObject()
        Expect.equal [ for field in error -> field.Key ] [ "error_code"; "message" ] "the fields"
        Expect.equal (error["error_code"].GetValue<int>()) code $"{line}: {text}"
        string error["message"]

    member this.Fails(line: string, code: int, ?sent: string) =
        this.Message(line, code, ?sent = sent) |> ignore

    /// Registers a schema. Returns its id and its version.
    member this.Add(subject: string, sent: string) =
        let answer = this.Ok($"POST /subjects/{subject}/versions", sent)
        answer["id"].GetValue<int>(), answer["version"].GetValue<int>()

    member this.Adds(subject: string, sent: string, id: int, version: int) =
        Expect.equal (this.Add(subject, sent)) (id, version) $"id and version of {sent}"

    member this.Level(scope: string, level: string) =
        let config = "{'compatibility':'" + level + "'}"
        this.Is($"PUT /config/{scope}", config, config)

    member this.Mode(scope: string, mode: string) =
        let sent = "{'mode':'" + mode + "'}"
        this.Is($"PUT /mode/{scope}", sent, sent)

    interface IDisposable with
        member _.Dispose() =
            (desk :> IAsyncDisposable).DisposeAsync().AsTask().Wait()

let optionsOf (port: int) =
    ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = port)

let openOn (store: IStore) (options: ClusterOptions) =
    new Api(wait (Desk.Open(store = store, options = options)))

let join (space: MemorySpace) (port: int) =
    openOn (new MemoryStore(space, StoreOptions.Default)) (optionsOf port)

let apiTest name (test: Api -> unit) =
    testCase name (fun () ->
        use api = join (MemorySpace()) 9092
        test api)
