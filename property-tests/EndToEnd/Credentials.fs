/// Temporary AWS credentials, which the broker gets and renews while it runs. The services that issue them, and the
/// S3 store, are in this process.
module Tansu.PropertyTests.EndToEnd.Credentials

open System
open System.Collections.Concurrent
open System.IO
open System.Net
open System.Security.Cryptography
open System.Text
open System.Text.RegularExpressions
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores.LoopbackHttp
open Tansu.PropertyTests.Stores.S3Mock

/// Returns the key with which a request is signed.
let private keyOf (headers: Map<string, string>) =
    let authorization = headers |> Map.tryFind "authorization" |> Option.defaultValue ""

    Regex.Match(authorization, "Credential=([^/]+)/").Groups[1].Value

let private role = "arn:aws:iam::123456789012:role/tansu"

/// Key of a user, which the role trusts.
let private ownKey = "AKIAOWN"

/// Services that issue credentials, at one address: STS, single sign-on, a container's agent and an instance's
/// metadata. They issue a new key each time.
type private Issuer() =
    let given = ConcurrentQueue<string>()
    let asked = TaskCompletionSource()
    let mutable lasts = TimeSpan.FromHours 1.0
    let mutable held: Task = Task.CompletedTask

    let give (render: string -> DateTime -> string) =
        task {
            if not given.IsEmpty then
                asked.TrySetResult() |> ignore
                do! held

            let key = $"ASIAGIVEN{given.Count + 1}"
            given.Enqueue key
            return Reply(200, [], Encoding.UTF8.GetBytes(render key (DateTime.UtcNow + lasts)))
        }

    let time (at: DateTime) = at.ToString "yyyy-MM-ddTHH:mm:ssZ"

    let xml action key at =
        $"<{action}Response xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><{action}Result><Credentials><AccessKeyId>{key}</AccessKeyId>"
        + $"<SecretAccessKey>secret</SecretAccessKey><SessionToken>token of {key}</SessionToken><Expiration>{time at}</Expiration></Credentials>"
        + $"</{action}Result></{action}Response>"

    let json key at =
        $$"""{"Code":"Success","AccessKeyId":"{{key}}","SecretAccessKey":"secret","Token":"token of {{key}}","Expiration":"{{time at}}"}"""

    let ofSignOn key (at: DateTime) =
        let keys =
            $"\"accessKeyId\":\"{key}\",\"secretAccessKey\":\"secret\",\"sessionToken\":\"token of {key}\""

        "{\"roleCredentials\":{"
        + keys
        + $",\"expiration\":{DateTimeOffset(at).ToUnixTimeMilliseconds()}"
        + "}}"

    let text (content: string) =
        Task.FromResult(Reply(200, [], Encoding.UTF8.GetBytes content))

    let refuse status code =
        Task.FromResult(
            Reply(
                status,
                [],
                Encoding.UTF8.GetBytes
                    $"<ErrorResponse><Error><Type>Sender</Type><Code>{code}</Code><Message>{role} trusts somebody else</Message></Error></ErrorResponse>"
            )
        )

    let answer (request: HttpRequest) =
        let header name =
            request.headers |> Map.tryFind name |> Option.defaultValue ""

        let form = WebUtility.UrlDecode(Encoding.UTF8.GetString request.body)

        match request.method, request.target.Split('?')[0] with
        | "POST", "/" when form.Contains "Action=AssumeRoleWithWebIdentity&" ->
            if form.Contains "WebIdentityToken=of the pod" then
                give (xml "AssumeRoleWithWebIdentity")
            else
                refuse 403 "AccessDenied"
        | "POST", "/" when form.Contains "Action=AssumeRole&" && keyOf request.headers = ownKey ->
            give (xml "AssumeRole")
        | "POST", "/token" ->
            text """{"accessToken":"signed on","expiresIn":3600,"refreshToken":"again","tokenType":"Bearer"}"""
        | "GET", "/federation/credentials" when header "x-amz-sso_bearer_token" = "signed on" -> give ofSignOn
        | "GET", "/container" when header "authorization" = "of the task" -> give json
        | "PUT", "/latest/api/token" -> text "of the instance"
        | "GET", "/latest/meta-data/iam/security-credentials" -> text "tansu"
        | "GET", "/latest/meta-data/iam/security-credentials/tansu" when
            header "x-aws-ec2-metadata-token" = "of the instance"
            ->
            give json
        | _ -> refuse 404 "NotFound"

    let server = new LoopbackHttp(answer)

    member _.Address = $"http://127.0.0.1:{server.Port}"
    member _.Given = List.ofSeq given

    /// Whether credentials were requested a second time.
    member _.IsAskedAgain = asked.Task.IsCompleted

    /// Sets how long the credentials issued from now on are valid.
    member _.Lasts
        with set value = lasts <- value

    /// Sets a task for which all answers but the first wait.
    member _.Held
        with set value = held <- value

    interface IDisposable with
        member _.Dispose() = (server :> IDisposable).Dispose()

