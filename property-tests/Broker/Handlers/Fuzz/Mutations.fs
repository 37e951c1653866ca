/// Changes valid input a little, so that it gets past the first checks of a parser and surprises the later ones.
module Tansu.PropertyTests.Fuzz.Mutations

open System
open System.Buffers.Binary
open System.Reflection
open System.Text
open Tansu.Codec
open Tansu.Codec.Records
open Tansu.PropertyTests

/// Returns the seeds of a fuzz test's rounds. `FUZZ=100 ./test handlers.fuzz` runs a hundred times as many.
let rounds (usual: int) =
    let factor =
        match Environment.GetEnvironmentVariable "FUZZ" with
        | null -> 1
        | text -> int text

    let random = Random(int Check.seed)
    [ for _ in 1 .. usual * factor -> random.Next() ]

let pick<'T> (random: Random) (choices: 'T list) : 'T = choices[random.Next choices.Length]

/// Returns a number near the old one, or near the limit of a type.
let private number (random: Random) (old: int64) =
    let edge = 1L <<< pick random [ 0; 1; 7; 8; 15; 16; 24; 31; 32; 62; 63 ]

    pick random [ old; old; 0L; 0L; edge; edge; edge; -edge ]
    + int64 (random.Next(-2, 2))

/// Changes bytes once. `words` mean something to the parser.
let private changeBytes (random: Random) (words: string list) (bytes: byte array) =
    let at = random.Next(bytes.Length + 1)
    let span = min (bytes.Length - at) (1 <<< random.Next 7)

    let replace (count: int) (part: byte array) =
        Array.concat [ bytes[.. at - 1]; part; bytes[min bytes.Length (at + count) ..] ]

    match random.Next(if words.IsEmpty then 8 else 12) with
    | 0 -> replace 1 [| for old in Array.truncate 1 bytes[at..] -> old ^^^ (1uy <<< random.Next 8) |]
    | 1 -> replace 1 [| byte (number random 0L) |]
    | 2
    | 3 ->
        let part =
            Array.take (pick random [ 2; 4; 8 ]) (BitConverter.GetBytes(number random (int64 span)))

        replace part.Length (if random.Next 3 = 0 then part else Array.rev part)
    | 4 ->
        use writer = new KafkaWriter()
        writer.WriteUnsignedVarint(uint32 (number random 0L))
        replace 1 (writer.ToArray())
    | 5 -> replace (pick random [ span; span; bytes.Length ]) [||]
    | 6 -> replace 0 (Array.concat (List.replicate (pick random [ 1; 1; 2; 50 ]) bytes[at .. at + span - 1]))
    | 7 -> replace 0 (Array.init span (fun _ -> byte (random.Next 256)))
    | _ -> replace (pick random [ 0; 1; span ]) (Encoding.UTF8.GetBytes(pick random words))

/// Changes bytes in one to three places.
let ofBytes (random: Random) (words: string list) (bytes: byte array) =
    (bytes, [ 0 .. random.Next 3 ])
    ||> List.fold (fun bytes _ -> changeBytes random words bytes)

/// Changes the header of a batch, or its records before or after compression. The length and the CRC stay right.
let ofBatch (random: Random) (batch: byte array) =
    let head = batch[.. RecordBatchHeader.Length - 1]
    let mutable records = batch[RecordBatchHeader.Length ..]
    let codec = LanguagePrimitives.EnumOfValue<_, CompressionCodec>(head[22] &&& 7uy)

    match random.Next 3, Compression.TryDecompress(codec, ReadOnlyMemory records, 1 <<< 20) with
    | 0, _ ->
        let at, width =
            pick random [ 0, 8; 21, 2; 23, 4; 27, 8; 35, 8; 43, 8; 51, 2; 53, 4; 57, 4 ]

        let value = BitConverter.GetBytes(number random (int64 head[at + width - 1]))
        (Array.rev (Array.take width value)).CopyTo(head, at)
    | 1, (DecompressionOutcome.Done, plain) ->
        let output = Buffers.ArrayBufferWriter<byte>()
        Compression.Compress(codec, ReadOnlySpan(ofBytes random [] (plain.Memory.ToArray())), output)
        records <- output.WrittenSpan.ToArray()
    | _ -> records <- ofBytes random [] records

    let made = Array.append head records
    BinaryPrimitives.WriteInt32BigEndian(made.AsSpan 8, made.Length - 12)
    BinaryPrimitives.WriteUInt32BigEndian(made.AsSpan 17, Crc32C.Compute(ReadOnlySpan(made, 21, made.Length - 21)))
    made

