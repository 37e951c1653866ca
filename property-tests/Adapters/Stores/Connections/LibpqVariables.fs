/// libpq's environment variables, compared with psql on real servers.
module Tansu.PropertyTests.Stores.LibpqVariables

open System
open System.IO
open Expecto
open Npgsql
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.PostgresServer

let withTls = lazy Server.StartWith [ "PG_TLS", "1" ]

/// Reads variables in the form `A=1 B=2`.
let variablesOf (text: string) = [
    for pair in text.Split(' ', StringSplitOptions.RemoveEmptyEntries) do
        let parts = pair.Split('=', 2)
        parts[0], parts[1]
]

let lookup (text: string) =
    Func<string, string>(fun name -> Map(variablesOf text).TryFind name |> Option.toObj)

let private parse (url: string) variables =
    PostgresUrl.Parse($"postgres://{url}", lookup variables)

/// Opens a store whose variables have a unique prefix. Returns its notices, or its error.
let private tryOpen (url: string) (variables: string) =
    let prefix = "T" + Guid.NewGuid().ToString("N").ToUpperInvariant()
    let notices = ResizeArray<string>()

    for name, value in variablesOf variables do
        Environment.SetEnvironmentVariable($"{prefix}_{name}", value)

    let prefixed = url + (if url.Contains '?' then "&env=" else "?env=") + prefix

    try
        let options = StoreOptions(OnNotice = Action<string> notices.Add)

        let store =
            PostgresStore.OpenAsync(prefixed, options, none).GetAwaiter().GetResult()

        store.DisposeAsync().AsTask().Wait()
        Ok(String.concat "\n" notices)
    with :? StoreRefusedException as error ->
        Error error.Message

let private parsing = [
    test "the URL overrides a variable, and a prefix isolates it" {
        for url, variables, mode in
            [
                "h/d", "PGSSLMODE=verify-full PGREQUIRESSL=1", SslMode.VerifyFull
                "h/d", "PGSSLMODE= PGREQUIRESSL=1", SslMode.Require
                "h/d", "PGSSLROOTCERT=system", SslMode.VerifyFull
                "h/d?ssl=true", "PGSSLMODE=disable", SslMode.Require
                "h/d?env=EU", "PGSSLMODE=disable", SslMode.Prefer
                "h/d?env=EU", "PGSSLMODE=require EU_SHARED_CREDENTIALS=1", SslMode.Require
                "h/d?env=EU", "PGSSLMODE=require EU_SHARED_CREDENTIALS=1 EU_PGSSLMODE=verify-ca", SslMode.VerifyCA
                "h/d", "PGREQUIREAUTH=ScramSHA256 PGSSLNEGOTIATION=Postgres PGGSSENCMODE=disable", SslMode.Prefer
            ] do
            Expect.equal (parse url variables).Driver.SslMode mode $"{url} {variables}"

        Expect.hasLength (parse "h/d?env=EU" "PGSSLMODE=require").Notices 1 "a notice about the missing prefix"
    }

    test "an unsupported variable is rejected by name" {
        for variables in
            [
                "PGSERVICE=main"
                "PGSSLMODE=strict"
                "PGSSLCRL=/list PGSSLMODE=verify-ca"
                "PGSSLCRLDIR=/lists PGSSLMODE=verify-full"
                "PGSSLCERTMODE=require"
                "PGSSLSNI=0"
                "PGSSLNEGOTIATION=direct"
                "PGSSLROOTCERT=system PGSSLMODE=require"
                "PGREQUIREAUTH=oauth"
                "PGMINPROTOCOLVERSION=3.2"
            ] do
            let message = Expect.throwsC (fun () -> parse "h/d" variables |> ignore) _.Message
            Expect.stringContains message (fst (variablesOf variables).Head) variables
    }

    test "only a variable that would change the location conflicts" {
        let elsewhere = "PGHOST=x PGPORT=1 PGDATABASE=x"
        Expect.equal (parse "u@" elsewhere).IgnoredLocation.Variables "PGHOST, PGPORT, PGDATABASE" "omitted parts"
        Expect.equal (parse "h/d" "PGHOSTADDR=127.0.0.2").IgnoredLocation.Variables "PGHOSTADDR" "an address"
        Expect.isNull (parse "u@h:2/d" elsewhere).IgnoredLocation "a complete URL"
        Expect.isNull (parse "u@" "PGHOST=127.0.0.1 PGPORT=5432 PGDATABASE=u PGOPTIONS=-cx=y").IgnoredLocation "equal"
    }

    test "the first matching line of the password file counts" {
        use scratch = new RealBroker.Scratch()
        let file = $"{scratch.Path}/passwords"

        File.WriteAllLines(
            file,
            [
                "#h:*:*:*:no"
                "h:1:*:*:port"
                @"h:*:d:u:a\:b\\"
                @"\:\:1:*:*:*:six"
                "h:*:*:*:any"
            ]
        )

        for url, password in
            [
                "u@h/d", @"a:b\"
                "u@h:1/d", "port"
                "v@h/d", "any"
                "u@[::1]", "six"
                "u@g", ""
            ] do
            let settings = parse url $"PGPASSFILE={file}"
            Expect.equal (PostgresPasswordFile.Find(settings.Driver, settings.Hosts[0])) password url
    }
]

