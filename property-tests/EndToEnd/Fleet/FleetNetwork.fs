/// Brokers in network namespaces of their own, around a bridge with the store and the clients. The process that uses
/// this module has a namespace of its own too, so the machine's network stays as it is.
module Tansu.PropertyTests.EndToEnd.FleetNetwork

open System
open System.Diagnostics
open System.IO
open System.Net
open System.Threading
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock

/// The address of the clients and the resolver.
let hub = "10.0.0.1"

/// The store listens at two addresses, so that it can move.
let storeAddress, secondStoreAddress = "10.0.0.2", "10.0.0.3"

let execute (command: string list) =
    let ended = (runBy command "/" [] []).Result

    if ended.exitCode <> 0 then
        failwith $"{String.Join(' ', command)} has failed: {ended.error}"

let private ip (arguments: string) =
    "ip" :: List.ofArray (arguments.Split ' ')

let private namespaceOf (processId: int) =
    FileInfo($"/proc/{processId}/ns/net").LinkTarget

/// Drops the arriving packets that match a rule of nftables, and adds the command that undoes this.
let private drop (enter: string list) (repairs: ResizeArray<string list>) (rule: string) =
    let chain = "add chain ip faults input { type filter hook input priority 0; }"

    execute (
        enter
        @ [ "nft"; $"add table ip faults; {chain}; add rule ip faults input {rule} drop" ]
    )

    repairs.Add(enter @ [ "nft"; "flush table ip faults" ])

/// Runs a command of the tests in new namespaces. Its brokers and clients end when it ends.
let runIsolated (options: string list) (command: string list) =
    task {
        Machine.need "iproute2"

        let arguments =
            options
            @ List.ofArray ("--net --pid --mount-proc --fork --kill-child dotnet".Split ' ')
            @ Machine.runner :: command

        let start = ProcessStartInfo("unshare", arguments, RedirectStandardOutput = true)
        start.Environment["PATH"] <- start.Environment["PATH"] + ":/usr/sbin"
        use running = Process.Start start

        try
            let! said = running.StandardOutput.ReadToEndAsync().WaitAsync(patience * 8.0)
            do! running.WaitForExitAsync()
            Expecto.Expect.equal running.ExitCode 0 said
        finally
            running.Kill()
    }

/// Makes the bridge in this process' namespace.
let prepareNetwork () =
    // Refuse to change a network that is in use.
    if File.ReadAllLines "/proc/net/route" |> Array.length > 1 then
        failwith "the fleet needs a new network namespace"

    execute (ip "link set lo up")
    execute (ip "link add name hub address 02:00:00:00:00:02 up type bridge")

    for address in [ hub; storeAddress; secondStoreAddress ] do
        execute (ip $"address add {address}/24 dev hub")

