module Tansu.Tests.Engine.Main

open Tansu.PropertyTests

let tests () = [
    Codec.RecordTests.tests
    Codec.MessageTests.tests
    Codec.Golden.tests
    Compaction.Tests.tests
    Compaction.OldKnowledge.tests
    Replica.Tests.tests
    Lake.ColumnsAndFiles.tests
    Lake.TableTests.tests
    Damage.Tests.tests
    Restoring.Limits.tests
    Schemas.Tests.tests
]

[<EntryPoint>]
let main argv = Invariants.run tests Map.empty argv
