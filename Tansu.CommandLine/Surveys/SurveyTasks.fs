namespace Tansu.CommandLine

open System
open System.Globalization

/// A price that replaces a list price in `tansu cost`.
[<NoComparison>]
type GivenPrice = {
    PriceName: string
    Dollars: float
} with

    /// The forms that `TryParse` takes, for a refusal.
    static member Allowed =
        "name=dollars, such as put=0.005. The names are put, get, upload and download (optionally prefixed with data- \
         or standby-), storage, lake-storage, standby-storage and zone"

    /// Reads `name=dollars`; null for any other text.
    static member TryParse(text: string) : GivenPrice | null =
        let isName (name: string) =
            List.contains name [ "storage"; "lake-storage"; "standby-storage"; "zone" ]
            || [ "put"; "get"; "upload"; "download" ]
               |> List.exists (fun known -> name = known || name = "data-" + known || name = "standby-" + known)

        match text.Split '=' with
        | [| name; value |] when isName name ->
            match Double.TryParse(value.TrimStart '$', NumberStyles.Float, CultureInfo.InvariantCulture) with
            | true, dollars when dollars >= 0.0 && dollars <= 1e9 -> { PriceName = name; Dollars = dollars }
            | _ -> null
        | _ -> null

/// A question to all brokers of a Tansu cluster. Rows must contain all of `words`.
[<NoComparison>]
type SurveyTask =
    | ShowTop of words: string array * count: int * order: string
    | ListConnections of words: string array * count: int
    | EndConnection of id: string
    /// Estimate a month's bill; with `force` even from a broker that has just started.
    | ShowCost of prices: GivenPrice array * force: bool
    /// Write the facts for a bug report; for null into a file that is named after the time.
    | WriteSupportBundle of file: (string | null)
