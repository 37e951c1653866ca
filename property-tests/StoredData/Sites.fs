/// Writes and observes a site: a cluster with every feature of level 2, with its data store, lake, fork and backup.
module Tansu.PropertyTests.StoredData.Sites

open System
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.FeatureActs
open Tansu.PropertyTests.StoredData.Observing
open Tansu.PropertyTests.StoredData.TopicActs

/// Returns the URL of a site's part, such as `fork`.
let part (name: string) =
    $"""file://{fixedFolder "site"}/{name}"""

/// Returns the flags of a broker on the site's store, fork or backup, but for its addresses.
let flagsOf (store: string) = [
    "--storage-engine"
    part store
    if store = "store" then
        yield! [ "--data-store"; part "data"; "--lake-url"; part "lake" ]
]

let private copyTo (program: Program) (command: string) (target: string) (more: string list) =
    task {
        let! ran =
            program.Run(
                [ command; part "store"; part target; "--data-store"; part "data"; "--yes" ]
                @ more
            )

        Expect.equal ran.exitCode 0 ran.error
    }

/// Writes the site. Returns the time at which its broker was killed, in milliseconds since 1970.
let play (program: Program) =
    task {
        let registryPort = Machine.freePort ()

        let start (intervalMs: int) =
            SecurityActs.startSecured program (Machine.freePort ()) [
                yield! flagsOf "store" @ featureFlags registryPort
                "--compaction-interval"
                string intervalMs
            ]

        use real = start 200
        let ports = { Bootstrap = real.Bootstrap; RegistryPort = registryPort }
        do! SecurityActs.secure real "anna"
        do! useFeatures real ports "anna"
        do! copyTo program "fork" "fork" [ "--keep"; "366d" ]
        do! copyTo program "restore" "backup" []
        use client = new DistantBroker(real.Bootstrap)

        // Passes over every shard save snapshots with all of this, and add the fork to the audit trail.
        for _ in 1..3 do
            let before = passes "" real

            for partition in 0..5 do
                do! produce client null (place "spread-anna" partition) (plain "after the copies") :> Task

            do! atLast "the records are merged" (fun () -> passes "" real > before)
            do! Task.Delay 1000

        // A directory saves a snapshot of the catalog and of the schemas after this many entries.
        do! fillLogs real ports 4096
        real.Terminate() |> ignore
        use last = start 86_400_000
        do! useFeatures last ports "bertram"
        last.Kill()
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }

/// Starts a broker with these flags at this port, runs the function, and stops the broker.
type Serving = string list -> int -> (unit -> Task) -> Task

/// Runs a broker with these flags and a registry while `body` runs.
let serving (serve: Serving) (flags: string list) (body: Ports -> Task) =
    let port, registryPort = Machine.freePort (), Machine.freePort ()

    serve (flags @ featureFlags registryPort @ [ "--compaction-interval"; "86400000" ]) port (fun () ->
        body { Bootstrap = $"127.0.0.1:{port}"; RegistryPort = registryPort })

/// Returns all that a broker with these flags reports about its store.
let storeLines (serve: Serving) (flags: string list) (featuresOf: Ports -> Task<string list>) (writtenUntilMs: int64) =
    task {
        let lines = ResizeArray<string>()

        do!
            serving serve flags (fun ports ->
                task {
                    use client = new DistantBroker(ports.Bootstrap)
                    let! usual = observe client (Uri $"tcp://{ports.Bootstrap}").Port writtenUntilMs
                    let! features = featuresOf ports
                    let! audit = auditLines ports
                    // The first line has the broker's address, which is another in each run.
                    lines.AddRange(usual.Tail @ features @ audit)
                })

        return List.ofSeq lines
    }

/// Returns all that brokers answer about the site's store, fork and backup.
let siteLines (serve: Serving) (writtenUntilMs: int64) =
    task {
        let lines = ResizeArray<string>()

        for store in [ "store"; "fork"; "backup" ] do
            let featuresOf ports = featureLines ports (store = "store")
            let! found = storeLines serve (flagsOf store) featuresOf writtenUntilMs
            lines.AddRange($"the {store}" :: found)

        return List.ofSeq lines
    }
