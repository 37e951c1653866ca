/// Finds members whose client has taken a new id. After a session timeout without a heartbeat response, librdkafka
/// drops its partitions and its id. It still retries older commits, which renew the session of that id.
[<RequireQualifiedAccess>]
module Tansu.Domain.AbandonedMembers

/// The member that a JoinGroup supersedes, if any. `committerId` has last committed on the request's connection, which
/// must belong to one consumer. A cooperative consumer may keep partitions until it has received its new id.
let supersededBy (join: GroupJoin) (committerId: string) (group: Group) : LeavingMember[] = [|
    match group.Members.TryFind committerId with
    | Some old when
        isNull old.InstanceId
        && join.MemberId <> ""
        && not (group.Members.ContainsKey join.MemberId)
          ->
          { MemberId = committerId; InstanceId = null }
    | _ -> ()
|]
