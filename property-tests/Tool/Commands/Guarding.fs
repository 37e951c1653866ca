/// A closed cluster stays closed, the first ACL comes with a warning, and `tansu audit` says who has changed what.
module Tansu.PropertyTests.CommandLine.Guarding

open System
open System.IO
open System.Text.RegularExpressions
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.RealBroker

let private words (line: string) = List.ofArray (line.Split ' ')

let private launch (scratch: Scratch) (environment: (string * string) list) =
    let listener = "LISTENER_URL", "tcp://127.0.0.1:0"
    RealBroker.Start(scratch.Path, [ "--storage-engine"; scratch.Store ], listener :: environment)

let private closed = [
    "LISTENER_URL", "sasl+tcp://127.0.0.1:0"
    "ADMIN_USER", "root"
    "ADMIN_PASSWORD", "secret"
]

let private expectAs user (broker: RealBroker) exitCode line =
    Running.expectAs broker.Bootstrap "secret" exitCode user line

let private asUser user broker line : Task = expectAs user broker 0 line

/// Starts a broker, has an anonymous client describe the topic `t`, and stops. Returns the exit code and the log.
let private visit (scratch: Scratch) (environment: (string * string) list) =
    task {
        use broker = launch scratch environment
        let! ran = Running.run broker.Bootstrap (words "topic describe t")
        broker.Terminate() |> ignore
        return ran.ExitCode, broker.Log
    }

let private staysClosed =
    testCaseTask "a closed cluster is opened only by --open-cluster, and a super user gets in meanwhile" (fun () ->
        task {
            use scratch = new Scratch()
            use first = launch scratch closed
            do! asUser "root" first "topic create t"
            first.Terminate() |> ignore

            for environment, expected, warning in
                [
                    [], 1, "WRN.*This cluster requires authentication"
                    [ "ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true" ], 1, "WRN.*This cluster requires authentication"
                    [ "SUPER_USERS", "User:ANONYMOUS" ], 0, "WRN.*This cluster requires authentication"
                    [], 1, "User:ANONYMOUS.* from .*127.0.0.1.* has no ACL for .*Describe"
                    [ "OPEN_CLUSTER", "true" ], 0, "WRN.*--open-cluster removed"
                    [], 0, "^(?![^§]*WRN)"
                    closed @ [ "ADMIN_USER", "other" ], 1, "WRN.*other.* was not created"
                    [], 1, "WRN.*This cluster requires authentication"
                ] do
                // An anonymous client of a listener with SASL would try until its timeout.
                if List.contains closed.Head environment then
                    use broker = launch scratch environment
                    broker.Terminate() |> ignore
                    Expect.isMatch broker.Log warning "the log"
                else
                    let! exitCode, log = visit scratch environment
                    Expect.equal exitCode expected $"{environment}: {log}"
                    Expect.isMatch log warning "the log"
        })
    |> Tier.all

let private firstAcl =
    testCaseTask "the first ACL of an open cluster comes with a warning, and a super user takes it back" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = launch scratch []

            let! created =
                Running.run broker.Bootstrap (words "acl create anna --producer --topic t")

            Expect.equal created.ExitCode 0 created.Error
            Expect.isMatch created.Error "^tansu: this is the first ACL .*SUPER_USERS=User:ANONYMOUS" "the warning"
            let! _ = fail broker.Bootstrap (words "topic create t")
            broker.Terminate() |> ignore
            use rescuer = launch scratch [ "SUPER_USERS", "User:ANONYMOUS" ]
            let! _ = succeed rescuer.Bootstrap (words "acl delete anna")
            let! _ = succeed rescuer.Bootstrap (words "topic create t")
            rescuer.Terminate() |> ignore
            let! exitCode, log = visit scratch []
            Expect.equal exitCode 0 log
        })

let private lastAcl =
    testCaseTask "the deletion of the last ACL is told by the tool, the log and the audit trail" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = launch scratch []

            let! _ =
                Running.run broker.Bootstrap (words "acl create ANONYMOUS --operation alter --cluster")

            let! _ = succeed broker.Bootstrap (words "acl create anna --producer --topic t")
            let! _ = succeed broker.Bootstrap (words "acl delete anna")
            let! deleted = Running.run broker.Bootstrap (words "acl delete ANONYMOUS")
            Expect.equal deleted.ExitCode 0 deleted.Error
            Expect.stringStarts deleted.Error "tansu: that was the last ACL, so the cluster is open" "the tool"
            let! trail = succeed broker.Bootstrap (words "audit open")
            Expect.isMatch trail "open +cluster +its last ACL was deleted" "the trail"
            broker.Terminate() |> ignore
            Expect.equal (Regex.Count(broker.Log, "WRN.* The last ACL was deleted, so every client")) 1 broker.Log
        })