let private onServer = [
    test "PGSSLMODE rejects a server without TLS" {
        let outcome = tryOpen (shared.Value.Url "postgres") "PGSSLMODE=verify-full"
        Expect.stringContains (Expect.wantError outcome "no TLS") "PGSSLMODE" "the error"
    }

    test "PGDATABASE prevents a new cluster, and does not move an existing one" {
        let name, full = shared.Value.NewOwnedDatabase().Result
        let url = full.Substring(0, full.LastIndexOf '/')

        for _ in 1..2 do
            Expect.stringContains (Expect.wantError (tryOpen url "PGDATABASE=x") "empty") "PGDATABASE" "the error"

        Expect.isOk (tryOpen url "") "the creation"
        let notices = Expect.wantOk (tryOpen url "PGDATABASE=x") "existing"
        Expect.isMatch notices $"stays in .*/{name}.*PGDATABASE" "the warning"
    }
]

let private likePsql =
    test "the store connects exactly if psql does, and its error names the variable" {
        use scratch = new RealBroker.Scratch()
        use other = new Shipping.Surroundings.Authority()
        other.WriteTo $"{scratch.Path}/other.crt"
        let authority = $"PGSSLROOTCERT={withTls.Value.Directory}/ca.crt"
        let _, plain = shared.Value.NewOwnedDatabase().Result
        let _, secure = withTls.Value.NewOwnedDatabase().Result

        let urls = [
            plain
            $"{plain}?sslmode=disable"
            $"{plain}?host={shared.Value.Directory}"
            secure
            secure.Replace("127.0.0.1", "localhost")
        ]

        let environments = [
            for mode in [ "disable"; "allow"; "prefer"; "require"; "verify-ca"; "verify-full" ] do
                for root in
                    [
                        ""
                        authority
                        $"PGSSLROOTCERT={scratch.Path}/other.crt"
                        "PGSSLROOTCERT=/missing"
                    ] do
                    $"PGSSLMODE={mode} {root}"

            "PGREQUIRESSL=1"
            "PGREQUIRESSL=0"
            "PGCHANNELBINDING=require"
            "PGGSSENCMODE=require"
            "PGREQUIREPEER=nobody"
            "PGTARGETSESSIONATTRS=standby"
            "PGTARGETSESSIONATTRS=read-write"
            "PGSSLMINPROTOCOLVERSION=tlsv1.3 PGSSLMODE=require"
            "PGSSLCRL=/missing"
            "PGSSLCERT=/missing PGSSLKEY=/missing"
            "PGHOST=/missing PGPORT=1 PGDATABASE=missing"
        ]

        let differences = [
            for url, variables in List.allPairs urls environments do
                let given = variablesOf $"{variables} HOME={scratch.Path}"
                let psql = (RealBroker.runBy [ "psql" ] scratch.Path given [ url; "-c"; "" ]).Result

                match tryOpen url variables with
                | Ok _ when psql.exitCode = 0 -> ()
                | Error message when psql.exitCode <> 0 && message.Contains(fst given.Head) -> ()
                | outcome -> $"{url} {variables}: {outcome}; psql: {psql.error}"
        ]

        Expect.isEmpty differences (String.concat "\n" differences)
    }

