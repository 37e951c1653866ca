/// The forms in which Tansu's own operations travel.
module Tansu.PropertyTests.CommandLine.OperationForms

open System
open Expecto
open Tansu.Client.Operations

let private id = Guid.NewGuid()

let private operations: ClusterOperation list = [
    ReadDump("shard-0", false, true, 3L, 10L, 2)
    Erase()
    ReadAudit 20
    ListTables()
    DescribeHistory()
    ListDeletedTopics()
    SetHistoryLength(Nullable(), true)
    ReadPastOffsets(String.replicate 20_000 "ü😀", -5L)
    RestoreTopic("old", "a b", Nullable 7L, true)
]

let private hold = HoldReport(id, true, "file:///fork", "User:anna", 1L, 2L)

let private answers: (ClusterOperation * OperationAnswer) list = [
    let next = ReadDump("catalog", false, false, 4L, 1L, 0)
    next, OperationAnswer(DumpPage(String('ü', 25_000), [| "damaged" |], next))
    Erase(), OperationAnswer(ErasureReport(1L, 2L, [| hold |], [||], [||]), "rewriting")
    ReadAudit 2, OperationAnswer(Array.create 2 (AuditReport(1L, "User:anna", "::1", "erase", "\"", "")))
    ListDeletedTopics(), OperationAnswer Array.empty<DeletedTopicReport>
    DescribeHistory(), OperationAnswer(null, "reading the history")
    DescribeHistory(), OperationAnswer(HistoryReport(1L, 2L, true, 3L, 4L, [| hold |]))
]

let private shown (answer: OperationAnswer) =
    answer.Step, Option.ofObj answer.Report |> Option.map OperationJson.Write

let tests =
    testList "forms of operations" [
        test "each operation comes back from its form" {
            for operation in operations do
                let call = OperationCall(operation, id)
                let sent = OperationForm.ResourceOf call
                Expect.equal (OperationForm.CallOf(sent.ResourceName, sent.ConfigurationKeys)) call "the call"
        }

        test "operations have the fields that the previous release needs" {
            Expect.stringContains (OperationJson.Write(ReadPastOffsets("g", 1L))) "\"withShares\":true" "shares"
            Expect.stringContains (OperationJson.Write(ReadLagTimes("g", [||]))) "\"topics\":[]" "topics"
        }

        test "survey questions and the load keep their released forms" {
            let questions: (SurveyQuestion * string) list = [
                SurveyQuestion.Problems(), "'problems','words':[],'count':0,'order':''"
                SurveyQuestion.Top([| "a" |], 5, "errors"), "'top','words':['a'],'count':5,'order':'errors'"
                SurveyQuestion.Connections([| "a" |], 5), "'connections','words':['a'],'count':5,'order':''"
                SurveyQuestion.Cost(), "'cost','words':[],'count':0,'order':''"
                SurveyQuestion.Support(), "'support','words':[],'count':0,'order':''"
                SurveyQuestion.Close "a-1", "'close','words':['a-1'],'count':1,'order':''"
            ]

            let jsonOf (value: obj) =
                OperationJson.Write(value).Replace("\"", "'")

            for question, fields in questions do
                let wire = question.ToWire()
                Expect.equal (jsonOf wire) ("{'operation':'survey','question':" + fields + "}") "the form"
                Expect.equal (SurveyQuestion.FromWire wire) question "the question"

            let load =
                "{'self':false,'rack':null,'writesCatalog':true,'writesShards':[1],"
                + "'bytesInPerSecond':2,'bytesOutPerSecond':3,'requestsPerSecond':0.5}"

            Expect.equal (jsonOf (OperationJson.Read<LoadReport>(load.Replace("'", "\"")))) load "the load"
        }

        test "steps and reports come back from their form" {
            for operation, answer in answers do
                Expect.equal
                    (shown (OperationForm.AnswerOf(operation, OperationForm.ItemsOf answer)))
                    (shown answer)
                    "the answer"
        }

        test "an unknown or incomplete operation is malformed" {
            for key in
                [
                    "null"
                    "{}"
                    """{"operation":"later"}"""
                    """{"operation":"audit"}"""
                    """{"operation":"past-offsets","group":null,"momentMs":1}"""
                ] do
                Expect.throwsT<FormatException> (fun () -> OperationForm.CallOf(string id, [| key |]) |> ignore) key
        }
    ]
