namespace Tansu.Domain

open System
open System.Text

/// The result for one entry of `--apply` or `--kafka-config`.
type StartupDecision = {
    /// The broker's action.
    StartupVerdict: StartupVerdict
    /// The entry's fingerprints.
    EntryFingerprints: Fingerprint list
    /// Whether the entry was withheld after another value replaced it. The other value then stays the recorded one.
    IsOutdated: bool
} with

    /// Whether the broker changes the cluster.
    member decision.Applies =
        decision.StartupVerdict.IsApply || decision.StartupVerdict.IsApplyAndWarn

/// Reads the facts for `StartupRule` from the metadata log's state, for the entries of one flag. `first` is the state
/// that the process read first, perhaps hours before a failover let it write. `isShared` says whether several brokers
/// can use the store.
[<Sealed>]
type StartupSettings(flag: string, isShared: bool, first: CatalogState, state: CatalogState) =
    let trail = Audit.all state.Trail
    let recorded = Fingerprints.read flag trail
    let recordedFirst = Fingerprints.read flag (Audit.all first.Trail)
    let secret = state.Security.DecoySecret
    let ofSecret = Fingerprints.make "secret" "" (Convert.ToHexString secret)

    let valuesOf (one: Fingerprint) =
        defaultArg (recorded.TryFind one.SettingKey) [] |> List.filter ((<>) "")

    let lastIn (values: Map<string, string list>) (one: Fingerprint) =
        values.TryFind one.SettingKey |> Option.map List.last

    let isSeen one =
        List.contains one.SettingValue (valuesOf one)

    let isLast one =
        lastIn recorded one = Some one.SettingValue

    let hasLeft one = lastIn recorded one = Some ""

    let isRecordedSinceFirst one =
        lastIn recorded one <> lastIn recordedFirst one

    let isReplaced one =
        isSeen one && List.last (valuesOf one) <> one.SettingValue

    /// For each change of a subject, the oldest first: whether a starting broker made it.
    let changesBy (keyOf: AuditedChange -> string) isWanted =
        trail
        |> Seq.filter (_.Change >> isWanted)
        |> Seq.groupBy (_.Change >> keyOf)
        |> Seq.map (fun (key, records) -> key, [ for record in records -> Audit.isBroker record.Actor ])
        |> Map

    let allowAclChanges =
        changesBy (Fingerprints.ofAclChange >> _.SettingKey) CatalogAudit.isOfAllowAcl

    let userChanges = changesBy _.Subject CatalogAudit.isOfUser

    /// Whether the trail may have dropped the record of a command.
    let isTrailFull =
        state.Trail.TryFind AuditArea.Security
        |> Option.exists (fun records -> records.Count >= Audit.MostOfArea)

    let hasAcl (acl: Acl) (catalog: CatalogState) =
        (Security.entriesOf acl.Resource catalog.Security).Contains acl.Entry

    /// Whether the trail shows that a grant was deleted only after the topic.
    let hasOutlivedTopic (grant: Acl) (topic: string) =
        let key = (Fingerprints.ofAcl grant).SettingKey

        let isOfGrant change =
            CatalogAudit.isOfAllowAcl change
            && (Fingerprints.ofAclChange change).SettingKey = key

        trail
        |> Array.tryFindIndexBack (_.Change >> CatalogAudit.deletesTopic topic)
        |> Option.exists (fun deleted -> trail[deleted..] |> Array.exists (_.Change >> isOfGrant))

    let factsOf (one: Fingerprint) (has: CatalogState -> bool) : StartupFacts = {
        Novelty =
            if isLast one then Novelty.Unchanged
            elif isSeen one then Novelty.Returned
            else Novelty.Unseen
        IsPresent = has state
        IsRisky = false
        IsOvertaken = has first
        ReplacesCommand = false
    }

    let decide fingerprints (facts: StartupFacts) =
        let isOvertaken = facts.IsOvertaken || List.exists isRecordedSinceFirst fingerprints
        let verdict = StartupRule.decide isShared { facts with IsOvertaken = isOvertaken }

        {
            StartupVerdict = verdict
            EntryFingerprints = fingerprints
            IsOutdated = verdict.IsWithhold && List.exists isReplaced fingerprints
        }

    /// Whether another entity has a lower limit for some of the same clients, which this quota might override.
    let mayRaise (quota: QuotaSpec) =
        let overlaps (other: QuotaEntity) part =
            match ClientQuota.nameOf quota.SpecEntity part, ClientQuota.nameOf other part with
            | ValueSome(OneName own), ValueSome(OneName name) -> own = name
            | ValueSome DefaultName, ValueSome(OneName _) -> part = ClientQuota.ClientId
            | _ -> true

        state.Security.Quotas
        |> Map.exists (fun other limits ->
            List.forall (overlaps other) [ ClientQuota.User; ClientQuota.ClientId; ClientQuota.Ip ]
            && ClientQuota.named limits
               |> Array.exists (fun limit -> quota.SpecLimits.TryFind limit.Key > Some limit.Value))

    /// Whether a copy has lost the salt of a user's earlier fingerprints, and has seen at most two passwords since.
    /// Either could then be the outdated one, and withholding the other could keep a leaked password in force for good.
    let isOrderLost (lasting: Fingerprint) (local: Fingerprint) =
        let firstRecordOf (text: string) =
            trail |> Array.tryFindIndex _.Change.Details.Contains(text)

        let isAcrossCopy secretValue =
            let copiedAt = firstRecordOf (ofSecret.SettingKey + secretValue)

            firstRecordOf local.SettingKey < copiedAt
            && copiedAt <= firstRecordOf lasting.SettingKey

        (List.distinct (valuesOf lasting)).Length <= 2
        && valuesOf ofSecret |> List.pairwise |> List.exists (snd >> isAcrossCopy)

    /// Whether the trail knows only this store's secret, unlike that of a restored copy.
    let hasOneSecret () =
        List.distinct (valuesOf ofSecret) = [ ofSecret.SettingValue ]

    let isSetByStart (byBroker: bool list) =
        List.tryLast byBroker = Some true && not isTrailFull

    /// The `lasting` fingerprint is valid in every copy. Version 0.5.0 knows only the `local` one, which is not.
    let passwordNovelty (byBroker: bool list) (lasting: Fingerprint) (local: Fingerprint) =
        let isFromSettings = isSetByStart byBroker

        let isNewest one =
            List.tryLast (List.distinct (valuesOf one)) = Some one.SettingValue

        let isComparable =
            match valuesOf lasting, valuesOf local with
            | [], [] -> not (List.contains true byBroker)
            | [], _ -> hasOneSecret ()
            | _ -> true

        // Version 0.5.0 has recorded the newest password without applying it, or has reverted it with an outdated file.
        let isLostByRelease =
            isFromSettings
            && isNewest local
            && not (isReplaced lasting)
            && (not (isSeen lasting) || (isNewest lasting && isReplaced local))

        if isLostByRelease then
            Novelty.Unseen
        elif isReplaced lasting || isReplaced local then
            Novelty.Returned
        elif isSeen lasting || isSeen local then
            if hasLeft local then
                Novelty.Returned
            else
                Novelty.Unchanged
        // Without a usable fingerprint, the stored password shows the last start's value, unless a command changed it.
        elif isComparable || isFromSettings then
            Novelty.Unseen
        else
            Novelty.Unchanged

    let formattedUser name =
        Fingerprints.make "formatted user" name ""

    let absentKeys (decisions: seq<StartupDecision>) =
        set recorded.Keys
        - set (decisions |> Seq.collect _.EntryFingerprints |> Seq.map _.SettingKey)

    /// Decides on a topic.
    member _.OfTopic(topic: TopicSpec) =
        let one = Fingerprints.ofTopic topic
        decide [ one ] (factsOf one _.TopicsByName.ContainsKey(topic.SpecName))

    /// Decides on an ACL.
    member _.OfAcl(acl: Acl) =
        let one = Fingerprints.ofAcl acl
        let facts = factsOf one (hasAcl acl)
        let byBroker = defaultArg (allowAclChanges.TryFind one.SettingKey) []
        let isRevoked = not byBroker.IsEmpty

        // Versions before 0.5.0 recorded no fingerprints, and a full trail drops them.
        let mayLackFingerprint =
            facts.Novelty.IsUnseen
            && isRevoked
            && (isTrailFull || List.contains true byBroker)

        decide [ one ] {
            facts with
                Novelty =
                    if mayLackFingerprint then
                        Novelty.Unchanged
                    else
                        facts.Novelty
                IsRisky = acl.Entry.Permission = PermissionType.Allow
                ReplacesCommand = isRevoked
        }

    /// The ACLs that replace a withheld one on the topics that this start creates, since a topic without ACLs may be
    /// open to everyone. A prefix or wildcard is narrowed to their names, so it stays revoked on all other topics.
    /// A grant returns only if it was retired with the topic, or if the topic would otherwise have no ACL.
    member this.NarrowToNewTopics(withheld: Acl, file: Acl[], topics: string[], allowsEveryone: bool) : Acl[] =
        let covers (acl: Acl) name =
            acl.Resource.Type = ResourceType.Topic && Acl.covers name acl.Resource

        let isGrant (acl: Acl) =
            acl.Entry.Permission = PermissionType.Allow

        // Such a grant is not deleted together with its topics.
        let isWideGrant (acl: Acl) =
            isGrant acl
            && (acl.Resource.Name = "*" || Seq.exists (covers acl) state.TopicsByName.Keys)

        let hasOtherAcl isWanted name =
            Security.acls state.Security
            |> Seq.exists (fun acl -> covers acl name && isWanted acl)
            || file
               |> Array.exists (fun acl -> covers acl name && isWanted acl && this.OfAcl(acl).Applies)

        let isOwnGrant acl = isGrant acl && not (isWideGrant acl)

        let getsOwnGrant name =
            hasOtherAcl isOwnGrant name
            || file
               |> Array.exists (fun acl -> covers acl name && isOwnGrant acl && hasOutlivedTopic acl name)

        // A grant that ended before its topic was revoked on purpose, unless all of the topic's own grants did.
        let wasRetiredWith name =
            hasLeft (Fingerprints.make "topic" name "")
            && (hasOutlivedTopic withheld name || not (getsOwnGrant name))

        let wouldBeOpen name =
            allowsEveryone
            && file |> Array.forall (fun acl -> not (covers acl name) || isWideGrant acl)

        let returnsTo name =
            let hasNoAcl () = not (hasOtherAcl (fun _ -> true) name)

            if not (isGrant withheld) then
                true
            elif isWideGrant withheld then
                hasNoAcl () && wouldBeOpen name
            else
                hasNoAcl () || wasRetiredWith name

        topics
        |> Array.filter (fun name -> covers withheld name && returnsTo name)
        |> Array.map (fun name -> {
            withheld with
                Resource = { withheld.Resource with Name = name; Pattern = PatternType.Literal }
        })
        |> Array.filter (fun acl -> not (hasAcl acl state))

    /// Decides on the quotas of an entity.
    member _.OfQuota(quota: QuotaSpec) =
        let one = Fingerprints.ofQuota quota
        let facts = factsOf one _.Security.Quotas.ContainsKey(quota.SpecEntity)
        decide [ one ] { facts with IsRisky = facts.Novelty.IsReturned && mayRaise quota }

    /// Decides on a limit by prefix.
    member _.OfLimit(limit: PrefixLimit) =
        let struct (name, value) = PrefixLimits.toConfig limit
        let one = Fingerprints.make "config" name value
        decide [ one ] (factsOf one _.DefaultConfigs.ContainsKey(name))

    /// Decides on the cluster's default for a topic config.
    member _.OfDefault(name: string, value: string) =
        let one = Fingerprints.make "config" name value

        decide [ one ] {
            factsOf one (fun catalog -> catalog.DefaultConfigs.TryFind name = Some value) with
                IsRisky = Provisioning.deletesMore name (TopicConfig.effective name state.DefaultConfigs) value
                IsOvertaken = first.DefaultConfigs.TryFind name <> state.DefaultConfigs.TryFind name
        }

    /// Decides on a user's password, which `hashWith` hashes with a given salt. The salts are secret, so readers of the
    /// audit trail cannot test passwords.
    member _.OfUser(name: string, hasPassword: bool, hashWith: Func<byte[], byte[]>) =
        let fingerprint kind (salt: byte[]) =
            hashWith.Invoke(Array.append salt (Encoding.UTF8.GetBytes name))
            |> Convert.ToHexString
            |> Fingerprints.make kind name

        // With the salt in the key, values from under a lost salt are never compared.
        let salt = Security.inheritedSecret state.Security
        let lasting = fingerprint ("password " + Convert.ToHexString salt) salt
        let local = fingerprint "user" secret
        let byBroker = defaultArg (userChanges.TryFind name) []
        let hasExisted = not byBroker.IsEmpty || recorded.ContainsKey local.SettingKey

        let recordsWithoutLastingSalt =
            trail
            |> Seq.takeWhile (fun record -> not (record.Change.Details.Contains lasting.SettingKey))
            |> Seq.filter _.Change.Details.Contains(local.SettingKey)

        // A copy cannot recognize the passwords that were replaced under version 0.5.0.
        let mayBeOutdated =
            not (hasOneSecret ()) && Seq.length recordsWithoutLastingSalt > 1

        let isRevoked = hasExisted && not (state.Security.Users.ContainsKey name)

        // A lost fingerprint must not bring a deleted user back.
        let novelty =
            match passwordNovelty byBroker lasting local with
            | Novelty.Unseen when isRevoked && (isTrailFull || mayBeOutdated) ->
                if recorded.ContainsKey lasting.SettingKey then
                    Novelty.Returned
                else
                    Novelty.Unchanged
            | known -> known

        decide (if secret.Length = 0 then [] else [ lasting; local ]) {
            Novelty = novelty
            IsPresent = hasPassword
            IsRisky = isRevoked || not (isSetByStart byBroker && isOrderLost lasting local)
            IsOvertaken = Security.user name first.Security <> Security.user name state.Security
            ReplacesCommand = List.tryLast byBroker = Some false || mayBeOutdated
        }

    /// Notes a user that was given when the store was formatted. As in Kafka, such a user outlives its setting.
    member _.OfFormattedUser(name: string) = {
        StartupVerdict = StartupVerdict.Present
        EntryFingerprints = [ formattedUser name ]
        IsOutdated = false
    }

    /// The users that an earlier start had in its settings, and that are not among `names`. A user whom a command has
    /// created or changed belongs to the operator.
    member _.RemovedUsers(names: seq<string>) = [|
        for name in set state.Security.Users.Keys - set names do
            if
                recorded.ContainsKey (Fingerprints.make "user" name "").SettingKey
                && not (recorded.ContainsKey (formattedUser name).SettingKey)
                && userChanges.TryFind name |> Option.forall List.last
            then
                name
    |]

    /// Whether a removed user is deleted, instead of only rejected. In a rollout, a broker's settings may be outdated.
    /// And a command may have kept a user that left earlier, if a full trail has dropped that record.
    member _.DeletesUser(name: string) =
        not isShared && not (isTrailFull && hasLeft (Fingerprints.make "user" name ""))

    /// The defaults for topic configs that are not among `names`, and still have the value of the last start.
    member _.RemovedDefaults(names: seq<string>) = [|
        for KeyValue(name, value) in state.DefaultConfigs do
            if not (Seq.contains name names) && isLast (Fingerprints.make "config" name value) then
                name
    |]

    /// The ACLs that have left the flag but still grant access, as after a restore to a time before their deletion.
    member _.LeftoverAcls(decisions: seq<StartupDecision>) =
        let absent = absentKeys decisions

        Security.acls state.Security
        |> Array.filter (fun acl ->
            not (hasAcl { acl with Entry = { acl.Entry with Permission = PermissionType.Deny } } state)
            && Set.contains (Fingerprints.ofAcl acl).SettingKey absent)

    /// The commands that record all entries of a start, and the removal of the others.
    member _.Record(actor: Actor, decisions: seq<StartupDecision>, hasUsers: bool) =
        [
            if hasUsers then
                ofSecret
            yield!
                decisions
                |> Seq.filter (fun decision -> not decision.IsOutdated)
                |> Seq.collect _.EntryFingerprints
                |> Seq.truncate Fingerprints.MaxRecorded
            for key in Set.remove ofSecret.SettingKey (absentKeys decisions) do
                { SettingKey = key; SettingValue = "" }
        ]
        |> List.filter (fun one -> not (isLast one || isRecordedSinceFirst one))
        |> Fingerprints.record actor flag
