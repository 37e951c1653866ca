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
/// allows. The owners from `first` on get the first free items.
let private spread (ownerCount: int) (first: int) (present: int[]) =
    let least = present.Length / ownerCount
    let mutable extras = present.Length % ownerCount
    let load = Array.zeroCreate<int> ownerCount
    let owners = Array.create present.Length -1

    for item in 0 .. present.Length - 1 do
        let owner = present[item]

        if owner >= 0 && (load[owner] < least || (load[owner] = least && extras > 0)) then
            extras <- extras - (if load[owner] = least then 1 else 0)
            load[owner] <- load[owner] + 1
            owners[item] <- owner

    let turn = Array.init ownerCount (fun index -> (first + index) % ownerCount)

    let places = [|
        for owner in turn do
            yield! Array.create (max 0 (least - load[owner])) owner

        yield! turn |> Array.filter (fun owner -> load[owner] <= least)
    |]

    let mutable next = 0

    for item in 0 .. present.Length - 1 do
        if owners[item] < 0 then
            owners[item] <- places[next]
            next <- next + 1

    owners

/// The partitions of each subscriber, given those that it has now. `topicNumber` counts the group's topics, so that
/// the same members do not get the odd partitions of all topics.
let assign (topicNumber: int) (partitionCount: int) (present: int[][]) : int[][] =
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
        |> spread partitionCount topicNumber
        |> Array.map (fun partition -> shared [| partition |])
    else
        let owners = Array.create partitionCount -1

        for subscriber in 0 .. valid.Length - 1 do
            for partition in valid[subscriber] do
                owners[partition] <- subscriber

        let assigned = Array.init present.Length (fun _ -> ResizeArray<int>())

        spread present.Length topicNumber owners
        |> Array.iteri (fun partition subscriber -> assigned[subscriber].Add partition)

        assigned |> Array.map (fun partitions -> shared (partitions.ToArray()))
