/// Finds the objects that must be in the store before an entry of a shard is written.
[<RequireQualifiedAccess>]
module Tansu.Domain.NewObjects

open System
open System.Collections.Generic

/// The objects to which events add references, and which the state before them does not show to exist.
let referenced (events: seq<ShardEvent>) (before: ShardState) =
    let names = SortedSet<string> StringComparer.Ordinal

    let add (name: string | null) =
        match name with
        | NonNull name when snd (before.Objects.TryGetValue name) <= 0 -> names.Add name |> ignore
        | _ -> ()

    for event in events do
        match event with
        | BatchAppended batch -> add batch.DataObject
        | MarkerAppended marker -> add marker.DataObject
        | LedgerChanged change -> change.NewParts |> Array.iter (fun part -> add part.ObjectName)
        | ArchiveChanged change -> change.Runs |> Array.iter (fun run -> add run.Index.ObjectName)
        | AbortedArchived move -> add move.Page.Extent.ObjectName
        | ChunksReplaced replaced ->
            replaced.Pages |> Array.iter (fun page -> add page.ObjectName)
            replaced.Chunks |> Array.iter (fun chunk -> add chunk.Source.ObjectName)

            for struct (name, count) in replaced.PagedReferences do
                if count > 0 then
                    add name
        | _ -> ()

    Seq.toArray names

/// The objects that were uploaded for these events. Leaves out references that only move, and revived garbage.
let uploaded (events: seq<ShardEvent>) (before: ShardState) (after: ShardState) =
    // Most entries carry their records themselves.
    if Object.ReferenceEquals(before.Objects, after.Objects) then
        [||]
    else
        referenced events before
        |> Array.filter (fun name ->
            snd (after.Objects.TryGetValue name) > 0
            && not (before.Garbage.ContainsKey name))
