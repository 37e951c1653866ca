/// The rows of an upsert table follow the keys of one topic, or else the table reports a problem.
module Tansu.PropertyTests.Lake.RowIdentity

open System
open System.Collections.Generic
open System.Text
open Expecto
open Tansu.Lake
open Tansu.Lake.Columns
open Tansu.Lake.Writing
open Tansu.Schemas
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.ColumnRig
open Tansu.PropertyTests.Lake.TableRig

/// A topic whose keys have schemas. The table is opened anew for each record.
type private Customers(kind) =
    let lake = Lake()

    member _.Table = Writer(lake, kind, settingsOf kind true).Table

    member _.Values =
        List.sort [ for row in rowsOf lake kind "orders" -> string row["value"] ]

    member this.SendBytes(schema: Schema, datum: byte[], value: string, isOfKeySubject: bool) =
        let table = this.Table
        let offset = table.NextOffsets.GetValueOrDefault 0
        use writer = table.StartCommit(TopicSchemas(true, null))
        writer.IsOfKeySubject <- fun _ -> isOfKeySubject
        let key = FramedKey(schema, Framing(1, Nullable(), ReadOnlyMemory datum, true))
        let bytes = if isNull value then Nullable() else bytesOf value

        let record =
            KafkaRecord(0, offset, 0L, memory datum, bytes, ReadOnlyMemory.Empty, FramedKey = key)

        writer.AddAsync(record, null, none).AsTask().Wait()
        Expect.isTrue (wait (writer.CommitAsync(readOnlyDict [ 0, offset + 1L ], none))) "the commit"

    member this.Send(schema: Schema, key: string, value: string, ?isOfKeySubject: bool) =
        this.SendBytes(schema, datumOf schema key, value, defaultArg isOfKeySubject true)

    /// Hides the marks that version 0.10.0 did not write. The files keep their lengths.
    member _.Age() =
        for path in lake.Paths |> List.filter _.EndsWith(".json") do
            lake[path] <- Encoding.UTF8.GetBytes(Encoding.UTF8.GetString(lake[path]).Replace("key-types", "other-one"))

let private proto (text: string) =
    schemaOf "PROTOBUF" ("syntax = 'proto3'; " + text)

let private keyWith (fields: string) = proto $"message Key {{ {fields} }}"

let private named (head: string) =
    schemaOf "AVRO" ("{'type':'record'," + head + ",'fields':[{'name':'id','type':'int'}]}")

let private forFormats = forSome [ Iceberg; Delta ]

let private ofKeys = [
    forFormats "changed key fields are a problem until the table is empty" (fun kind ->
        let id, outer = "{'id':'a'}", "Inner k = 1; message Inner"

        for (before, old), (after, key) in
            [
                (keyWith "string id = 1;", id), (keyWith "string customer = 1;", "{'customer':'a'}")
                (keyWith "string id = 1;", id), (keyWith "bytes id = 1;", "{'id':'YQ=='}")
                (keyWith "string id = 1;", id), (proto "message Other { string no = 1; }", "{'no':'a'}")
                (keyWith "string id = 1; int32 n = 2;", "{'id':'a','n':1}"), (keyWith "string id = 1;", id)
                (keyWith (outer + "{ int32 a = 1; }"), "{'k':{'a':1}}"),
                (keyWith (outer + "{ int32 b = 1; }"), "{'k':{'b':1}}")
                (avro [ "id", "'string'" ], id), (avro [ "no", "'string','aliases':['id']" ], "{'no':'a'}")
                (avro [ "id", "'string'" ], id), (avro [ "id", "'string'"; "n", "'int'" ], "{'id':'a','n':0}")
            ] do
            let topic = Customers kind
            topic.Send(before, old, "old")
            topic.Send(after, key, "new")
            Expect.isMatch topic.Table.RowProblem "key's fields or type changed.*new topic" after.Text
            topic.Send(before, old, null)
            topic.Send(after, key, null)
            topic.Send(after, key, "again")
            Expect.equal (topic.Values, topic.Table.RowProblem) ([ "again" ], "") "after starting over")

    forFormats "a version that spells its keys as before replaces their rows" (fun kind ->
        for before, after in
            [
                keyWith "int32 id = 1;", keyWith "int64 id = 1; string more = 2;"
                keyWith "int32 id = 1;", proto "package shop; message Key { int32 id = 1; }"
                avro [ "id", "'int'" ], avro [ "more", "['null','int'],'default':null"; "id", "'long'" ]
                keyWith "int32 id = 1;", proto "message Other { int32 id = 1; }"
                named "'name':'Key'", named "'name':'Renamed','aliases':['Key']"
                named "'name':'Renamed','aliases':['Key']", named "'name':'Key'"
                named "'name':'Key'", named "'name':'Renamed'"
                schemaOf "JSON" "{'title':'a'}", schemaOf "JSON" "{'title':'b'}"
            ] do
            let topic = Customers kind

            for schema, value in [ before, "1"; after, "2"; before, "3" ] do
                topic.Send(schema, "{'id':4}", value)
                Expect.equal (topic.Values, topic.Table.RowProblem) ([ value ], "") after.Text)

    forFormats "a Protobuf key without its zeros has the same fields, unless a used one is removed" (fun kind ->
        let one, two = keyWith "int32 id = 1;", keyWith "int32 id = 1; int32 shop = 2;"

        for keys, problem in
            [
                [ one, "{'id':4}"; two, "{'id':0}"; two, "{'id':4}" ], "^$"
                [ one, "{'id':0}"; two, "{'id':4}" ], "^$"
                [ two, "{'id':4}"; one, "{'id':0}" ], "^$"
                [ one, "{'id':0}"; two, "{'shop':1}" ], "key's fields"
                [ two, "{'id':4}"; two, "{'id':4,'shop':1}"; one, "{'id':4}" ], "key's fields"
            ] do
            let topic = Customers kind

            for schema, key in keys do
                topic.Send(schema, key, "a")

            Expect.isMatch topic.Table.RowProblem problem (String.Join(' ', List.map snd keys)))

    test "the key of a change event has the same names in Avro and in Protobuf" {
        let hashOf (schema: Schema) key =
            let keys, datum = Connect.KeyFields(), datumOf schema key
            keys.Of(schema, Framing(1, Nullable(), ReadOnlyMemory datum, true)) |> ignore
            keys.NamesHash

        let first = hashOf (avro [ "id", "'int'"; "n", "'int'" ]) "{'id':4,'n':1}"
        Expect.equal (hashOf (keyWith "int32 n = 1; int32 id = 2;") "{'id':4}") first "the same fields"
        Expect.notEqual (hashOf (keyWith "int32 id = 1;") "{'id':4}") first "fewer fields"
    }

    forFormats "keys of different types stay apart" (fun kind ->
        for one, other in
            [
                named "'name':'Customer'", named "'name':'Supplier'"
                named "'name':'shop.Key'", named "'name':'billing.Key'"
                keyWith "int32 id = 1;", proto "message Other { int32 id = 1; }"
            ] do
            let topic = Customers kind
            topic.Send(one, "{'id':4}", "a")
            topic.Send(other, "{'id':4}", "b", false)
            topic.Send(other, "{'id':4}", "c", false)
            Expect.equal (topic.Values, topic.Table.RowProblem) ([ "a"; "c" ], "") other.Text
            topic.Send(one, "{'id':4}", null)
            Expect.equal topic.Values [ "c" ] "after a tombstone")

    forFormats "keys that differ in an undeclared Protobuf field stay apart" (fun kind ->
        let topic, wider = Customers kind, keyWith "int32 id = 1; int32 shop = 2;"

        for shop in [ "0"; "1"; "2"; "2" ] do
            topic.SendBytes(keyWith "int32 id = 1;", datumOf wider $"{{'id':4,'shop':{shop}}}", shop, true)

        Expect.equal topic.Values [ "0"; "1"; "2" ] "the rows")

    forFormats "a table of 0.10.0 keeps its keys, and reports a rename or a collision" (fun kind ->
        let customer = named "'name':'Customer'"

        for changes, values, problem in
            [
                [ customer, "{'id':4}" ], [ "new" ], "^$"
                [ avro [ "no", "'int'" ], "{'no':4}" ], [ "new"; "old" ], "key's fields"
                [ customer, "{'id':4}"; avro [ "no", "'int'" ], "{'no':4}" ], [ "new"; "new" ], "^$"
                [ customer, "{'id':4}"; named "'name':'Supplier'", "{'id':4}" ], [ "new" ], "same fields.*rebuild"
            ] do
            let topic = Customers kind
            topic.Send(customer, "{'id':4}", "old")
            topic.Age()

            for index, (schema, key) in List.indexed changes do
                topic.Send(schema, key, "new", (index = 0))

            Expect.equal topic.Values values "the rows"
            Expect.isMatch topic.Table.RowProblem problem "the problem")
]

