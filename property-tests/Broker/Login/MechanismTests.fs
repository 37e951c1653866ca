/// The mechanisms by which clients log in: messages in, messages out, without a connection.
module Tansu.PropertyTests.Host.MechanismTests

open System
open System.Buffers.Text
open System.IO
open System.Security.Cryptography
open System.Text
open System.Threading
open Expecto
open Microsoft.IdentityModel.JsonWebTokens
open Serilog
open Tansu.Domain
open Tansu.Broker.Login
open Tansu.Broker.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.Host.TokenIssuer

let private catalogWith (users: (string * ScramMechanism * ScramKeys) list) =
    let users =
        users
        |> List.groupBy (fun (user, _, _) -> user)
        |> List.map (fun (user, keys) ->
            let credentials =
                Map [ for _, mechanism, keys in keys -> mechanism.Variant, keys.Credential ]

            user, { ScramUser.nobody with Credentials = credentials })

    { Catalog.initial with Security = { Security.initial with Users = Map users } }

/// Users with passwords, each with keys for both variants of SCRAM.
let private directory users =
    let catalog =
        catalogWith [
            for user, password in users do
                for mechanism in ScramMechanism.All -> user, mechanism, ScramKeys.Of(mechanism, password)
        ]

    UserDirectory(fun () -> catalog)

let private answer (exchange: ILoginExchange) (message: string) =
    exchange.AnswerAsync(ReadOnlyMemory(Encoding.UTF8.GetBytes message), CancellationToken.None).AsTask().Result

let private text (step: LoginStep) = Encoding.UTF8.GetString step.Answer

/// A client's side of SCRAM, written from RFC 5802. Returns the last step, and whether the broker knows the user too.
let private logIn (mechanism: ScramMechanism) (users: UserDirectory) (user: string) (password: string) =
    let is256 = mechanism = ScramMechanism.Sha256

    let hmac (key: byte array) (text: string) =
        let text = Encoding.UTF8.GetBytes text

        if is256 then
            HMACSHA256.HashData(key, text)
        else
            HMACSHA512.HashData(key, text)

    let hash (bytes: byte array) =
        if is256 then
            SHA256.HashData bytes
        else
            SHA512.HashData bytes

    let exchange = ScramExchange(mechanism, users)
    let bare = $"""n={user.Replace("=", "=3D").Replace(",", "=2C")},r=abc"""
    let first = answer exchange $"n,,{bare}"

    let parts =
        (text first).Split ','
        |> Array.map (fun part -> part[0], part.Substring 2)
        |> dict

    Expect.stringStarts parts['r'] "abc" "the client's nonce comes first"

    let salted =
        Rfc2898DeriveBytes.Pbkdf2(
            password,
            Convert.FromBase64String parts['s'],
            int parts['i'],
            (if is256 then
                 HashAlgorithmName.SHA256
             else
                 HashAlgorithmName.SHA512),
            (if is256 then 32 else 64)
        )

    let clientKey = hmac salted "Client Key"
    let last = $"c=biws,r={parts['r']}"
    let signed = $"{bare},{text first},{last}"
    let signature = hmac (hash clientKey) signed
    let proof = Convert.ToBase64String(Array.map2 (^^^) clientKey signature)
    let step = answer exchange $"{last},p={proof}"
    let serverSignature = hmac (hmac salted "Server Key") signed
    step, text step = $"v={Convert.ToBase64String serverSignature}"

let private vector =
    testCase "the exchange of RFC 7677, byte for byte"
    <| fun () ->
        let mechanism = ScramMechanism.Sha256
        let salt = Convert.FromBase64String "W22ZaJ0SNY7soEsUEjb6gQ=="

        let keys =
            ScramKeys.OfSalted(mechanism, mechanism.SaltPassword("pencil", salt, 4096), salt, 4096)

        let catalog = catalogWith [ "user", mechanism, keys ]

        let exchange =
            ScramExchange(mechanism, UserDirectory(fun () -> catalog), "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0")

        let first = answer exchange "n,,n=user,r=rOprNGfwEbeRWgbNEkqO"

        Expect.equal
            (text first)
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
            "the first answer"

        let last =
            answer
                exchange
                "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="

        Expect.equal (text last, last.User) ("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=", "user") "the last answer"

