/// Logouts and the last administrator, on two brokers.
module Tansu.PropertyTests.EndToEnd.ConsoleLogouts

open Expecto
open Tansu.PropertyTests.EndToEnd.ConsoleRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Stores.S3Mock

/// Logs in, and returns a function that uses the login at any broker.
let private loginAt (broker: FlaggedBroker) =
    let ticket, cookie = logIn broker "root" "sécret"

    fun (other: FlaggedBroker) ->
        let own = cookie.Replace($"-{broker.MetricsPort}=", $"-{other.MetricsPort}=")
        Api(other, [ "X-Tansu-Login", ticket; "Cookie", own ])

let private logouts () =
    use cluster = new LoginCluster()
    let first, second = cluster.First, cluster.Second

    let stored () =
        cluster.Mock.Keys |> Seq.filter _.Contains("logouts/") |> Seq.length

    let logOut (login: FlaggedBroker -> Api) =
        let token = string ((login first).Get("session").["token"])
        let answer = (login second).With("X-Tansu-Token", token).Must("DELETE", "login")

        for broker in [ first; second ] do
            soon "the login has ended" (fun () -> (login broker).Status "session" = 401)

        answer["stored"].GetValue<bool>()

    Expect.isFalse (cluster.Mock.Requests |> List.exists _.key.Contains("logouts/")) "no cost without a login"
    let ended, kept = loginAt first, loginAt first
    Expect.isTrue (logOut ended) "stored"

    cluster.RejectWrites()
    let late = loginAt first
    Expect.isFalse (logOut late) "rejected by the store"
    cluster.Mock.Rule <- fun _ -> Serve
    soon "the logout is retried" (fun () -> stored () = 2)

    for broker in [ first; second ] do
        broker.Process.Kill()

    let restarted = cluster.Start()

    cluster.Mock.Rule <-
        fun request ->
            if request.key.Contains "logouts/" then
                Refuse(403, "AccessDenied")
            else
                Serve

    let statuses = [
        for login in [ ended; loginAt restarted ] -> (login restarted).Status "session"
    ]

    Expect.equal statuses [ 401; 200 ] "only a new login needs no store"
    cluster.Mock.Rule <- fun _ -> Serve
    Expect.equal [ for login in [ ended; late; kept ] -> (login restarted).Status "session" ] [ 401; 401; 200 ] "later"

let private administrators (broker: FlaggedBroker) =
    let root = Api(broker, []).As("root", "sécret").WithToken()

    let asRoot = [
        "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Process.Bootstrap}"
        "BOOTSTRAP_USER", "root"
        "BOOTSTRAP_PASSWORD", "sécret"
    ]

    let expectRejected (names: string list) =
        let ran =
            (RealBroker.run "." asRoot ([ "user"; "delete"; "--execute" ] @ names)).Result

        Expect.equal ran.exitCode 1 ran.error
        Expect.stringContains ran.error "You are the only administrator" "the reason"

    let administer (user: string) =
        root.Must("POST", $"acls?principal=User:{user}&operation=Alter&resourceType=Cluster&name=kafka-cluster")
        |> ignore

    expectRejected [ "root" ]
    administer "anna"
    expectRejected [ "anna"; "root" ]
    Expect.equal ((root.Get("users").["users"].[0].["mechanisms"]).AsArray().Count) 2 "both mechanisms remain"

    for user in [ "bert"; "bert%20" ] do
        root.Must("POST", $"users?user={user}", """{"password":"his"}""") |> ignore

    let ticket, cookie = logIn broker "bert " "his"
    let spaced = Api(broker, [ "X-Tansu-Login", ticket; "Cookie", cookie ])
    Expect.equal (string (spaced.Get("session").["principal"])) "User:bert " "a name is never trimmed"

    administer "bert"
    root.Must("DELETE", "users?user=root") |> ignore
    let left = Api(broker, []).As("bert", "his").Get "users"
    Expect.equal (column "users" "name" left) [ "bert"; "bert " ] "an administrator remains"

let tests =
    testList "the console's sessions" [
        testCase "a logout ends a login on every broker and after a restart, even if the store rejects it" logouts

        testCase "administrators can delete themselves only if another one remains" (fun () -> withLogin administrators)
    ]
