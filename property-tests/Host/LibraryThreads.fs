/// An exception on a library's own thread or timer aborts the process, so each of them needs a review.
module Tansu.PropertyTests.Host.LibraryThreads

open System.IO
open System.Reflection
open System.Runtime.CompilerServices
open System.Threading
open Expecto
open Tansu.PropertyTests.Host.CompiledCode

let private reviewed = [
    // Callbacks that catch all exceptions, or only count events.
    "Amazon.Runtime.DefaultInstanceProfileAWSCredentials"
    "Amazon.Util.Internal.SharedFileWatcher"
    "Npgsql.Internal.NpgsqlConnector"

    // `S3Sessions` replaces this provider, whose timer rethrows.
    "Amazon.S3.Internal.S3Express.DefaultS3ExpressCredentialProvider"

    // Tansu does not use these: blocking calls, background jobs, pools, password providers, replication and workers.
    "Amazon.Runtime.Internal.AsyncRunner"
    "Amazon.Runtime.Internal.Util.AsyncHelpers"
    "Amazon.Runtime.Internal.Util.BackgroundDispatcher`1"
    "Amazon.Util.AWSSDKUtils"
    "Npgsql.NpgsqlDataSource"
    "Npgsql.PoolingDataSource"
    "Npgsql.Replication.ReplicationConnection"
    "ZstdSharp.JobThreadPool"
]

/// Lists the packages that an assembly needs, directly or not. F#'s library starts only what its caller asks for.
let rec private librariesOf (found: Map<string, Assembly>) (assembly: Assembly) =
    let add (found: Map<string, Assembly>) (name: AssemblyName) =
        let isPackage =
            File.Exists(Path.Combine(System.AppContext.BaseDirectory, name.Name + ".dll"))

        if isPackage && name.Name <> "FSharp.Core" && not (found.ContainsKey name.Name) then
            let library = Assembly.Load name
            librariesOf (found.Add(name.Name, library)) library
        else
            found

    Array.fold add found (assembly.GetReferencedAssemblies())

let private startsWork (used: MemberInfo) =
    let starters = [
        typeof<Thread>
        typeof<Timer>
        typeof<System.Timers.Timer>
        typeof<FileSystemWatcher>
    ]

    (used.Name = ".ctor" && List.contains used.DeclaringType starters)
    || used.DeclaringType = typeof<AsyncVoidMethodBuilder>
    || List.exists (fun (name: string) -> used.Name.EndsWith name) [
        "CreateTimer"
        "QueueUserWorkItem"
        "RegisterWaitForSingleObject"
    ]

let tests =
    testCase "every thread, timer and async void method of a library has been reviewed" (fun () ->
        let found = [
            for KeyValue(name, library) in librariesOf Map.empty (Assembly.Load "tansu") do
                if not (name.StartsWith "Tansu.") then
                    for owner in library.GetTypes() do
                        if methodsOf owner |> List.exists (membersNamedBy >> List.exists startsWork) then
                            (outermost owner).FullName
        ]

        Expect.equal (Set found) (Set reviewed) "the types that run code outside their callers' tasks")
