namespace Tansu.Domain

open System
open System.Security.Cryptography
open System.Text

/// An entry of `--apply` or `--kafka-config`, as fingerprints that reveal nothing of it.
[<Struct>]
type StartupSetting = {
    /// The fingerprint of the topic, ACL, quota entity, user or config.
    SettingKey: string
    /// The fingerprint of its value.
    SettingValue: string
}

/// Lets settings from a broker's start apply once (decision 0083). The audit trail records them, so the record reaches
/// standbys and backups with the changes themselves.
[<RequireQualifiedAccess>]
module StartupSettings =
    [<Literal>]
    let private Action = "apply startup settings"

    /// More would take over half of the trail's area.
    [<Literal>]
    let MaxRecorded = 9000

    [<Literal>]
    let private PerRecord = 18

    let private digest length (parts: string list) =
        let hash = SHA256.HashData(Encoding.UTF8.GetBytes(String.Join('\000', parts)))
        Buffers.Text.Base64Url.EncodeToString(ReadOnlySpan hash).Substring(0, length)

    /// Makes the fingerprints. The value must be no secret.
    let setting (kind: string) (name: string) (value: string) = {
        SettingKey = digest 8 [ kind; name ]
        SettingValue = digest 5 [ kind; name; value ]
    }

    /// The fingerprints of a declared topic.
    let ofTopic (topic: TopicSpec) =
        let configs = CatalogAudit.differences Map.empty topic.SpecConfigs
        setting "topic" topic.SpecName (String.Join(' ', topic.SpecPartitions, topic.SpecReplicas, configs))

    /// The fingerprints of a declared ACL.
    let ofAcl (acl: Acl) =
        let change = CatalogAudit.ofAcl "acl" acl.Resource acl.Entry
        setting change.Subject change.Details ""

    /// The fingerprints of a declared quota entity.
    let ofQuota (quota: QuotaSpec) =
        let limits =
            quota.SpecLimits |> Seq.map (fun limit -> limit.Key + string limit.Value)

        setting "quota" (CatalogAudit.describeEntity quota.SpecEntity) (String.concat "," limits)

    /// The recorded values of a flag's settings. An empty value says that the setting has left the flag.
    let private applied (flag: string) (state: CatalogState) =
        Map [
            for record in Audit.all state.Trail do
                if record.Change.Action = Action && record.Change.Subject = flag then
                    for word in record.Change.Details.Split ' ' -> word.Substring(0, 8), word.Substring 8
        ]

    /// Returns the test for new or changed settings. `first` is the state that the process read first, perhaps hours
    /// before a failover let it write. Another broker's settings since then are newer than its own.
    let isNew (flag: string) (first: CatalogState) (state: CatalogState) =
        let before, now = applied flag first, applied flag state

        Func<StartupSetting, bool>(fun one ->
            let value = now.TryFind one.SettingKey
            value <> Some one.SettingValue && value = before.TryFind one.SettingKey)

    /// Lists a flag's applied settings without their values. Recording such a setting makes it new if it comes back.
    let known (flag: string) (state: CatalogState) = [|
        for KeyValue(key, value) in applied flag state do
            if value <> "" then
                { SettingKey = key; SettingValue = "" }
    |]

    /// The commands that record settings of a flag as applied.
    let record (actor: Actor) (flag: string) (settings: seq<StartupSetting>) : CatalogCommand[] =
        let changeOf (some: StartupSetting[]) : AuditedChange = {
            Area = AuditArea.Security
            Action = Action
            Subject = flag
            Details =
                some
                |> Array.map (fun one -> one.SettingKey + one.SettingValue)
                |> String.concat " "
        }

        [|
            for changes in
                settings
                |> Seq.chunkBySize PerRecord
                |> Seq.map changeOf
                |> Seq.chunkBySize Audit.MostOfCommand -> RecordChanges(actor, changes, Int64.MaxValue)
        |]
