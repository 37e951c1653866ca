/// Makes and compares values of the domain by reflection, so that a new field or case takes part by itself.
module Tansu.PropertyTests.Replica.AnyValues

open System
open System.Collections
open System.Collections.Concurrent
open System.Collections.Generic
open System.Collections.Immutable
open System.Reflection
open Expecto
open FSharp.Reflection
open Tansu.Domain

/// F#'s reflection is slow, so each question is asked once.
let private remembered (find: 'Key -> 'Found) =
    let known = ConcurrentDictionary<'Key, 'Found>(HashIdentity.Reference)
    fun (key: 'Key) -> known.GetOrAdd(key, Func<'Key, 'Found> find)

/// A record, or a case of a union.
type private Form = { Label: string; Fields: PropertyInfo array; Construct: obj array -> obj }

let private ofInstances =
    BindingFlags.Instance ||| BindingFlags.Public ||| BindingFlags.NonPublic

/// The form of a C# record: its properties with a setter, except functions.
let private formOfProperties (kind: Type) =
    let fields =
        kind.GetProperties ofInstances
        |> Array.filter (fun field -> field.CanWrite && not (field.PropertyType.IsSubclassOf typeof<Delegate>))

    let construct (values: obj array) =
        let made = Runtime.CompilerServices.RuntimeHelpers.GetUninitializedObject kind

        (fields, values)
        ||> Array.iter2 (fun field value -> field.SetValue(made, value))

        made

    { Label = ""; Fields = fields; Construct = construct }

let private formsOf =
    remembered (fun (kind: Type) -> [|
        if FSharpType.IsRecord kind then
            {
                Label = ""
                Fields = FSharpType.GetRecordFields kind
                Construct = FSharpValue.PreComputeRecordConstructor kind
            }
        elif FSharpType.IsUnion kind then
            for case in FSharpType.GetUnionCases kind do
                {
                    Label = case.Name
                    Fields = case.GetFields()
                    Construct = FSharpValue.PreComputeUnionConstructor case
                }
        elif not (isNull (kind.GetMethod("PrintMembers", ofInstances))) then
            formOfProperties kind
    |])

/// The compiler calls all texts of a struct union nullable, because its other cases leave them out.
let private mayBeNull =
    remembered (fun (field: PropertyInfo) ->
        field.PropertyType = typeof<string>
        && not (field.DeclaringType.IsValueType && (formsOf field.DeclaringType).Length > 1)
        && NullabilityInfoContext().Create(field).ReadState = NullabilityState.Nullable)

type Collect =
    static member List<'Item>(items: 'Item array) = ImmutableList.CreateRange<'Item> items
    static member Set<'Item when 'Item: comparison>(items: 'Item array) = Set.ofArray items
    static member Map<'Key, 'Value when 'Key: comparison>(items: ('Key * 'Value) array) = Map.ofArray items

    static member Dictionary<'Key, 'Value>(items: ('Key * 'Value) array) =
        ImmutableDictionary<'Key, 'Value>.Empty.SetItems [ for key, value in items -> KeyValuePair(key, value) ]

    static member Mutable<'Key, 'Value when 'Key: equality>(items: ('Key * 'Value) array) =
        Dictionary<'Key, 'Value> [ for key, value in items -> KeyValuePair(key, value) ]

/// Makes a value with every field filled, and one or two items in every collection. `mend` gets each part, and makes
/// it keep the rules that its type does not tell.
let any<'Value> (mend: obj -> obj) (random: Random) : 'Value =
    let rec make (kind: Type) : obj =
        let parts = kind.GenericTypeArguments

        let isA (generic: Type) =
            kind.IsGenericType && kind.GetGenericTypeDefinition() = generic

        let collect (name: string) item =
            typeof<Collect>.GetMethod(name).MakeGenericMethod(parts).Invoke(null, [| several item |])

        if kind = typeof<bool> then
            box (random.Next 2 = 0)
        elif kind = typeof<byte> then
            box (byte (random.Next 256))
        elif kind = typeof<int16> then
            box (int16 (random.Next(1, 32_768)))
        elif kind = typeof<int> then
            box (random.Next(1, Int32.MaxValue))
        elif kind = typeof<int64> then
            box (random.NextInt64(1L, Int64.MaxValue))
        elif kind = typeof<float> then
            box (random.NextDouble())
        elif kind.IsEnum then
            Enum.GetValues kind |> Seq.cast<obj> |> Seq.randomChoiceWith random
        elif kind = typeof<string> then
            box $"é. /%%20:<{random.NextInt64()}"
        elif kind = typeof<Guid> then
            box (Guid(Array.init 16 (fun _ -> byte (random.Next 256))))
        elif kind = typeof<ChunkList> then
            box (ChunkList.CreateRange(unbox (several typeof<Chunk>)))
        elif kind = typeof<PartitionTable> then
            box (PartitionTable.CreateRange(unbox (make typeof<ImmutableDictionary<TopicPartition, Partition>>)))
        elif kind.IsArray then
            several (kind.GetElementType())
        elif isA typedefof<Nullable<int>> then
            if random.Next 4 = 0 then null else make parts[0]
        elif isA typedefof<ImmutableList<int>> then
            collect "List" parts[0]
        elif isA typedefof<Set<int>> then
            collect "Set" parts[0]
        elif isA typedefof<Map<int, int>> then
            collect "Map" (FSharpType.MakeTupleType parts)
        elif isA typedefof<ImmutableDictionary<int, int>> then
            collect "Dictionary" (FSharpType.MakeTupleType parts)
        elif isA typedefof<Dictionary<int, int>> then
            collect "Mutable" (FSharpType.MakeTupleType parts)
        elif FSharpType.IsTuple kind then
            FSharpValue.MakeTuple(Array.map make parts, kind)
        elif Array.isEmpty (formsOf kind) then
            failtest $"AnyValues.fs cannot make a {kind} yet"
        else
            let form = Array.randomChoiceWith random (formsOf kind)
            form.Fields |> Array.map fill |> form.Construct |> mend

    and fill (field: PropertyInfo) : obj =
        if mayBeNull field && random.Next 4 = 0 then
            null
        else
            make field.PropertyType

    and several (item: Type) : obj =
        let items = Array.CreateInstance(item, random.Next(1, 3))

        for index in 0 .. items.Length - 1 do
            items.SetValue(make item, index)

        items

    unbox (make typeof<'Value>)

let private property (name: string) (value: obj) =
    value.GetType().GetProperty(name).GetValue value

/// Lists each number, text and case in a value, with the path to it.
let rec leaves (path: string) (value: obj) : (string * string) list =
    match value with
    | null -> [ path, "null" ]
    | :? IConvertible
    | :? Guid -> [ path, string value ]
    | :? Runtime.CompilerServices.ITuple as tuple -> leaves path [ for index in 0 .. tuple.Length - 1 -> tuple[index] ]
    | :? IEnumerable as items -> [
        for index, item in Seq.indexed (Seq.cast<obj> items) do
            if item.GetType().Name = typedefof<KeyValuePair<int, int>>.Name then
                let key = leaves "" (property "Key" item) |> List.map snd |> String.concat " "
                yield! leaves $"{path}[{key}]" (property "Value" item)
            else
                yield! leaves $"{path}[{index}]" item
      ]
    | _ when value.GetType().Name = typedefof<int option>.Name -> leaves $"{path}.Some" (property "Value" value)
    | _ ->
        let forms = formsOf (value.GetType())

        let form =
            if forms.Length = 1 then
                forms[0]
            else
                forms[unbox<int>(property "Tag" value)]

        [
            if forms.Length > 1 then
                path, form.Label
            for field in form.Fields do
                yield! leaves $"{path}.{field.Name}" (field.GetValue value)
        ]

/// Fails with the path of a field that differs.
let expectSame (actual: 'Value) (expected: 'Value) =
    let actual, expected = leaves "" actual, leaves "" expected

    for path, text in List.except actual expected do
        failtest $"{path} = {text} is lost"

    for path, text in List.except expected actual do
        failtest $"{path} = {text} has appeared"