let private keysOf (store: S3Mock) =
    store.Requests
    |> List.map (fun request -> keyOf request.headers)
    |> List.distinct

/// Creates a store that accepts the user's key, and every issued key with its token.
let private storeOf (issuer: Issuer) =
    let store = new S3Mock(ordinary)

    store.Rule <-
        fun request ->
            let key = keyOf request.headers
            let token = request.headers |> Map.tryFind "x-amz-security-token"

            if
                key = ownKey && token.IsNone
                || List.contains key issuer.Given && token = Some $"token of {key}"
            then
                Serve
            else
                Refuse(403, "InvalidAccessKeyId")

    store

/// Environment variables for each program, so that it asks only servers on this machine.
let private surroundings (scratch: Scratch) (issuer: Issuer) (store: S3Mock) = [
    "HOME", scratch.Path
    "AWS_ENDPOINT_URL_S3", store.Endpoint 0
    "AWS_ENDPOINT_URL_STS", issuer.Address
    "AWS_ENDPOINT_URL_SSO", issuer.Address
    "AWS_ENDPOINT_URL_SSO_OIDC", issuer.Address
    "AWS_EC2_METADATA_SERVICE_ENDPOINT", issuer.Address
    // The machine may set this, which would disable the mock too.
    "AWS_EC2_METADATA_DISABLED", ""
    "AWS_REGION", "eu-west-1"
]

let private write (scratch: Scratch) (name: string) (content: string) =
    let path = Path.Combine(scratch.Path, name)
    Directory.CreateDirectory(Path.GetDirectoryName path) |> ignore
    File.WriteAllText(path, content)
    path

let private profiles =
    $"""[profile keys]
aws_access_key_id = {ownKey}
aws_secret_access_key = secret
[profile role]
role_arn = {role}
source_profile = keys
[profile device]
role_arn = {role}
source_profile = keys
mfa_serial = arn:aws:iam::123456789012:mfa/somebody
[profile regional]
region = eu-west-1
[profile partial]
role_arn = {role}
[sso-session office]
sso_region = eu-west-1
sso_start_url = https://office.example/start
[profile office]
sso_session = office
sso_account_id = 123456789012
sso_role_name = tansu
"""

/// Writes the files that `aws sso login` leaves, with a token that has expired and can be renewed.
let private signOn scratch =
    let name = Convert.ToHexStringLower(SHA1.HashData "office"B)
    let later = DateTime.UtcNow.AddDays(30.0).ToString "yyyy-MM-ddTHH:mm:ssZ"
    let before = DateTime.UtcNow.AddHours(-1.0).ToString "yyyy-MM-ddTHH:mm:ssZ"

    write
        scratch
        $".aws/sso/cache/{name}.json"
        $$"""{"startUrl":"https://office.example/start","region":"eu-west-1","accessToken":"old","expiresAt":"{{before}}","clientId":"c","clientSecret":"s","registrationExpiresAt":"{{later}}","refreshToken":"once"}"""
    |> ignore

let private verify settings =
    task {
        use scratch = new Scratch()
        use issuer = new Issuer()
        use store = storeOf issuer
        write scratch ".aws/config" profiles |> ignore
        let environment = surroundings scratch issuer store @ settings scratch issuer

        let! ended =
            run scratch.Path environment [ "verify-store"; "--storage-engine"; "s3://test/x"; "--rounds"; "1" ]

        return ended, keysOf store
    }

let private works name key settings =
    testCaseTask $"the program gets its credentials from {name}" (fun () ->
        task {
            let! ended, used = verify settings
            Expect.equal ended.exitCode 0 $"exit code; it said:\n{ended.output}{ended.error}"
            Expect.isNonEmpty used "requests"

            for used in used do
                Expect.stringStarts used key "what a request was signed with"
        })

let private isRefused name (words: string list) settings =
    testCaseTask $"{name}: the program says what to do" (fun () ->
        task {
            let! ended, used = verify settings
            let said = ended.output + ended.error
            Expect.equal ended.exitCode 1 $"exit code; it said:\n{said}"
            Expect.isEmpty used "no request to the store"

            for word in words do
                Expect.stringContains said word "what is wrong, or what to do"
        })

let private webIdentity token scratch _ = [
    "AWS_ROLE_ARN", role
    "AWS_WEB_IDENTITY_TOKEN_FILE", write scratch "token" token
]

let private profile name _ _ = [ "AWS_PROFILE", name ]

