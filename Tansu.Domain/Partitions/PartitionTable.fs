namespace Tansu.Domain

open System
open System.Collections
open System.Collections.Generic
open System.Runtime.InteropServices

/// An entry of the table, linked to the entries of other partitions that have the same hash code.
[<Sealed>]
type private PartitionEntry(hash: int, key: TopicPartition, value: Partition, next: PartitionEntry | null) =
    member _.Hash = hash
    member _.Key = key
    member _.Value = value
    member _.Next = next

    /// Whether the entry is for this partition. The default comparer avoids the boxing of the key's own `Equals`.
    member _.Has(other: TopicPartition) =
        EqualityComparer<TopicPartition>.Default.Equals(key, other)

/// A tree by hash code. Each place of a branch holds nothing, an entry, or a deeper branch.
module private PartitionTree =
    /// The bits of the hash code that choose a place in a branch.
    [<Literal>]
    let Bits = 3

    [<Literal>]
    let Width = 8

    /// The most branches on a path. After that many, all bits of the hash code are used.
    [<Literal>]
    let MaxDepth = 11

    type Branch = (obj | null)[]

    let noBranch: Branch = Array.zeroCreate Width

    let place (hash: int) (shift: int) =
        int (uint32 hash >>> shift) &&& (Width - 1)

    let rec findInChain (key: TopicPartition) (entry: PartitionEntry | null) : PartitionEntry | null =
        match entry with
        | null -> null
        | entry when entry.Has key -> entry
        | entry -> findInChain key entry.Next

    let rec find (key: TopicPartition) (hash: int) (branch: Branch) (shift: int) : PartitionEntry | null =
        match branch[place hash shift] with
        | null -> null
        | :? PartitionEntry as entry -> findInChain key entry
        | deeper -> find key hash (downcast deeper) (shift + Bits)

    /// Copies linked entries without the key's.
    let rec private removeFromChain (key: TopicPartition) (entry: PartitionEntry | null) : PartitionEntry | null =
        match entry with
        | null -> null
        | entry when entry.Has key -> entry.Next
        | entry -> PartitionEntry(entry.Hash, entry.Key, entry.Value, removeFromChain key entry.Next)

    let private isAlone (key: TopicPartition) (entry: PartitionEntry) = isNull entry.Next && entry.Has key

    /// Adds an entry to a place that is taken: replaces the entry there, links both, or puts both into a new branch.
    let rec private addToPlace
        (there: PartitionEntry)
        (hash: int)
        (key: TopicPartition)
        (value: Partition)
        (shift: int)
        : obj =
        if isAlone key there then
            PartitionEntry(hash, key, value, null)
        elif there.Hash = hash then
            PartitionEntry(hash, key, value, removeFromChain key there)
        else
            let branch: Branch = Array.zeroCreate Width
            let place, other = place hash shift, place there.Hash shift

            if place = other then
                branch[place] <- addToPlace there hash key value (shift + Bits)
            else
                branch[place] <- PartitionEntry(hash, key, value, null)
                branch[other] <- there

            branch

    /// Sets the value of a key. `copied` tells whether to copy the branches; only a tree that nobody else has seen may
    /// be changed in place. Sets `isNew` to whether the key was absent.
    let rec set
        (copied: bool)
        (hash: int)
        (key: TopicPartition)
        (value: Partition)
        (branch: Branch)
        (shift: int)
        (isNew: byref<bool>)
        : Branch =
        let changed: Branch = if copied then branch.AsSpan().ToArray() else branch
        let place = place hash shift

        changed[place] <-
            match branch[place] with
            | null ->
                isNew <- true
                box (PartitionEntry(hash, key, value, null))
            | :? PartitionEntry as there ->
                isNew <- isNull (findInChain key there)
                addToPlace there hash key value (shift + Bits)
            | deeper -> box (set copied hash key value (downcast deeper) (shift + Bits) &isNew)

        changed

    /// Removes a key, which must be there. A branch that is left with one entry becomes that entry, and an empty branch
    /// becomes null.
    let rec remove (hash: int) (key: TopicPartition) (branch: Branch) (shift: int) : obj | null =
        let place = place hash shift

        let rest: obj | null =
            match branch[place] with
            | null -> null
            | :? PartitionEntry as there -> removeFromChain key there
            | deeper -> remove hash key (downcast deeper) (shift + Bits)

        let left = branch.AsSpan().ToArray()
        left[place] <- rest
        let children = left |> Array.filter (fun child -> not (isNull child))

        match children with
        | [||] -> null
        | [| :? PartitionEntry as only |] when shift > 0 -> only
        | _ -> left

