/// Finds the places in compiled code where a bug can be planted. Needs a build without optimizations, in which each
/// instruction belongs to one expression of the source.
module Tansu.Tests.Mutants.Sites

open System.Collections.Generic
open System.IO
open System.Text.RegularExpressions
open Mono.Cecil
open Mono.Cecil.Cil
open Mono.Cecil.Rocks
open Tansu.PropertyTests

[<NoComparison>]
type Change =
    /// Exchanges `<` and `<=`, or `>` and `>=`, for operands of this type.
    | Boundary of operands: TypeReference
    | Negate
    /// Replaces a condition with a constant.
    | Force of value: bool
    /// Reads a neighbouring field of the same type.
    | Swap of field: FieldDefinition * read: Instruction

[<ReferenceEquality>]
type Mutant = {
    /// The place, the change and the source text. Unique, and stable while the file does not change.
    Name: string
    Method: MethodDefinition
    At: Instruction
    Change: Change
}

let assemblies = [ "Tansu.Domain"; "Tansu.Log"; "Tansu.Engine" ]

/// Leaves out the monitoring and the estimates of memory, which decide nothing about records.
let private isInScope (path: string) (method: MethodDefinition) =
    let matches pattern (text: string) = Regex.IsMatch(text, pattern)

    if matches "^Tansu.Domain/(Partitions|Groups|Transactions)/" path then
        not (matches @"(Watch|Size|TimeLag|Stall|ArrivalTimes|/Expiry)\.fs$" path)
    elif matches @"/Maintenance/(Cleanup|CleaningPlan|ExpiryPlan)\.fs$" path then
        matches "^Cleanup|^retentionOffset|^expired|^cleaning" method.DeclaringType.Name
        || matches "^retentionOffset|^expired|^cleaning" method.Name
    else
        matches @"/(ActiveSegment\.fs|ClientGrace\.fs|Appender\.cs|Committer\.cs|GarbageCollector\.cs)$" path

/// The instruction that computes a comparison, and whether a branch is taken if its result is true.
let comparisonOf (code: Code) =
    match code with
    | Code.Ceq
    | Code.Beq -> Some(OpCodes.Ceq, true)
    | Code.Bne_Un -> Some(OpCodes.Ceq, false)
    | Code.Clt
    | Code.Blt -> Some(OpCodes.Clt, true)
    | Code.Bge -> Some(OpCodes.Clt, false)
    | Code.Cgt
    | Code.Bgt -> Some(OpCodes.Cgt, true)
    | Code.Ble -> Some(OpCodes.Cgt, false)
    | _ -> None

/// The type that an instruction leaves on the stack; null if that is not evident.
let rec private resultOf (types: TypeSystem) (at: Instruction) : TypeReference =
    match at.OpCode.Code, at.Operand with
    | (Code.Call | Code.Callvirt), (:? MethodReference as called) -> called.ReturnType
    | (Code.Ldfld | Code.Ldsfld), (:? FieldReference as field) -> field.FieldType
    | Code.Ldloc, (:? VariableDefinition as local) -> local.VariableType
    | Code.Ldarg, (:? ParameterDefinition as parameter) -> parameter.ParameterType
    | (Code.Ldc_I4 | Code.Conv_I4), _ -> types.Int32
    | (Code.Ldc_I8 | Code.Conv_I8), _ -> types.Int64
    | (Code.Ldc_R8 | Code.Conv_R8), _ -> types.Double
    | (Code.Add | Code.Sub | Code.Mul | Code.Div | Code.Rem), _ -> resultOf types at.Previous
    | (Code.Ceq | Code.Clt | Code.Cgt | Code.Clt_Un | Code.Cgt_Un), _ -> types.Boolean
    | _ -> null

let private isOneOf (kinds: MetadataType list) (found: TypeReference) =
    not (isNull found) && List.contains found.MetadataType kinds

/// The name in the source of a field, which both compilers decorate.
let private plainName (name: string) =
    Regex.Match(name, "(?<=^<|^get_|^)(?!get_)[A-Za-z_][A-Za-z0-9_]*").Value

let private mentions (text: string) (name: string) =
    Regex.IsMatch(text, $@"\b{plainName name}\b")

/// The changes that read the field before or after the one that an instruction reads.
let private swapsOf (method: MethodDefinition) (at: Instruction) (read: MemberReference) = [
    if
        read.DeclaringType.FullName.StartsWith "Tansu."
        && not read.DeclaringType.IsGenericInstance
    then
        let owner = read.DeclaringType.Resolve()

        let getterOf (field: FieldDefinition) =
            owner.Methods
            |> Seq.tryFind (fun one -> one.Name = $"get_{plainName field.Name}")

        let fields = [|
            for one in owner.Fields do
                if not one.IsStatic && (getterOf one).IsSome then
                    one
        |]

        for index in
            Option.toList (
                fields
                |> Array.tryFindIndex (fun one -> plainName one.Name = plainName read.Name)
            ) do
            for other in List.choose (fun one -> Array.tryItem one fields) [ index - 1; index + 1 ] do
                let getter = (getterOf other).Value

                if other.FieldType.FullName = fields[index].FieldType.FullName then
                    // A field can be read from a structure's value, but a getter needs its address.
                    if at.OpCode.Code = Code.Ldfld then
                        Swap(other, Instruction.Create(OpCodes.Ldfld, method.Module.ImportReference other))
                    elif getter.IsPublic then
                        Swap(other, Instruction.Create(at.OpCode, method.Module.ImportReference getter))
]

