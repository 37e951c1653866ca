/// PostgreSQL URLs as its own clients and cloud providers write them. No message may repeat their secrets. Tests the
/// parameters that docs/guides/storage-postgres.md lists.
module Tansu.PropertyTests.Stores.PostgresUrls

open System
open System.IO
open System.Text
open Expecto
open Npgsql
open Tansu.Adapters.Stores
open Tansu.PropertyTests

let private hostsOf (settings: PostgresSettings) = [ for host in settings.Hosts -> host.Name, host.Port ]

/// Checks that a URL is refused with a message of one line that has all these parts and no secret.
let private refuses (url: string) (parts: string list) =
    let message =
        try
            PostgresUrl.Parse url |> ignore
            failtest $"it is taken: {url}"
        with :? StoreRefusedException as refused ->
            refused.Message

    for part in parts do
        Expect.stringContains message part url

    Expect.isFalse (message.Contains "s3cret") $"no secret in: {message}"
    Expect.isFalse (message.Contains '\n') "one line"

/// Parameters that the store uses, each with a value and a check of its effect.
let private taken: (string * string * (PostgresSettings -> bool)) list = [
    "dbname", "data base", (fun it -> it.Driver.Database = "data base")
    "user", "me@server", (fun it -> it.User = "me@server")
    "password", "s3cret&=?%/#", (fun it -> it.Driver.Password = "s3cret&=?%/#")
    "passfile", "/a b/pass", (fun it -> it.Driver.Passfile = "/a b/pass")
    "application_name", "mine", (fun it -> it.Driver.ApplicationName = "mine")
    "fallback_application_name", "other", (fun it -> it.Driver.ApplicationName <> "other")
    "options", "-c search_path=x -c geqo=off", (fun it -> it.Driver.Options = "-c search_path=x -c geqo=off")
    "connect_timeout", "7", (fun it -> it.Driver.Timeout = 7)
    "maximum_pool_size", "5", (fun it -> it.Driver.MaxPoolSize = 5)
    "allow_async_standby", "true", (fun it -> it.AllowsAsyncStandby)
    "pgbouncer", "true", (fun it -> it.SharesSessions = Nullable true)
    "keepalives", "1", (fun it -> it.Driver.TcpKeepAlive)
    "keepalives_idle", "30", (fun it -> it.Driver.TcpKeepAliveTime = 30)
    "keepalives_interval", "9", (fun it -> it.Driver.TcpKeepAliveInterval = 9)
    "sslmode", "verify-full", (fun it -> it.Driver.SslMode = SslMode.VerifyFull)
    "sslnegotiation", "direct", (fun it -> it.Driver.SslNegotiation = SslNegotiation.Direct)
    "sslrootcert", "/ca.pem", (fun it -> it.Driver.RootCertificate = "/ca.pem")
    "sslcert", "/me.crt", (fun it -> it.Driver.SslCertificate = "/me.crt")
    "sslkey", "/me.key", (fun it -> it.Driver.SslKey = "/me.key")
    "sslpassword", "s3cret", (fun it -> it.Driver.SslPassword = "s3cret")
    "channel_binding",
    "require",
    (fun it ->
        it.Driver.ChannelBinding = ChannelBinding.Require
        && it.Driver.RequireAuth = "ScramSHA256")
]

/// Parameters that are accepted without effect, each with a value that is common in URLs.
let private ignored = [
    "client_encoding", "auto"
    "keepalives_count", "3"
    "tcp_user_timeout", "1000"
    "load_balance_hosts", "random"
    "target_session_attrs", "read-write"
    "sslcompression", "0"
    "sslsni", "1"
    "sslcertmode", "allow"
    "ssl_min_protocol_version", "TLSv1.2"
    "gssencmode", "prefer"
    "replication", "false"
    "min_protocol_version", "3.0"
    "max_protocol_version", "latest"
    "schema", "public"
    "pool_timeout", "0"
    "statement_cache_size", "0"
    "uselibpqcompat", "true"
    "supa", "base-pooler.x"
]

/// Parameters that are refused by name, each with a value that the message must not repeat.
let private refused = [
    "env", "s3cret-"
    "sslcrl", "/s3cret"
    "sslcrldir", "/s3cret"
    "requirepeer", "s3cret"
    "service", "s3cret"
    "servicefile", "/s3cret"
    "scram_client_key", "s3cret"
    "scram_server_key", "s3cret"
    "oauth_issuer", "s3cret"
    "oauth_client_id", "s3cret"
    "oauth_client_secret", "s3cret"
    "oauth_scope", "s3cret"
    "oauth_ca_file", "s3cret"
    "gssencmode", "require"
    "replication", "database"
    "replication", "true"
    "min_protocol_version", "3.2"
    "sslsni", "0"
    "sslcertmode", "require"
    "sslaccept", "strict"
    "ssl_max_protocol_version", "TLSv1.1"
    "target_session_attrs", "standby"
    "target_session_attrs", "read-only"
    "require_auth", "oauth"
    "require_auth", "md5,!password"
    "sslmode", "s3cret"
    "maximum_pool_size", "0"
    "connect_timeout", "s3cret"
    "port", "s3cret"
    "port", "0"
    "hostaddr", "s3cret"
    "host", "h:s3cret"
    "channel_binding", "s3cret"
]