/// Stands for a byte that is not UTF-8, which no writer would write. See `withBrokenText`.
let private broken = '\u001A'

/// Turns the placeholders of `ofFields` into bytes that are not UTF-8. Each grows to three when it is written again.
let withBrokenText (bytes: byte array) =
    let changed = Array.copy bytes
    let run = Array.create 16 (byte broken)
    let mutable at = changed.AsSpan().IndexOf(ReadOnlySpan run)

    while at >= 0 && at < changed.Length && changed[at] = byte broken do
        changed[at] <- 0xFFuy
        at <- at + 1

    changed

let private texts = [
    yield! "| |.|..|*|-1|0|NaN|1e999|9223372036854775807|-9223372036854775808|2147483648|true|compact|zstd".Split '|'
    yield! [
        "User:*"
        "User:"
        "a,b"
        "\n"
        "\000"
        "😀"
        "__consumer_offsets"
        "<default>"
        "::1"
        "(a*)*"
    ]
    yield! [
        "retention.ms"
        "cleanup.policy"
        "compression.type"
        "max.message.bytes"
        "producer_byte_rate"
    ]
    yield! [
        String('a', 250)
        String('a', 32_767)
        String('世', 10_922)
        String(broken, 20)
        String(broken, 20_000)
    ]
]

/// A field or an array element of a message.
type private Place = { Type: Type; Value: obj; Set: obj -> unit }

let rec private placesOf (value: obj) : Place list =
    let places =
        match value with
        | null -> []
        | :? Array as items -> [
            for index in 0 .. min items.Length 8 - 1 ->
                {
                    Type = items.GetType().GetElementType()
                    Value = items.GetValue index
                    Set = fun item -> items.SetValue(item, index)
                }
          ]
        | _ when
            value.GetType().IsClass
            && value.GetType().Assembly = typeof<KafkaWriter>.Assembly
              ->
              [
                  for property in value.GetType().GetProperties(BindingFlags.Public ||| BindingFlags.Instance) do
                      if property.CanWrite then
                          {
                              Type = property.PropertyType
                              Value = property.GetValue value
                              Set = fun item -> property.SetValue(value, item)
                          }
              ]
        | _ -> []

    places @ List.collect (fun place -> placesOf place.Value) places

let private changeValue (random: Random) (others: Place list) (place: Place) : obj =
    match place.Value with
    | _ when random.Next 6 = 0 -> (pick random (others |> List.filter (fun other -> other.Type = place.Type))).Value
    | _ when random.Next 12 = 0 && not place.Type.IsValueType -> null
    | _ when place.Type = typeof<string> -> box (pick random texts)
    | :? bool as old -> not old
    | :? sbyte as old -> sbyte (number random (int64 old))
    | :? int16 as old -> int16 (number random (int64 old))
    | :? int as old -> int (number random (int64 old))
    | :? int64 as old -> number random old
    | :? float -> pick<float> random [ nan; infinity; -1.0; 0.0; 0.5; Double.Epsilon; Double.MaxValue ]
    | :? Guid -> pick<Guid> random [ Guid.Empty; Guid.AllBitsSet ]
    | :? ReadOnlyMemory<byte> as old -> ReadOnlyMemory(ofBytes random [] (old.ToArray()))
    | :? RecordBytes as old when old.Length > RecordBatchHeader.Length ->
        RecordBytes(ReadOnlyMemory(ofBatch random (old.Joined().ToArray())))
    | :? Array as old when old.Length > 0 ->
        let items =
            Array.CreateInstance(old.GetType().GetElementType(), pick random [ 0; old.Length + 1; 2 * old.Length; 40 ])

        for index in 0 .. items.Length - 1 do
            items.SetValue(old.GetValue(index % old.Length), index)

        items
    | old -> old

/// Changes one to three fields of a generated message, in place: to edges, to other fields' values, or to repetitions.
let ofFields (random: Random) (message: obj) =
    for _ in 0 .. random.Next 3 do
        match placesOf message with
        | [] -> ()
        | places ->
            let place = pick random places
            place.Set(changeValue random places place)

/// Writes a message with changed fields; none if they do not fit the version, as a null may not.
let tryWrite (write: KafkaWriter -> unit) =
    use writer = new KafkaWriter()

    try
        write writer
        Some(withBrokenText (writer.ToArray()))
    with _ ->
        None

/// Describes an input for a failure.
let show (bytes: byte array) =
    $"{bytes.Length} bytes: {Convert.ToHexString(Array.truncate 300 bytes)}"