let private passwords =
    testCase "the right password lets in, a wrong one does not, and an unknown user looks the same"
    <| fun () ->
        let odd = "a,b=c ü"
        let users = directory [ "anna", "secret"; odd, "pass,word=ß" ]

        for mechanism in ScramMechanism.All do
            for user, password in [ "anna", "secret"; odd, "pass,word=ß" ] do
                let step, isProved = logIn mechanism users user password
                Expect.equal (step.User, isProved) (user, true) $"{mechanism.Name}, {user}"

            for user, password in [ "anna", "Secret"; "bert", "secret" ] do
                let step, _ = logIn mechanism users user password
                Expect.equal (step.User, step.Answer.Length, step.Told) (null, 0, null) $"{mechanism.Name}, {user}"
                Expect.isNotNull step.Problem "the log says why"

            let saltOf user =
                (text (answer (ScramExchange(mechanism, users)) $"n,,n={user},r=x")).Split(',')[1..]

            Expect.equal (saltOf "bert") (saltOf "bert") "an unknown user has the same salt each time"
            Expect.notEqual (saltOf "bert") (saltOf "carl") "but not that of others"
            let unknown, known = saltOf "bert", saltOf "anna"
            Expect.equal unknown[0].Length known[0].Length "which looks like any other"

let private plain =
    testCase "PLAIN checks against the same keys"
    <| fun () ->
        let users = directory [ "anna", "secret" ]
        let checks = PasswordChecks 1
        let tell = answer (PlainExchange(users, checks))
        Expect.equal (tell "\000anna\000secret").User "anna" "right"
        Expect.equal (tell "anna\000anna\000secret").User "anna" "as oneself"

        for wrong in
            [
                "\000anna\000Secret"
                "\000bert\000secret"
                "bert\000anna\000secret"
                "\000anna\000"
                "\000\000secret"
                "anna\000secret"
                "\000anna\000secret\000"
                ""
            ] do
            let step = tell wrong
            Expect.isNull step.User wrong
            Expect.isNotNull step.Problem wrong
            Expect.isFalse (step.Problem.Contains "ecret") "no password in the log"

        Expect.equal (tell "\000anna\000x").Told (tell "\000bert\000x").Told "clients do not learn who exists"

let private stored =
    testCase "keys from the catalog match their password, and no other"
    <| fun () ->
        let keys = ScramKeys.Of(ScramMechanism.Sha512, "secret")
        let back = ScramKeys.OfStored keys.Credential
        Expect.isTrue (back.Match(ScramMechanism.Sha512, "secret")) "the same"
        Expect.isFalse (back.Match(ScramMechanism.Sha512, "other")) "another password"

let private tokens =
    testCase "tokens: signature, issuer, audience, times and the user's claim are checked"
    <| fun () ->
        use folder = new Stores.Helpers.TemporaryDirectory(true)
        let issuing = Issuer folder.Path
        issuing.Publish()
        use log = LoggerConfiguration().CreateLogger()
        let source = TokenKeySource(issuing.Url, log, TimeProvider.System)

        let settings =
            TokenSettings(Keys = issuing.Url, Issuer = issuerName, Audiences = [ "first"; "tansu" ])

        let tell (settings: TokenSettings) (token: string) =
            answer (BearerExchange(settings, source, TimeProvider.System)) $"n,,\001auth=Bearer {token}\001\001"

        let right = issuing.Sign(claims 60 "")
        let step = tell settings right
        Expect.equal step.User "anna" "right"
        Expect.isTrue step.ExpiresAtMs.HasValue "the session ends with the token"
        Expect.equal (tell settings (issuing.Sign(claims -10 ""))).User "anna" "clocks may differ a little"
        let parts = right.Split '.'

        let unsigned = "no valid signature"

        let withHeader (header: string) =
            $"{Base64Url.EncodeToString(ReadOnlySpan(Encoding.UTF8.GetBytes header))}.{parts[1]}.{parts[2]}"

        for name, token, cause in
            [
                "expired", issuing.Sign(claims -60 ""), "expired"
                "too early", issuing.Sign(claims 600 $",\"nbf\":{secondsFromNow 300}"), "not valid yet"
                "never expires",
                issuing.Sign $$"""{"sub":"anna","iss":"{{issuerName}}","aud":"tansu"}""",
                "no expiration time"
                "a text as the end", issuing.Sign $$"""{"sub":"anna","exp":"{{secondsFromNow 60}}"}""", "malformed"
                "another issuer",
                issuing.Sign((claims 60 "").Replace(issuerName, issuerName + "/")),
                "wrong token issuer"
                "another audience", issuing.Sign((claims 60 "").Replace("tansu", "tansu/")), "wrong token audience"
                "no user", issuing.Sign((claims 60 "").Replace("sub", "name")), "missing the claim sub"
                "a number as the user", issuing.Sign((claims 60 "").Replace("\"anna\"", "7")), "missing the claim sub"
                "no algorithm", issuing.Sign(claims 60 "", "none"), unsigned
                "a hash under the public key", issuing.Sign(claims 60 "", "HS256"), unsigned
                "another type of key", issuing.Sign(claims 60 "", "RS256"), unsigned
                "not signed", $"{parts[0]}.{parts[1]}.", unsigned
                "two parts", $"{parts[0]}.{parts[1]}", "unsigned token"
                "encrypted", $"{right}.AA.AA", "unsigned token"
                "other claims",
                $"{parts[0]}.{(issuing.Sign(claims 90 String.Empty)).Split('.')[1]}.{parts[2]}",
                unsigned
                "an extension", withHeader """{"alg":"ES256","crit":["b64"]}""", "critical extension"
                "an empty header", withHeader "{}", unsigned
                "a list as the header", withHeader "[]", "malformed"
                "no JSON", "a.b.c", "malformed"
                "nothing", "", "unsigned token"
            ] do
            let step = tell settings token
            Expect.isNull step.User name
            Expect.stringContains step.Problem cause name
            Expect.equal step.Told "{\"status\":\"invalid_token\"}" name

        Expect.equal
            (tell (TokenSettings(Keys = issuing.Url, PrincipalClaim = "iss")) right).User
            issuerName
            "another claim may name the user"

