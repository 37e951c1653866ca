namespace Tansu.Domain

/// The variants of SCRAM, by the numbers of Kafka's protocol.
type ScramVariant =
    | Sha256 = 1y
    | Sha512 = 2y

/// The keys that are derived from a password (RFC 5802). They can check a password, but nobody can authenticate with
/// them.
type ScramCredential = {
    /// The bytes that were hashed with the password.
    Salt: byte[]
    /// The hash of the key by which a client proves that it knows the password.
    StoredKey: byte[]
    /// The key by which the broker proves that it knows the user.
    ServerKey: byte[]
    /// How often the password was hashed.
    Iterations: int
}

/// A user who authenticates with a password.
type ScramUser = {
    /// The user's credentials. Tools can give a user two passwords, one for each variant.
    Credentials: Map<ScramVariant, ScramCredential>
    /// The variant that got the newest password, which PLAIN checks; none if that is not known.
    NewestVariant: ScramVariant voption
}

/// Kafka's rules for SCRAM credentials (KIP-554).
[<RequireQualifiedAccess>]
module ScramUser =
    /// The fewest iterations that Kafka accepts.
    [<Literal>]
    let LeastIterations = 4096

    /// The most iterations that Kafka accepts.
    [<Literal>]
    let MostIterations = 16384

    /// The length of the salts that Tansu chooses.
    [<Literal>]
    let SaltBytes = 24

    /// A user without credentials, who does not exist.
    let nobody = { Credentials = Map.empty; NewestVariant = ValueNone }

    /// Sets a credential, or deletes it if there is no new one.
    let change (name: string) (variant: ScramVariant) (credential: ScramCredential voption) (user: ScramUser) =
        match credential with
        | _ when name = "" -> Error(UnacceptableCredential "Username must not be empty")
        | _ when variant <> ScramVariant.Sha256 && variant <> ScramVariant.Sha512 -> Error UnknownScramMechanism
        | ValueNone when not (user.Credentials.ContainsKey variant) -> Error CredentialNotFound
        | ValueNone -> Ok { Credentials = user.Credentials.Remove variant; NewestVariant = ValueNone }
        | ValueSome given when given.Iterations < LeastIterations -> Error(UnacceptableCredential "Too few iterations")
        | ValueSome given when given.Iterations > MostIterations -> Error(UnacceptableCredential "Too many iterations")
        | ValueSome given ->
            Ok { Credentials = user.Credentials.Add(variant, given); NewestVariant = ValueSome variant }

    /// Whether Tansu may have made a credential. Kafka's tools have salts of text, and librdkafka longer ones.
    let private hasOwnForm (credential: ScramCredential) =
        credential.Iterations = LeastIterations
        && credential.Salt.Length = SaltBytes
        && credential.Salt |> Array.exists (fun part -> part < ' 'B || part > '~'B)

    /// Whether Tansu has set both credentials from one password, which it hashes with one salt.
    let private hasOnePassword (user: ScramUser) =
        match List.ofSeq user.Credentials.Values with
        | [ one; other ] -> hasOwnForm one && one.Salt = other.Salt
        | _ -> false

    /// The variant that Tansu has added with the password which another tool now replaces or deletes. Older users have
    /// two salts, so only a replacement in another form than theirs shows that another tool is at work.
    let leftover (variant: ScramVariant) (credential: ScramCredential voption) (user: ScramUser) =
        let isOlderUser =
            Seq.forall hasOwnForm user.Credentials.Values
            && credential |> ValueOption.exists (hasOwnForm >> not)

        // The second request of Tansu's own tool, or its retry, has the salt of the first.
        let isReplaced (other: ScramCredential) =
            credential |> ValueOption.forall (fun given -> given.Salt <> other.Salt)

        match Map.toList (user.Credentials.Remove variant) with
        | [ other, kept ] when
            user.Credentials.Count = 2
            && isReplaced kept
            && (hasOnePassword user || isOlderUser)
            ->
            ValueSome other
        | _ -> ValueNone
