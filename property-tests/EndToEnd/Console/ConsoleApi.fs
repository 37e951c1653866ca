/// The console's API: access, limits, and several brokers.
module Tansu.PropertyTests.EndToEnd.ConsoleApi

open System
open System.IO
open System.Net
open System.Net.Http
open Expecto
open Tansu.Codec.Messages
open Tansu.Web.Http
open Tansu.Web.WebConsole
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.EndToEnd.ConsoleRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

let private recordsOf (topic: string) =
    $"records?topic={topic}&partition=0&from=0"

let private access = [
    testCase "only a direct request from this machine to localhost is local"
    <| fun () ->
        for peer, head, expected in
            [
                "127.0.0.1", "1.1\r\nHost: localhost:9100", true
                "::1", "1.1\r\nhost: [::1]:9100", true
                "192.0.2.1", "1.1\r\nHost: localhost", false
                "127.0.0.1", "1.1\r\nHost: localhost.example", false
                "127.0.0.1", "1.1\r\nHost: loopback", false
                "127.0.0.1", "1.1", false
                "127.0.0.6", "1.1\r\nHost: localhost", false
                "127.0.0.1", "1.0\r\nHost: localhost", false
                "127.0.0.1", "1.1\r\nHost: localhost\r\nforwarded: for=x", false
            ] do
            let lines = head.Split "\r\n"

            let request =
                HttpRequest("GET", "/", $"HTTP/{lines[0]}", lines[1..], IPEndPoint(IPAddress.Parse peer, 1))

            Expect.equal (ConsoleAccess.IsLocal request) expected $"{peer} {head}"

    testCase "without a login others see only metrics, changes need token and origin, and a permission shuts it"
    <| fun () ->
        use broker = new FlaggedBroker([])
        let api = Api(broker, [])
        let page = api.WithToken()
        let others = [ page.With("Host", "shop.example"); page.With("X-Forwarded-For", "192.0.2.1") ]

        for other in others do
            Expect.isNull (other.Get("session").["token"]) "no token"
            Expect.isNull (other.Get("overview").["brokers"]) "no addresses"
            Expect.allEqual (List.map other.Status [ "topics"; "warnings"; recordsOf "t" ]) 403 "nothing else"

        let foreign = [
            page.With("Origin", "http://localhost:1")
            page.With("Sec-Fetch-Site", "same-site")
        ]

        for refused in [ api; api.With("X-Tansu-Token", "wrong") ] @ foreign @ others do
            Expect.equal (fst (refused.Send("POST", "topics?topic=refused"))) 403 "a change"

        page.With("Origin", urlOf broker).Must("POST", "topics?topic=t") |> ignore
        Expect.equal (api.Get "topics" |> column "topics" "name") [ "t" ] "topics"
        tool [ "BOOTSTRAP_SERVER", broker.Process.Bootstrap ] "acl create User:ANONYMOUS --producer --topic t"
        Expect.equal (api.Status "topics") 403 "shut"

    testCase "a protected broker without a listener for passwords keeps it shut, also for users"
    <| fun () ->
        use scratch = new Scratch()

        let startWith (flags: string) variables =
            let all =
                $"--storage-engine {scratch.Store} --tls-self-signed {scratch.Path}/tls {flags}"

            new FlaggedBroker(List.ofArray (all.Split ' '), variables)

        // The first broker leaves a user and an authority behind.
        using (startWith "--listener-url sasl+tls://127.0.0.1:0" firstUser) ignore

        for flags in [ "--metrics-auth metrics"; $"--tls-client-ca {scratch.Path}/tls/ca.crt" ] do
            use broker = startWith $"--listener-url tls://127.0.0.1:0 {flags}" []

            for api in [ Api(broker, []); Api(broker, []).As("root", "sécret") ] do
                Expect.allEqual (List.map api.Status [ "session"; "overview"; "topics" ]) 403 flags

    testCase "with a login only on loopback, a right password opens nothing from elsewhere"
    <| fun () ->
        withLogin (fun broker ->
            let root = Api(broker, []).As("root", "sécret")
            Expect.equal (root.Status "topics") 200 "on localhost"
            Expect.equal (root.With("X-Forwarded-For", "192.0.2.1").Status "topics") 403 "through a proxy")

    testCase "a user sees and does only what the permissions allow"
    <| fun () ->
        withLogin (fun broker ->
            let api = Api(broker, [])
            Expect.allEqual [ api.Status "topics"; api.As("root", "wrong").Status "topics" ] 401 "no login"
            let root = api.As("root", "sécret").WithToken()
            let anna = api.As("anna", "hers").WithToken()

            for topic in [ "shown"; "hidden" ] do
                root.Must("POST", $"topics?topic={topic}") |> ignore
                root.Must("POST", $"records?topic={topic}", """{"value":"v"}""") |> ignore

            for method, path in
                [
                    "GET", recordsOf "hidden"
                    "GET", "pieces?topic=hidden&ranges=0.0.1"
                    "GET", "download?topic=hidden&partition=0&offset=0&part=value"
                    "GET", "configs?topic=hidden"
                    "PATCH", "configs?group=other"
                    "GET", "users"
                    "DELETE", "users?user=root"
                    "GET", "quotas"
                    "POST", "acls?principal=User:anna&operation=All&resourceType=Topic&name=hidden"
                    "DELETE", "acls?principal=User:anna&operation=Read&resourceType=Topic&name=shown"
                    "GET", "acls"
                    "POST", "records?topic=shown"
                    "DELETE", "topics?topic=shown"
                ] do
                let status, json = anna.Send(method, path, "{}")
                Expect.equal status 422 path
                Expect.stringContains (string json["errors"]) "AUTHORIZATION_FAILED" path

            Expect.allEqual (List.map anna.Status [ "warnings"; "overview" ]) 403 "the cluster"
            Expect.equal (anna.Get "topics" |> column "topics" "name") [ "shown" ] "topics"
            Expect.equal (anna.Get("topics?records=true").["records"].ToJsonString()) """{"shown":1}""" "counts"
            Expect.equal (anna.Status "config-plan?topic=shown&name=retention.ms&value=1") 422 "a plan"
            let _, letters = anna.Send("GET", "dead-letters?topic=hidden", "{}")
            Expect.stringContains (string letters["errors"]) "Describe and Read" "dead letters"
            Expect.equal (fst (anna.Send("POST", "users?user=root", """{"password":"p"}"""))) 422 "a password"

            for group in [ "shop"; "other" ] do
                root.Must("POST", $"reset?group={group}&topic=shown&to=earliest") |> ignore

            root.Must("POST", "acls?principal=User:anna&operation=Describe&resourceType=Cluster&name=kafka-cluster")
            |> ignore

            Expect.equal (anna.Get "lags" |> column "groups" "totalLag") [ ""; "1" ] "the lag of her group alone"
            Expect.equal (anna.Get "offsets?topic=shown" |> column "partitions" "latest") [ "1" ] "offsets"
            Expect.equal (anna.Get(recordsOf "shown") |> column "records" "value") [ "v" ] "records")
]