let private ofTopics = [
    let writerOf lake kind (number: byte) isUpsert =
        let id = Guid(Array.create 16 number)
        Writer(lake, kind, TableSettings("orders", id, (settingsOf kind true).Format, IsUpsert = isUpsert))

    let put (writer: Writer) offset (value: Nullable<ReadOnlyMemory<byte>>) =
        let record = KafkaRecord(0, offset, 0L, bytesOf "k", value, ReadOnlyMemory.Empty)
        Expect.isTrue (writer.Commit [ record, null ]) "the commit"

    forFormats "a value with several readings is a problem for a day, unlike an invalid one" (fun kind ->
        let lake = Lake()
        let writer = writerOf lake kind 1uy true
        put writer 0L (bytesOf "row")

        for offset, reason, problem in
            [
                1L, "unknown schema", "^$"
                2L, RowProblems.AmbiguousValue + "two versions", @"several readings \(1 so far\). Soft-delete.*rebuild"
            ] do
            let record =
                KafkaRecord(0, offset, 0L, bytesOf "other", bytesOf "v", ReadOnlyMemory.Empty)

            Expect.isTrue (writer.Commit [ record, reason ]) "the commit"
            Expect.isMatch writer.Table.RowProblem problem reason

        lake.Clock.Now <- lake.Clock.Now.AddHours 25.0
        Expect.isEmpty writer.Table.RowProblem "a day later")

    forFormats "a re-created topic continues an upsert table only if that is empty" (fun kind ->
        let lake = Lake()
        let first = writerOf lake kind 1uy true
        put first 0L (bytesOf "old")
        Expect.stringContains (refusalOf (fun () -> (writerOf lake kind 2uy true).Table)) "earlier topic" "with rows"
        put first 1L (Nullable())
        let second = writerOf lake kind 2uy true
        put second 0L (bytesOf "new")
        Expect.isEmpty second.Table.RowProblem "the problem"
        Expect.stringContains (refusalOf (fun () -> (writerOf lake kind 1uy true).Table)) "earlier topic" "the first")

    forFormats "an upsert table that already mixes two topics continues, and is a problem" (fun kind ->
        let lake = Lake()
        put (writerOf lake kind 1uy false) 0L (bytesOf "old")
        put (writerOf lake kind 2uy false) 0L (bytesOf "new")
        Expect.isEmpty (writerOf lake kind 2uy false).Table.RowProblem "in append mode"
        Expect.isMatch (writerOf lake kind 2uy true).Table.RowProblem "earlier topic.*rebuild" "with upserts")
]

let tests = testList "the identity of rows" (ofKeys @ ofTopics)
