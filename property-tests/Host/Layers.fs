/// Tests of the layers: what a project knows, and that its folders form no cycle. They read the compiled code, so a
/// qualified name or an extension method counts, and a comment does not. F# needs no test: its files have an order.
module Tansu.PropertyTests.Host.Layers

open System
open System.IO
open System.Reflection
open System.Reflection.Emit
open System.Reflection.Metadata
open System.Reflection.Metadata.Ecma335
open Expecto

let private declared =
    BindingFlags.DeclaredOnly
    ||| BindingFlags.Public
    ||| BindingFlags.NonPublic
    ||| BindingFlags.Instance
    ||| BindingFlags.Static

let private operands =
    dict [
        for field in typeof<OpCodes>.GetFields() do
            let code = field.GetValue null :?> OpCode
            code.Value, code.OperandType
    ]

/// Lists the tokens of the types, fields and methods that instructions name.
let private tokensIn (code: byte array) = [
    let mutable at = 0

    while at < code.Length do
        let isLong = code[at] = 0xFEuy

        let operand =
            operands[(if isLong then
                          0xFE00s ||| int16 code[at + 1]
                      else
                          int16 code[at])]

        at <- at + (if isLong then 2 else 1)

        match operand with
        | OperandType.InlineField
        | OperandType.InlineMethod
        | OperandType.InlineTok
        | OperandType.InlineType ->
            yield BitConverter.ToInt32(code, at)
            at <- at + 4
        | OperandType.InlineNone -> ()
        | OperandType.ShortInlineBrTarget
        | OperandType.ShortInlineI
        | OperandType.ShortInlineVar -> at <- at + 1
        | OperandType.InlineVar -> at <- at + 2
        | OperandType.InlineI8
        | OperandType.InlineR -> at <- at + 8
        | OperandType.InlineSwitch -> at <- at + 4 + 4 * BitConverter.ToInt32(code, at)
        | _ -> at <- at + 4
]

/// Takes a type apart: an array of lists of X names the list and X.
let rec private partsOf (named: Type) : Type list =
    if isNull named || named.IsGenericParameter then
        []
    elif named.HasElementType then
        partsOf (named.GetElementType())
    else
        named :: List.collect partsOf (List.ofArray named.GenericTypeArguments)

let private namedBy (method: MethodBase) : Type list = [
    for parameter in method.GetParameters() do
        yield parameter.ParameterType

    match method with
    | :? MethodInfo as info -> yield info.ReturnType
    | _ -> ()

    match method.GetMethodBody() with
    | null -> ()
    | body ->
        let ofMethod =
            if method.IsGenericMethod then
                method.GetGenericArguments()
            else
                null

        for clause in body.ExceptionHandlingClauses do
            if clause.Flags = ExceptionHandlingClauseOptions.Clause then
                yield clause.CatchType

        for token in tokensIn (body.GetILAsByteArray()) do
            match method.Module.ResolveMember(token, method.DeclaringType.GetGenericArguments(), ofMethod) with
            | :? Type as named -> yield named
            | :? MethodInfo as called -> yield! called.DeclaringType :: List.ofArray (called.GetGenericArguments())
            | other -> yield other.DeclaringType
]

/// Lists the types that a type derives from, stores, takes, returns, catches or calls.
let private usedBy (user: Type) =
    List.collect partsOf [
        user.BaseType
        yield! user.GetInterfaces()
        for field in user.GetFields declared do
            field.FieldType
        for method in user.GetMethods declared do
            yield! namedBy method
        for method in user.GetConstructors declared do
            yield! namedBy method
    ]

let rec private outermost (named: Type) =
    if named.IsNested then
        outermost named.DeclaringType
    else
        named