let private logins = [
    testCase "a login needs both its halves, cannot prolong itself, and ends with its user"
    <| fun () ->
        withLogin (fun broker ->
            let ticket, cookie = logIn broker "anna" "hers"
            let otherTicket, _ = logIn broker "anna" "hers"

            let bearing (ticket: string) =
                Api(broker, [ "X-Tansu-Login", ticket; "Cookie", $"other=1; {cookie}" ])

            Expect.equal (string ((bearing ticket).Get("session").["principal"])) "User:anna" "the user"

            for refused in
                [
                    Api(broker, [ "X-Tansu-Login", ticket ])
                    Api(broker, [ "Cookie", cookie ])
                    bearing otherTicket
                    bearing (ticket.Replace(".anna", ".root"))
                    bearing $"9{ticket}"
                ] do
                Expect.equal (refused.Status "topics") 401 "a half, or a changed ticket"

            Expect.equal ((bearing ticket).With("X-Forwarded-For", "192.0.2.1").Status "topics") 403 "from elsewhere"
            Expect.equal (fst ((bearing ticket).WithToken().Send("POST", "login"))) 403 "a second login"

            Api(broker, []).As("root", "sécret").WithToken().Must("DELETE", "users?user=anna")
            |> ignore

            Expect.equal ((bearing ticket).Status "topics") 401 "a deleted user")

    testCase "a login holds at another broker with the same secret, for twelve hours"
    <| fun () ->
        let loginAt (hours: float) =
            ConsoleLogin((fun _ -> "secret"B), Calendar(DateTimeOffset.UnixEpoch.AddHours hours))

        let requestWith (headers: string list) =
            HttpRequest("GET", "/", "HTTP/1.1", Array.ofList headers, IPEndPoint(IPAddress.Loopback, 1))

        let struct (ticket, header) =
            (loginAt 0.0).Begin(requestWith [ "Origin: https://tansu.example" ], "a.b é")

        Expect.stringContains header "; Secure" "with TLS"

        let request =
            requestWith [ $"X-Tansu-Login: {ticket}"; header.Split(';').[0].Replace("Set-", "") ]

        Expect.equal ((loginAt 11.9).Find request).User "a.b é" "the user"
        Expect.isNull ((loginAt 12.0).Find request) "expired"
]

