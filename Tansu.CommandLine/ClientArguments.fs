namespace Tansu.CommandLine

open Argu

/// The flags of all commands for a cluster, for Argu to split. `ClientCommands` lists the flags of each command and
/// their meaning. All commands share one union, because each union costs the native program tens of kilobytes.
[<NoComparison; NoEquality>]
type internal ClientArgument =
    | [<MainCommand>] Name of name: string
    | Accept_Loss
    | Acks of replicas: string
    | Acls
    | All
    | All_Topics
    | As of name: string
    | [<AltCommandLine("--replica-assignment")>] Assignment of brokers: string
    | At of time: string
    | Batch_Bytes of bytes: string
    | Before of position: string
    | [<AltCommandLine("-b")>] Bootstrap_Server of host: string
    | Broker of id: string
    | By_Duration of duration: string
    | Client_Id of name: string
    | Cluster
    | Command_Config of file: string
    | Compatibility of level: string
    | [<AltCommandLine("--codec")>] Compression of codec: string
    | Config of ``name=value``: string
    | Consumer
    | Consumers of count: string
    | Count of records: string
    | Create
    | Data_Store of url: string
    | Decode
    | Delete of name: string
    | Delete_Config of name: string
    | Deleted
    | Deny
    | Describe
    | Dry_Run
    | Duration of seconds: string
    | Execute
    | Follow
    | Force
    | Format of format: string
    | From of position: string
    | From_Beginning
    | From_Config of file: string
    | From_Profile of name: string
    | From_Registry of url: string
    | [<AltCommandLine("-g")>] Group of name: string
    | Header of ``name=value``: string
    | Host of address: string
    | Id of id: string
    | If_Exists
    | If_Not_Exists
    | In_Flight of batches: string
    | Ip of address: string
    | Isolation of level: string
    | Json
    | Keep of duration: string
    | Keep_Partitions
    | Key of text: string
    | Key_Separator of text: string
    | Key_Subject of subject: string
    | Lag
    | Linger_Ms of milliseconds: string
    | Log of name: string
    | Members
    | Check
    | No_Check
    | Mode of mode: string
    | Normalize
    | Null_Value of text: string
    | Older_Than of duration: string
    | Operation of name: string
    | Only_Lines of numbers: string
    | Partition of number: string
    | Partitions of count: string
    | Password_File of path: string
    | Permanent
    | Prefixed
    | Profile of name: string
    | Producer
    | Producers of count: string
    | Quotas
    | Raw
    | Readable
    | Record_Size of bytes: string
    | Records of count: string
    | Reference of reference: string
    | Registry of url: string
    | Rename of ``old=new``: string
    | Renumber
    | Repair
    | Replication_Factor of count: string
    | Shift_By of records: string
    | Snapshots
    | Sort of rate: string
    | State of name: string
    | Storage_Engine of url: string
    | Target_Mb of megabytes: string
    | Throughput of records: string
    | Timeout_Ms of milliseconds: string
    | To_Config of file: string
    | To_Profile of name: string
    | To_Current
    | To_Datetime of time: string
    | To_Earliest
    | To_Latest
    | To_Offset of offset: string
    | To_Registry of url: string
    | [<AltCommandLine("-t")>] Topic of name: string
    | Transaction_Records of count: string
    | Transactional_Id of name: string
    | Type of name: string
    | Until of position: string
    | User of name: string
    | Value_Subject of subject: string
    | Version of number: string

    /// Returns the flag and its value. An argument without a flag has an empty flag, and a switch has an empty value.
    static member FlagAndValue argument =
        match argument with
        | Name value -> "", value
        | Accept_Loss -> "--accept-loss", ""
        | Acks value -> "--acks", value
        | Acls -> "--acls", ""
        | All -> "--all", ""
        | All_Topics -> "--all-topics", ""
        | As value -> "--as", value
        | Assignment value -> "--assignment", value
        | At value -> "--at", value
        | Batch_Bytes value -> "--batch-bytes", value
        | Before value -> "--before", value
        | Bootstrap_Server value -> "--bootstrap-server", value
        | Broker value -> "--broker", value
        | By_Duration value -> "--by-duration", value
        | Client_Id value -> "--client-id", value
        | Cluster -> "--cluster", ""
        | Command_Config value -> "--command-config", value
        | Compatibility value -> "--compatibility", value
        | Compression value -> "--compression", value
        | Config value -> "--config", value
        | Consumer -> "--consumer", ""
        | Consumers value -> "--consumers", value
        | Count value -> "--count", value
        | Create -> "--create", ""
        | Data_Store value -> "--data-store", value
        | Decode -> "--decode", ""
        | Delete value -> "--delete", value
        | Delete_Config value -> "--delete-config", value
        | Deleted -> "--deleted", ""
        | Deny -> "--deny", ""
        | Describe -> "--describe", ""
        | Dry_Run -> "--dry-run", ""
        | Duration value -> "--duration", value
        | Execute -> "--execute", ""
        | Follow -> "--follow", ""
        | Force -> "--force", ""
        | Format value -> "--format", value
        | From value -> "--from", value
        | From_Beginning -> "--from-beginning", ""
        | From_Config value -> "--from-config", value
        | From_Profile value -> "--from-profile", value
        | From_Registry value -> "--from-registry", value
        | Group value -> "--group", value
        | Header value -> "--header", value
        | Host value -> "--host", value
        | Id value -> "--id", value
        | If_Exists -> "--if-exists", ""
        | If_Not_Exists -> "--if-not-exists", ""
        | In_Flight value -> "--in-flight", value
        | Ip value -> "--ip", value
        | Isolation value -> "--isolation", value
        | Json -> "--json", ""
        | Keep value -> "--keep", value
        | Keep_Partitions -> "--keep-partitions", ""
        | Key value -> "--key", value
        | Key_Separator value -> "--key-separator", value
        | Key_Subject value -> "--key-subject", value
        | Lag -> "--lag", ""
        | Linger_Ms value -> "--linger-ms", value
        | Log value -> "--log", value
        | Members -> "--members", ""
        | Check -> "--check", ""
        | No_Check -> "--no-check", ""
        | Mode value -> "--mode", value
        | Normalize -> "--normalize", ""
        | Null_Value value -> "--null-value", value
        | Older_Than value -> "--older-than", value
        | Operation value -> "--operation", value
        | Only_Lines value -> "--only-lines", value
        | Partition value -> "--partition", value
        | Partitions value -> "--partitions", value
        | Password_File value -> "--password-file", value
        | Permanent -> "--permanent", ""
        | Prefixed -> "--prefixed", ""
        | Profile value -> "--profile", value
        | Producer -> "--producer", ""
        | Producers value -> "--producers", value
        | Quotas -> "--quotas", ""
        | Raw -> "--raw", ""
        | Readable -> "--readable", ""
        | Record_Size value -> "--record-size", value
        | Records value -> "--records", value
        | Reference value -> "--reference", value
        | Registry value -> "--registry", value
        | Rename value -> "--rename", value
        | Renumber -> "--renumber", ""
        | Repair -> "--repair", ""
        | Replication_Factor value -> "--replication-factor", value
        | Shift_By value -> "--shift-by", value
        | Snapshots -> "--snapshots", ""
        | Sort value -> "--sort", value
        | State value -> "--state", value
        | Storage_Engine value -> "--storage-engine", value
        | Target_Mb value -> "--target-mb", value
        | Throughput value -> "--throughput", value
        | Timeout_Ms value -> "--timeout-ms", value
        | To_Config value -> "--to-config", value
        | To_Profile value -> "--to-profile", value
        | To_Current -> "--to-current", ""
        | To_Datetime value -> "--to-datetime", value
        | To_Earliest -> "--to-earliest", ""
        | To_Latest -> "--to-latest", ""
        | To_Offset value -> "--to-offset", value
        | To_Registry value -> "--to-registry", value
        | Topic value -> "--topic", value
        | Transaction_Records value -> "--transaction-records", value
        | Transactional_Id value -> "--transactional-id", value
        | Type value -> "--type", value
        | Until value -> "--until", value
        | User value -> "--user", value
        | Value_Subject value -> "--value-subject", value
        | Version value -> "--version", value

    interface IArgParserTemplate with
        // Argu's help is not used: `Help` writes the help of each command.
        member argument.Usage = fst (ClientArgument.FlagAndValue argument)
