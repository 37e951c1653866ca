/// Fetches of committed records that begin or end within transactions.
module Tansu.PropertyTests.Handlers.PartialFetches

open Expecto
open Tansu.Codec.Messages
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig

/// Each character is one offset of the partition, and each line a producer. `r` is a record, `A` an abort and `C` a
/// commit.
let private history = [
    "r.......r..A.rC" // Encloses the second producer's transactions.
    ".rA.r.C..rA...." // Commits between two aborts.
    "...r.r.r....A.." // Ends after the first producer's transaction.
]

/// Producer, first offset and marker's offset of the aborted transactions.
let private aborted = [ 0, 0L, 11L; 1, 1L, 2L; 2, 3L, 12L; 1, 9L, 10L ]

let private committed = [ 4L; 13L ]
let private lastOffset = history.Head.Length - 1

let private write (desk: Desk) =
    task {
        let! _ = desk.Create("a", 1, [])

        let producers =
            history |> List.mapi (fun index _ -> Transactor($"tx{index}", false))

        for producer in producers do
            do! producer.Initialize desk

        for offset in 0..lastOffset do
            let index = history |> List.findIndex (fun line -> line[offset] <> '.')

            match history[index][offset] with
            | 'r' ->
                let! offsets = producers[index].Produce(desk, "a", [ 0, "value" ])
                Expect.equal offsets [ int64 offset ] "the record's offset"
            | ending -> do! producers[index].End(desk, (ending = 'C'))

        return producers
    }

let tests =
    brokersTest "a partial fetch names exactly the aborted transactions that overlap it" 1 1 (fun desks ->
        task {
            let desk = List.exactlyOne desks
            let! producers = write desk

            for first in 0L .. int64 lastOffset do
                let ends = ResizeArray<int64>()

                // A batch has between 60 and 100 bytes.
                for maxBytes in 1..60 .. 100 * (lastOffset + 1) do
                    let request = fetch "a" [ wanted 0 first maxBytes ]
                    request.IsolationLevel <- 1y
                    let! response = desk.Ask<_, FetchResponse>(request, 12)
                    let data = response.Responses[0].Partitions[0]
                    let last = List.last (baseOffsets data)
                    ends.Add last

                    let overlapping = [
                        for index, begins, marker in aborted do
                            if begins <= last && marker >= first then
                                begins, producers[index].Id
                    ]

                    let named = [ for one in data.AbortedTransactions -> one.FirstOffset, one.ProducerId ]
                    Expect.equal (List.sort named) overlapping $"aborted from {first} to {last}"

                    let visible =
                        committed |> List.filter (fun offset -> first <= offset && offset <= last)

                    Expect.equal (List.map fst (recordsOf data)) visible $"records from {first} to {last}"

                Expect.sequenceEqual (Seq.distinct ends) [ first .. int64 lastOffset ] "fetches end at every offset"
        })