let private tokens = [
    testCase "a token opens the console from elsewhere, localhost needs it too, and it is shown nowhere"
    <| fun () ->
        use broker =
            new FlaggedBroker([ "--log-level"; "verbose" ], [ "WEB_CONSOLE_TOKEN", consoleToken ])

        let api = Api(broker, [])

        let refused = [
            api
            api.Bearing ""
            api.Bearing(consoleToken + "x")
            api.Bearing(consoleToken.Substring 1)
            api.As("root", consoleToken)
        ]

        for other in refused do
            let paths = [ "session"; "overview"; "warnings"; $"topics?token={consoleToken}" ]
            Expect.allEqual (List.map other.Status paths) 401 "without the token"

        let far =
            api.Bearing(consoleToken).With("Host", "shop.example").With("X-Forwarded-For", "192.0.2.1")

        Expect.equal (fst (far.Send("POST", "topics?topic=refused"))) 403 "a change needs the session's token too"
        far.WithToken().Must("POST", "topics?topic=t") |> ignore
        Expect.equal (far.Get "topics" |> column "topics" "name") [ "t" ] "topics"
        Expect.equal (far.With("Origin", "http://other.example").Status "topics") 403 "another site"
        Expect.equal (fst (broker.Page "/metrics")) HttpStatusCode.OK "metrics"
        soon "the refusal is logged" (fun () -> broker.Process.Log.Contains "invalid token")

        for shown in [ broker.Process.Log; string (far.Get "session"); string (far.Get "warnings") ] do
            Expect.isFalse (shown.Contains(consoleToken.Substring 1)) shown

        tool [ "BOOTSTRAP_SERVER", broker.Process.Bootstrap ] "acl create User:ANONYMOUS --producer --topic t"
        Expect.equal (far.Status "topics") 403 "the first ACL shuts it"

    testCase "a token opens no broker that has authentication or super users, and the log says so"
    <| fun () ->
        for variables, status in
            [
                ("LISTENER_URL", "sasl+tcp://127.0.0.1:0") :: firstUser, 401
                [ "METRICS_AUTH", "metrics" ], 403
                [ "SUPER_USERS", "User:ANONYMOUS" ], 403
            ] do
            use broker = new FlaggedBroker([], ("WEB_CONSOLE_TOKEN", consoleToken) :: variables)
            let api = Api(broker, []).Bearing consoleToken
            Expect.allEqual (List.map api.Status [ "session"; "overview"; "topics" ]) status $"%A{variables}"
            Expect.stringContains broker.Process.Log "--web-console-token has no effect" "the log"

    testCase "a short token, or a token among the flags, is refused and not repeated"
    <| fun () ->
        for variables, flags, advice in
            [
                [ "WEB_CONSOLE_TOKEN", "s3cret" ], [], "16 to 256"
                [ "WEB_CONSOLE_TOKEN", "s3cret with some spaces" ], [], "without spaces"
                [], [ "--web-console-token"; "s3cret-s3cret-s3cret" ], "set the variable WEB_CONSOLE_TOKEN"
            ] do
            let usual = [
                "LISTENER_URL", "tcp://127.0.0.1:0"
                "METRICS_LISTENER_URL", "none"
                "STORAGE_ENGINE", "memory://"
            ]

            let ended =
                (run (Path.GetTempPath()) (usual @ variables) ("broker" :: flags)).Result

            Expect.equal ended.exitCode 2 ended.error
            Expect.stringContains ended.error advice "the advice"
            Expect.isFalse (ended.error.Contains "s3cret") ended.error
]