let private renewal =
    testCaseTask "credentials are renewed before they expire, and no record waits for that" (fun () ->
        task {
            use scratch = new Scratch()
            use issuer = new Issuer()
            use store = storeOf issuer
            let renewed = TaskCompletionSource()
            // The renewal starts after half of this time.
            issuer.Lasts <- TimeSpan.FromSeconds 30.0
            issuer.Held <- renewed.Task

            use broker =
                RealBroker.Start(
                    scratch.Path,
                    [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; "s3://test/x" ],
                    surroundings scratch issuer store @ webIdentity "of the pod" scratch issuer
                )

            use producer =
                Clients.producer (Clients.configure (ProducerConfig()) broker.Bootstrap)

            let produce () =
                producer.ProduceAsync("renewed", Message<byte array, byte array>(Value = [| 1uy |]))

            while not issuer.IsAskedAgain do
                let! _ = produce ()
                do! Task.Delay 250

            for _ in 1..10 do
                let! _ = produce ()
                ()

            Expect.equal (keysOf store) [ "ASIAGIVEN1" ] "while the service does not answer"
            renewed.SetResult()
            let deadline = DateTime.UtcNow + patience

            while keysOf store = [ "ASIAGIVEN1" ] do
                Expect.isLessThan DateTime.UtcNow deadline "new credentials are used"
                let! _ = produce ()
                ()
        })

let private container scratch (issuer: Issuer) = [
    "AWS_CONTAINER_CREDENTIALS_FULL_URI", issuer.Address + "/container"
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", write scratch "token" "of the task"
]

let private reloads name settings =
    testCase $"the keys of {name} are cached, and reloaded when the store rejects them" (fun () ->
        use scratch = new Scratch()
        use issuer = new Issuer(Lasts = TimeSpan.FromMinutes 15.0)
        use store = storeOf issuer
        write scratch ".aws/config" profiles |> ignore

        use broker =
            RealBroker.Start(
                scratch.Path,
                [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; "s3://test/x" ],
                surroundings scratch issuer store @ settings scratch issuer
            )

        use producer =
            Clients.producer (Clients.configure (ProducerConfig()) broker.Bootstrap)

        let produce () =
            let sent =
                producer.ProduceAsync("t", Message<byte array, byte array>(Value = [| 1uy |]))

            Expect.isTrue (sent.Wait patience) broker.Log

        produce ()
        let revoked = List.exactlyOne (keysOf store)
        write scratch ".aws/config" (profiles.Replace(ownKey, "AKIAROTATED")) |> ignore

        store.Rule <-
            fun request ->
                if keyOf request.headers = revoked then
                    Refuse(400, "ExpiredToken")
                else
                    Serve

        produce ()
        Expect.hasLength (keysOf store) 2 "one reload")

let tests =
    testList "credentials" [
        works "a web identity" "ASIAGIVEN" (webIdentity "of the pod")
        works "a profile with keys" ownKey (profile "keys")
        works "a profile with a role" "ASIAGIVEN" (profile "role")
        works "a profile with single sign-on" "ASIAGIVEN" (fun scratch _ ->
            signOn scratch
            [ "AWS_PROFILE", "office" ])
        works "a container's role" "ASIAGIVEN" container
        works "an instance's role" "ASIAGIVEN" (fun _ _ -> [])
        for variable in [ "AWS_PROFILE"; "AWS_DEFAULT_PROFILE" ] do
            works $"a container's role if {variable} has only a region" "ASIAGIVEN" (fun scratch issuer ->
                (variable, "regional") :: container scratch issuer)

            works $"an instance's role if {variable} has only a region" "ASIAGIVEN" (fun scratch _ ->
                write scratch ".aws/credentials" (profiles.Replace("profile keys", "default"))
                |> ignore

                [ variable, "regional" ])
        isRefused "a profile with an incomplete identity" [ "AWS_PROFILE is partial" ] (profile "partial")
        isRefused "a profile with only a region, and no role" [ "No AWS credentials" ] (fun _ _ -> [
            "AWS_PROFILE", "regional"
            "AWS_EC2_METADATA_DISABLED", "true"
        ])
        isRefused
            "a role that does not trust the web identity"
            [ role; "trusts somebody else"; "AWS_ROLE_ARN" ]
            (webIdentity "of a stranger")
        isRefused "single sign-on that has not begun" [ "aws sso login --profile office" ] (profile "office")
        isRefused
            "a role that wants a code"
            [ "Profile device"; "MFA"; "aws configure export-credentials" ]
            (profile "device")
        isRefused "a profile that does not exist" [ "AWS_PROFILE is nobody" ] (profile "nobody")
        isRefused "a token file without its directory" [ "absolute path" ] (fun _ _ -> [
            "AWS_ROLE_ARN", role
            "AWS_WEB_IDENTITY_TOKEN_FILE", "token"
        ])
        isRefused "no credentials at all" [ "AWS_ACCESS_KEY_ID" ] (fun _ _ -> [ "AWS_EC2_METADATA_DISABLED", "true" ])
        renewal
        reloads "a profile" (profile "keys")
        reloads "a web identity" (webIdentity "of the pod")
        reloads "a container's role" container
        reloads "an instance's role" (fun _ _ -> [])
    ]
