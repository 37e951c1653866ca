namespace Tansu.Domain.Schemas

open System
open System.Collections.Immutable
open Tansu.Domain

/// The names of subjects and contexts. The subject `:.test:orders` is `orders` in the context `.test`.
[<RequireQualifiedAccess>]
module SubjectName =
    /// The longest name, with its context.
    [<Literal>]
    let MaxLength = 512

    /// The scope of a subject's context, such as `:.test:`; empty for the default context.
    let contextOf (name: string) =
        if name.StartsWith(":.", StringComparison.Ordinal) then
            name.Substring(0, name.IndexOf(':', 1) + 1)
        else
            ""

    /// The name under which the state holds a subject or a scope that a client has named within a context.
    let qualify (context: string) (name: string) =
        if not (name.StartsWith(":.", StringComparison.Ordinal)) then
            context + name
        else
            let name = if name.IndexOf(':', 1) < 0 then name + ":" else name

            match contextOf name with
            | ":.:"
            | ":.__GLOBAL:" as ofDefault -> name.Substring ofDefault.Length
            | _ -> name

    /// The subject of a reference, for a schema of this subject.
    let ofReference (subject: string) (reference: SchemaReference) =
        qualify (contextOf subject) reference.Subject

    /// Whether a scope is a subject, and not a context or the whole registry.
    let isSubject (scope: string) = scope.Length > (contextOf scope).Length

    /// Whether the state may hold a scope of this name.
    let isValid (scope: string) =
        scope.Length <= MaxLength
        && not (String.exists Char.IsControl scope)
        && not (scope.StartsWith(":*:", StringComparison.Ordinal))
        && qualify "" scope = scope

    /// The topic whose ACLs cover a subject: `orders` for `orders-key` and `orders-value`, or else the subject's name.
    let topicOf (subject: string) =
        if subject.EndsWith("-value", StringComparison.Ordinal) then
            subject.Substring(0, subject.Length - "-value".Length)
        elif subject.EndsWith("-key", StringComparison.Ordinal) then
            subject.Substring(0, subject.Length - "-key".Length)
        else
            subject

