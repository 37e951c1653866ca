/// The cost of failing a request does not depend on how many others have failed for the same reason.
module Tansu.PropertyTests.Replica.MassFailures

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog

let private submit (chain: CommandChain) (one: Member) : Task =
    let bytes = recordBatch 1 10
    one.replica.SubmitAsync(appendCommand (partition 0) 1 bytes, Payload [| ReadOnlyMemory bytes |], patience, chain)

let private awaitFailure (request: Task) =
    Expect.throws (fun () -> request.GetAwaiter().GetResult()) "the request fails"

let private brokenChain () =
    let chain = CommandChain()
    chain.Break()
    chain

let tests =
    testList "the last of 1,000 failures allocates no more than the first" [
        for name, script, request in
            [
                "commands after a lost one", [], submit (brokenChain ())
                "commands at a failed log", [ Refused ], submit null
                "reads of a failed log", [ Refused ], (fun one -> one.replica.CatchUpAsync patience)
            ] do
            testCase name (fun () ->
                let one = (openMember (MemorySpace())).Result
                one.log.Script script

                if not script.IsEmpty then
                    awaitFailure (submit null one)

                let bytesOfHundred _ =
                    Check.allocatedBy (fun () ->
                        for _ in 1..100 do
                            awaitFailure (request one))

                let bytes = List.init 10 bytesOfHundred
                Expect.isLessThan bytes[9] (2L * bytes[1]) $"bytes for each hundred: %A{bytes}")
    ]
