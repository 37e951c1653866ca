/// A broker in this process with a calendar, and the tool as its client.
module Tansu.PropertyTests.CommandLine.DeskSite

open System
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.Client
open Tansu.Codec
open Tansu.CommandLine
open Tansu.Engine
open Tansu.Tool
open Tansu.Tool.Admin
open Tansu.Tool.Terminal
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.Handlers.Desk

let wait (pending: Task<'Value>) = pending.GetAwaiter().GetResult()

type private Eager() =
    inherit Tuning()
    override _.Archive limits = { limits with MinBytes = 1L; MinGroupBytes = 1L }

/// `messageBytes` is the broker's memory for one request or response. `User:root` may do everything.
type internal Site(messageBytes: int64) =
    let space, clock = MemorySpace(), Calendar DateTimeOffset.UtcNow
    let mutable refusals = 0

    let start () =
        let options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092,
                ShardCount = 2,
                TimeProvider = clock,
                Tuning = Eager()
            )

        let desk =
            Desk.Open(
                BrokerSettings(MessageMemoryBytes = messageBytes),
                clock,
                new MemoryStore(space, StoreOptions.Default),
                options,
                acls = AclSettings(SuperUsers = Set.singleton "User:root")
            )
            |> wait

        desk.Principal <- "User:root"
        desk

    let mutable desk = start ()

    let close () =
        (desk :> IAsyncDisposable).DisposeAsync().AsTask().Wait()

    let exchange (user: string) (request: byte[]) =
        task {
            let connection = desk.Connect()
            connection.Principal <- user

            try
                let! (reply: byte[]) = connection.Send request
                let frame = new ReplyFrame(reply.Length)
                ReadOnlyMemory(reply).CopyTo frame.Bytes
                return frame
            with :? CloseConnectionException as refusal ->
                // A broker closes the connection of a message above its limit.
                refusals <- refusals + 1
                return raise (KafkaClientException(refusal.Message, true, EndOfStreamException()))
        }

    member _.Desk = desk
    member _.NowMs = clock.NowMs

    /// The number of requests and responses that were above the broker's limit.
    member _.Refusals = refusals

    member _.Pass(time: TimeSpan) =
        clock.Pass(int64 time.TotalMilliseconds)

    /// Runs maintenance, which merges records and archives idle clients.
    member _.Maintain() =
        let tick = Tansu.Domain.RemoveTopics [| Tansu.Domain.TopicId(Guid.NewGuid()) |]

        for shard in desk.Broker.Cluster.Shards do
            wait (shard.Replica.SubmitAsync(tick, Tansu.Log.Payload.None, patience))
            |> ignore

        desk.Broker.Cluster.HousekeepAsync().Wait()

    /// Restarts the broker, so that only stored facts are left.
    member _.Restart() =
        close ()
        desk <- start ()

    member _.ClientOf(user: string) =
        KafkaClient(
            ClientOptions(
                BootstrapServers = [| BrokerAddress("localhost", 9092) |],
                Backoff = TimeSpan.FromMilliseconds 1.0,
                InProcess =
                    Func<BrokerAddress, KafkaWriter, CancellationToken, Task<ReplyFrame>>(fun _ request _ ->
                        exchange user (request.ToArray()))
            )
        )

    /// Runs a command line as a script would.
    member this.RunAs(user: string, line: string) : Ran =
        match parse (List.ofArray (line.Split ' ')) with
        | UseCluster(settings, asked) ->
            use output = new StringWriter()
            use error = new StringWriter()
            let answer = CommandOutput(output, error, settings.Json)
            let confirmation = Confirmation(settings.Consent, null, answer, error)
            let client, none = this.ClientOf user, CancellationToken.None

            let plan =
                Func<ClientTask, _>(fun exact -> Consequences(client, none).OfAsync exact)

            if not (wait (PatternDeletion(client, answer, confirmation, plan).TryRunAsync(asked, none))) then
                ClusterCommand.RunAsync(client, asked, answer, none).GetAwaiter().GetResult()

            { ExitCode = (if answer.HasFailed then 1 else 0); Output = string output; Error = string error }
        | other -> failtest $"{other}"

    member this.Run(line: string) : Ran = this.RunAs("User:root", line)

    /// Runs a command line that must succeed. Returns its JSON.
    member this.Json(line: string) : Text.Json.JsonElement =
        let ran = this.Run $"{line} --json"
        Expect.equal ran.ExitCode 0 ran.Error
        json ran.Output

    member this.Must(line: string) = this.Json line |> ignore

    interface IDisposable with
        member _.Dispose() = close ()

/// Lists a text of each object in an array.
let column (array: string) (property: string) document = [
    for item in (at array document).EnumerateArray() -> text property item
]