/// The state of the registry: questions to it, and how events change it.
[<RequireQualifiedAccess>]
module Registry =
    /// The number that stands for a subject's latest version.
    [<Literal>]
    let Latest = -1

    /// The registry without schemas.
    let initial = {
        // SetItem compares the old value with the new one, which must not walk the subjects of a common schema.
        Schemas = ImmutableDictionary.Create<Guid, KnownSchema>(null, HashIdentity.Reference)
        ImportedGuids = ImmutableDictionary.Empty
        Contexts = ImmutableDictionary.Empty
        Subjects = Map.empty
        Configs = Map.empty
        Modes = Map.empty
    }

    let private allVersions (subject: string) (state: RegistryState) =
        match state.Subjects.TryGetValue subject with
        | true, found -> found.Versions
        | _ -> [||]

    /// The versions of a subject, from the oldest.
    let versions (subject: string) (withDeleted: bool) (state: RegistryState) =
        allVersions subject state
        |> Array.filter (fun version -> withDeleted || not version.IsDeleted)

    /// The refusal for a subject without versions.
    let subjectNotFound (subject: string) = {
        Code = RegistryError.SubjectNotFound
        Message = $"Subject '{subject}' not found."
    }

    /// Finds a version by its number, or the latest. As in Confluent's registry, a deleted version is never the latest.
    let version (subject: string) (number: int) (withDeleted: bool) (state: RegistryState) =
        let all = allVersions subject state
        let counts (one: SubjectVersion) = withDeleted || not one.IsDeleted

        let isWanted (one: SubjectVersion) =
            if number = Latest then
                not one.IsDeleted
            else
                counts one && one.Number = number

        match Array.tryFindBack isWanted all with
        | Some found -> Ok found
        | None when not (Array.exists counts all) -> Error(subjectNotFound subject)
        | None -> Error { Code = RegistryError.VersionNotFound; Message = $"Version {number} not found." }

    /// The ids of a context.
    let context (scope: string) (state: RegistryState) =
        match state.Contexts.TryGetValue scope with
        | true, found -> found
        | _ -> { Guids = ImmutableDictionary.Empty; LastId = 0 }

    /// The versions that have a schema, with their subjects.
    let versionsWith (schemaGuid: Guid) (state: RegistryState) =
        seq {
            match state.Schemas.TryGetValue schemaGuid with
            | true, schema ->
                for subject in schema.Subjects do
                    for version in allVersions subject state do
                        if version.SchemaGuid = schemaGuid then
                            struct (subject, version)
            | _ -> ()
        }

    /// The versions whose schemas refer to one of a subject's versions, with their subjects.
    let referring (subject: string) (numbers: int[]) (state: RegistryState) = [|
        for KeyValue(schemaGuid, schema) in state.Schemas do
            for reference in schema.Uses do
                if subject.EndsWith(SubjectName.qualify "" reference.Subject, StringComparison.Ordinal) then
                    if Array.contains reference.Version numbers then
                        for struct (user, version) in versionsWith schemaGuid state do
                            if SubjectName.ofReference user reference = subject then
                                struct (user, version)
    |]

    /// The scopes whose settings count for a scope, from the widest.
    let private scopesOf (scope: string) = [ ""; SubjectName.contextOf scope; scope ]

    /// The configuration that was set on a scope itself.
    let ownConfig (scope: string) (state: RegistryState) =
        defaultArg (state.Configs.TryFind scope) Map.empty

    /// The configuration that counts for a scope. Each value comes from the most specific scope that has it.
    let config (scope: string) (state: RegistryState) =
        scopesOf scope
        |> List.fold
            (fun wider one -> Map.foldBack Map.add (ownConfig one state) wider)
            (Map.add "compatibilityLevel" "\"BACKWARD\"" Map.empty)

    /// The mode that counts for a scope.
    let mode (scope: string) (state: RegistryState) =
        scopesOf scope
        |> List.fold
            (fun wider one ->
                match state.Modes.TryGetValue one with
                | true, own when wider <> RegistryMode.ReadOnlyOverride -> own
                | _ -> wider)
            RegistryMode.ReadWrite

    /// Adds a schema that no version has yet.
    let addSchema (schemaGuid: Guid) (hashes: SchemaHashes) (entry: int64) uses (state: RegistryState) = {
        state with
            Schemas =
                state.Schemas.SetItem(
                    schemaGuid,
                    {
                        Hashes = hashes
                        Entry = entry
                        // All empty literals are the same object.
                        Uses = if Array.isEmpty uses then [||] else uses
                        FirstSubject = ""
                        OtherSubjects = Set.empty
                    }
                )
            ImportedGuids =
                // The lowest GUID wins, so that the order of the schemas in a snapshot does not matter.
                match state.ImportedGuids.TryGetValue hashes.Whole with
                | _ when schemaGuid = hashes.Whole -> state.ImportedGuids
                | true, other when other.CompareTo schemaGuid < 0 -> state.ImportedGuids
                | _ -> state.ImportedGuids.SetItem(hashes.Whole, schemaGuid)
    }

    /// Notes that a context has used the ids up to this one.
    let addLastId (scope: string) (id: int) (state: RegistryState) =
        let ids = context scope state
        { state with Contexts = state.Contexts.SetItem(scope, { ids with LastId = max ids.LastId id }) }

    let private withSubjects (all: Set<string>) (schema: KnownSchema) =
        let others = all.Remove all.MinimumElement

        {
            schema with
                FirstSubject = all.MinimumElement
                OtherSubjects = if others.IsEmpty then Set.empty else others
        }

    let private sharedName (subject: string) (state: RegistryState) =
        match state.Subjects.TryGetValue subject with
        | true, found -> found.SubjectName
        | _ -> subject

    let private withVersions (subject: string) (entry: int64) (all: SubjectVersion[]) (state: RegistryState) =
        let name = sharedName subject state

        {
            state with
                Subjects =
                    if all.Length = 0 then
                        state.Subjects.Remove name
                    else
                        state.Subjects.Add(name, { SubjectName = name; Versions = all; ChangedAtEntry = entry })
        }

    /// Adds versions to a subject, but none whose schema the state lacks.
    let addVersions (subject: string) (added: SubjectVersion[]) (entry: int64) (state: RegistryState) =
        let subject, scope = sharedName subject state, SubjectName.contextOf subject

        let added =
            added |> Array.filter (fun one -> state.Schemas.ContainsKey one.SchemaGuid)

        let noteUse (state: RegistryState) (one: SubjectVersion) =
            let ids, schema = context scope state, state.Schemas[one.SchemaGuid]
            let ids = { Guids = ids.Guids.SetItem(one.Id, one.SchemaGuid); LastId = max ids.LastId one.Id }

            {
                state with
                    Schemas = state.Schemas.SetItem(one.SchemaGuid, withSubjects (schema.Subjects.Add subject) schema)
                    Contexts = state.Contexts.SetItem(scope, ids)
            }

        let all = Array.append (allVersions subject state) added |> Array.sortBy _.Number
        Array.fold noteUse state added |> withVersions subject entry all

    let private removeSchema (schemaGuid: Guid) (hash: Guid) (state: RegistryState) =
        let schemas = state.Schemas.Remove schemaGuid

        let imported =
            if schemaGuid = hash then
                state.ImportedGuids
            else
                let twins = [|
                    for KeyValue(other, schema) in schemas do
                        if schema.Hashes.Whole = hash && other <> hash then
                            other
                |]

                if twins.Length = 0 then
                    state.ImportedGuids.Remove hash
                else
                    state.ImportedGuids.SetItem(hash, Array.min twins)

        { state with Schemas = schemas; ImportedGuids = imported }

    /// Removes the id and the schema of a version that its subject has lost, unless another version has them.
    let private release (subject: string) (state: RegistryState) (gone: SubjectVersion) =
        let scope = SubjectName.contextOf subject

        let isIdUsed =
            versionsWith gone.SchemaGuid state
            |> Seq.exists (fun (struct (user, other)) -> other.Id = gone.Id && SubjectName.contextOf user = scope)

        let state =
            if isIdUsed then
                state
            else
                let ids = context scope state

                {
                    state with
                        Contexts = state.Contexts.SetItem(scope, { ids with Guids = ids.Guids.Remove gone.Id })
                }

        let isKept (other: SubjectVersion) = other.SchemaGuid = gone.SchemaGuid

        match state.Schemas.TryGetValue gone.SchemaGuid with
        | true, schema when not (Array.exists isKept (allVersions subject state)) ->
            let users = schema.Subjects.Remove subject

            if users.IsEmpty then
                removeSchema gone.SchemaGuid schema.Hashes.Whole state
            else
                { state with Schemas = state.Schemas.SetItem(gone.SchemaGuid, withSubjects users schema) }
        | _ -> state

    /// Applies an event of this entry.
    let evolve (state: RegistryState) (event: RegistryEvent) (entry: int64) =
        match event with
        | SchemaStored(schemaGuid, hashes, content) -> addSchema schemaGuid hashes entry content.References state
        | VersionAdded(subject, number, id, schemaGuid) ->
            let added = { Number = number; Id = id; SchemaGuid = schemaGuid; IsDeleted = false }
            addVersions subject [| added |] entry state
        | VersionsDeleted(subject, numbers, isPermanent) ->
            let all, numbers = allVersions subject state, Set.ofArray numbers

            if isPermanent then
                let deleted, left = all |> Array.partition (fun one -> numbers.Contains one.Number)
                Array.fold (release subject) (withVersions subject entry left state) deleted
            else
                let mark (one: SubjectVersion) = { one with IsDeleted = one.IsDeleted || numbers.Contains one.Number }
                withVersions subject entry (Array.map mark all) state
        | ConfigChanged(scope, config) when config.IsEmpty -> { state with Configs = state.Configs.Remove scope }
        | ConfigChanged(scope, config) -> { state with Configs = state.Configs.Add(scope, config) }
        | ModeChanged(scope, ValueSome mode) -> { state with Modes = state.Modes.Add(scope, mode) }
        | ModeChanged(scope, ValueNone) -> { state with Modes = state.Modes.Remove scope }

