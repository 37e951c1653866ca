/// AWS's and Azure's environment variables for security and data location. All requests go to mocks on loopback.
module Tansu.PropertyTests.Stores.CloudVariables

open System
open System.IO
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping.Surroundings
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.LibpqVariables
open Tansu.PropertyTests.Stores.S3Mock

/// Checks that the error names the first of the variables.
let private rejects (act: string -> 'result) (variables: string) =
    let message = Expect.throwsC (fun () -> act variables |> ignore) _.Message
    Expect.stringContains message (fst (variablesOf variables).Head) variables

/// Opens or creates a cluster. Returns the store's notices.
let private openCluster (endpoint: string) (opening: S3Server.Opening) (variables: string) =
    let notices = ResizeArray<string>()
    let options = StoreOptions(OnNotice = Action<string> notices.Add)

    let change usual =
        Map(Map.toList usual @ variablesOf variables)

    let opened =
        task {
            use! store =
                S3Server.openFrom endpoint { opening with options = options; change = change }

            let! _ = store.GetOrCreateClusterAsync(ReadOnlyMemory [| 1uy |], none)
            return String.concat "\n" notices
        }

    opened.GetAwaiter().GetResult()

let private s3 variables =
    S3Settings.Parse("test", lookup variables)

let private aws = [
    test "AWS_CA_BUNDLE decides which CAs are trusted, and the host name is still verified" {
        use scratch = new Scratch()
        use mock = new S3Mock(ordinary)
        use authority = new Authority()
        use other = new Authority()
        use certificate = authority.Issue [ "localhost" ]
        use front = new TlsFront(certificate, Uri(mock.Endpoint 0))
        File.WriteAllText($"{scratch.Path}/both", other.Pem + authority.Pem)
        File.WriteAllText($"{scratch.Path}/other", other.Pem)
        File.WriteAllText($"{scratch.Path}/empty", "")

        let openAt (host: string) =
            openCluster $"https://{host}:{front.Port}" (S3Server.at "test")

        for file in [ "other"; "empty"; "missing" ] do
            rejects (openAt "localhost") $"AWS_CA_BUNDLE={scratch.Path}/{file}"

        rejects (openAt "127.0.0.1") $"AWS_CA_BUNDLE={scratch.Path}/both"
        Expect.isEmpty mock.Requests "requests to an untrusted server"
        openAt "localhost" $"AWS_CA_BUNDLE={scratch.Path}/both" |> ignore
        Expect.isNonEmpty mock.Keys "the cluster"
    }

    test "only a failed verification leads to advice about CAs, and a lost connection does not" {
        let advice (cause: exn) =
            let failure =
                Net.Http.HttpRequestException(Net.Http.HttpRequestError.SecureConnectionError, "no TLS", cause)

            S3Errors.Describe(s3 "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b AWS_REGION=auto", failure)

        Expect.stringContains (advice (Security.Authentication.AuthenticationException())) "its CA" "untrusted"
        Expect.isFalse ((advice (IOException "Connection reset by peer")).Contains "CA") "an outage"
    }

    test "the SDK's defaults and retry modes have no effect" {
        use scratch = new Scratch()
        use mock = new S3Mock(ordinary)

        for mode in [ "legacy"; "in-region" ] do
            let variables =
                variablesOf $"AWS_DEFAULTS_MODE={mode} AWS_RETRY_MODE=adaptive AWS_ENDPOINT_URL={mock.Endpoint 0}"
                @ variablesOf "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret STORAGE_ENGINE=s3://test/modes"

            let finished =
                (run scratch.Path variables [ "verify-store"; "--rounds"; "1" ]).Result

            Expect.equal finished.exitCode 0 $"{mode}: {finished.error}"
    }

    test "a conflicting location prevents a new cluster, and does not move an existing one" {
        use mock = new S3Mock(ordinary)

        let start =
            openCluster (mock.Endpoint 0) { S3Server.at "test" with wrap = mock.InPlaceOfAllHosts 0 }

        rejects start "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true"
        Expect.isEmpty mock.Keys "objects"
        Expect.equal (start "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false") "" "notices"
        Expect.isMatch (start "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true") "stays in.*127.*AWS_IGNORE" "the warning"
    }

    test "a store with a prefix can use the FIPS endpoint" {
        use mock = new S3Mock(ordinary)
        mock.Rule <- fun _ -> Refuse(403, "AccessDenied")
        let opening = { S3Server.at "test?env=US" with wrap = mock.InPlaceOfAllHosts 0 }

        let variables =
            "US_SHARED_CREDENTIALS=1 US_AWS_REGION=us-east-2 US_AWS_USE_FIPS_ENDPOINT=true"

        Expect.throws (fun () -> openCluster (mock.Endpoint 0) opening variables |> ignore) "denied"
        Expect.stringContains (mock.Requests.Head.headers["host"]) "s3-fips.us-east-2" "the host"
    }

    Tansu.PropertyTests.Tier.all (
        test "a second store with a custom endpoint does not inherit FIPS or dual-stack" {
            use scratch = new Scratch()
            use mock = new S3Mock(ordinary)

            let variables = [
                "AWS_EC2_METADATA_DISABLED", "true"
                "AWS_USE_FIPS_ENDPOINT", "true"
                "AWS_USE_DUALSTACK_ENDPOINT", "true"
                for name, value in Map.toList (S3Server.environment (mock.Endpoint 0)) do
                    $"EU_{name}", value
            ]

            let arguments = [ "verify-store"; "--storage-engine"; "s3://test/x?env=EU"; "--rounds"; "1" ]
            let ended = (runBy tansu scratch.Path variables arguments).Result
            Expect.equal ended.exitCode 0 (ended.error + ended.output)
        }
    )

    test "unsupported encryption and credentials are rejected by name" {
        rejects s3 "AWS_SERVER_SIDE_ENCRYPTION=aws:kms"
        rejects s3 "AWS_SSE_KMS_KEY_ID=key S3_HEADERS=x-amz-server-side-encryption:aws:kms"
        rejects s3 "AWS_SSE_CUSTOMER_KEY_BASE64=a2V5"
        rejects s3 "AWS_USE_FIPS_ENDPOINT=true AWS_ENDPOINT_URL=http://127.0.0.1"
        rejects s3 "AWS_USE_DUALSTACK_ENDPOINT=true AWS_ENDPOINT_URL=http://127.0.0.1"

        s3 "AWS_SERVER_SIDE_ENCRYPTION=aws:kms S3_HEADERS=x-amz-server-side-encryption:aws:kms"
        |> ignore

        s3 "AWS_SERVER_SIDE_ENCRYPTION=AES256 AWS_STS_REGIONAL_ENDPOINTS=regional"
        |> ignore

        let find variables =
            S3Credentials.Find(StoreEnvironment(lookup variables, "EU_"), false)

        rejects find "EU_AWS_SHARED_CREDENTIALS_FILE=/keys"
    }

    Tansu.PropertyTests.Tier.all (
        test "profiles and incomplete identities are not silently ignored" {
            use scratch = new Scratch()
            use mock = new S3Mock(ordinary)
            let keys = "aws_access_key_id = own\naws_secret_access_key = secret"
            let endpoint = $"endpoint_url = {mock.Endpoint 0}"

            File.WriteAllText(
                $"{scratch.Path}/config",
                $"[profile plain]\n{keys}\n{endpoint}\n[profile nested]\n{keys}\nservices = local\n"
                + $"[services local]\ns3 =\n  {endpoint}\n"
            )

            let verify command (variables: string) =
                let environment =
                    $"HOME={scratch.Path} AWS_CONFIG_FILE={scratch.Path}/config AWS_EC2_METADATA_DISABLED=true "
                    + $"AWS_REGION=eu-west-1 {variables}"

                let arguments = [ "verify-store"; "--storage-engine"; "s3://test/x"; "--rounds"; "1" ]
                let ended = (runBy command scratch.Path (variablesOf environment) arguments).Result

                if ended.exitCode <> 0 then
                    failwith (ended.error + ended.output)

            // Without a network, no request can reach AWS.
            let offline = verify ([ "unshare"; "--map-root-user"; "--net" ] @ tansu)
            rejects offline "AWS_PROFILE=plain"
            rejects offline "AWS_PROFILE=nested"
            rejects offline "AWS_WEB_IDENTITY_TOKEN_FILE=/token"
            rejects offline "AWS_SECRET_KEY=secret"
            verify tansu $"AWS_DEFAULT_PROFILE=plain AWS_ENDPOINT_URL={mock.Endpoint 0}"
            Expect.stringContains (mock.Requests.Head.headers["authorization"]) "Credential=own/" "the key"
        }
    )
]

let private container variables =
    AzureSettings.Parse("mine/test", lookup variables)

let private workload =
    "AZURE_CLIENT_ID=c AZURE_TENANT_ID=t AZURE_FEDERATED_TOKEN_FILE=/token"

let private azure = [
    test "variables that select another identity are rejected by name" {
        rejects container "AZURE_CLIENT_CERTIFICATE_PATH=/own.pem AZURE_CLIENT_ID=c AZURE_TENANT_ID=t"
        rejects container "AZURE_PASSWORD=p AZURE_USERNAME=u"
        rejects container "AZURE_STORAGE_SAS_KEY=s"
        rejects container "MSI_ENDPOINT=http://127.0.0.1"
        rejects container "IDENTITY_ENDPOINT=http://127.0.0.1"
        rejects container "AZURE_TOKEN_CREDENTIALS=WorkloadIdentityCredential"
        rejects container $"AZURE_TOKEN_CREDENTIALS=dev {workload}"
        rejects container $"AZURE_AUTHORITY_HOST=http://login.invalid {workload}"
        rejects container "AZURE_STORAGE_AUTH_MODE=login AZURE_STORAGE_KEY=a2V5"
    }

    test "the environments of AKS, App Service and a developer are accepted" {
        for variables in
            [
                $"{workload} AZURE_AUTHORITY_HOST=https://login.invalid/ AZURE_TOKEN_CREDENTIALS=prod"
                $"{workload} AZURE_TOKEN_CREDENTIALS=workloadidentitycredential AZURE_STORAGE_AUTH_MODE=login"
                "IDENTITY_ENDPOINT=http://127.0.0.1 IDENTITY_HEADER=h MSI_ENDPOINT=http://127.0.0.1"
                "AZURE_STORAGE_KEY=a2V5 AZURE_TOKEN_CREDENTIALS=dev AZURE_PASSWORD=p AZURE_CLOUD_NAME=AzureCloud"
                "AZURE_CLOUD_NAME=AzureChinaCloud AZURE_STORAGE_ENDPOINT=https://mine.invalid"
            ] do
            Expect.isNull (container variables).IgnoredLocation variables
    }

    test "another cloud or the emulator conflicts with the default endpoint" {
        for name, value in [ "AZURE_CLOUD_NAME", "AzureChinaCloud"; "AZURE_STORAGE_USE_EMULATOR", "true" ] do
            Expect.equal (container $"{name}={value}").IgnoredLocation.Variables name "the variable"
    }
]

let tests =
    testList "cloud variables" [ testList "aws" aws; testList "azure" azure ]