let private newKeys =
    testCase "tokens: a new key of the issuer is found"
    <| fun () ->
        use folder = new Stores.Helpers.TemporaryDirectory(true)
        let issuing = Issuer folder.Path
        let time = ManualTime()
        use log = LoggerConfiguration().CreateLogger()
        let source = TokenKeySource(issuing.Url, log, time)
        let settings = TokenSettings(Keys = issuing.Url)

        let tell token =
            (answer (BearerExchange(settings, source, TimeProvider.System)) $"n,,\001auth=Bearer {token}\001\001").User

        Expect.isNull (tell (issuing.Sign(claims 60 ""))) "there is no file yet"
        issuing.Publish()
        time.Advance(TimeSpan.FromSeconds 11.0)
        Expect.equal (tell (issuing.Sign(claims 60 ""))) "anna" "the first key"
        issuing.Renew "second"
        Expect.isNull (tell (issuing.Sign(claims 60 ""))) "the keys were read a moment ago"
        time.Advance(TimeSpan.FromSeconds 11.0)
        Expect.equal (tell (issuing.Sign(claims 60 ""))) "anna" "the new key"

let private document (keys: string) = $$"""{"keys":[{{keys}}]}"""

let private keysOf (text: string) =
    TokenKeys(ReadOnlyMemory(Encoding.UTF8.GetBytes text))

/// Signs a token without claims, and tells whether the keys accept the signature.
let private isSigned (keys: TokenKeys) (header: string) (sign: byte array -> byte array) =
    let signed =
        Base64Url.EncodeToString(ReadOnlySpan(Encoding.UTF8.GetBytes header)) + ".e30"

    let signature =
        Base64Url.EncodeToString(ReadOnlySpan(sign (Encoding.ASCII.GetBytes signed)))

    keys.HaveSignedAsync(JsonWebToken $"{signed}.{signature}").Result