/// Escapes all characters that need it, and some others at random.
let private encode (random: Random) (text: string) =
    let plain (letter: byte) =
        Char.IsAsciiLetterOrDigit(char letter) && random.Next 8 > 0

    let encoded = StringBuilder()

    for letter in Encoding.UTF8.GetBytes text do
        if plain letter then
            encoded.Append(char letter) |> ignore
        elif random.Next 2 = 0 then
            encoded.Append('%').Append(letter.ToString "X2") |> ignore
        else
            encoded.Append('%').Append(letter.ToString "x2") |> ignore

    encoded.ToString()

let private letters = "abcXYZ019 !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~äß€😀"

let private anyText (random: Random) =
    String.Join(
        "",
        [
            for _ in 0 .. random.Next 12 ->
                let rune = random.Next(letters.EnumerateRunes() |> Seq.length)
                (letters.EnumerateRunes() |> Seq.item rune).ToString()
        ]
    )

let private properties = [
    Check.property "whatever is escaped arrives: user, password, database, hosts and ports" (fun (seed: int) ->
        let random = Random seed
        let user, password, database = anyText random, anyText random, anyText random

        let hosts = [
            for _ in 0 .. random.Next 3 ->
                match random.Next 4 with
                | 0 -> "[::1]", "::1"
                | 1 -> "%2Frun%2Fpg%3Aa", "/run/pg:a"
                | _ -> "db-1.example", "db-1.example"
                , if random.Next 2 = 0 then
                      None
                  else
                      Some(random.Next(1, 65536))
        ]

        let authority =
            String.Join(
                ",",
                [
                    for (written, _), port in hosts ->
                        match port with
                        | Some port -> $"{written}:{port}"
                        | None -> written
                ]
            )

        let settings =
            PostgresUrl.Parse
                $"postgres://{encode random user}:{encode random password}@{authority}/{encode random database}"

        (settings.User, settings.Driver.Password, settings.Driver.Database) = (user, password, database)
        && hostsOf settings = [ for (_, name), port in hosts -> name, defaultArg port 5432 ])
    Check.property "parameters may come in any order, and escaped as one likes" (fun (seed: int) ->
        let random = Random seed

        let all =
            (taken |> List.map (fun (name, value, _) -> name, value)) @ ignored
            |> List.toArray

        random.Shuffle all

        let query =
            String.Join("&", [ for name, value in all -> $"{encode random name}={encode random value}" ])

        let settings = PostgresUrl.Parse $"postgres://h/?{query}"

        for name, _, isSo in taken do
            Expect.isTrue (isSo settings) name

        Expect.isEmpty settings.Notices "nothing is lost")
    Check.propertyTimes 1000 "a damaged URL is refused, if at all, without telling its password" (fun (seed: int) ->
        let random = Random seed

        let whole =
            StringBuilder "postgres://user:Pa55w0rd@host:5432/database?sslmode=require&password=Pa55w0rd"

        for _ in 0 .. random.Next 3 do
            match random.Next 2 with
            | 0 -> whole.Insert(random.Next whole.Length, letters[random.Next 40]) |> ignore
            | _ -> whole.Remove(random.Next whole.Length, 1) |> ignore

        try
            let settings = PostgresUrl.Parse(whole.ToString())
            String.Join(" ", settings.Notices)
        with :? StoreRefusedException as refused ->
            refused.Message
        |> fun said -> not (said.Contains "a55w0" || said.Contains '\n'))
]

/// URLs in the form that cloud providers show, with the settings that must result. The table is in
/// `docs/guides/storage-postgres.md`.
let private ofProviders = [
    "postgresql://alex:AbC@ep-cool-darkness-a1b2c3d4-pooler.us-east-2.aws.neon.tech/dbname?sslmode=require&channel_binding=require",
    [ "ep-cool-darkness-a1b2c3d4-pooler.us-east-2.aws.neon.tech", 5432 ]
    "postgres://postgres.abcd:pw@aws-0-eu-central-1.pooler.supabase.com:6543/postgres?pgbouncer=true&connection_limit=1",
    [ "aws-0-eu-central-1.pooler.supabase.com", 6543 ]
    "postgresql://user:pw@localhost/db?host=/cloudsql/project:region:instance",
    [ "/cloudsql/project:region:instance", 5432 ]
    "postgres://avnadmin:pw@pg-x.aivencloud.com:12691/defaultdb?sslmode=require", [ "pg-x.aivencloud.com", 12691 ]
    "postgresql://doadmin:pw@db-x.db.ondigitalocean.com:25060/defaultdb?sslmode=require",
    [ "db-x.db.ondigitalocean.com", 25060 ]
    "postgres://u:pw@ec2-1-2-3-4.compute-1.amazonaws.com:5432/d?sslmode=no-verify",
    [ "ec2-1-2-3-4.compute-1.amazonaws.com", 5432 ]
    "postgresql://admin%40x:pw@x.postgres.database.azure.com/postgres?sslmode=require",
    [ "x.postgres.database.azure.com", 5432 ]
    "postgres://u:pw@10.0.0.1:5432,10.0.0.2:5433/d?target_session_attrs=read-write",
    [ "10.0.0.1", 5432; "10.0.0.2", 5433 ]
]

