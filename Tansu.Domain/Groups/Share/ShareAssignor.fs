/// Assigns the partitions of a topic to the members of a share group, as Kafka's assignor `simple` does. Every member
/// gets a partition, and every partition a member. Members share a partition only if they outnumber the partitions.
[<RequireQualifiedAccess>]
module Tansu.Domain.ShareAssignor

let private singles = Array.init 1024 Array.singleton

/// Whether `shared` has one array for all members with these partitions.
let internal isShared (partitions: int[]) =
    partitions.Length = 1 && uint partitions[0] < uint singles.Length

/// Returns equal partitions. In a large group most members have one partition of each topic, and share its array.
let shared (partitions: int[]) =
    if isShared partitions then
        singles[partitions[0]]
    else
        partitions

/// Gives each item to one of the owners, evenly. An item stays with its present owner (or -1) as far as the balance
/// allows. The odd items go to the owners with the lowest other `loads`, and among equals to those from `first` on.
let private spread (loads: int[]) (first: int) (present: int[]) =
    let ownerCount = loads.Length
    let least = present.Length / ownerCount
    let held = Array.zeroCreate<int> ownerCount

    for owner in present do
        if owner >= 0 then
            held[owner] <- held[owner] + 1

    let ownerAt (turn: int) = (first + turn) % ownerCount

    let ranks =
        Array.init ownerCount (fun turn ->
            let owner = ownerAt turn

            (int64 loads[owner] <<< 33)
            + (if held[owner] > least then 0L else 1L <<< 32)
            + int64 turn)

    System.Array.Sort<int64> ranks
    let room = Array.create ownerCount least

    for place in 0 .. present.Length % ownerCount - 1 do
        room[ownerAt (int ranks[place])] <- least + 1

    let take (owner: int) =
        room[owner] <- room[owner] - 1
        owner

    let owners =
        present
        |> Array.map (fun owner -> if owner >= 0 && room[owner] > 0 then take owner else -1)

    let mutable turn = 0

    for item in 0 .. present.Length - 1 do
        if owners[item] < 0 then
            while room[ownerAt turn] = 0 do
                turn <- turn + 1

            owners[item] <- take (ownerAt turn)

    owners

/// The partitions of each subscriber, given those that it has now. `topicNumber` counts the group's topics, and `loads`
/// each subscriber's partitions of the earlier ones, so that the same members do not get the odd partitions of all.
let assign (topicNumber: int) (partitionCount: int) (loads: int[]) (present: int[][]) : int[][] =
    let exists partition = partition < partitionCount

    let valid =
        present
        |> Array.map (fun held ->
            if Array.forall exists held then
                held
            else
                Array.filter exists held)

    if present.Length > partitionCount then
        valid
        |> Array.map (fun partitions -> if partitions.Length > 0 then partitions[0] else -1)
        |> spread (Array.zeroCreate partitionCount) topicNumber
        |> Array.map (fun partition -> shared [| partition |])
    else
        let owners = Array.create partitionCount -1

        for subscriber in 0 .. valid.Length - 1 do
            for partition in valid[subscriber] do
                owners[partition] <- subscriber

        let assigned = Array.init present.Length (fun _ -> ResizeArray<int>())

        spread loads topicNumber owners
        |> Array.iteri (fun partition subscriber -> assigned[subscriber].Add partition)

        assigned |> Array.map (fun partitions -> shared (partitions.ToArray()))