let private lastAclOfResource =
    testCaseTask "the log tells of a resource that is open to everybody because it has lost its last ACL" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = launch scratch [ "ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true" ]

            let! _ =
                succeed broker.Bootstrap (words "acl create anna --operation read --topic t --topic u")

            let! _ = succeed broker.Bootstrap (words "acl delete anna --topic t")
            broker.Terminate() |> ignore
            Expect.isMatch broker.Log "WRN.* The last ACL of Topic t was deleted" "the log"
        })

let private atTerminal =
    testCaseTask "at a terminal the first ACL is created only after a yes" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = launch scratch []
            let program = String.Join(' ', tansu |> List.map (fun word -> $"'{word}'"))

            let command =
                $"{program} acl create anna --producer --topic t -b {broker.Bootstrap}"

            for answer, exitCode, said in [ "n", 1, "no ACL was created"; "y", 0, "created" ] do
                // `script` gives the program a terminal.
                let script = [ "sh"; "-c"; $"echo {answer} | script -qec \"$0\" /dev/null" ]
                let! ran = runBy script scratch.Path [] [ command ]
                Expect.isMatch ran.output $@"(?s)first ACL.*\[y/N\].*{said}" "the question"
                Expect.equal ran.exitCode exitCode ran.output
        })

let private audit =
    testCaseTask
        "audit names who has changed what, after a restart too, and refusals are logged at a bounded rate"
        (fun () ->
            task {
                use scratch = new Scratch()
                let file = Path.Combine(scratch.Path, "password")
                File.WriteAllText(file, "secret")
                let begunMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
                use first = launch scratch closed

                for line in
                    [
                        "topic create payroll"
                        $"user create olga --password-file {file}"
                        "acl create olga --operation delete,read --topic payroll --group g --group h"
                        "group reset-offsets g h --topic payroll --to-latest --execute"
                    ] do
                    do! asUser "root" first line

                let produce =
                    words $"perf produce payroll --records 3 -b sasl+tcp://{first.Bootstrap}"

                let! produced =
                    run scratch.Path [ "BOOTSTRAP_USER", "root"; "BOOTSTRAP_PASSWORD", "secret" ] produce

                Expect.equal produced.exitCode 0 produced.error

                for line in
                    [
                        "topic delete-records payroll --all --execute"
                        "topic delete-records payroll --all --execute"
                        "group delete-offsets g --topic payroll"
                        "group delete h"
                        "topic delete payroll"
                    ] do
                    do! asUser "olga" first line

                let! _ = expectAs "olga" first 1 "audit"

                let! _ =
                    expectAs
                        "olga"
                        first
                        1
                        ("topic create " + String.Join(' ', [ for number in 1..500 -> $"t{number}" ]))

                first.Terminate() |> ignore
                Expect.stringContains first.Log "Audit: User:olga from 127.0.0.1: delete topic payroll" "the log"
                let refusals = Regex.Count(first.Log, "has no ACL for")
                Expect.isTrue (refusals > 0 && refusals < 100) $"{refusals} lines for 500 refusals"

                use second = launch scratch closed
                let! ofOlga = expectAs "root" second 0 "audit user:olga delete --count 5 --json"
                let found = List.ofSeq ((at "changes" (json ofOlga.Output)).EnumerateArray())
                Expect.equal (text "action" found.Head) "create ACL" "deleting no records is no change"
                let changes = found.Tail

                Expect.equal
                    [
                        for change in changes ->
                            [
                                for name in words "principal address action subject details" -> text name change
                            ]
                    ]
                    [
                        for action, subject, details in
                            [
                                "delete records", "payroll", "partition 0 before 3"
                                "delete offsets", "g", "payroll-0"
                                "delete group", "h", ""
                                "delete topic", "payroll", ""
                            ] -> [ "User:olga"; "127.0.0.1"; action; subject; details ]
                    ]
                    "her changes"

                Expect.all changes (fun change -> number "timeMs" change >= begunMs) "their times"
                let! all = expectAs "root" second 0 "audit"

                Expect.isMatch
                    all.Output
                    @"(?m)^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z +Broker:1 .* create user +root"
                    "the first user"
            })

let tests =
    testList "guarding" [
        staysClosed
        firstAcl
        lastAcl
        lastAclOfResource
        Tier.all atTerminal
        audit
    ]
