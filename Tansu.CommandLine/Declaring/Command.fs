namespace Tansu.CommandLine

open System.Collections.Generic

/// The result of reading a command line.
[<NoComparison>]
type Command =
    /// Run a broker. `dotEnv` has the variables of the `.env` file that the environment does not set itself.
    | RunBroker of options: BrokerOptions * dotEnv: IReadOnlyDictionary<string, string>
    /// Check a store with a number of races. `dotEnv` is as for a broker.
    | VerifyStore of
        storageEngine: string *
        dataStore: (string | null) *
        rounds: int *
        json: bool *
        dotEnv: IReadOnlyDictionary<string, string>
    /// Print the content of a store. `dotEnv` is as for a broker.
    | DumpStore of storageEngine: string * task: DumpTask * dotEnv: IReadOnlyDictionary<string, string>
    /// Find damage in a store. `dotEnv` is as for a broker.
    | CheckStore of storageEngine: string * task: CheckTask * dotEnv: IReadOnlyDictionary<string, string>
    /// Run a client command on a cluster.
    | UseCluster of settings: ClientSettings * task: ClientTask
    /// Print a text to standard output, and exit with code 0.
    | Print of text: string
    /// Print a text to standard error, and exit with a code: 2 for wrong usage or values, 1 for an unreadable `.env`.
    | Refuse of text: string * exitCode: int
    /// Restore or fork a cluster, or manage its forks. `dotEnv` is as for a broker.
    | UseStores of task: StoreTask * json: bool * dotEnv: IReadOnlyDictionary<string, string>
