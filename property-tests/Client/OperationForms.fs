/// The forms in which Tansu's own operations travel. The texts of 0.2.0 are those that the released program sends.
module Tansu.PropertyTests.CommandLine.OperationForms

open System
open Expecto
open Tansu.Client.Operations

let private id = Guid.NewGuid()

let private released: (ClusterOperation * sbyte * string * string) list = [
    ReadDump("shard-0", false, true, 3L, 10L, 2), 84y, "shard-0", "entries json 3 10 2"
    Erase(), 85y, string id, "step"
    ReadAudit 20, 86y, "20", "record"
    ListTables(), 87y, "", "table"
    DescribeHistory(), 88y, string id, "describe plan   "
    ListDeletedTopics(), 88y, string id, "deleted plan   "
    SetHistoryLength(Nullable(), true), 88y, string id, "length execute   "
    ReadPastOffsets("a group", -5L), 88y, string id, "offsets plan 0  a group"
    RestoreTopic("old", "a b", Nullable 7L, true), 88y, string id, "restore execute 7 a%20b old"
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
        test "each operation of 0.2.0 has its released form, and comes back from both forms" {
            for operation, kind, name, key in released do
                let call = OperationCall(operation, id)
                let old, present = FormsOf020.ResourceOf call, OperationForm.ResourceOf call
                Expect.equal (old.ResourceType, old.ResourceName, old.ConfigurationKeys) (kind, name, [| key |]) "form"
                Expect.equal (FormsOf020.CallOf old).Operation operation "from the form of 0.2.0"
                Expect.equal (OperationForm.CallOf(present.ResourceName, present.ConfigurationKeys)) call "from JSON"
        }

        test "survey questions and the load keep the forms of 0.3.0" {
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

        test "steps and reports come back from both forms" {
            for operation, answer in answers do
                Expect.equal (shown (FormsOf020.AnswerOf(operation, FormsOf020.ItemsOf answer))) (shown answer) "0.2.0"

                Expect.equal
                    (shown (OperationForm.AnswerOf(operation, OperationForm.ItemsOf answer)))
                    (shown answer)
                    "the present form"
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
