// Judge of a cluster with a standby. It sees each write and each deletion in all stores.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Domain
open Tansu.Log

/// Record of which a client knows that it is stored, and committed.
type Receipt = { RecordId: int64; AtOffset: int64; InEpoch: int; ToldMs: int64 }

/// Transaction, which also commits an offset for its group, with the id of its first record as metadata.
type Deal = { OfGroup: string; RecordIds: int64 list; MayCommit: bool }

/// `skewMs` is the most by which a broker's clock is wrong, and so a stated moment.
[<Sealed>]
type PairJudge(world: World, skewMs: int64) =
    let findings = world.Judge.Findings
    let sites, receipts, deals = List<Site>(), List<Receipt>(), List<Deal>()

    /// The records with which each promotion has begun its epoch, with their offsets.
    let inherited = Dictionary<int, Dictionary<int64, int64>>()

    /// The keys of the state that the last deletion was compared with. Deletions come in batches.
    let mutable needed = ("", 0, 0, 0L), HashSet<string>()

    let expectOwed (what: string) epoch (momentMs: int64) (found: Dictionary<int64, int64>) =
        let expect id offset =
            if found.GetValueOrDefault(id, -1L) <> offset then
                findings.Violation $"lost record: {what} lacks record {id} at offset {offset}"

        for one in receipts do
            if one.InEpoch = epoch && one.ToldMs < momentMs - skewMs then
                expect one.RecordId one.AtOffset

        for KeyValue(id, offset) in inherited.GetValueOrDefault(epoch, Dictionary()) do
            expect id offset

    let expectAtomic (what: string) (ended: ShardState[]) (found: Dictionary<int64, int64>) =
        for groupId, all in Seq.groupBy _.OfGroup deals do
            let visible =
                all
                |> Seq.filter (fun deal -> List.exists found.ContainsKey deal.RecordIds)
                |> Seq.toList

            for deal in visible do
                if not (deal.MayCommit && List.forall found.ContainsKey deal.RecordIds) then
                    findings.Violation $"torn transaction: {what} has a part of %A{deal}"

            let offset =
                ended
                |> Seq.collect (fun state -> state.Groups.GetValueOrDefault(groupId, Group.initial).Offsets.Values)
                |> Seq.tryHead
                |> Option.map (fun one -> int64 one.Metadata)

            if offset <> (List.tryLast visible |> Option.map _.RecordIds.Head) then
                findings.Violation $"torn transaction: {what} has offset {offset} after %A{List.tryLast visible}"

    /// Checks a cut as if it were promoted now. Returns the committed records of the topic that keeps them all.
    let judgeCut (site: Site) (epoch: int) (cut: StandbyCut) =
        let what = $"""the cut {String.Join(' ', cut.CutEntries)} of {site.Url}"""

        cut.CutEntries
        |> Array.iteri (fun place entry -> site.Needed(place, entry) |> ignore)

        let catalog, found = site.CatalogAt(cut.EntryAt 0), Dictionary<int64, int64>()

        let states =
            Array.init (Catalog.shardCount site.Settings catalog) (fun shard ->
                site.ShardAt(shard, cut.EntryAt(shard + 2)))

        let anyMarker =
            Func<int64, int16, bool, _>(fun _ _ _ -> struct ((null: string), 0, 1))

        let ended =
            Array.map (Restoration.endTransactions (Cut.ends states) anyMarker 0L) states

        for shard, state in Array.indexed states do
            for KeyValue(key, partition) in state.Partitions do
                let aborted = (Shard.partition key ended[shard]).AbortedTransactions

                let isKnown, topic = catalog.TopicsById.TryGetValue key.TopicId

                if
                    not (
                        isKnown && topic.Has key.Partition
                        || site.HasDeleted(key.TopicId, cut.EntryAt 0)
                    )
                then
                    findings.Violation $"{what} has records of a partition that its catalog lacks"

                for offset, record in site.Records(shard, partition) do
                    let covers (one: AbortedTransaction) =
                        one.ProducerId = record.ProducerId
                        && one.FirstOffset <= offset
                        && offset <= one.LastOffset

                    if
                        isKnown
                        && topic.Name = Topics.name 0
                        && not record.IsControl
                        && not (Seq.exists covers aborted)
                    then
                        if not (found.TryAdd(record.Id, offset)) then
                            findings.Violation $"duplicate: {what} has record {record.Id} twice"

        expectAtomic what ended found
        expectOwed what epoch cut.CutMs found
        found

    let onOpened (site: Site) (other: Site) =
        let before =
            RememberedIds.storeEpoch (site.CatalogAt(site.Ends[0] - 1L)).EpochStarts

        let ends = { CutEntries = Array.copy site.Ends; CutMs = Int64.MaxValue }

        if site.Epoch > before then
            let found = judgeCut site before { ends with CutMs = site.Cut.CutMs }
            inherited[site.Epoch] <- found
            findings.Count "promotions"

            if receipts.Exists(fun one -> one.InEpoch = before && not (found.ContainsKey one.RecordId)) then
                findings.Count "promotions that lose records after their moment"
        elif other.Epoch = site.Epoch && other.Roles[0] <> StoreRole.Promoting then
            findings.Count(
                if sites.IndexOf site < sites.IndexOf other then
                    "switches back"
                else
                    "switches"
            )

            for place in other.Places do
                if other.Roles[place] = StoreRole.Open then
                    findings.Violation $"two writable stores: {site.Url} opens, and log {place} of {other.Url} is open"
                elif not (site.Facts(place, site.Ends[place]).SetEquals(other.Facts(place, other.Ends[place]))) then
                    findings.Violation $"the switch to {site.Url} changes the state of log {place}"

            judgeCut site before ends |> ignore

        site.Cut <- StandbyCut.Nothing

    let onNote (site: Site) place (note: StandbyNote) =
        let other, entry = sites.Find(fun one -> one.Url = note.OtherUrl), site.Ends[place]
        let struct (followed, _) = note.Followed

        findings.Note
            $"""{site.Url} log {place} entry {entry}: {note.Role} at {followed}, cut {String.Join(' ', note.Cut.CutEntries)}"""

        if note.Role = StoreRole.Following && site.IsOpen then
            findings.Violation $"a follower writes to log {place} of the open store {site.Url}"

        if followed > other.Ends[place] then
            findings.Violation $"two writable stores: {site.Url} relies on an entry that {other.Url} lacks"
        elif followed >= 0L then
            let differing = site.Facts(place, entry)
            differing.SymmetricExceptWith(other.Facts(place, followed))

            if differing.Count > 0 then
                findings.Violation $"states differ: entry {entry} of log {place} in {site.Url}: %A{differing}"

        if place = 0 && note.Role = StoreRole.Open then
            onOpened site other
        elif site.Cut.Join note.Cut <> site.Cut then
            site.Cut <- site.Cut.Join note.Cut
            findings.Count "cuts"
            judgeCut site site.Epoch site.Cut |> ignore

    let onDeleted (site: Site) (key: string) (log: string) (kind: string) =
        let place, isStandby = site.PlaceOf log, site.Roles[0] = StoreRole.Following

        let entry =
            if isStandby || not site.Cut.IsEmpty then
                site.Cut.EntryAt place
            else
                site.Ends[place]

        findings.Count $"""{kind} deleted in {if isStandby then "a standby" else "a source"}"""

        if fst needed <> (site.Url, site.Restores, place, entry) then
            needed <- (site.Url, site.Restores, place, entry), site.Needed(place, entry)

        if (snd needed).Contains key then
            findings.Violation $"lost data: {key} is deleted in {site.Url}, and entry {entry} needs it"

    member _.Sites = sites
    member _.Receipts = receipts
    member _.Deals = deals

    /// Runs after each entry that changes the role of a log.
    member val OnRole: StoreRole -> unit = ignore with get, set

    /// Checks the newest state of an open store, and returns the offsets of its committed records by their ids.
    member _.CommittedIn(site: Site) =
        judgeCut site site.Epoch { CutEntries = Array.copy site.Ends; CutMs = Int64.MaxValue }

    /// Checks the committed records that a reader of the open store has got, by their ids.
    member this.OnRead(site: Site, beganMs: int64, found) =
        expectOwed "the last reader" site.Epoch beganMs found
        this.CommittedIn site |> ignore

    member private this.OnEntry(site: Site, place, key, content) =
        let before =
            if site.Ends[place] = 0L then
                None
            else
                Some site.Roles[place]

        findings.RememberTime()

        match site.Append(place, key, content) with
        | Some note ->
            if note.Role = StoreRole.Following then
                if place = 1 then
                    findings.Count "schemas followed"
                elif place >= 2 + world.Settings.FirstShards then
                    findings.Count "added shards followed"

            onNote site place note

            if before <> Some note.Role then
                this.OnRole note.Role
        | None ->
            if
                Option.exists ((<>) StoreRole.Open) before
                || site.Roles[0] = StoreRole.Following
                || sites.Exists(fun other -> other.Url <> site.Url && other.IsOpen && other.Epoch = site.Epoch)
            then
                findings.Violation $"two writable stores: a broker writes {key} in {site.Url}"

    /// Makes an empty store.
    member this.NewSite() =
        let bucket = Bucket($"s3://site-{sites.Count}", world.Scheduler, findings.Count)
        let site = Site(bucket, world.Settings.FirstShards, findings)
        sites.Add site

        bucket.OnStored <-
            fun key content ->
                match key with
                | EntryKey(log, number) when site.PlaceOf log >= 0 ->
                    let place = site.PlaceOf log

                    if number = site.Ends[place] + 1L then
                        this.OnEntry(site, place, key, content)
                    elif number > site.Ends[place] then
                        findings.Violation $"{key} leaves a gap in {site.Url}"
                | _ -> ()

        bucket.OnDeleted <-
            fun key ->
                match key with
                | EntryKey(log, _) when site.PlaceOf log >= 0 -> onDeleted site key log "entries"
                | ObjectKey(log, _) when site.PlaceOf log >= 0 -> onDeleted site key log "objects"
                | _ -> ()

        site
