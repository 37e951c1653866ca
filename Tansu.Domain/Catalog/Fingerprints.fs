namespace Tansu.Domain

open System
open System.Security.Cryptography
open System.Text

/// An entry of `--apply` or `--kafka-config`, as hashes that reveal nothing of it.
type Fingerprint = {
    /// The hash of the topic, ACL, quota entity, user or config.
    SettingKey: string
    /// The hash of its value; empty if the entry has left the flag.
    SettingValue: string
}

/// Keeps fingerprints in the audit trail, so that they reach standbys and backups with the changes themselves.
[<RequireQualifiedAccess>]
module internal Fingerprints =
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

    /// Makes a fingerprint. The value must be no secret that can be guessed.
    let make (kind: string) (name: string) (value: string) = {
        SettingKey = digest 8 [ kind; name ]
        SettingValue = digest 5 [ kind; name; value ]
    }

    let ofTopic (topic: TopicSpec) =
        let configs = CatalogAudit.differences Map.empty topic.SpecConfigs
        make "topic" topic.SpecName (String.Join(' ', topic.SpecPartitions, topic.SpecReplicas, configs))

    /// The fingerprint of the ACL that a record of the trail describes.
    let ofAclChange (change: AuditedChange) = make change.Subject change.Details ""

    let ofAcl (acl: Acl) =
        ofAclChange (CatalogAudit.ofAcl "acl" acl.Resource acl.Entry)

    let ofQuota (quota: QuotaSpec) =
        let limits =
            quota.SpecLimits |> Seq.map (fun limit -> limit.Key + string limit.Value)

        make "quota" (CatalogAudit.describeEntity quota.SpecEntity) (String.concat "," limits)

    /// The recorded values of a flag's entries by key, the oldest first.
    let read (flag: string) (trail: AuditRecord[]) =
        [
            for record in trail do
                if record.Change.Action = Action && record.Change.Subject = flag then
                    yield! record.Change.Details.Split ' '
        ]
        |> List.groupBy _.Substring(0, 8)
        |> List.map (fun (key, words) -> key, words |> List.map _.Substring(8))
        |> Map

    /// The commands that record fingerprints of a flag.
    let record (actor: Actor) (flag: string) (fingerprints: seq<Fingerprint>) : CatalogCommand[] =
        let changeOf (some: Fingerprint[]) : AuditedChange = {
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
                fingerprints
                |> Seq.chunkBySize PerRecord
                |> Seq.map changeOf
                |> Seq.chunkBySize Audit.MostOfCommand -> RecordChanges(actor, changes, Int64.MaxValue)
        |]
