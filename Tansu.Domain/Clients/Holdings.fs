namespace Tansu.Domain.Clients

open System.Collections.Immutable

/// A connection or session that takes a part of a limit.
[<NoComparison; NoEquality>]
type Place<'Item> = {
    /// The connection or session.
    Item: 'Item
    /// The names of its holder, from the most general one. All places of a limit have equally many.
    HolderNames: string[]
    /// The part of the limit that it takes.
    PlaceWeight: int64
    /// The time since it was opened.
    AgeMs: int64
    /// The time since its last request; 0 during a request.
    SilenceMs: int64
}

/// The places of one holder, or of all.
[<NoComparison; NoEquality>]
type Holding<'Item> = {
    /// The holder's name; empty for all holders.
    HolderName: string
    /// The name with all more general ones, which together identify the holder.
    HolderPath: string
    /// The places at the time of the census.
    Counted: Place<'Item>[]
    /// The places that were added since.
    AddedPlaces: Place<'Item> list
    /// The places that were removed since.
    RemovedPlaces: ImmutableHashSet<Place<'Item>>
    /// The number of places.
    PlaceCount: int
    /// The weight of the places.
    Weight: int64
    /// The weight of the idle places.
    IdleWeight: int64
    /// The number of places that have just been opened.
    NewPlaces: int
    /// The same places by their holders' next name.
    Parts: Lazy<Holding<'Item>[]>
}

/// Counts the places of a limit by their holders. A change does not read the other places again.
[<RequireQualifiedAccess>]
module Holdings =
    /// Leaked producers refresh their metadata every five minutes, and must count as idle in between.
    let private alwaysIdleMs = 60_000L

    /// A client that has just started may be silent this long before its next record.
    let internal graceMs = 5_000L

    /// A leaked place is idle at once, whereas one that has long been in use may pause.
    let internal isIdle place =
        place.SilenceMs > min (place.AgeMs / 2L) alwaysIdleMs

    let internal pathOf (parent: string) (name: string) = parent + "\n" + name

    let private idleWeightOf place =
        if isIdle place then place.PlaceWeight else 0L

    let private oneIfNew place = if place.AgeMs < graceMs then 1 else 0

    let rec private holdingOf depth name path (places: Place<'Item>[]) = {
        HolderName = name
        HolderPath = path
        Counted = places
        AddedPlaces = []
        RemovedPlaces = ImmutableHashSet.Empty
        PlaceCount = places.Length
        Weight = places |> Array.sumBy _.PlaceWeight
        IdleWeight = places |> Array.sumBy idleWeightOf
        NewPlaces = places |> Array.sumBy oneIfNew
        Parts =
            lazy
                (places
                 |> Array.filter (fun one -> depth < one.HolderNames.Length)
                 |> Array.groupBy _.HolderNames[depth]
                 |> Array.map (fun (name, some) -> holdingOf (depth + 1) name (pathOf path name) some))
    }

    /// Groups all places of a limit by their holders.
    let census (places: Place<'Item>[]) = holdingOf 0 "" "" places

    /// Adds a place to a holding and its parts if the sign is 1, and removes it if the sign is -1.
    let rec private change sign depth (place: Place<'Item>) (holding: Holding<'Item>) =
        let parts, changePart = holding.Parts.Value, change sign (depth + 1) place

        let changeAt name =
            match parts |> Array.tryFindIndex (fun one -> one.HolderName = name) with
            | Some index when parts[index].PlaceCount + sign = 0 -> Array.removeAt index parts
            | Some index -> Array.updateAt index (changePart parts[index]) parts
            | None ->
                let part = holdingOf (depth + 1) name (pathOf holding.HolderPath name) [| place |]
                Array.append parts [| part |]

        let changed = Array.tryItem depth place.HolderNames |> Option.map changeAt

        {
            holding with
                AddedPlaces = (if sign > 0 then [ place ] else []) @ holding.AddedPlaces
                RemovedPlaces = holding.RemovedPlaces.Union(if sign < 0 then [ place ] else [])
                PlaceCount = holding.PlaceCount + sign
                Weight = holding.Weight + int64 sign * place.PlaceWeight
                IdleWeight = holding.IdleWeight + int64 sign * idleWeightOf place
                NewPlaces = holding.NewPlaces + sign * oneIfNew place
                Parts = Lazy.CreateFromValue(defaultArg changed parts)
        }

    /// Adds a place that the census has never had.
    let add (place: Place<'Item>) (all: Holding<'Item>) = change 1 0 place all

    /// Removes a place that the census has.
    let remove (place: Place<'Item>) (all: Holding<'Item>) = change -1 0 place all

    /// The present places of a holding that meet a condition.
    let placesWhere (condition: Place<'Item> -> bool) (holding: Holding<'Item>) =
        Array.append holding.Counted (List.toArray holding.AddedPlaces)
        |> Array.filter (fun one -> condition one && not (holding.RemovedPlaces.Contains one))
