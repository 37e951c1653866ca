module Tansu.Tests.EndToEnd.Main

open Tansu.PropertyTests

let tests () = [ EndToEnd.Tests.tests ]

let commands () =
    Map [
        "capture-frames", EndToEnd.Capture.run
        "consume-in-group", EndToEnd.GroupMembers.consume
        "copy-exactly-once", EndToEnd.PipelineWorker.copy
        "disturb-fleet", EndToEnd.FleetFaults.disturb
        "pipeline", EndToEnd.Pipeline.pipeline
        "silent-fault", EndToEnd.SilentFaults.run
        "soak", EndToEnd.Soak.soak
    ]

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
