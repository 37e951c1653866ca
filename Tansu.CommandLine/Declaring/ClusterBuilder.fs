/// Declares commands that connect to a cluster.
[<AutoOpen>]
module internal Tansu.CommandLine.ClusterBuilder

open Tansu.CommandLine.Connection

/// Reads the settings of the cluster, with the profile that applies, and then the task.
let useCluster (read: Invocation -> ClientTask) (line: Invocation) =
    UseCluster(settings { line with Lookup = ProfileReading.applied line }, read line)

/// Declares a command for a cluster, which has the flags of the connection after its own.
let command name purpose =
    let common =
        servers.Declared
        @ properties.Declared
        @ timeout.Declared
        @ json.Declared
        @ profile.Declared

    CommandBuilder(name, purpose, common, useCluster)