/// The changes of one instruction, given its source, with a word for its operation.
let private changesOf (method: MethodDefinition) (text: string, line: string) (at: Instruction) =
    let resultOf = resultOf method.Module.TypeSystem
    let isBoolean = resultOf >> isOneOf [ MetadataType.Boolean ]
    let drops = if isBoolean at then [ Force true; Force false ] else []

    let numbers = [
        MetadataType.Int16
        MetadataType.Int32
        MetadataType.Int64
        MetadataType.Double
    ]

    let isTested () =
        at.Next.OpCode.FlowControl = FlowControl.Cond_Branch
        || (at.Next.OpCode.Code = Code.Ldc_I4 && at.Next.Next.OpCode.Code = Code.Ceq)

    match comparisonOf at.OpCode.Code, at.OpCode.Code, at.Operand with
    | Some(compare, _), _, _ ->
        let isNegation =
            at.Previous.OpCode.Code = Code.Ldc_I4 && isBoolean at.Previous.Previous

        // The compiler adds comparisons of its own, such as those of loops.
        let isWritten =
            Regex.IsMatch(
                text,
                (if compare = OpCodes.Ceq then
                     " (=|<>|==|!=) "
                 else
                     " [<>]=? ")
            )

        (if compare = OpCodes.Ceq then "="
         elif compare = OpCodes.Clt then "<"
         else ">"),
        [
            if isWritten && not isNegation then
                yield! [ Negate; Force true; Force false ]

                if compare <> OpCodes.Ceq && isOneOf numbers (resultOf at.Previous) then
                    Boundary(resultOf at.Previous)
        ]
    | _, (Code.Call | Code.Callvirt), (:? MethodReference as called) when called.Name.StartsWith "get_" ->
        let isRead = called.HasThis && not called.HasParameters

        plainName called.Name,
        (if mentions text called.Name then
             drops @ (if isRead then swapsOf method at called else [])
         else
             [])
    | _, (Code.Call | Code.Callvirt), (:? MethodReference as called) ->
        let hasOutput = called.Parameters |> Seq.exists _.ParameterType.IsByReference
        let isUnused = at.Next.OpCode.Code = Code.Pop || line.Contains "|> ignore"

        called.Name,
        (if hasOutput || isUnused || called.Name = "MoveNext" then
             []
         else
             drops)
    | _, Code.Ldfld, (:? FieldReference as field) when mentions text field.Name ->
        plainName field.Name, drops @ swapsOf method at field
    | _, (Code.Ldloc | Code.Ldarg), _ when isTested () -> "variable", drops
    | _ -> "", []

let private sources = Dictionary<string, string[]>()

/// The source of an expression in one line, and the whole line in which it begins.
let private sourceOf (point: SequencePoint) =
    if not (sources.ContainsKey point.Document.Url) then
        sources[point.Document.Url] <- File.ReadAllLines point.Document.Url

    let lines = sources[point.Document.Url][point.StartLine - 1 .. point.EndLine - 1]
    let first = lines[0]
    lines[lines.Length - 1] <- lines[lines.Length - 1][.. point.EndColumn - 2]
    lines[0] <- lines[0][point.StartColumn - 1 ..]
    Regex.Replace(String.concat " " lines, @"\s+", " "), first

let private describe (operation: string) change =
    let operation = if operation = "" then "result" else operation

    match change with
    | Boundary _ -> $"boundary of {operation}"
    | Negate -> $"negated {operation}"
    | Force value -> $"""{operation} is {if value then "true" else "false"}"""
    | Swap(field, _) -> $"{plainName field.Name} for {operation}"

let private inMethod (method: MethodDefinition) = [
    let points = method.DebugInformation.GetSequencePointMapping()

    let pathOf (point: SequencePoint) =
        Path.GetRelativePath(Machine.repository, point.Document.Url)

    if points.Values |> Seq.exists (fun point -> isInScope (pathOf point) method) then
        method.Body.SimplifyMacros()
        let mutable current = None

        for at in method.Body.Instructions do
            if points.ContainsKey at then
                current <-
                    if points[at].IsHidden then
                        None
                    else
                        Some(points[at], sourceOf points[at])

            match current with
            | Some(point, (text, line)) when isInScope (pathOf point) method && not (line.Contains "Invariant.") ->
                let operation, changes = changesOf method (text, line) at

                for change in changes do
                    let place = $"{pathOf point}:{point.StartLine}:{point.StartColumn}"
                    let name = $"{place} {describe operation change}"
                    { Name = name; Method = method; At = at; Change = change }, text[..99]
            | _ -> ()
]

/// All mutants of some modules. Equal changes within one expression are numbered.
let find (modules: ModuleDefinition list) = [
    let found = [
        for one in modules do
            for owner in one.GetTypes() do
                for method in owner.Methods do
                    // Static values are computed once, before any mutant is on.
                    if method.HasBody && not (owner.FullName.StartsWith "<StartupCode") then
                        yield! inMethod method
    ]

    for name, equal in List.groupBy (fun (mutant, _) -> mutant.Name) found do
        for index, (mutant, text) in List.indexed equal do
            let number = if equal.Length > 1 then $" ({index + 1})" else ""
            { mutant with Name = $"{name}{number} in `{text}`" }
]
