namespace Tansu.Domain.Schemas

open System.Net
open Tansu.Domain

/// The names that make a subject a table's own.
type TableOwner = {
    /// The table's topic.
    OwnTopic: string
    /// The names of the topics from which it was restored.
    FormerNames: string[]
    /// The subjects that its settings select, which needed an ACL when they were set.
    ChosenSubjects: string[]
}

/// Decides which subjects a topic's table may use. Any producer can put any schema id into a record, and the table's
/// columns and dead letters then show that schema's fields to the topic's readers. Records do not say who wrote them,
/// so a schema is withheld only if none of the topic's producers can have got it from the registry.
[<Sealed>]
type TableSubjects(policy: AclPolicy, security: SecurityState, owner: TableOwner) =
    let topic = owner.OwnTopic

    /// The ACLs about topics. A user counts as allowed if it is allowed from any host.
    let acls =
        lazy
            [|
                for acl in Security.acls security do
                    let isForAllHosts =
                        acl.Entry.Host = Acl.Wildcard || acl.Entry.Permission = PermissionType.Allow

                    if acl.Resource.Type = ResourceType.Topic && isForAllHosts then
                        { acl with Entry = { acl.Entry with Host = Acl.Wildcard } }
            |]

    let index = lazy (AclIndex(policy, acls.Value))

    let may operation name principal =
        index.Value.Allows({ Principal = principal; Address = IPAddress.None }, operation, ResourceType.Topic, name)

    let isForAllTopics (acl: Acl) =
        acl.Resource.Pattern = PatternType.Literal && acl.Resource.Name = Acl.Wildcard

    let grants operation (acl: Acl) =
        acl.Entry.Permission = PermissionType.Allow && Acl.isAbout operation acl.Entry

    /// The topic's users, without operators: those may use every schema, and would so open it to every team.
    let users =
        lazy
            (let covering = acls.Value |> Array.filter (fun acl -> Acl.covers topic acl.Resource)

             let operators =
                 set [
                     for acl in covering do
                         if isForAllTopics acl && grants Operation.Write acl then
                             acl.Entry.Principal
                 ]

             Set.add Acl.Everybody (set (Seq.map _.Entry.Principal covering) - operators)
             - policy.SuperUsers)

    let writers = lazy (Set.filter (may Operation.Write topic) users.Value)
    let readers = lazy (Set.filter (may Operation.Read topic) users.Value)

    /// Recognizes `NAME-key`, `NAME-value` and `NAME-RECORD` in any context. A record's name has no hyphen.
    let isOwn (subject: string) =
        let plain = subject.Substring((SubjectName.contextOf subject).Length)
        let name = plain.Substring(0, max 0 (plain.LastIndexOf '-'))

        name = topic
        || Array.contains name owner.FormerNames
        || owner.ChosenSubjects
           |> Array.exists (fun chosen -> chosen = subject || chosen = plain)

    /// Whether a user may create and write any topic, as a shared Connect cluster does.
    let hasPipeline =
        lazy
            (acls.Value
             |> Array.exists (fun acl ->
                 isForAllTopics acl
                 && grants Operation.Create acl
                 && not (policy.SuperUsers.Contains acl.Entry.Principal)
                 && may Operation.Write topic acl.Entry.Principal))

    /// Whether a subject is named after a record type, and no ACL assigns it to a team. Beside a pipeline, one of the
    /// two is enough.
    let isCommon (subject: string) =
        let name = SubjectName.topicOf subject

        let hasNoTeam =
            acls.Value
            |> Array.forall (fun acl -> isForAllTopics acl || not (Acl.covers name acl.Resource))

        if hasPipeline.Value then
            name = subject || hasNoTeam
        else
            name = subject && hasNoTeam

    /// Whether the topic is named as MirrorMaker names a copy of the subject's topic, and has a reader of the original.
    let isOfOriginal (subject: string) =
        let name = SubjectName.topicOf subject

        // A user who may read all topics would open every subject.
        let readsOriginal reader =
            may Operation.Read name reader
            && acls.Value
               |> Array.exists (fun acl ->
                   acl.Entry.Principal = reader
                   && grants Operation.Read acl
                   && Acl.covers name acl.Resource
                   && not (isForAllTopics acl))

        topic.EndsWith("." + name, System.StringComparison.Ordinal)
        && Set.exists readsOriginal readers.Value

    /// Whether the table may use a schema that these subjects have.
    member _.MayUse(subjects: string seq) =
        let mayRead principal =
            subjects
            |> Seq.exists (fun subject -> may Operation.Describe (SubjectName.topicOf subject) principal)

        Seq.exists isOwn subjects
        || writers.Value.IsEmpty
        || Set.exists mayRead writers.Value
        || Set.forall mayRead readers.Value
        || Seq.exists isCommon subjects
        || Seq.exists isOfOriginal subjects
