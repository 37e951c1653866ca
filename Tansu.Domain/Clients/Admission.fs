namespace Tansu.Domain.Clients

/// The outcome for a connection whose user has become known.
type AdmissionOutcome =
    | Admitted = 0
    /// The connection takes a place of the `tansu` command, and counts towards no other limit.
    | AdmittedAsTool = 1
    | BrokerLimitReached = 2
    | UserLimitReached = 3

/// The limits of connections and share sessions. Neither is ever closed to admit another.
[<RequireQualifiedAccess>]
module Admission =
    /// The places above a limit, for users that hold few.
    [<Literal>]
    let ReservePlaces = 64

    /// The most places that a user may hold after taking one from the reserve.
    [<Literal>]
    let FewPlaces = 16

    /// The further places for connections of the `tansu` command.
    [<Literal>]
    let ToolPlaces = 16

    /// The places for connections whose user is not known yet, even if all other places are taken.
    [<Literal>]
    let LoginPlaces = 64

    /// The most connections above the limit.
    [<Literal>]
    let ExtraPlaces = ReservePlaces + ToolPlaces + LoginPlaces

    /// Whether a user that has `held` of the `total` may add `growth`. One place of the reserve counts as `placeSize`.
    /// A user that holds the whole limit gets nothing from the reserve, however low the limit is.
    let fits (limit: int64) (placeSize: int) (total: int64) (held: int64) (growth: int64) =
        total + growth <= limit
        || (held + growth <= min limit (int64 (FewPlaces * placeSize))
            && total + growth <= limit + int64 (ReservePlaces * placeSize))

    /// Decides on a connection beside `total` others, of which its user has `held`. A connection that was accepted
    /// below the limit `hasPlace`, even if the reserve has come into use during its login.
    let judge (limit: int) (userLimit: int) (total: int) (held: int) (hasPlace: bool) (mayTakeToolPlace: bool) =
        if held < userLimit && (hasPlace || total < limit) then
            AdmissionOutcome.Admitted
        elif mayTakeToolPlace then
            AdmissionOutcome.AdmittedAsTool
        elif held >= userLimit then
            AdmissionOutcome.UserLimitReached
        elif fits limit 1 total held 1L then
            AdmissionOutcome.Admitted
        else
            AdmissionOutcome.BrokerLimitReached
