/// Signs OAuth tokens for tests.
module Tansu.PropertyTests.Host.TokenIssuer

open System
open System.Buffers.Text
open System.IO
open System.Security.Cryptography
open System.Text

/// Name of the issuer in tokens.
let issuerName = "https://issuer.example"

/// An issuer of tokens with one key, and the broker's side with a file of public keys.
type Issuer(directory: string) =
    let path = Path.Combine(directory, "jwks.json")
    let mutable key = ECDsa.Create ECCurve.NamedCurves.nistP256
    let mutable id = "first"

    let encode (bytes: byte array) =
        Base64Url.EncodeToString(ReadOnlySpan bytes)

    member _.Publish() =
        let point = key.ExportParameters(false).Q

        File.WriteAllText(
            path,
            $$"""{"keys":[{"kty":"EC","crv":"P-256","kid":"{{id}}","x":"{{encode point.X}}","y":"{{encode point.Y}}"},{"kty":"oct","k":"AA"}]}"""
        )

    member this.Renew newId =
        key <- ECDsa.Create ECCurve.NamedCurves.nistP256
        id <- newId
        this.Publish()

    member _.Url = Uri path

    /// Signs claims. The header may lie about the algorithm.
    member _.Sign(claims: string, ?algorithm: string) =
        let header = $$"""{"alg":"{{defaultArg algorithm "ES256"}}","kid":"{{id}}"}"""

        let signed =
            $"{encode (Encoding.UTF8.GetBytes header)}.{encode (Encoding.UTF8.GetBytes claims)}"

        let signature =
            key.SignData(Encoding.ASCII.GetBytes signed, HashAlgorithmName.SHA256)

        $"{signed}.{encode signature}"

/// Returns the time that many seconds from now, as a claim states it.
let secondsFromNow (offset: int) =
    DateTimeOffset.UtcNow.AddSeconds(float offset).ToUnixTimeSeconds()

/// Claims for the user `anna` that expire after this many seconds, with more claims.
let claims (expires: int) (rest: string) =
    $$"""{"sub":"anna","iss":"{{issuerName}}","aud":["tansu","other"],"exp":{{secondsFromNow expires}}{{rest}}}"""
