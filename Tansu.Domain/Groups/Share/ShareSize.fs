/// Estimates the memory of the state that only a share group has, in bytes.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.ShareSize

let private ofPartition (partition: SharePartition) =
    144L + 48L * int64 partition.Settled.Length

let private ofMember (sharer: ShareMember) =
    let add bytes _ (partitions: int[]) =
        bytes
        + (if ShareAssignor.isShared partitions then
               56L
           else
               88L + 4L * int64 partitions.Length)

    Map.fold add (112L + HeapBytes.ofText sharer.ShareRackId) sharer.ShareAssignment

let private ofSubscriptions (share: ShareGroup) =
    share.Sharers.Values
    |> Seq.map _.ShareSubscription
    |> HeapBytes.ofShared
        (Array.sumBy (fun (name: string) -> 8L + HeapBytes.ofText name))
        (Array.sumBy String.length >> HeapBytes.ofRepeated)

let private ofTopics (share: ShareGroup) =
    Seq.sumBy (fun (topic: ShareTopic) -> 96L + HeapBytes.ofText topic.SharedName) share.SharedTopics.Values

/// The members, topics and progress.
let whole (share: ShareGroup) =
    Seq.sumBy ofMember share.Sharers.Values
    + ofSubscriptions share
    + ofTopics share
    + (share.Progress.Values |> Seq.collect _.Values |> Seq.sumBy ofPartition)

/// The change of `whole` by an event.
let growth (event: ShareEvent) (before: ShareGroup) (after: ShareGroup) =
    let changeOf (size: ShareGroup -> int64) = size after - size before

    let memberAt (memberId: string) =
        changeOf (fun share -> HeapBytes.ofFound ofMember (share.Sharers.TryGetValue memberId))

    match event with
    | ShareEvent.Taken(key, _, _, _)
    | ShareEvent.Settled(key, _) ->
        let size share =
            ShareState.partition key share
            |> ValueOption.fold (fun _ found -> ofPartition found) 0L

        changeOf size
    | ShareEvent.Subscribed(memberId, _, _) -> memberAt memberId + changeOf ofSubscriptions
    | ShareEvent.Assigned(_, _, changed) -> Seq.sumBy memberAt changed.Keys + changeOf ofTopics
    | ShareEvent.OffsetsSet _
    | ShareEvent.TopicsDropped _ -> changeOf whole

/// The precedence of a command to a known group when memory is short.
let precedence (command: ShareCommand) =
    match command with
    | ShareCommand.Heartbeat beat when beat.BeatEpoch < 0 -> Precedence.Upkeep
    | ShareCommand.Vacate _
    | ShareCommand.DropTopics _ -> Precedence.Upkeep
    | ShareCommand.Take(_, _, _, _, -1L)
    | ShareCommand.Settle _ -> Precedence.RunningWork
    | ShareCommand.Heartbeat _
    | ShareCommand.Take _
    | ShareCommand.SetOffsets _ -> Precedence.NewClients
