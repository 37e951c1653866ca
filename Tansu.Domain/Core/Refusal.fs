namespace Tansu.Domain

/// The reasons to refuse a command. The host maps each of them to one of Kafka's error codes, in a single place.
type Refusal =
    /// No topic has this name.
    | UnknownTopic
    /// No topic has this id, or it was deleted.
    | UnknownTopicId
    /// The topic has no such partition.
    | UnknownPartition
    /// CreateTopics named a topic that exists.
    | TopicAlreadyExists of name: string
    /// The name is empty or too long, has a forbidden character, or collides with another name in metrics ('.' and
    /// '_').
    | InvalidTopicName of reason: string
    /// Kafka does not accept this number of partitions here.
    | InvalidPartitions of reason: string
    /// The replication factor is outside the limits.
    | InvalidReplicationFactor of reason: string
    /// A manual assignment is not consecutive, or names unknown nodes.
    | InvalidReplicaAssignment of reason: string
    /// Kafka would refuse the name or value of a configuration.
    | InvalidConfig of reason: string
    /// The request contradicts itself.
    | InvalidRequest of reason: string
    /// The offset is outside the partition's log.
    | OffsetOutOfRange
    /// The batch's base sequence does not follow the producer's last one (KIP-98).
    | OutOfOrderSequence
    /// The batch's sequences are in the log, but so many batches have followed that they are no longer remembered.
    | DuplicateSequence
    /// The producer's epoch is older than one seen on the partition (KIP-360).
    | InvalidProducerEpoch
    /// No group has this name.
    | GroupIdNotFound
    /// The group is of another kind than the request is for.
    | WrongGroupType of reason: string
    /// The member's epoch is not the one that the group has for it. The member has to join again with epoch 0.
    | FencedMemberEpoch of reason: string
    /// The member's epoch is too old for the offsets. The member asks again after its next heartbeat.
    | StaleMemberEpoch
    /// A member that has not left holds the instance id.
    | UnreleasedInstanceId
    /// The broker has no assignor of this name.
    | UnsupportedAssignor of reason: string
    /// A streams group cannot have this topology.
    | InvalidTopology of reason: string
    /// The group does not have this member, or no longer.
    | UnknownMemberId
    /// Another member has taken over the instance id (KIP-345).
    | FencedInstanceId
    /// The member names another generation than the group's.
    | IllegalGeneration
    /// The group rebalances: members have to join again.
    | RebalanceInProgress
    /// The member's protocol type differs from the group's, or it offers no protocol that all others offer.
    | InconsistentGroupProtocol
    /// The member must join again with the member id in this reply (KIP-394).
    | MemberIdRequired
    /// The group is full.
    | GroupMaxSizeReached
    /// The session timeout is outside the limits.
    | InvalidSessionTimeout
    /// The group has members.
    | NonEmptyGroup
    /// Another broker has meanwhile accepted a commit of the same member. Only the client knows which of them is newer.
    /// Also stands for other reasons to retry a group request, since its error is COORDINATOR_LOAD_IN_PROGRESS.
    | CommitOvertaken
    /// The committed metadata is too long.
    | OffsetMetadataTooLarge
    /// The transactional id has another producer id, or none.
    | InvalidProducerIdMapping
    /// Another producer has taken over the transactional id, or the transaction timed out.
    | ProducerFenced
    /// The transaction's state does not allow the request, or the partition is not part of the transaction.
    | InvalidTransactionState
    /// The transaction that the request belongs to has ended.
    | TransactionEnded
    /// Another change of the transaction is under way: the client has to send the same request again.
    | ConcurrentTransactions
    /// The transaction timeout is not positive, or above the limit.
    | InvalidTransactionTimeout
    /// The user's name or the number of iterations is outside Kafka's limits.
    | UnacceptableCredential of reason: string
    /// The number stands for no variant of SCRAM.
    | UnknownScramMechanism
    /// The credential to delete does not exist.
    | CredentialNotFound
    /// The format level cannot change in this way.
    | InvalidUpdateVersion of reason: string
    /// Unused, but part of the messages of the last release.
    | FormatLevelTooLow of reason: string
    /// The change would exceed a limit that the operator has set.
    | PolicyViolation of reason: string
