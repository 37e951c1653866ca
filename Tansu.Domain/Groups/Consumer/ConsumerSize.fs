/// Estimates the memory of a consumer group's own state, in bytes.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.ConsumerSize

/// The strings of topic names count with the group. A description of the group copies the names that a member lists.
let private ofMember (one: ConsumerMember) =
    let wishes = one.Subscription
    let owned = one.Progress.Assigned.Length + one.Progress.Revoking.Length

    320L
    + Array.sumBy (fun (name: string) -> 8L + int64 name.Length) wishes.Names
    + Array.sumBy (fun (name: string) -> 8L + HeapBytes.ofRepeated name.Length) wishes.Matched
    + HeapBytes.ofText wishes.Regex
    + HeapBytes.ofText wishes.RackId
    + int64 owned * (HeapBytes.MapEntry + 32L)
    + int64 one.Target.Length * 20L

let private ofTopics (consumers: ConsumerGroup) =
    consumers.Topics.Keys |> Seq.sumBy (fun name -> 96L + HeapBytes.ofText name)

/// The whole state.
let whole (consumers: ConsumerGroup) =
    ofTopics consumers + Seq.sumBy ofMember consumers.Members.Values

/// The change of `whole` by an event that changes no other members than these.
let growth (memberIds: string[]) (before: ConsumerGroup) (after: ConsumerGroup) =
    let sizeIn (consumers: ConsumerGroup) id =
        HeapBytes.ofFound ofMember (consumers.Members.TryGetValue id)

    (if obj.ReferenceEquals(before.Topics, after.Topics) then
         0L
     else
         ofTopics after - ofTopics before)
    + Array.sumBy (fun id -> sizeIn after id - sizeIn before id) (Array.distinct memberIds)

/// The members that an event changes.
let membersOf (event: ConsumerEvent) =
    match event with
    | ConsumerEvent.Subscribed(memberId, _, _)
    | ConsumerEvent.Progressed(memberId, _) -> [| memberId |]
    | ConsumerEvent.TopicsFound _ -> [||]
    | ConsumerEvent.TargetsAssigned(_, targets, _) -> [| for struct (memberId, _) in targets -> memberId |]
