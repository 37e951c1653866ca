/// Tests that the broker's lower namespaces do not use the higher ones. They read the compiled code, so a qualified
/// name or an extension method counts, and a comment does not.
module Tansu.PropertyTests.Host.Namespaces

open System
open System.Reflection
open System.Reflection.Emit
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

/// Finds a chain of uses from one namespace to another. Tansu.Host itself wires all parts together, so no chain goes
/// through it.
let private chainOf (uses: (Type * Type) list) (first: string) (last: string) =
    let seen = Collections.Generic.HashSet [ first; "Tansu.Host" ]

    let rec from current =
        uses
        |> List.tryPick (fun (user, used) ->
            let step () = $"{user.FullName} uses {used.FullName}"

            if user.Namespace <> current then
                None
            elif used.Namespace = last then
                Some [ step () ]
            elif seen.Add used.Namespace then
                from used.Namespace |> Option.map (fun rest -> step () :: rest)
            else
                None)

    from first

let private uses =
    lazy
        [
            for user in typeof<Tansu.Host.Broker>.Assembly.GetTypes() do
                for used in List.distinct (usedBy user) do
                    if used.Assembly = user.Assembly && used.Namespace <> user.Namespace then
                        // The compiler's own helpers have no namespace.
                        if not (isNull used.Namespace) then
                            user, used
        ]

let tests =
    testList "namespaces" [
        for lower, higher in
            [
                "Requests", "Handlers"
                "Requests", "Access"
                "Requests", "Login"
                "Network", "Login"
                "Network", "Requests"
                "Http", "WebConsole"
            ] do
            test $"{higher} uses {lower}, and {lower} does not use {higher}, also not through others" {
                let chain first last =
                    chainOf uses.Value $"Tansu.Host.{first}" $"Tansu.Host.{last}"

                Expect.isSome (chain higher lower) "the test finds uses"

                chain lower higher
                |> Option.iter (fun steps ->
                    failtest $"""{String.Join("; ", steps)}. Move the type down, or put an interface into {lower}.""")
            }
    ]
