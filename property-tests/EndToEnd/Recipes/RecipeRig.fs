/// An operator who types the commands of the operations pages, and the clients that run meanwhile.
module Tansu.PropertyTests.EndToEnd.RecipeRig

open System
open System.Collections.Concurrent
open System.IO
open System.Text.RegularExpressions
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

/// A block of shell commands, without comments.
type Recipe = { page: string; heading: string; lines: string list }

let private folder = Path.Combine(Machine.repository, "docs/operations")

/// The blocks of these pages.
let recipesIn (files: string seq) = [
    for file in files do
        let text = File.ReadAllText file

        for block in Regex.Matches(text, "```sh\n(.*?)\n *```", RegexOptions.Singleline) do
            {
                page = Path.GetFileName file
                heading = (Seq.last (Regex.Matches(text[.. block.Index], "(?m)^#+ (.*)"))).Groups[1].Value
                lines = [
                    for line in block.Groups[1].Value.Split '\n' -> Regex.Replace(line, " +#.*", "").Trim()
                ]
            }
]

/// The blocks of the operations pages.
let recipes () =
    recipesIn (Array.sort (Directory.GetFiles(folder, "*.md")))

/// The lines of a block, or all as one step if they share a variable.
let stepsOf (recipe: Recipe) =
    let script = String.concat "\n" recipe.lines
    if script.Contains "=$(" then [ script ] else recipe.lines

let linesOf (heading: string) =
    match recipes () |> List.filter (fun recipe -> recipe.heading = heading) with
    | [] -> failtest $"no page has commands under {heading}"
    | found -> List.collect _.lines found

/// The first command in the text of a page that begins with these words.
let quoted (page: string) (start: string) =
    let text = File.ReadAllText(Path.Combine(folder, page))
    let found = Regex.Match(text, $"`({start}[^`]*)`")
    Expect.isTrue found.Success $"{page} has {start}"
    found.Groups[1].Value

/// A producer of numbers and a group member, with librdkafka's defaults. The member creates a missing topic, which is
/// the default of the Java client.
type Traffic(bootstrap: string, topic: string, group: string, ?startsPaused: bool, ?login: (string * string) list) =
    let settings () =
        Collections.Generic.Dictionary(dict (defaultArg login []))

    let acknowledged, consumed = ConcurrentQueue<int>(), ConcurrentQueue<int>()
    let said = ConcurrentQueue<string>()
    let stop = new CancellationTokenSource()
    let mutable sent = 0
    let mutable isPaused = defaultArg startsPaused false

    let producer =
        ProducerBuilder<Null, string>(ProducerConfig(settings (), BootstrapServers = bootstrap))
            .SetLogHandler(fun _ line -> said.Enqueue line.Message)
            .Build()

    let consumer =
        ConsumerBuilder<Ignore, string>(
            ConsumerConfig(settings (), BootstrapServers = bootstrap, GroupId = group, AllowAutoCreateTopics = true)
        )
            .SetLogHandler(fun _ line -> said.Enqueue line.Message)
            .Build()

    let delivered (report: DeliveryReport<Null, string>) =
        if report.Error.IsError then
            said.Enqueue report.Error.Reason
        else
            acknowledged.Enqueue(int report.Message.Value)

    let produce () =
        Thread.Sleep 50

        lock producer (fun () ->
            if not isPaused then
                sent <- sent + 1
                producer.Produce(topic, Message<Null, string>(Value = string sent), delivered))

    let consume () =
        match consumer.Consume 100 with
        | null -> ()
        | record -> consumed.Enqueue(int record.Message.Value)

    let repeat (step: unit -> unit) =
        let run () =
            while not stop.IsCancellationRequested do
                try
                    step ()
                with :? KafkaException as error ->
                    said.Enqueue error.Message

        Tasks.Task.Factory.StartNew(run, Tasks.TaskCreationOptions.LongRunning)

    do consumer.Subscribe topic
    let running = [ repeat produce; repeat consume ]

    member _.Acknowledged = set acknowledged
    member _.Consumed = set consumed

    member _.HasFetched =
        consumer.Assignment
        |> Seq.exists (fun partition -> not (consumer.GetWatermarkOffsets partition).High.IsSpecial)

    /// Lets the producer idle, once all its records are acknowledged.
    member _.Pause() =
        lock producer (fun () -> isPaused <- true)
        Expect.equal (producer.Flush patience) 0 "records in flight"

    /// Waits until the member gets a record that the producer sends from now on.
    member _.ExpectFlow(after: string) =
        let last = sent
        isPaused <- false

        askUntil (2.0 * patience) (fun () -> Seq.exists ((<) last) consumed) id (fun _ ->
            $"no records flow after '{after}'. The clients said:\n{String.Join('\n', said)}")
        |> ignore

    /// Stops both clients, and takes the member out of its group.
    member _.Leave() =
        stop.Cancel()
        running |> List.iter _.Wait()
        consumer.Close()

    interface IDisposable with
        member _.Dispose() =
            stop.Cancel()
            running |> List.iter _.Wait()
            producer.Dispose()
            consumer.Dispose()
            stop.Dispose()

