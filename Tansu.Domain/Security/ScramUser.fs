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