let private limits = [
    testCase "the page is small and has a policy, wrong requests are explained, and records are found and counted"
    <| fun () ->
        let files =
            DirectoryInfo($"{Machine.repository}/Tansu.Web/WebConsole/Page").GetFiles()

        Expect.isLessThan (files |> Array.sumBy _.Length) 300_000L "bytes"
        use broker = new FlaggedBroker([])
        use index = http.GetAsync(urlOf broker).Result

        Expect.stringStarts
            (Seq.head (index.Headers.GetValues "Content-Security-Policy"))
            "default-src 'none'; script-src 'self';"
            "policy"

        let api = Api(broker, []).WithToken()
        api.Must("POST", "topics?topic=t") |> ignore

        for method, path, body, expected in
            [
                "GET", "none", "", 404
                "GET", "group", "", 400
                "GET", "records?topic=t&partition=0&from=-1", "", 400
                "GET", "records?topic=t&partition=7&from=0", "", 422
                "GET", "offsets?topic=%ff%00", "", 422
                "GET", "pieces?topic=t&ranges=0.0", "", 400
                "GET", "pieces?topic=t&ranges=0.0.1_0.1.1", "", 400
                "GET", "pieces?topic=t&ranges=0.0.1&keyAs=float", "", 400
                "GET", "download?topic=t&partition=0&offset=0&part=value", "", 422
                "GET", "config-plan?topic=t&name=retention.ms&value=3M", "", 400
                "GET", "config-plan?topic=none&name=retention.ms", "", 422
                "POST", "users?user=anna", "{}", 400
                "POST", "acls?principal=User:a&operation=1&resourceType=Topic&name=t", "", 400
                "POST", "acls?principal=User:a&operation=Read&resourceType=Topic&name=hr.*&confirmed=true", "", 400
                "POST", "acls?principal=User:a&operation=Read&resourceType=Topic&name=t", "", 409
                "PATCH", "quotas", """{"producer_byte_rate":"1"}""", 400
                "POST", "login", "", 403
                "PATCH", "topics?topic=t", "[1]", 400
                "POST", "records?topic=t", "{", 400
                "POST", "records?topic=t", """{"key":"k"}""", 400
                "PATCH", "topics?topic=t", String(' ', 66_000), 413
            ] do
            let status, json = api.Send(method, path, body)
            Expect.equal (status, json["errors"].AsArray().Count) (expected, 1) path

        let largest = "{\"value\":\"" + String('x', 65_524) + "\"}"

        for record in
            [
                """{"key":"pin","value":null}"""
                largest
                """{"headers":[{"key":"h","value":"a pin"}]}"""
            ] do
            api.Must("POST", "records?topic=t", record) |> ignore

        Expect.equal (api.Get(recordsOf "t" + "&search=pin") |> column "records" "offset") [ "0"; "2" ] "found"
        let history = api.Get("overview").["history"]

        for counter in [ "recordsIn"; "recordsOut" ] do
            Expect.equal (string (Seq.last (history[counter].AsArray()))) "3" counter

    testCase "the console's own requests are not counted as client errors"
    <| fun () ->
        use broker = new FlaggedBroker([])
        let api = Api(broker, []).WithToken()
        api.Must("POST", "topics?topic=t&partitions=1") |> ignore
        api.Must("POST", "reset?group=g&topic=t&to=earliest") |> ignore
        api.Get "group?group=g" |> ignore
        Expect.isNotMatch (snd (broker.Page "/metrics")) "tansu_(response|user|topic)_errors_total{" "errors"

    testCase "a list that fits into the console's limit comes whole, although the broker reads it in pages"
    <| fun () ->
        use broker = new FlaggedBroker([ "--memory-limit"; "256MiB" ])
        let stream = broker.Open "127.0.0.1"
        Caller(stream).Metadata() |> ignore
        use responses = new BinaryReader(stream)

        for numbers in List.chunkBySize 500 [ 1..11_500 ] do
            for number in numbers do
                let request =
                    Handlers.GroupRequests.commitRequest $"console-consumer-%05d{number}" "t" [ 0, 0L ]

                Caller(stream).Send(RawClients.frame request 9)

            for _ in numbers do
                responses.ReadBytes(IPAddress.NetworkToHostOrder(responses.ReadInt32()))
                |> ignore

        let listed = Api(broker, []).Get "groups"
        Expect.equal (listed["groups"].AsArray().Count, listed["next"]) (11_500, null) "all groups"

    testCase "a small broker skips a batch that unpacks to 50 MB, refuses a large answer, and outlives many requests"
    <| fun () ->
        use broker = new FlaggedBroker([ "--memory-limit"; "256MiB" ])
        let api = Api(broker, []).WithToken()

        let produce =
            $"-P -b {broker.Process.Bootstrap} -t t -z gzip -X message.max.bytes=60000000"

        use scratch = new Scratch()
        File.WriteAllBytes($"{scratch.Path}/zeros", Array.zeroCreate<byte> 50_000_000)
        (shell "kcat" [ yield! produce.Split ' '; $"{scratch.Path}/zeros" ] "").Wait()
        let piece = api.Get(recordsOf "t")
        Expect.equal (string piece["skipped"], string piece["next"]) ("1", "1") "skipped"
        Expect.equal (api.Get "pieces?topic=t&ranges=0.0.1" |> column "pieces" "skipped") [ "1" ] "among many"
        Expect.equal (api.Status "download?topic=t&partition=0&offset=0&part=value") 422 "no download"

        let url = urlOf broker + "/api/" + recordsOf "t"
        let answers = [ for _ in 1..30 -> http.GetAsync url ]
        Expect.equal (fst (broker.Page "/health")) HttpStatusCode.OK "health"
        Expect.all answers (fun answer -> List.contains (int answer.Result.StatusCode) [ 200; 429 ]) "answers"

        for index in 1..5 do
            api.Must("POST", $"topics?topic=wide{index}&partitions=10000") |> ignore

        Expect.equal (api.Get "topics" |> column "topics" "partitions" |> List.last) "10000" "wide topics"
        Expect.hasLength (api.Get "offsets?topic=wide1" |> column "partitions" "latest") 10_000 "their offsets"

        let reset (names: string) =
            tool [] $"group reset-offsets {names} --to-earliest --execute -b {broker.Process.Bootstrap}"

        reset "wide -t wide1 -t t"
        let excerpt = api.Get "group?group=wide"
        let offsets = excerpt["groups"].[0] |> column "offsets" "topic"
        Expect.equal (string excerpt["excerptOf"].["partitions"], offsets.Head) ("10001", "t") "the most lag first"
        Expect.equal (column "groups" "totalLag" excerpt) [ "1" ] "the lag of all partitions"
        api.Must("DELETE", "groups", """["wide"]""") |> ignore

        // The names are longer than the console's limit together.
        let groups = [ for index in 100..399 -> $"{index}".PadRight(4000, 'g') ]
        reset $"{String.Join(' ', groups)} -t t"
        let first = api.Get "groups"
        let rest = api.Get $"""groups?after={first["next"]}"""
        Expect.isTrue (column "groups" "group" first @ column "groups" "group" rest = groups) "two pages"
        Expect.isNull rest["next"] "the last page"

    testCase "a small broker samples the keys of large records before it writes one"
    <| fun () ->
        use broker = new FlaggedBroker([ "--memory-limit"; "256MiB" ])
        let api = Api(broker, []).WithToken()
        api.Must("POST", "topics?topic=t&partitions=3") |> ignore
        let lines = [ for key in 1..60 -> $"k{key}:{String('x', 60_000)}\n" ]

        let produce =
            $"-P -b {broker.Process.Bootstrap} -t t -K : -X partitioner=murmur2_random -X linger.ms=1000"

        (shell "kcat" (List.ofArray (produce.Split ' ')) (String.concat "" lines)).Wait()

        api.Must("POST", "records?topic=t", """{"key":"k1","value":"v"}""") |> ignore
        let ends = api.Get "offsets?topic=t" |> column "partitions" "latest"
        Expect.equal (List.sumBy int ends) 61 "records"

    testCase "wrong logins wait for their answer, while the right one and health checks are served"
    <| fun () ->
        let flags = [ "--listener-url"; "sasl+tcp://127.0.0.1:0" ]

        use broker =
            new FlaggedBroker(flags, ("FAILED_AUTHENTICATION_DELAY_MS", "60000") :: firstUser)

        use client = new HttpClient(Timeout = patience)
        client.DefaultRequestHeaders.Add("Authorization", "Basic " + Convert.ToBase64String("root:wrong"B))
        let url = urlOf broker + "/api/session"
        let answers = [ for _ in 1..30 -> client.GetAsync url ]
        soon "the failures" (fun () -> broker.Process.Log.Contains "wrong password for user 'root'")
        Expect.equal (fst (broker.Page "/health")) HttpStatusCode.OK "health"
        use right = new HttpRequestMessage(HttpMethod.Get, url)
        let password = firstUser |> List.find (fst >> (=) "ADMIN_PASSWORD") |> snd
        let login = System.Text.Encoding.UTF8.GetBytes("root:" + password)
        right.Headers.Add("Authorization", "Basic " + Convert.ToBase64String login)
        Expect.equal (client.Send right).StatusCode HttpStatusCode.OK "the operator"
        Expect.isFalse (answers |> List.exists _.IsCompleted) "the others still wait"

    testCase "a quota holds back the requests that follow"
    <| fun () ->
        use broker = new FlaggedBroker([])
        let api = Api(broker, []).WithToken()

        let entity =
            AlterClientQuotasRequest.EntityData(EntityType = "user", EntityName = null)

        let rate =
            AlterClientQuotasRequest.OpData(Key = "producer_byte_rate", Value = 100.0)

        let entry =
            AlterClientQuotasRequest.EntryData(Entity = [| entity |], Ops = [| rate |])

        let request = RawClients.frame (AlterClientQuotasRequest(Entries = [| entry |])) 1
        broker.Connect().Ask<AlterClientQuotasResponse> request |> ignore
        api.Must("POST", "topics?topic=t") |> ignore

        api.Must("POST", "records?topic=t", "{\"value\":\"" + String('x', 20_000) + "\"}")
        |> ignore

        Expect.equal (fst (api.Send("POST", "records?topic=t", "{}"))) 429 "held back"
]