let private sparseTokens =
    testCase "tokens: keys that cannot be used are left out, and a token without a key's id finds its key"
    <| fun () ->
        use key = ECDsa.Create ECCurve.NamedCurves.nistP256
        let point = key.ExportParameters(false).Q

        let encode (bytes: byte array) =
            Base64Url.EncodeToString(ReadOnlySpan bytes)

        let rubbish = encode (Array.create 32 1uy)
        let modulus = encode (Array.create 256 255uy)
        let x, y = encode point.X, encode point.Y

        let broken =
            String.Join(
                ',',
                [
                    $$"""{"kty":"EC","crv":"P-256","x":"{{rubbish}}","y":"{{rubbish}}"}"""
                    $$"""{"kty":"EC","crv":"P-256","x":"?","y":"{{y}}"}"""
                    """{"kty":"EC","crv":"P-256"}"""
                    """{"kty":7,"x5c":{}}"""
                    "null"
                    $$"""{"kty":"RSA","n":"{{modulus}}"}"""
                    $$"""{"kty":"RSA","n":"{{modulus}}","e":"AA"}"""
                    $$"""{"kty":"RSA","n":"{{encode (Array.create 128 255uy)}}","e":"AQAB"}"""
                    $$"""{"kty":"EC","crv":"P-256","use":"enc","x":"{{x}}","y":"{{y}}"}"""
                    """{"kty":"oct","k":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}"""
                ]
            )

        let keys =
            keysOf (document $$"""{{broken}},{"kty":"EC","crv":"P-256","kid":"good","x":"{{x}}","y":"{{y}}"}""")

        let sign (bytes: byte array) =
            key.SignData(bytes, HashAlgorithmName.SHA256)

        for header in [ """{"alg":"ES256"}"""; """{"alg":"ES256","kid":"good"}""" ] do
            Expect.isTrue (isSigned keys header sign) header

        Expect.isFalse (isSigned keys """{"alg":"ES256","kid":"other"}""" sign) "another key"

        Expect.isFalse
            (isSigned keys """{"alg":"ES384"}""" (fun bytes -> key.SignData(bytes, HashAlgorithmName.SHA384)))
            "the algorithm of another curve"

        for text in
            [
                document broken
                "[]"
                """{"error":"busy"}"""
                """{"keys":7}"""
                """{"keys":null}"""
            ] do
            Expect.throwsT<FormatException> (fun () -> keysOf text |> ignore) text

        Expect.isFalse ((keysOf (document "")).Has "good") "an issuer may remove all its keys"

let private algorithms =
    testCase "tokens: every algorithm for RSA and EC keys is checked"
    <| fun () ->
        let encode (bytes: byte array) =
            Base64Url.EncodeToString(ReadOnlySpan bytes)

        let check (algorithm: string) (key: string) (sign: byte array -> byte array) =
            let keys = keysOf (document key)
            let header = $$"""{"alg":"{{algorithm}}"}"""
            Expect.isTrue (isSigned keys header sign) algorithm
            Expect.isFalse (isSigned keys header (Array.rev >> sign)) $"{algorithm} of other bytes"

        use rsa = RSA.Create 2048

        let ofRsa =
            $$"""{"kty":"RSA","n":"{{encode (rsa.ExportParameters false).Modulus}}","e":"AQAB"}"""

        for bits, curve in [ 256, 256; 384, 384; 512, 521 ] do
            let hash = HashAlgorithmName $"SHA{bits}"
            check $"RS{bits}" ofRsa (fun bytes -> rsa.SignData(bytes, hash, RSASignaturePadding.Pkcs1))
            check $"PS{bits}" ofRsa (fun bytes -> rsa.SignData(bytes, hash, RSASignaturePadding.Pss))
            use key = ECDsa.Create(ECCurve.CreateFromFriendlyName $"nistP{curve}")
            let point = key.ExportParameters(false).Q

            let ofEc =
                $$"""{"kty":"EC","crv":"P-{{curve}}","x":"{{encode point.X}}","y":"{{encode point.Y}}"}"""

            check $"ES{bits}" ofEc (fun bytes -> key.SignData(bytes, hash))

let private hostile =
    Check.property "random messages log nobody in, and break nothing" (fun (messages: byte array list) (cut: int) ->
        let users = directory [ "anna", "secret" ]
        let checks = PasswordChecks 1
        use log = LoggerConfiguration().CreateLogger()
        let url = Uri "file:///nothing"
        let source = TokenKeySource(url, log, TimeProvider.System)

        let exchanges: ILoginExchange list = [
            ScramExchange(ScramMechanism.Sha256, users)
            ScramExchange(ScramMechanism.Sha512, users)
            PlainExchange(users, checks)
            BearerExchange(TokenSettings(Keys = url), source, TimeProvider.System)
        ]

        let seeds =
            [
                "n,,n=anna,r=x"
                "c=biws,r=x,p=AAAA"
                ",p="
                "n,,\001auth=Bearer a.b.c\001\001"
                "n,,\001auth=Bearer e30.e30.AA\001\001"
            ]
            |> List.map (fun seed -> Encoding.UTF8.GetBytes(seed.Substring(abs (cut % seed.Length))))

        for exchange in exchanges do
            for message in seeds @ messages do
                let step =
                    exchange.AnswerAsync(ReadOnlyMemory message, CancellationToken.None).AsTask().Result

                Expect.isNull step.User "nobody")
    |> Tier.ci

let tests =
    testList "login mechanisms" [
        vector
        passwords
        plain
        stored
        tokens
        newKeys
        sparseTokens
        algorithms
        hostile
    ]
