module Tansu.PropertyTests.Main

open Expecto

/// All test lists. The list of a new file of tests is added here. Making them takes seconds, which commands save.
let private all () : Test list = [
    Lint.tests
    Domain.Tests.tests
    Codec.RecordTests.tests
    Compaction.Tests.tests
    Codec.MessageTests.tests
    Codec.Golden.tests
    Stores.Tests.tests
    Replica.Tests.tests
    Simulation.Tests.tests
    Host.Tests.tests
    Handlers.Tests.tests
    Documentation.tests
    CommandLine.Tests.tests
    EndToEnd.Tests.tests
    Testing.Tests.tests
    StoredData.Opening.tests
    Shipping.Tests.tests
]

/// Commands that are not tests: `./test NAME …` runs the command NAME with the arguments after it.
let private commands: Map<string, string list -> int> =
    Map.ofList [
        "capture-frames", EndToEnd.Capture.run
        "simulate", Simulation.Tests.simulate
        "consume-in-group", EndToEnd.GroupMembers.consume
        "copy-exactly-once", EndToEnd.PipelineWorker.copy
        "pipeline", EndToEnd.Pipeline.pipeline
        "soak", EndToEnd.Soak.soak
        "write-stored-data", StoredData.Writing.run
        "write-configuration-page", Documentation.writeConfigurationPage
    ]

[<EntryPoint>]
let main argv =
    try
        Runner.run all commands argv
    finally
        Stores.PostgresServer.stopAll ()
