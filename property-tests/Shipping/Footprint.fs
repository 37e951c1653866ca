/// Memory that the native program takes while it is idle.
module Tansu.PropertyTests.Shipping.Footprint

open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Pages of the program's file do not count. The system can drop them, and how it has cached the file decides whether
/// 23 or 47 MB of them are mapped.
let private mostOwnMemory = 6_000_000

let private arguments (scratch: Scratch) = [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; scratch.Store ]

/// Each variable takes about 1 kB, and other tests add hundreds to this process, so the broker inherits none.
let private startNative (scratch: Scratch) =
    let command = [ "env"; "-i"; "METRICS_LISTENER_URL=none"; Native.program.Value ]
    RealBroker.Start(scratch.Path, arguments scratch, command = command)

let tests =
    testList "what it costs" [
        testCase $"an idle broker holds at most {mostOwnMemory} bytes of its own memory"
        <| fun () ->
            use scratch = new Scratch()
            use broker = startNative scratch
            Expect.isLessThanOrEqual (broker.StatusKiB "RssAnon" * 1024) mostOwnMemory $"anonymous memory; {broker.Log}"
    ]
