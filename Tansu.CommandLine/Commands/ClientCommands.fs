/// The table of the tool's commands.
module internal Tansu.CommandLine.ClientCommands

/// All commands, in the order of the help.
let all: ClientCommand list =
    ProfileCommands.all
    @ StoreCommands.copies
    @ ClusterCommands.cluster
    @ TopicCommands.topics
    @ GroupCommands.groups
    @ GroupCommands.transactions
    @ TopicCommands.configs
    @ ClusterCommands.files
    @ AccessCommands.users
    @ AccessCommands.acls
    @ AccessCommands.quotas
    @ ClusterCommands.surveys
    @ SchemaCommands.all
    @ CatCommands.all
    @ PerfCommands.all
    @ ClusterCommands.standby
    @ ClusterCommands.lake
    @ [
        ClusterCommands.erase
        MirrorCommand.mirror
        StoreCommands.dump
        StoreCommands.check
    ]

/// Finds a command by its name.
let tryFind (name: string) =
    all |> List.tryFind (fun command -> command.Name = name)