let private severalBrokers =
    testCase "each of two brokers lists the groups and sizes of both"
    <| fun () ->
        let server = Stores.PostgresServer.shared.Value
        let flags = [ "--storage-engine"; server.Url(server.NewDatabase().Result); "--shards"; "4" ]
        use first = new FlaggedBroker(flags)
        use second = new FlaggedBroker(flags)
        let writer = Api(first, []).WithToken()
        let groups = [ "a"; "b"; "c"; "d" ]
        writer.Must("POST", "topics?topic=t&partitions=4") |> ignore

        for index, group in List.indexed groups do
            writer.Must("POST", "records?topic=t", "{\"partition\":" + string index + "}")
            |> ignore

            writer.Must("POST", $"reset?group={group}&topic=t&to=earliest") |> ignore

        for api in [ writer; Api(second, []) ] do
            soon "two brokers" (fun () -> (api.Get "overview" |> column "brokers" "id").Length = 2)
            soon "all groups" (fun () -> (api.Get "groups" |> column "groups" "group") = groups)
            Expect.equal (api.Get "lags" |> column "groups" "totalLag") [ "4"; "4"; "4"; "4" ] "their lags"

            soon "four batches of 68 bytes" (fun () ->
                (api.Get "topics" |> column "topics" "bytes" |> List.tryLast) = Some "272")

let tests =
    testList "the console's API" (access @ logins @ tokens @ limits @ [ severalBrokers ])
