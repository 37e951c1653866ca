/// Decimals, dates, times and UUIDs as people write them: a value is stored as it is meant, or is refused.
module Tansu.PropertyTests.Schemas.WrittenValues

open System
open System.IO
open System.Text
open System.Text.Json
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests

let private json (text: string) = text.Replace(''', '"')
let private avro = json >> AvroVerdicts.parse

let private logical (carrier: string) (name: string) =
    "{'type':'" + carrier + "','logicalType':'" + name + "'}"

let private decimalOf (carrier: string) (precision: int) (scale: int) =
    "{"
    + carrier
    + $",'logicalType':'decimal','precision':{precision},'scale':{scale}"
    + "}"

let private onBytes = "'type':'bytes'"

let private onFixed (size: int) =
    $"'type':'fixed','name':'F','size':{size}"

let private money = decimalOf onBytes 9 2
let private uuid = "{" + onFixed 16 + ",'logicalType':'uuid'}"

let private proto (field: string) =
    ProtobufVerdicts.parse (
        "syntax = 'proto3'; import 'confluent/type/decimal.proto'; import 'confluent/meta.proto'; "
        + "import 'google/type/date.proto'; import 'google/type/timeofday.proto'; import 'google/type/decimal.proto'; "
        + "message M { "
        + field
        + "; }"
    )

let private protoMoney =
    "confluent.type.Decimal v = 1 [(confluent.field_meta) = { params: [{key: 'precision', value: '9'}, {key: 'scale', value: '2'}] }]"

let private encode (schema: Schema) (text: string) =
    try
        Ok(Convert.ToHexString(schema.Encode(JsonElement.Parse text, false)))
    with :? SchemaException as refusal ->
        Error refusal.Message

let private decode (schema: Schema) isReadable (hex: string) =
    use bytes = new MemoryStream()
    use writer = new Utf8JsonWriter(bytes)
    schema.Decode(ReadOnlyMemory(Convert.FromHexString hex), false, writer, isReadable)
    writer.Flush()
    Encoding.UTF8.GetString(bytes.ToArray())

let private duration = "{" + onFixed 12 + ",'logicalType':'duration'}"

let private expectStored (schema: Schema) (written: string) (hex: string) (shown: string) =
    Expect.equal (encode schema (json written)) (Ok hex) written
    Expect.equal (decode schema true hex) (json shown) $"{written}, readable"

    for isReadable in [ true; false ] do
        Expect.equal (encode schema (decode schema isReadable hex)) (Ok hex) $"{written}, printed and read again"

let private expectRefused (schema: Schema) (reason: string) (texts: string list) =
    for text in texts do
        match encode schema (json text) with
        | Ok hex -> failtest $"{text} is stored as {hex}"
        | Error message -> Expect.stringContains message reason text

let tests =
    testList "written values" [
        test "Avro's logical types are stored as the specification says, and shown as they were meant" {
            for schema, written, hex, shown in
                [
                    money, "'4.50'", "01C2", "'4.50'"
                    duration, "'P14M3DT4.5S'", "0E0000000300000094110000", "'P14M3DT4.5S'"
                    money, "4.5", "01C2", "'4.50'"
                    money, "'-0.05'", "FB", "'-0.05'"
                    money, "1.28", "0080", "'1.28'"
                    money, "45e-1", "01C2", "'4.50'"
                    money, "'1000000'", "05F5E100", "'1000000.00'"
                    money, @"'\u0001\u00C2'", "01C2", "'4.50'"
                    money, @"'\u0035'", "35", "'0.53'"
                    decimalOf onBytes 5 0, "53", "35", "53"
                    decimalOf (onFixed 4) 9 2, "'-4.50'", "FFFFFE3E", "'-4.50'"
                    decimalOf (onFixed 4) 9 2, "'4.50'", "000001C2", "'4.50'"
                    decimalOf onBytes 64 1, "1e39", "1D6329F1C35CA4BFABB9F5610000000000", $"'1{String('0', 39)}.0'"
                    $"['null',{money}]", "'4.50'", "020401C2", "'4.50'"
                    $"['string',{money}]", "{'bytes':'4.50'}", "020401C2", "{'bytes':'4.50'}"
                    logical "bytes" "big-decimal", "'4.50'", "0401C204", "'4.50'"
                    logical "int" "date", "'1969-12-31'", "01", "'1969-12-31'"
                    logical "int" "date", "2147483647", "FEFFFFFF0F", "2147483647"
                    logical "int" "time-millis", "'00:01'", "C0A907", "'00:01:00'"
                    logical "long" "time-micros", "'00:00:00.000001'", "02", "'00:00:00.000001'"
                    logical "long" "timestamp-millis", "'1970-01-01 01:00:01+01:00'", "D00F", "'1970-01-01T00:00:01Z'"
                    logical "long" "timestamp-micros", "'1969-12-31T22:30:00-0130'", "00", "'1970-01-01T00:00:00Z'"
                    logical "long" "timestamp-nanos", "-1", "01", "'1969-12-31T23:59:59.999999999Z'"
                    logical "long" "local-timestamp-millis",
                    "'1970-01-01T00:00:00.002000'",
                    "04",
                    "'1970-01-01T00:00:00.002'"
                    uuid,
                    "'00112233-4455-6677-8899-AABBCCDDEEFF'",
                    "00112233445566778899AABBCCDDEEFF",
                    "'00112233-4455-6677-8899-aabbccddeeff'"
                    "'bytes'", "'4.50'", "342E3530", "'4.50'"
                    "['float','double']", "0.1234567890123", "0284E94637DD9ABF3F", "{'double':0.1234567890123}"
                    "['float','long']", "16777217", "0282808010", "{'long':16777217}"
                ] do
                expectStored (avro schema) written hex shown
        }

        test "a value that Avro would change is refused, with the form to use" {
            let defaulted =
                "{'type':'record','name':'R','fields':[{'name':'p','default':'0.00','type':"
                + money
                + "}]}"

            for schema, reason, texts in
                [
                    money,
                    "7 digits before the decimal point and 2 after",
                    [
                        "'4.505'"
                        "4.505"
                        "10000000"
                        "1e999999999"
                        "'4,50'"
                        "'£4.50'"
                        "' 4.50'"
                        "'n/a'"
                        "''"
                    ]
                    money, "without quotes", [ "'5'"; "'-5'"; "'.5'"; "'1e3'" ]
                    $"['null',{money}]", "2 after", [ "'4.505'" ]
                    decimalOf (onFixed 1) 9 2, "write a number", [ "4.5" ]
                    logical "bytes" "decimal", "valid precision", [ "'4.50'" ]
                    duration, "months, days and seconds", [ "'P1Y2M3DT4H5M'"; "'P0M0DT0.0001S'" ]
                    defaulted, "give the field a value", [ "{}" ]
                    logical "int" "date", "a date", [ "'2026-02-30'"; "'01/02/2026'"; "'2026-01-31T12:00:00Z'" ]
                    logical "int" "time-millis", "a time", [ "'24:00'"; "'12:00:00.0001'"; "'12:00:00Z'"; "'12:00.5'" ]
                    logical "long" "timestamp-millis",
                    "with its zone",
                    [
                        "'2026-01-31T12:00:00'"
                        "'2026-01-31T12:00:00.0001Z'"
                        "'2026-01-31T12:00:00Z1'"
                        "'2026-01-31'"
                    ]
                    logical "long" "timestamp-nanos", "with its zone", [ "'2263-01-01T00:00:00Z'" ]
                    logical "long" "local-timestamp-micros", "without a zone", [ "'2026-01-31T12:00:00Z'" ]
                    uuid, "a UUID", [ "'00112233-4455'" ]
                    "'float'", "would round it to", [ "16777217"; "1e-50" ]
                    "'double'", "would round it to", [ "9007199254740993"; "1e-400" ]
                ] do
                expectRefused (avro schema) reason texts
        }

        test "the printed bytes of a decimal are read back, and without their escapes are never another amount" {
            let schema = avro money

            for number in -33000 .. 33000 do
                let bytes = Numerics.BigInteger(number).ToByteArray(false, true)
                let hex = Convert.ToHexString bytes
                let printed = decode schema false hex
                let text = JsonElement.Parse(printed).GetString()
                Expect.equal text (Encoding.Latin1.GetString bytes) "Avro's own JSON"
                Expect.equal (encode schema printed) (Ok hex) printed
                Expect.equal (encode schema (decode schema true hex)) (Ok hex) "readable"

                if Ascii.IsValid(ReadOnlySpan bytes) then
                    Expect.equal (encode schema (JsonSerializer.Serialize text) |> Result.defaultValue hex) hex text
        }

        test "every timestamp that is shown is read back, and is that of .NET" {
            let random = Random(int Check.seed)
            let schema = avro (logical "long" "timestamp-millis")

            for _ in 1..2000 do
                let ms = random.NextInt64(-62_135_596_800_000L, 253_402_300_800_000L)
                let stored = encode schema (string ms)
                let shown = decode schema true (Result.defaultValue "" stored)
                Expect.equal (JsonElement.Parse(shown).GetDateTimeOffset().ToUnixTimeMilliseconds()) ms shown
                Expect.equal (encode schema shown) stored shown
        }

        test "Protobuf's decimals, dates and times have texts too, and no number loses digits" {
            for field, written, hex, shown in
                [
                    "confluent.type.Decimal v = 1", "'4.50'", "0A080A0201C210031802", "'4.50'"
                    protoMoney, "4.5", "0A080A0201C210031802", "'4.50'"
                    "google.type.Decimal v = 1", "4.50", "0A060A04342E3530", "'4.50'"
                    "google.type.Date v = 1", "'2026-01-31'", "0A0708EA0F1001181F", "'2026-01-31'"
                    "google.type.Date v = 1", "{'month':1}", "0A021001", "{'month':1}"
                    "google.type.TimeOfDay v = 1", "'12:30'", "0A04080C101E", "'12:30:00'"
                    "int32 v = 1", "1.0e2", "0864", "100"
                ] do
                expectStored (proto field) ("{'v':" + written + "}") hex ("{'v':" + shown + "}")

            for field, texts in
                [
                    protoMoney, [ "'4.505'"; "10000000"; "'4,50'" ]
                    "google.type.Date v = 1", [ "'2026-02-30'" ]
                    "int64 v = 1", [ "1e-30"; "1.00000000000000000000000000000001"; "1e40" ]
                    "float v = 1", [ "16777217"; "1e-50" ]
                    "double v = 1", [ "'9007199254740993'" ]
                ] do
                expectRefused (proto field) "must be" [ for text in texts -> "{'v':" + text + "}" ]
        }

        test "JSON keeps all digits" {
            let schema, number =
                SchemaFormats.Parse("JSON", "{}", [||]), "123456789012345678901234567890.10"

            expectStored schema number (Convert.ToHexString(Encoding.ASCII.GetBytes number)) number
        }
    ]
