/// A Flink job with an exactly-once sink, which resumes from its newest checkpoint after a kill.
module Tansu.PropertyTests.EndToEnd.FlinkJobs

open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.ApplicationRig
open Tansu.PropertyTests.EndToEnd.JavaProcess
open Tansu.PropertyTests.EndToEnd.PipelineWorker
open Tansu.PropertyTests.EndToEnd.RealBroker

let private copying (naming: string) () =
    let classPath = Jars.classPath "flink/libs" + ":" + Jars.connect ()
    use scratch = new Scratch()

    let source =
        Path.Combine(Machine.repository, "property-tests", "clients", "FlinkCopy.java")

    // Flink's tasks cannot load the classes of a program that Java runs from its source file.
    use compiler =
        new JavaProcess(
            scratch.Path,
            classPath,
            [ "com.sun.tools.javac.Main"; "-proc:none"; "-d"; scratch.Path; source ]
        )

    use brokers = new Brokers(scratch.Path)

    for topic in [ input; output ] do
        createTopic brokers.Bootstrap topic []

    compiler.Finish()

    let sink =
        propertiesIn scratch.Path (("bootstrap.servers", brokers.Bootstrap) :: fromGuide "KafkaSink")

    let arguments = [
        "--add-opens=java.base/java.util=ALL-UNNAMED"
        "--add-opens=java.base/java.lang=ALL-UNNAMED"
        "FlinkCopy"
        sink
        input
        output
        naming
        Path.Combine(scratch.Path, "checkpoints")
    ]

    use job = new JavaProcess(scratch.Path, $"{classPath}:{scratch.Path}", arguments)

    survive brokers {
        processes = [ job ]
        source = brokers.Bootstrap
        target = brokers.Bootstrap
        copy = output
        supervise = ignore
    }
    |> ignore

let tests =
    testList "Flink writes each record once although it and the brokers are killed" [
        testCase "with a new transactional id for each checkpoint" (copying "INCREMENTING")
        testCase "with a pool of transactional ids" (copying "POOLING") |> Tier.release
    ]
