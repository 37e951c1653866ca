namespace Tansu.Domain.Schemas

open System
open Tansu.Domain

/// Decides the commands of the registry. The rules never see into a schema: they compare hashes.
[<RequireQualifiedAccess>]
module RegistryRules =
    let private decided (events: RegistryEvent[]) (reply: RegistryReply) = { Events = events; Reply = reply }

    let private refuse (code: RegistryError) (message: string) =
        decided [||] (RegistryRefused { Code = code; Message = message })

    let private isReadOnly (scope: string) (state: RegistryState) =
        let mode = Registry.mode scope state
        mode = RegistryMode.ReadOnly || mode = RegistryMode.ReadOnlyOverride

    let private readOnly (scope: string) =
        let what = if scope = "" then "The registry" else $"Subject {scope}"
        refuse RegistryError.NotPermitted $"{what} is in read-only mode. Set the mode to READWRITE first."

    let private invalidName () =
        refuse
            RegistryError.InvalidSubject
            $"A subject name must have 1 to {SubjectName.MaxLength} characters and no control characters."

    let private hasHash (hash: Guid) (state: RegistryState) (schemaGuid: Guid) =
        match state.Schemas.TryGetValue schemaGuid with
        | true, schema -> schema.Hashes.Whole = hash
        | _ -> false

    /// The GUID that the schemas with this hash have, or get.
    let private guidOf (hash: Guid) (state: RegistryState) =
        match state.ImportedGuids.TryGetValue hash with
        | true, imported when not (state.Schemas.ContainsKey hash) -> imported
        | _ -> hash

    let private add (state: RegistryState) (wanted: Registration) (number: int) (id: int) (schemaGuid: Guid) =
        let added = VersionAdded(wanted.Subject, number, id, schemaGuid)

        let reply =
            Registered { Number = number; Id = id; SchemaGuid = schemaGuid; IsDeleted = false }

        if number <= 0 || id <= 0 then
            refuse
                RegistryError.NotPermitted
                $"IDs and versions must be between 1 and {Int32.MaxValue}. Use another context."
        elif not (state.Schemas.ContainsKey schemaGuid) then
            decided [| SchemaStored(schemaGuid, wanted.ContentHashes, wanted.Content); added |] reply
        elif hasHash wanted.ContentHashes.Whole state schemaGuid then
            decided [| added |] reply
        else
            refuse RegistryError.NotPermitted $"The GUID {schemaGuid.ToString()} belongs to another schema."

    let private nextNumber (all: SubjectVersion[]) =
        if all.Length = 0 then 1 else (Array.last all).Number + 1

    /// An import can be repeated, and never gives an id or a version another schema.
    let private import (state: RegistryState) (wanted: Registration) (id: int) =
        let all = Registry.versions wanted.Subject true state
        let hash = wanted.ContentHashes.Whole
        let ids = Registry.context (SubjectName.contextOf wanted.Subject) state

        let present =
            match wanted.WantedVersion with
            | ValueSome number -> all |> Array.tryFind (fun one -> one.Number = number)
            | ValueNone -> all |> Array.tryFind (fun one -> one.Id = id && not one.IsDeleted)

        let number = defaultValueArg wanted.WantedVersion (nextNumber all)

        match ids.Guids.TryGetValue id, present with
        | (true, known), _ when not (hasHash hash state known) ->
            refuse
                RegistryError.NotPermitted
                $"Overwrite new schema with id {id} is not permitted: another schema has it."
        | _, Some version when version.Id = id -> decided [||] (Registered version)
        | _, Some version ->
            refuse
                RegistryError.NotPermitted
                $"Version {version.Number} of subject {wanted.Subject} already has id {version.Id} and cannot be assigned id {id}."
        | (true, known), None -> add state wanted number id known
        | _, None -> add state wanted number id (defaultValueArg wanted.WantedGuid (guidOf hash state))

    let private append (isCopy: bool) (state: RegistryState) (wanted: Registration) =
        let number = nextNumber (Registry.versions wanted.Subject true state)
        let schemaGuid = guidOf wanted.ContentHashes.Whole state
        let scope = SubjectName.contextOf wanted.Subject

        let id =
            Registry.versionsWith schemaGuid state
            |> Seq.tryPick (fun (struct (user, one)) ->
                if SubjectName.contextOf user = scope then
                    Some one.Id
                else
                    None)
            |> Option.defaultWith (fun () ->
                let ids = Registry.context scope state

                if isCopy then
                    RememberedIds.schemaIdInCopy wanted.ContentHashes.Whole ids.Guids.ContainsKey
                else
                    ids.LastId + 1)

        if defaultValueArg wanted.WantedVersion number <> number then
            refuse RegistryError.InvalidSchema $"Version is not one more than previous version: the next is {number}."
        else
            add state wanted number id schemaGuid

    let private register (isCopy: bool) (state: RegistryState) (wanted: Registration) =
        let subject = wanted.Subject

        let hasChanged (isNeeded: bool) (name: string) =
            match state.Subjects.TryGetValue name with
            | true, found -> found.ChangedAtEntry > wanted.CheckedAtEntry
            | _ -> isNeeded

        let same =
            Registry.versions subject false state
            |> Array.tryFindBack (fun one -> hasHash wanted.ContentHashes.Whole state one.SchemaGuid)

        let isImport = Registry.mode subject state = RegistryMode.Import

        match wanted.WantedId, same with
        | _ when not (SubjectName.isValid subject && SubjectName.isSubject subject) -> invalidName ()
        | ValueNone, Some version when wanted.WantedVersion.IsNone -> decided [||] (Registered version)
        | _ when isReadOnly subject state -> readOnly subject
        | _ when Array.exists (SubjectName.ofReference subject >> hasChanged true) wanted.Content.References ->
            decided [||] CheckOutdated
        | ValueSome id, _ when isImport -> import state wanted id
        | ValueSome _, _ ->
            refuse
                RegistryError.NotPermitted
                $"Subject {subject} is not in import mode. Omit the id, or set the mode to IMPORT."
        | ValueNone, _ when isImport ->
            refuse
                RegistryError.NotPermitted
                $"Subject {subject} is in import mode. Specify an id, or set the mode to READWRITE."
        | _ when
            hasChanged false subject
            || Registry.config subject state <> wanted.CheckedConfig
            ->
            decided [||] CheckOutdated
        | _ -> append isCopy state wanted

    /// Softly deleted schemas can still be read, so they keep the versions that they refer to from being removed.
    let private delete state (subject: string) (numbers: int[]) (isPermanent: bool) (further: RegistryEvent[]) =
        let keeps (struct (user: string, version: SubjectVersion)) =
            (isPermanent || not version.IsDeleted)
            && not (user = subject && Array.contains version.Number numbers)

        match Registry.referring subject numbers state |> Array.tryFind keeps with
        | _ when isReadOnly subject state -> readOnly subject
        | Some(struct (user, version)) ->
            refuse
                RegistryError.ReferenceExists
                $"One or more references exist to the schema: first delete version {version.Number} of subject {user}."
        | None ->
            decided
                (Array.append [| VersionsDeleted(subject, numbers, isPermanent) |] further)
                (RegistryChanged numbers)

    let private deleteVersion (state: RegistryState) (subject: string) (number: int) (isPermanent: bool) =
        match Registry.version subject number true state with
        | Error refusal -> decided [||] (RegistryRefused refusal)
        | Ok found when found.IsDeleted && not isPermanent ->
            refuse
                RegistryError.VersionSoftDeleted
                $"Subject '{subject}' Version {found.Number} was soft deleted. Set permanent=true to delete permanently"
        | Ok found when isPermanent && not found.IsDeleted ->
            refuse
                RegistryError.VersionNotSoftDeleted
                $"Subject '{subject}' Version {found.Number} was not deleted first before being permanently deleted"
        | Ok found -> delete state subject [| found.Number |] isPermanent [||]

    let private deleteSubject (state: RegistryState) (subject: string) (isPermanent: bool) =
        let live = Registry.versions subject false state

        if not (state.Subjects.ContainsKey subject) then
            decided [||] (RegistryRefused(Registry.subjectNotFound subject))
        elif live.Length = 0 && not isPermanent then
            refuse
                RegistryError.SubjectSoftDeleted
                $"Subject '{subject}' was soft deleted. Set permanent=true to delete permanently"
        elif live.Length > 0 && isPermanent then
            refuse
                RegistryError.SubjectNotSoftDeleted
                $"Subject '{subject}' was not deleted first before being permanently deleted"
        else
            delete state subject (Registry.versions subject isPermanent state |> Array.map _.Number) isPermanent [|
                if state.Configs.ContainsKey subject then
                    ConfigChanged(subject, Map.empty)
                if state.Modes.ContainsKey subject then
                    ModeChanged(subject, ValueNone)
            |]

    let private setConfig (state: RegistryState) (scope: string) (config: Map<string, string>) =
        if not (SubjectName.isValid scope) then
            invalidName ()
        elif config = Registry.ownConfig scope state then
            decided [||] (RegistryChanged [||])
        elif isReadOnly scope state then
            readOnly scope
        else
            decided [| ConfigChanged(scope, config) |] (RegistryChanged [||])

    let private setMode (state: RegistryState) (scope: string) (mode: RegistryMode voption) (isForced: bool) =
        let isInUse (name: string) (subject: Subject) =
            (name = scope || SubjectName.contextOf name = scope)
            && subject.Versions |> Array.exists (fun version -> not version.IsDeleted)

        if not (SubjectName.isValid scope) then
            invalidName ()
        elif ValueOption.ofOption (state.Modes.TryFind scope) = mode then
            decided [||] (RegistryChanged [||])
        elif
            mode = ValueSome RegistryMode.Import
            && not isForced
            && Registry.mode scope state <> RegistryMode.Import
            && Map.exists isInUse state.Subjects
        then
            refuse
                RegistryError.NotPermitted
                "Cannot import since found existing subjects. Add force=true to import anyway."
        else
            decided [| ModeChanged(scope, mode) |] (RegistryChanged [||])

    /// Decides a command, in a restore or a fork if `isCopy` is set.
    let decideIn (isCopy: bool) (state: RegistryState) (command: RegistryCommand) =
        match command with
        | RegisterSchema wanted -> register isCopy state wanted
        | DeleteVersion(subject, number, isPermanent) -> deleteVersion state subject number isPermanent
        | DeleteSubject(subject, isPermanent) -> deleteSubject state subject isPermanent
        | UpdateConfig(scope, values) ->
            Map.foldBack Map.add values (Registry.ownConfig scope state)
            |> Map.filter (fun _ value -> value <> "")
            |> setConfig state scope
        | ResetConfig scope -> setConfig state scope Map.empty
        | SetMode(scope, mode, isForced) -> setMode state scope mode isForced

    /// Decides a command in a cluster that is no copy.
    let decide (state: RegistryState) (command: RegistryCommand) = decideIn false state command