/// The numbers that a `Traffic` has stored in a topic. librdkafka reports no end of a partition that keeps growing.
let numbersIn (broker: FlaggedBroker) (topic: string) =
    let arguments = [ "cat"; "consume"; topic; "-b"; broker.Process.Bootstrap ]
    use scratch = new Scratch()
    let ended = (run scratch.Path [] arguments).Result
    Expect.equal ended.exitCode 0 ended.error
    Regex.Matches(ended.output, @"\d+") |> Seq.map (_.Value >> int) |> set

/// `security` has the variables of brokers that require TLS and SASL.
type Operator(scene: Scene, ?security: (string * string) list) =
    let scheme = if security.IsSome then "sasl+tls" else "tcp"
    let address = $"127.0.0.1:{Machine.freePort ()}"
    let mutable broker: FlaggedBroker option = None
    let mutable other: FlaggedBroker option = None

    /// The address of the clients' broker, which stays the same across restarts.
    member _.Address = address

    /// The clients' broker: that of the last line that ended with `&`.
    member _.Broker = broker.Value

    /// The last broker that was started beside it.
    member _.Other = other.Value

    /// The variables with which commands log in.
    member val Login: (string * string) list = [] with get, set

    /// Runs a line in a shell, or starts its broker. Returns the output.
    member this.Type(line: string) =
        let line =
            Regex.Replace(line, @"/srv/tansu|/var/lib/tansu|(?<= )\.(?=/)", scene.Path).Replace("s3://", "s3://test/")

        if line.EndsWith " &" then
            let flags = line["tansu ".Length .. line.Length - 3]
            broker <- Some(scene.Start($"{flags} --listener-url {scheme}://{address}", ?variables = security))
            ""
        elif line.StartsWith "tansu --" then
            other <- Some(scene.Start(line.Substring "tansu ".Length, ?variables = security))
            ""
        else
            let variables =
                [ "BOOTSTRAP_SERVER", address ]
                @ this.Login
                @ Map.toList (S3Server.environment (scene.Mock.Endpoint 0))

            let script = "program=(\"$@\"); tansu() { \"${program[@]}\" \"$@\"; }; " + line

            let ended =
                (runBy [ "bash"; "-ec"; script; "bash" ] scene.Path variables tansu).Result

            Expect.equal ended.exitCode 0 $"{line}: {ended.output}{ended.error}"
            ended.output

    member this.Follow(heading: string) =
        String.Join("", List.map this.Type (linesOf heading))

    member this.CrashAfter(value: string) =
        send this.Broker [ value ]
        awaitStandby this.Broker
        this.Broker.Process.Kill()