let private examples = [
    testCase "URLs that are not well-formed are refused without their secrets"
    <| fun () ->
        for url in
            [
                "postgres://u:s3cret/1@h/d/e"
                "postgres://u:12/s3cret@h"
                "postgres://u:s3cret@h:99999/d"
                "postgres://u:s3cret@::1/d"
                "postgres://u:s3cret@[::1/d"
                "postgres://u:s3cret@h/d?hostaddr=127.0.0.1,127.0.0.2"
                "postgres://u:s3cret@h1,h2/d?port=1,2,3"
                "postgres://u@h/d?s3cret=1"
                "postgres://u@h/d?sslmode=require&s3cret"
                "postgres:s3cret"
            ] do
            refuses url []
    testCase "a parameter that promises what would not be kept is refused by name"
    <| fun () ->
        for name, value in refused do
            refuses $"postgres://u@h/d?{name}={Uri.EscapeDataString value}" [ $"parameter {name} " ]
    testCase "docs/guides/storage-postgres.md names every parameter"
    <| fun () ->
        let text =
            File.ReadAllText(Path.Combine(Machine.repository, "docs/guides/storage-postgres.md"))

        for name in PostgresParameters.Names do
            Expect.stringContains text $"`{name}`" "the parameter"
    testCase "every parameter is tried here"
    <| fun () ->
        let tried =
            set (
                [ for name, _, _ in taken -> name ]
                @ List.map fst ignored
                @ List.map fst refused
                @ [
                    "krbsrvname"
                    "gsslib"
                    "gssdelegation"
                    "sslkeylogfile"
                    "ssl"
                    "requiressl"
                    "connection_limit"
                ]
                @ [
                    "socket_timeout"
                    "prepared_statements"
                    "pool"
                    "workaround"
                    "serverVersion"
                    "charset"
                    "encoding"
                ]
            )

        Expect.isEmpty (Seq.except tried PostgresParameters.Names) "others"
    testCase "what providers show is understood"
    <| fun () ->
        for url, hosts in ofProviders do
            Expect.equal (hostsOf (PostgresUrl.Parse url)) hosts url
    testCase "a URL's parts become settings, and what is left out has a default"
    <| fun () ->
        let settings =
            PostgresUrl.Parse
                "postgresql://us%40r:p%3A%2F%25@[::1]:6543/d%20b?sslmode=verify-full&options=-c%20search_path%3Dx&connect_timeout=0"

        Expect.equal settings.Description "postgres [::1]:6543/d b" "the description"
        Expect.equal (settings.SearchPath, settings.Driver.Timeout) ("x", 1000) "options and a limit without end"
        let least = PostgresUrl.Parse "postgres://u@h"
        Expect.equal (hostsOf least, least.Driver.Database) ([ "h", 5432 ], "u") "what is left out"
        let socket = PostgresUrl.Parse "postgres:///d?host=/run/x"
        Expect.equal (hostsOf socket) [ "/run/x", 5432 ] "a Unix socket"
        let odd = PostgresUrl.Parse "postgres://u:a#b?d@h/d"

        Expect.equal
            (hostsOf odd, odd.Driver.Password)
            ([ "h", 5432 ], "a#b?d")
            "a password with what should be escaped"
    testCase "encryption is as strict as PostgreSQL's own clients have it"
    <| fun () ->
        for query, mode in
            [
                "", SslMode.Prefer
                "sslmode=require", SslMode.Require
                "ssl=true", SslMode.Require
                "requiressl=1", SslMode.Require
                "sslrootcert=/ca&sslmode=require", SslMode.VerifyCA
                "sslrootcert=/ca&sslmode=no-verify", SslMode.Require
                "sslrootcert=system", SslMode.VerifyFull
            ] do
            Expect.equal (PostgresUrl.Parse $"postgres://h/d?{query}").Driver.SslMode mode query

        refuses "postgres://h/d?sslrootcert=system&sslmode=require" [ "verify-full" ]
        refuses "postgres://h/d?sslnegotiation=direct" [ "sslmode=require" ]
    testCase "what does nothing here is told once"
    <| fun () ->
        for query in
            [
                "krbsrvname=x"
                "sslkeylogfile=/x"
                "connection_limit=1"
                "target_session_attrs=prefer-standby"
            ] do
            Expect.hasLength (PostgresUrl.Parse $"postgres://h/d?{query}").Notices 1 query
]

let tests = testList "postgres urls" (examples @ properties)