/// Broker in a namespace, which ends with this process at the latest.
type Member(number: int, directory: string, environment: (string * string) list) =
    let address = $"10.0.0.{10 + number}"

    let holder =
        Process.Start(ProcessStartInfo("unshare", "--net cat", RedirectStandardInput = true))

    let enter = [ "nsenter"; $"--net=/proc/{holder.Id}/ns/net" ]
    let inside arguments = execute (enter @ ip arguments)
    let repairs = ResizeArray<string list>()

    do
        while namespaceOf holder.Id = namespaceOf Environment.ProcessId do
            Thread.Sleep 5

        execute (ip $"link add name port{number} up master hub type veth peer name eth0 netns {holder.Id}")
        inside $"address add {address}/24 dev eth0"
        inside "link set eth0 up"
        inside "link set lo up"

    let start () =
        let arguments = [
            "--listener-url"
            $"tcp://{address}:9092"
            "--advertised-listener-url"
            $"tcp://{address}:9092"
            "--metrics-listener-url"
            $"tcp://{address}:9100"
            "--link-url"
            $"tcp://{address}:9096"
            "--node-lease-ms"
            "2000"
        ]

        RealBroker.Start(directory, arguments, environment, enter @ tansu)

    let mutable broker = start ()

    member _.Address = address
    member _.Broker = broker

    /// Returns the sum of the broker's samples that begin with this text.
    member _.Metric(beginning: string) =
        use http = new Http.HttpClient(new Http.SocketsHttpHandler(UseProxy = false))

        http.GetStringAsync($"http://{address}:9100/metrics").Result.Split '\n'
        |> Array.filter (fun line -> line.StartsWith(beginning, StringComparison.Ordinal))
        |> Array.sumBy (fun line -> float (line.Substring(line.LastIndexOf ' ' + 1)))

    /// Starts the broker again after it was killed.
    member _.Restart() =
        (broker :> IDisposable).Dispose()
        broker <- start ()

    /// Loses this broker's packets to the other one without an error. Packets in the other direction still arrive.
    member _.LosePacketsTo(other: Member) =
        inside $"neighbour replace {other.Address} lladdr 02:00:00:00:00:01 nud permanent dev eth0"
        repairs.Add(enter @ ip $"neighbour delete {other.Address} dev eth0")

    /// Blocks this broker's connections to the other one's port for links. The other one can still connect.
    member _.BlockConnectionsTo(other: Member) =
        let rule = $"to {other.Address} ipproto 6 dport 9096 blackhole"
        inside $"rule add {rule}"
        repairs.Add(enter @ ip $"rule delete {rule}")

    /// Loses the packets to this broker that match a rule of nftables.
    member _.Drop(rule: string) = drop enter repairs rule

    /// Lets all packets pass again.
    member _.Repair() =
        Seq.iter execute repairs
        repairs.Clear()

    interface IDisposable with
        member _.Dispose() =
            (broker :> IDisposable).Dispose()
            holder.Kill()
            holder.Dispose()

type StoreKind =
    /// An S3 mock.
    | Bucket
    /// PostgreSQL.
    | Database

/// Brokers with one shard, which reach their store at `storeHost`. Call `prepareNetwork` first.
type Fleet(count: int, store: StoreKind, storeHost: string) =
    let scratch = new Scratch()
    let mock = new S3Mock({ ordinary with delay = TimeSpan.FromMilliseconds 15.0 })
    let repairs = ResizeArray<string list>()

    let server =
        match store with
        | Bucket -> Uri(mock.Endpoint 0)
        | Database -> Uri(snd (PostgresServer.Server.Start().NewOwnedDatabase().Result))

    let relay = new Relay.Relay(server.Port, IPAddress.Any)
    do relay.Open(fun () -> false)

    let environment =
        match store with
        | Bucket ->
            ("STORAGE_ENGINE", "s3://test/fleet")
            :: ("AWS_ALLOW_HTTP", "true")
            :: Map.toList (S3Server.environment $"http://{storeHost}:{relay.Port}")
        | Database -> [
            "STORAGE_ENGINE", $"postgres://{server.UserInfo}@{storeHost}:{relay.Port}{server.AbsolutePath}"
          ]

    let members =
        List.init count (fun number -> new Member(number, scratch.Path, environment))

    member _.Members = members

    member _.Bootstrap =
        String.Join(",", members |> List.map (fun one -> $"{one.Address}:9092"))

    /// Loses the packets to the store, the resolver and the clients that match a rule of nftables.
    member _.Drop(rule: string) = drop [] repairs rule

    /// Lets the open connections to the store fall silent.
    member _.ForgetStoreConnections() = relay.DropConnections()

    /// Lets all packets pass again.
    member _.Repair() =
        Seq.iter execute repairs
        repairs.Clear()
        members |> List.iter _.Repair()

    member _.Log = String.Join("\n--\n", members |> List.map _.Broker.Log)

    interface IDisposable with
        member _.Dispose() =
            for one in members do
                (one :> IDisposable).Dispose()

            for part in [ relay :> IDisposable; mock; scratch ] do
                part.Dispose()
