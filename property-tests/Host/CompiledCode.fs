/// Reads from a compiled assembly which types and members its code uses.
module Tansu.PropertyTests.Host.CompiledCode

open System
open System.IO
open System.Reflection
open System.Reflection.Emit
open System.Reflection.Metadata
open System.Reflection.Metadata.Ecma335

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

/// Lists the methods and constructors that a type declares.
let methodsOf (owner: Type) : MethodBase list = [
    yield! Seq.cast (owner.GetMethods declared)
    yield! Seq.cast (owner.GetConstructors declared)
]

/// Lists the types, fields and methods that the body of a method names or catches.
let membersNamedBy (method: MethodBase) : MemberInfo list = [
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
            yield method.Module.ResolveMember(token, method.DeclaringType.GetGenericArguments(), ofMethod)
]

let private namedBy (method: MethodBase) : Type list = [
    for parameter in method.GetParameters() do
        yield parameter.ParameterType

    match method with
    | :? MethodInfo as info -> yield info.ReturnType
    | _ -> ()

    for used in membersNamedBy method do
        match used with
        | :? Type as named -> yield named
        | :? MethodInfo as called -> yield! called.DeclaringType :: List.ofArray (called.GetGenericArguments())
        | other -> yield other.DeclaringType
]

/// Lists the types that a type derives from, stores, takes, returns, catches or calls.
let usedBy (user: Type) =
    List.collect partsOf [
        user.BaseType
        yield! user.GetInterfaces()
        for field in user.GetFields declared do
            field.FieldType
        yield! List.collect namedBy (methodsOf user)
    ]

let rec outermost (named: Type) =
    if named.IsNested then
        outermost named.DeclaringType
    else
        named

/// Finds the source file of each type in the symbols of a project.
let filesOf (project: Assembly) =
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
