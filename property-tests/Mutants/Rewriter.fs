/// Plants many mutants in one copy of the compiled product. Each asks `Switch` whether it is on.
module Tansu.Tests.Mutants.Rewriter

open System
open System.IO
open Mono.Cecil
open Mono.Cecil.Cil
open Tansu.Tests.Mutants.Sites

let private switchMethod (method: MethodDefinition) (name: string) =
    method.Module.ImportReference(typeof<Switch>.GetMethod name)

let private newLocal (method: MethodDefinition) (kind: TypeReference) =
    let local = VariableDefinition(method.Module.ImportReference kind)
    method.Body.Variables.Add local
    local

/// Instructions that change the condition on the stack. `areEqual` tells whether a comparison's operands were equal.
let private flips (method: MethodDefinition) (areEqual: Instruction list) (mutants: (int * Mutant) list) = [
    for number, mutant in mutants do
        let differs =
            match mutant.Change with
            | Boundary _ -> areEqual
            | Negate -> [ Instruction.Create(OpCodes.Ldc_I4, 1) ]
            | Force value -> [
                Instruction.Create OpCodes.Dup
                Instruction.Create(OpCodes.Ldc_I4, (if value then 0 else 1))
                Instruction.Create OpCodes.Ceq
              ]
            | Swap _ -> []

        if not differs.IsEmpty then
            yield! differs
            Instruction.Create(OpCodes.Ldc_I4, number)
            Instruction.Create(OpCodes.Call, switchMethod method "Flip")
]

let private comparison (method: MethodDefinition) (at: Instruction) (compare, isTaken) mutants = [
    let operands = [
        for _, mutant in mutants do
            match mutant.Change with
            | Boundary kind -> yield! [ newLocal method kind; newLocal method kind ]
            | _ -> ()
    ]

    let load () = [ for local in operands -> Instruction.Create(OpCodes.Ldloc, local) ]
    yield! [ for local in List.rev operands -> Instruction.Create(OpCodes.Stloc, local) ]
    yield! load ()
    Instruction.Create(compare: OpCode)
    yield! flips method (load () @ [ Instruction.Create OpCodes.Ceq ]) mutants

    match at.Operand with
    | :? Instruction as target -> Instruction.Create((if isTaken then OpCodes.Brtrue else OpCodes.Brfalse), target)
    | _ -> ()
]

let private value (method: MethodDefinition) (original: Instruction) (mutants: (int * Mutant) list) = [
    let others = [
        for number, mutant in mutants do
            match mutant.Change with
            | Swap(field, read) -> number, read, newLocal method field.FieldType
            | _ -> ()
    ]

    for _, read, local in others do
        yield! [
            Instruction.Create OpCodes.Dup
            read
            Instruction.Create(OpCodes.Stloc, local)
        ]

    original

    for number, _, local in others do
        let swap = GenericInstanceMethod(switchMethod method "Swap")
        swap.GenericArguments.Add local.VariableType
        Instruction.Create(OpCodes.Ldloc, local)
        Instruction.Create(OpCodes.Ldc_I4, number)
        Instruction.Create(OpCodes.Call, swap)

    yield! flips method [] mutants
]

/// Replaces one instruction. Its object stays first, since branches and exception handlers refer to it.
let private plant (at: Instruction, mutants: (int * Mutant) list) =
    let method = (snd mutants.Head).Method

    let original =
        Instruction.Create(OpCodes.Nop, OpCode = at.OpCode, Operand = at.Operand)

    let code =
        match comparisonOf at.OpCode.Code with
        | Some found -> comparison method at found mutants
        | None -> value method original mutants

    at.OpCode <- code.Head.OpCode
    at.Operand <- code.Head.Operand

    for instruction in List.rev code.Tail do
        method.Body.GetILProcessor().InsertAfter(at, instruction)

/// Copies this program into a folder, with the mutants that `choose` picks. Returns them; the first has the number 1.
let copyWith (choose: Mutant list -> Mutant list) (folder: string) =
    let source = AppContext.BaseDirectory

    for file in Directory.GetFiles(source, "*", SearchOption.AllDirectories) do
        let copy = FileInfo(Path.Combine(folder, Path.GetRelativePath(source, file)))
        copy.Directory.Create()
        File.Copy(file, copy.FullName, true)

    use resolver = new DefaultAssemblyResolver()
    resolver.AddSearchDirectory source

    let modules = [
        for file in Directory.GetFiles(source, "Tansu.*.dll") |> Array.sort do
            if not (file.Contains "Tansu.Tests.") then
                ModuleDefinition.ReadModule(file, ReaderParameters(ReadSymbols = true, AssemblyResolver = resolver))
    ]

    let chosen =
        modules
        |> List.filter (fun one -> List.contains one.Assembly.Name.Name assemblies)
        |> find
        |> choose

    chosen
    |> List.mapi (fun index mutant -> index + 1, mutant)
    |> List.groupBy (fun (_, mutant) -> mutant.At)
    |> List.iter plant

    for one in modules do
        // Without this attribute the runtime optimizes the code, which makes the tests several times faster.
        for attribute in List.ofSeq one.Assembly.CustomAttributes do
            if attribute.AttributeType.Name = "DebuggableAttribute" then
                one.Assembly.CustomAttributes.Remove attribute |> ignore

        one.Write(Path.Combine(folder, Path.GetFileName one.FileName))

    List.map _.Name chosen
