/// Proves from its system calls that the native binary loads no shared library.
module Tansu.PropertyTests.Shipping.Hosts.SystemCalls

open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests

/// Prefix of a command that records its system calls in a file. The command keeps its process id, for signals.
let traceTo (file: string) =
    Machine.need "strace"

    // The garbage collector repeats its signal until a thread stops, and can do so faster than strace delivers it.
    // Without a limit on the queue, the thread then only handles signals, and the program hangs.
    [ "prlimit"; "--sigpending=16" ]
    @ [ "strace"; "-D"; "-f"; "--seccomp-bpf"; "-e"; "trace=%file,mmap"; "-o"; file ]

/// Matches a search for a library, successful or not, and the mapping of any file as code.
let private libraryUse =
    Regex @"\.so(\.[0-9]+)*""|ld\.so\.cache|mmap\(.*PROT_EXEC.*, [0-9]+, (0|0x[0-9a-f]+)[) ]"

/// Returns the calls with which the last program of a trace looked for a library.
let libraryCalls (file: string) =
    let calls = File.ReadAllLines file
    let start = calls |> Array.findIndexBack _.Contains("execve(")
    Expect.isGreaterThan (calls.Length - start) 10 $"the program's calls in {file}"
    calls[start..] |> Array.filter libraryUse.IsMatch |> List.ofArray

/// Fails if the last program of a trace looked for a library.
let expectNoLibrary (file: string) =
    Expect.equal (libraryCalls file) [] "the system calls that look for a shared library"
