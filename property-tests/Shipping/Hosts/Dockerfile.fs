/// Builds the Dockerfile with Podman, and runs its image. The base image stays in artifacts/images; delete that folder
/// after an update of the SDK.
module Tansu.PropertyTests.Shipping.Hosts.Dockerfile

open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Shipping

let private run (variables: string list) (script: string) (arguments: string list) =
    Machine.expectSuccess [
        "env"
        $"CONTAINERS_DIR={Machine.repository}/artifacts/images"
        "PYTHONDONTWRITEBYTECODE=1"
        yield! variables
        "property-tests/servers/containers.sh"
        $"property-tests/Images/{script}"
        yield! arguments
    ]

let private buildAndRun () =
    List.iter Machine.need [ "podman"; "compose"; "seaweedfs" ]
    let output = run [ "CONTAINERS_NETWORK=host" ] "build.py" []
    System.Console.Out.WriteLine(output.Split '\n' |> Array.find _.StartsWith("peak memory"))
    run [] "fly.py" [] |> ignore

    for profile in [ "postgres"; "s3" ] do
        run [] "compose.py" [ profile ] |> ignore

/// A single test, so that only one part of a split run builds the image.
let tests =
    testList "images" [
        Native.rootTest "the Dockerfile builds in 4 GB, and its image runs with fly.toml and compose.yaml" (fun () ->
            task { buildAndRun () })
    ]
    |> JobQueue.heavy
    |> Tier.release