/// The interface to the registry's rules that a replica calls.
[<Sealed>]
type RegistryDecider(isCopy: bool) =
    /// Makes the decider of a cluster that is no copy, or one that only applies events.
    new() = RegistryDecider false

    interface IDecider<RegistryState, RegistryCommand, RegistryEvent, RegistryReply> with
        member _.Initial = Registry.initial

        member _.Decide(state, command, _) =
            let decision = RegistryRules.decideIn isCopy state command

            match Array.collect (RegistryAudit.describe state) decision.Events with
            | [||] -> decision
            | changes -> { decision with Reply = RegistryAudited(decision.Reply, changes) }

        member _.Evolve(state, events, context) =
            let mutable state = state
            let mutable growth = 0L

            for event in events do
                let before = state
                state <- Registry.evolve before event context.EntryNumber
                growth <- growth + RegistrySize.growth event before state

            struct (state, StateSize.Lasting growth)

        member _.SizeOf state =
            StateSize.Lasting(RegistrySize.whole state)

        // Deletions need no room, and so are never refused.
        member _.PrecedenceOf(_, _) = Precedence.NewWork

        member _.PartsOf(_, command) =
            match command with
            | RegisterSchema { Subject = subject }
            | UpdateConfig(subject, _)
            | SetMode(subject, _, _) -> [| StatePart.Subject subject |]
            | DeleteVersion _
            | DeleteSubject _
            | ResetConfig _ -> [||]

        // The texts of schemas are read from their entries.
        member _.OldestEntry state =
            state.Schemas.Values
            |> Seq.fold (fun oldest schema -> min oldest schema.Entry) Int64.MaxValue

        member _.ObjectsSinceMs _ = 0L
        member _.UploadsOf(_, _, _) = [||]