/// The partitions of a shard: an immutable map that is made to change with every batch. A change copies one small
/// branch for each power of eight in the number of partitions.
[<Sealed>]
type PartitionTable private (root: PartitionTree.Branch, count: int) =
    static let empty = PartitionTable(PartitionTree.noBranch, 0)

    member private _.Find(key: TopicPartition) =
        PartitionTree.find key (key.GetHashCode()) root 0

    /// The empty table.
    static member Empty = empty

    /// Makes a table of partitions. If a partition comes twice, the later state counts.
    static member CreateRange(partitions: seq<KeyValuePair<TopicPartition, Partition>>) =
        let root: PartitionTree.Branch = Array.zeroCreate PartitionTree.Width
        let mutable count = 0

        for KeyValue(key, partition) in partitions do
            let mutable isNew = false

            PartitionTree.set false (key.GetHashCode()) key partition root 0 &isNew
            |> ignore

            if isNew then
                count <- count + 1

        PartitionTable(root, count)

    /// The number of partitions.
    member _.Count = count

    /// Whether the table is empty.
    member _.IsEmpty = count = 0

    /// Whether the table has the partition.
    member this.ContainsKey(key: TopicPartition) = not (isNull (this.Find key))

    /// Finds the state of a partition; false if the table does not have it.
    member this.TryGetValue(key: TopicPartition, [<Out>] partition: byref<Partition>) =
        match this.Find key with
        | null -> false
        | entry ->
            partition <- entry.Value
            true

    /// Returns a table with a new state for the partition, which may be a new one.
    member _.SetItem(key: TopicPartition, partition: Partition) =
        let mutable isNew = false
        let changed = PartitionTree.set true (key.GetHashCode()) key partition root 0 &isNew
        PartitionTable(changed, (if isNew then count + 1 else count))

    /// Returns a table without the partition.
    member this.Remove(key: TopicPartition) =
        if not (this.ContainsKey key) then
            this
        else
            match PartitionTree.remove (key.GetHashCode()) key root 0 with
            | null -> empty
            | rest -> PartitionTable(downcast rest, count - 1)

    /// Returns a table without these partitions.
    member this.RemoveRange(keys: seq<TopicPartition>) =
        Seq.fold (fun (table: PartitionTable) key -> table.Remove key) this keys

    /// The partitions, in an order that depends on the table's content.
    member this.Keys = this |> Seq.map (fun (KeyValue(key, _)) -> key)

    /// The states of the partitions, in the order of `Keys`.
    member this.Values = this |> Seq.map (fun (KeyValue(_, partition)) -> partition)

    /// Enumerates the partitions in the order of `Keys`.
    member _.GetEnumerator() : IEnumerator<KeyValuePair<TopicPartition, Partition>> = new PartitionEnumerator(root)

    interface IReadOnlyCollection<KeyValuePair<TopicPartition, Partition>> with
        member _.Count = count
        member this.GetEnumerator() = this.GetEnumerator()
        member this.GetEnumerator() : IEnumerator = this.GetEnumerator()

/// Enumerates a tree, with a stack of the branches on the way to the present place.
and [<Sealed>] private PartitionEnumerator(root: PartitionTree.Branch) =
    let branches: PartitionTree.Branch[] = Array.zeroCreate PartitionTree.MaxDepth
    let places: int[] = Array.zeroCreate PartitionTree.MaxDepth
    let mutable depth = 0
    let mutable entry: PartitionEntry | null = null
    do branches[0] <- root

    /// Finds the next entry in the branches; null at the end.
    let rec next () : PartitionEntry | null =
        if depth < 0 then
            null
        elif places[depth] = PartitionTree.Width then
            depth <- depth - 1
            next ()
        else
            let child = branches[depth][places[depth]]
            places[depth] <- places[depth] + 1

            match child with
            | null -> next ()
            | :? PartitionEntry as found -> found
            | deeper ->
                depth <- depth + 1
                branches[depth] <- downcast deeper
                places[depth] <- 0
                next ()

    member private _.Current =
        match entry with
        | null -> raise (InvalidOperationException "not at a partition")
        | entry -> KeyValuePair(entry.Key, entry.Value)

    interface IEnumerator<KeyValuePair<TopicPartition, Partition>> with
        member this.Current: KeyValuePair<TopicPartition, Partition> = this.Current
        member this.Current: obj | null = box this.Current

        member _.MoveNext() =
            entry <-
                match entry with
                | null -> next ()
                | current when isNull current.Next -> next ()
                | current -> current.Next

            not (isNull entry)

        member _.Reset() = raise (NotSupportedException())
        member _.Dispose() = ()