/// Finds the source file of each type in the symbols of a project.
let private filesOf (project: Assembly) =
    use provider =
        MetadataReaderProvider.FromPortablePdbStream(File.OpenRead(Path.ChangeExtension(project.Location, "pdb")))

    let symbols = provider.GetMetadataReader()

    let pathOf (document: DocumentHandle) =
        symbols.GetString(symbols.GetDocument(document).Name)

    // The compiler notes the file of a type without code, such as an interface, under this id.
    let typeDocuments = Guid "932E74BC-DBA9-4478-8D46-0F32A7BAB3D3"

    dict [
        for handle in symbols.MethodDebugInformation do
            let document = symbols.GetMethodDebugInformation(handle).Document

            if not document.IsNil then
                let token =
                    MetadataTokens.GetToken(
                        MethodDefinitionHandle.op_Implicit (handle.ToDefinitionHandle()): EntityHandle
                    )

                (outermost (project.ManifestModule.ResolveMethod token).DeclaringType).MetadataToken, pathOf document

        for handle in symbols.CustomDebugInformation do
            let note = symbols.GetCustomDebugInformation handle

            if symbols.GetGuid note.Kind = typeDocuments then
                let mutable documents = symbols.GetBlobReader note.Value

                MetadataTokens.GetToken note.Parent,
                pathOf (MetadataTokens.DocumentHandle(documents.ReadCompressedInteger()))
    ]

/// Lists each use of one folder by another, with an example. The files directly in the root count as one folder.
let private usesIn (assembly: string) (root: string) =
    let project = Assembly.Load assembly
    let files = filesOf project

    let folderOf (named: Type) =
        match files.TryGetValue (outermost named).MetadataToken with
        | true, path when
            named.Assembly = project
            && path.Contains $"/{root}/"
            && not (path.Contains "/obj/")
            ->
            match path.Substring(path.LastIndexOf $"/{root}/" + root.Length + 2).Split '/' with
            | [| _ |] -> Some root
            | steps -> Some steps[0]
        | _ -> None

    Map [
        for user in project.GetTypes() do
            for used in List.distinct (usedBy user) do
                match folderOf user, folderOf used with
                | Some from, Some into when from <> into ->
                    (from, into), $"{from} uses {into} ({(outermost user).Name} uses {(outermost used).Name})"
                | _ -> ()
    ]

/// Keeps the uses that are in a cycle, or between two cycles.
let rec private inCycles (uses: Map<string * string, string>) =
    let users, used = Set(Seq.map fst uses.Keys), Set(Seq.map snd uses.Keys)

    let left =
        uses
        |> Map.filter (fun (from, into) _ -> used.Contains from && users.Contains into)

    if left.Count = uses.Count then uses else inCycles left

let tests =
    testList "layers" [
        test "a cycle through three folders is found, and a chain into it is not" {
            let uses pairs = Map [ for pair in pairs -> pair, "" ]

            let cycle = [ "a", "b"; "b", "c"; "c", "a" ]
            Expect.equal (inCycles (uses ([ "x", "a"; "c", "y" ] @ cycle))) (uses cycle) "the uses in the cycle"
        }

        test "only wiring code and the metrics port use BrokerCore" {
            let core = typeof<Tansu.Broker.Core.BrokerCore>
            let wiring = Set [ "BrokerCore"; "AccessWiring"; "HandlerList"; "WebWiring" ]

            let users = [
                for project in [ "Tansu.Broker"; "Tansu.Web" ] do
                    for user in Assembly.Load(project).GetTypes() do
                        if List.contains core (usedBy user) then
                            (outermost user).Name
            ]

            Expect.equal (Set users - wiring) (Set [ "BrokerMetrics"; "HttpLogin" ]) "take only the services in use"
        }

        for assembly, root in
            [
                for name in [ "Codec"; "Schemas"; "Lake"; "Client"; "Adapters"; "Log"; "Engine"; "Tool"; "Broker"; "Web" ] do
                    $"Tansu.{name}", $"Tansu.{name}"
                "tansu", "Tansu.Host"
            ] do
            test $"the folders of {root} form no cycle" {
                let uses = usesIn assembly root
                Expect.isNonEmpty uses "the test finds uses"
                let cycles = String.Join("\n", (inCycles uses).Values)

                if cycles <> "" then
                    failtest $"Move a type to a lower folder, or give it less:\n{cycles}"
            }

        for project, unknown in
            [
                "Tansu.Adapters", "Tansu.Domain"
                "Tansu.Log", "Tansu.Lake"
                "Tansu.Log", "System.Net.Sockets"
                "Tansu.Engine", "System.Net.Sockets"
            ] do
            test $"{project} does not use {unknown}" {
                let known = [ for name in Assembly.Load(project).GetReferencedAssemblies() -> name.Name ]
                Expect.isFalse (List.contains unknown known) $"it references {known}"
            }
    ]