/// Estimates of the memory that the registry's state takes.
[<RequireQualifiedAccess>]
module internal RegistrySize =
    let private ofSchema (schema: KnownSchema) =
        let ofUse (one: SchemaReference) =
            48L + HeapBytes.ofText one.Name + HeapBytes.ofText one.Subject

        HeapBytes.MapEntry + 80L + Array.sumBy ofUse schema.Uses

    /// A version takes a record, and an entry for its id or among its schema's subjects.
    let ofSubject (name: string) (subject: Subject) =
        HeapBytes.MapEntry
        + 8L
        + HeapBytes.ofText name
        + 128L * int64 subject.Versions.Length

    let private ofConfig (scope: string) (config: Map<string, string>) =
        config
        |> Map.fold
            (fun sum name value -> sum + HeapBytes.MapEntry + HeapBytes.ofText name + HeapBytes.ofText value)
            (HeapBytes.MapEntry + HeapBytes.ofText scope)

    let private ofMode (scope: string) (_: RegistryMode) =
        HeapBytes.MapEntry + HeapBytes.ofText scope

    let private ofCounts (state: RegistryState) =
        HeapBytes.MapEntry * int64 state.ImportedGuids.Count
        + 2L * int64 (SubjectName.MaxLength * state.Contexts.Count)

    let whole (state: RegistryState) =
        ofCounts state
        + Seq.sumBy ofSchema state.Schemas.Values
        + Map.fold (fun sum name subject -> sum + ofSubject name subject) 0L state.Subjects
        + Map.fold (fun sum scope config -> sum + ofConfig scope config) 0L state.Configs
        + Map.fold (fun sum scope mode -> sum + ofMode scope mode) 0L state.Modes

    let growth (event: RegistryEvent) (before: RegistryState) (after: RegistryState) =
        let touched (state: RegistryState) =
            let schema schemaGuid =
                HeapBytes.ofFound ofSchema (state.Schemas.TryGetValue schemaGuid)

            let subject name =
                HeapBytes.ofFound (ofSubject name) (state.Subjects.TryGetValue name)

            match event with
            | SchemaStored(schemaGuid, _, _) -> schema schemaGuid
            | VersionAdded(name, _, _, _) -> subject name
            | VersionsDeleted(name, _, _) ->
                let had = Registry.versions name true before |> Array.map _.SchemaGuid
                subject name + Array.sumBy schema (Array.distinct had)
            | ConfigChanged(scope, _) -> HeapBytes.ofFound (ofConfig scope) (state.Configs.TryGetValue scope)
            | ModeChanged(scope, _) -> HeapBytes.ofFound (ofMode scope) (state.Modes.TryGetValue scope)

        touched after + ofCounts after - touched before - ofCounts before
