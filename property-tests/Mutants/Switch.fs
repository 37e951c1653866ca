namespace Tansu.Tests.Mutants

open System
open System.Collections.Generic
open System.IO
open System.IO.MemoryMappedFiles
open Microsoft.FSharp.NativeInterop

#nowarn 9

/// Turns one mutant on, and notes the mutants that would have changed a value. The rewritten product calls it. Its
/// memory is a mapped file, so that it also reaches the processes of the simulation.
[<AbstractClass; Sealed>]
type Switch private () =
    static let view =
        lazy
            (let path = Environment.GetEnvironmentVariable Switch.Variable

             let file =
                 new FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite)

             let bytes = 4L * int64 (Switch.MaxMutants + 1)

             MemoryMappedFile
                 .CreateFromFile(file, null, bytes, MemoryMappedFileAccess.ReadWrite, HandleInheritability.None, false)
                 .CreateViewAccessor())

    /// Cell 0 has the active mutant, and each other cell says whether the mutant of that number was reached.
    static let cells () : nativeptr<int> =
        NativePtr.ofNativeInt (view.Value.SafeMemoryMappedViewHandle.DangerousGetHandle())

    static let isOn (number: int) =
        NativePtr.set (cells ()) number 1
        NativePtr.read (cells ()) = number

    /// The environment variable with the path of the mapped file.
    static member Variable = "TANSU_MUTANT_SWITCH"

    static member MaxMutants = 20_000

    /// Activates a mutant, or none for 0, and forgets which were reached.
    static member Begin(number: int) =
        for cell in 0 .. Switch.MaxMutants do
            NativePtr.set (cells ()) cell (if cell = 0 then number else 0)

    static member Reached() = [
        for cell in 1 .. Switch.MaxMutants do
            if NativePtr.get (cells ()) cell <> 0 then
                cell
    ]

    static member Flip(value: bool, differs: bool, number: int) = value <> (differs && isOn number)

    static member Swap<'T>(value: 'T, other: 'T, number: int) =
        let isSame =
            if typeof<'T>.IsValueType || typeof<'T> = typeof<string> then
                EqualityComparer<'T>.Default.Equals(value, other)
            else
                obj.ReferenceEquals(value, other)

        if not isSame && isOn number then other else value
