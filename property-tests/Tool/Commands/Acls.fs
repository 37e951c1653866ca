/// `tansu acl` against a real broker.
module Tansu.PropertyTests.CommandLine.Acls

open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private heads = [ "USER"; "ALLOWED"; "OPERATION"; "RESOURCE"; "NAME"; "HOST" ]

let private managing =
    testCaseTask "permissions are created, listed and deleted" (fun () ->
        task {
            use scratch = new Scratch()

            use broker =
                RealBroker.Start(
                    scratch.Path,
                    [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; scratch.Store ],
                    [ "SUPER_USERS", "User:ANONYMOUS" ]
                )

            let succeed (line: string) =
                succeed broker.Bootstrap (List.ofArray (line.Split ' '))

            let! output = succeed "acl list"
            Expect.equal output "" "none at first"
            let! output = succeed "acl create anna --consumer --topic orders --group shop"

            Expect.equal
                output
                "User:anna may Read Topic orders: created\nUser:anna may Describe Topic orders: created\nUser:anna may Read Group shop: created\n"
                "what a consumer needs"

            let! output =
                succeed "acl create * --deny --prefixed --topic ord --operation write --host 10.0.0.0/8"

            Expect.equal output "User:* may not Write Topic ord… from 10.0.0.0/8: created\n" "a denial"
            let! output = succeed "acl list --topic orders"

            let denial = [ "User:*"; "no"; "Write"; "Topic"; "ord…"; "10.0.0.0/8" ]

            Expect.equal
                (cells output)
                [
                    heads
                    denial
                    [ "User:anna"; "yes"; "Read"; "Topic"; "orders"; "*" ]
                    [ "User:anna"; "yes"; "Describe"; "Topic"; "orders"; "*" ]
                ]
                "all that is about a topic"

            let! document =
                succeedJson broker.Bootstrap [ "acl"; "list"; "anna"; "--group"; "shop" ]

            Expect.equal (text "acls.0.operation" document) "Read" "as JSON"

            let! error =
                fail broker.Bootstrap [
                    "acl"
                    "create"
                    "anna"
                    "--topic"
                    "t"
                    "--operation"
                    "read"
                    "--host"
                    "10.0.0.0/99"
                ]

            Expect.stringContains error "Invalid CIDR notation" "why it failed"
            let! output = succeed "acl delete anna --topic orders"

            Expect.equal
                (List.sort (List.ofArray (output.Trim().Split '\n')))
                [
                    "User:anna may Describe Topic orders: deleted"
                    "User:anna may Read Topic orders: deleted"
                ]
                "deleted"

            let! output = succeed "acl delete anna --topic orders"
            Expect.equal output "no ACL matches\n" "nothing left"
            let! _ = succeed "acl delete anna"
            let! output = succeed "acl list"
            Expect.equal (cells output) [ heads; denial ] "the denial is left"
        })

let tests = testList "acl" [ managing ]