let private inProcess (url: string) (variables: string) =
    use scratch = new RealBroker.Scratch()
    let arguments = [ "verify-store"; "--storage-engine"; url; "--rounds"; "1" ]
    let ended = (RealBroker.run scratch.Path (variablesOf variables) arguments).Result
    $"exit {ended.exitCode}: {ended.error}{ended.output}"

let private unprefixed = [
    test "PGSSLROOTCERT=system verifies the chain and the host name" {
        let _, byAddress = withTls.Value.NewOwnedDatabase().Result
        let byName = byAddress.Replace("127.0.0.1", "localhost")
        let trusted = $"PGSSLROOTCERT=system SSL_CERT_FILE={withTls.Value.Directory}/ca.crt"
        Expect.stringStarts (inProcess byName trusted) "exit 0" "trusted"
        Expect.isMatch (inProcess byAddress trusted) "exit 1.*NameMismatch.*PGSSLROOTCERT" "another name"
        Expect.isMatch (inProcess byName "PGSSLROOTCERT=system") "exit 1.*chain.*PGSSLROOTCERT" "an unknown CA"
    }

    test "the home directory's CA, empty variables and missing files count as in psql" {
        use scratch = new RealBroker.Scratch()
        use other = new Shipping.Surroundings.Authority()

        let rootOf (home: string) =
            Directory.CreateDirectory($"{scratch.Path}/{home}/.postgresql").FullName
            + "/root.crt"

        other.WriteTo(rootOf "wrong")
        File.Copy($"{withTls.Value.Directory}/ca.crt", rootOf "right")
        let _, url = withTls.Value.NewOwnedDatabase().Result

        for home, query, variables, expected in
            [
                "wrong", "", "PGSSLMODE=require", "exit 1.*certificate.*root.crt"
                "wrong", "?sslmode=require", "", "exit 1.*certificate.*root.crt"
                "wrong", "?sslmode=require", "PGSSLROOTCERT=/missing", "exit 0"
                "right", "?sslmode=require", "", "exit 0"
                "right", "?sslmode=verify-ca", "PGSSLCERT= PGSSLKEY= PGSSLROOTCERT=", "exit 0"
                "none", "?sslmode=require", "PGSSLCERT=/missing", "exit 0"
                "none", "?sslmode=require&sslcert=/missing", "", "exit 0"
                "none", "?sslmode=require", "PGSSLKEY=/missing PGSSLCERT=" + rootOf "right", "exit 1.*PGSSLKEY"
            ] do
            let given = $"{variables} HOME={scratch.Path}/{home}"

            let psql =
                (RealBroker.runBy [ "psql" ] scratch.Path (variablesOf given) [ url + query; "-c"; "" ]).Result

            Expect.equal (psql.exitCode = 0) (expected = "exit 0") $"psql with {query} {given}: {psql.error}"
            Expect.isMatch (inProcess (url + query) given) expected $"{query} {given}"

        Expect.stringStarts (inProcess $"{url}?sslmode=no-verify" $"HOME={scratch.Path}/wrong") "exit 0" "no-verify"
    }

    test "a pooler that ignores PGOPTIONS prevents a new cluster, but not an existing one" {
        let pooler =
            Pooler.Start(shared.Value, "transaction", [ "BOUNCER_IGNORES", "options" ])

        let url = pooler.Url(shared.Value.NewDatabase().Result)
        Expect.isMatch (inProcess url "PGOPTIONS=-csearch_path=x") "exit 1.*PGOPTIONS" "empty"
        Expect.isOk (tryOpen url "") "the creation"
        Expect.isMatch (inProcess url "PGOPTIONS=-csearch_path=x") "exit 0.*PGOPTIONS" "existing"
    }
]

let tests =
    testList "postgres variables" [
        yield! parsing
        yield! List.map Tier.ci onServer
        yield! List.map Tier.all (likePsql :: unprefixed)
    ]
