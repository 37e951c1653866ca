/// Kafka's client properties: the forms in which people save them, and the logins in them.
module Tansu.PropertyTests.CommandLine.Properties

open System
open System.IO
open System.Security.Authentication
open System.Text
open Expecto
open Tansu.Client
open Tansu.CommandLine
open Tansu.Tool.Connecting

/// File that is deleted with the value.
type TextFile(bytes: byte array) =
    let path = Path.GetTempFileName()
    do File.WriteAllBytes(path, bytes)
    new(text: string) = new TextFile(Encoding.UTF8.GetBytes text)
    member _.Path = path

    interface IDisposable with
        member _.Dispose() = File.Delete path

let private settings file : ClientSecurity = {
    PropertiesFile = file
    Protocol = null
    Mechanism = null
    User = null
    Password = null
    Token = null
    AuthorityFile = null
}

let private protection (security: ClientSecurity) =
    ClientProtection.Read(security, (fun _ -> null))

let private refusal (security: ClientSecurity) =
    try
        protection security |> ignore
        failtest "it was accepted"
    with :? KafkaClientException as refused ->
        refused.Message

/// Pairs from `Properties.load` of Java 17, which has read the same texts.
let private javas = [
    "a=b", [ "a", "b" ]
    "a = b", [ "a", "b" ]
    "\t a : b\r\n\r\n#c=d\r! e=f\rg h", [ "a", "b"; "g", "h" ]
    "a=b=c:d", [ "a", "b=c:d" ]
    "a=b\\\n   c\\\r\n\td\ne=f", [ "a", "bcd"; "e", "f" ]
    "a=b\\\\\nc=d", [ "a", "b\\"; "c", "d" ]
    "a=b \\\n# c", [ "a", "b # c" ]
    "a\\ b\\=c=d", [ "a b=c", "d" ]
    "a=\\u00e4\\t\\x\\n.", [ "a", "ä\tx\n." ]
    "a", [ "a", "" ]
    "a=1\na=2", [ "a", "2" ]
    "=b", [ "", "b" ]
]

let private jaas = [
    "org.PlainLoginModule required username=\"a\" password=\"b\";", "PlainLoginModule", "a", "b"
    "PlainLoginModule REQUIRED username = 'a' password='b;=\"' ;", "PlainLoginModule", "a", "b;=\""
    "x.y.ScramLoginModule required\n  username=\"a\\\"\\\\\\101\"\n  password=b-1;", "ScramLoginModule", "a\"\\A", "b-1"
    "M /* c */ required // d\n username=\"\" password=\"e\"", "M", "", "e"
]

let private login user password =
    $"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=x.PlainLoginModule required username=\"{user}\" password=\"{password}\";\n"

let private encodings =
    let text = login "jürgen" "Paß"

    let bytes (encoding: Encoding) =
        Array.append (encoding.GetPreamble()) (encoding.GetBytes text)

    [
        "UTF-8", Encoding.UTF8.GetBytes text
        "UTF-8 with a mark", bytes Encoding.UTF8
        "UTF-16", bytes Encoding.Unicode
        "UTF-16, big-endian", bytes Encoding.BigEndianUnicode
        "escapes, and a comment in ISO 8859-1", Encoding.Latin1.GetBytes("# für\n" + login @"j\u00fcrgen" @"Pa\u00df")
    ]

/// Refused properties, each with the words that the message needs.
let private refusals = [
    "security.protocol=TLS", [ "security.protocol"; "'TLS'"; "SASL_SSL" ]
    "security.protocol=SASL_SSL", [ "sasl.mechanism"; "GSSAPI" ]
    "security.protocol=SASL_SSL\nsasl.mechanism=GSSAPI", [ "sasl.mechanism"; "GSSAPI" ]
    "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN", [ "sasl.jaas.config"; "PlainLoginModule" ]
    login "a" "b" + "sasl.client.callback.handler.class=x", [ "sasl.client.callback.handler.class" ]
    "security.protocol=SASL_SSL\nsasl.username=x", [ "sasl.username"; "sasl.jaas.config" ]
    (login "a" "b").Replace("Plain", "Scram"), [ "ScramLoginModule"; "PlainLoginModule" ]
    (login "a" "b").Replace("username", "user"), [ "username" ]
    (login "a" "b").Replace("sasl.mechanism=PLAIN", "sasl.mechanism=OAUTHBEARER"), [ "token.endpoint.url" ]
    "security.protocol=SSL\nssl.truststore.location=/nowhere", [ "ssl.truststore.location"; "/nowhere"; "not exist" ]
    "security.protocol=SSL\nssl.truststore.certificates=x", [ "ssl.truststore.certificates" ]
    "security.protocol=SSL\nssl.engine.factory.class=x", [ "ssl.engine.factory.class" ]
    "security.protocol=SSL\nssl.enabled.protocols=TLSv1.1", [ "ssl.enabled.protocols"; "TLSv1.1" ]
    "security.protocol=SSL\nssl.endpoint.identification.algorithm=none", [ "ssl.endpoint.identification.algorithm" ]
    "config.providers=env\nsecurity.protocol=${env:P}", [ "security.protocol"; "config.providers" ]
    "security.protocol=SSL\nssl.cipher.suites=HIGH", [ "ssl.cipher.suites" ]
    "bootstrap.servers=x:y", [ "bootstrap.servers" ]
    "a=\\u12", [ "\\u" ]
]

let tests =
    testList "client properties" [
        testList "are read as Java reads them" [
            for text, expected in javas do
                testCase (text.ReplaceLineEndings "|")
                <| fun () ->
                    let read = JavaProperties.Parse text
                    Expect.equal [ for pair in read -> pair.Key, pair.Value ] expected text
        ]

        testCase "a backslash continues a line also with a blank behind it"
        <| fun () ->
            let read = JavaProperties.Parse "a=b \\ \n  c"
            Expect.equal read["a"] "b c" "one line"

        testList "logins" [
            for text, modul, user, password in jaas do
                testCase (text.ReplaceLineEndings "|")
                <| fun () ->
                    let entry = JaasEntry.Parse text
                    Expect.equal entry.Module modul "module"
                    Expect.equal (entry.Options["username"], entry.Options["password"]) (user, password) "options"
        ]

        testList "encodings" [
            for name, bytes in encodings do
                testCase name
                <| fun () ->
                    use file = new TextFile(bytes)
                    let login = (protection (settings file.Path)).Login
                    Expect.equal (login.User, login.Password) ("jürgen", "Paß") "letters"

            for encoding in [ Encoding.Latin1; Encoding.Unicode; Encoding.BigEndianUnicode ] do
                testCase $"{encoding.WebName} without a mark is rejected"
                <| fun () ->
                    use file = new TextFile(encoding.GetBytes("# a\n" + login "jürgen" "Paß"))
                    Expect.stringContains (refusal (settings file.Path)) "save it as UTF-8" "the remedy"
        ]

        testList "are refused by name" [
            for text, named in refusals do
                testCase (text.ReplaceLineEndings "|")
                <| fun () ->
                    use file = new TextFile(text)
                    let said = refusal (settings file.Path)
                    Expect.stringStarts said file.Path "the file"

                    for part in named do
                        Expect.stringContains said part "the property"
        ]

        testCase "properties of Java's own, and those of an unused protocol, do no harm"
        <| fun () ->
            use file =
                new TextFile(
                    login "a" "b"
                    + "ssl.engine.factory.class=x\nssl.provider=y\nsasl.login.retry.backoff.ms=1\nacks=all\nclient.id=me\nbootstrap.servers=SASL_SSL://a:1,b:2"
                )

            let read = protection (settings file.Path)
            Expect.isNull read.Tls "no TLS"
            Expect.equal read.ClientId "me" "client id"
            Expect.equal [ for server in read.BootstrapServers -> server.Url ] [ "tcp://a:1"; "tcp://b:2" ] "servers"

        testCase "properties of brokers and other clients are ignored, and so are unusable TLS versions"
        <| fun () ->
            for text, versions in
                [
                    "ssl.client.auth=required\nsecurity.inter.broker.protocol=SSL", SslProtocols.None
                    "sasl.enabled.mechanisms=PLAIN\nsasl.username=a\nconfig.providers=env", SslProtocols.None
                    "ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1", SslProtocols.Tls12
                    "ssl.cipher.suites=TLS_AES_128_GCM_SHA256", SslProtocols.Tls13
                    "ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", SslProtocols.Tls12
                ] do
                use file = new TextFile(login "a" "b" + "security.protocol=SASL_SSL\n" + text)
                let tls = (protection (settings file.Path)).Tls
                Expect.equal tls.Versions versions text
                Expect.equal (isNull tls.CipherSuites) (not (text.Contains "cipher")) text

        testCase "variables: a login needs an address that asks for it, and the other way round"
        <| fun () ->
            let none = settings null

            for security, named in
                [
                    { none with User = "u" }, "sasl+tls://"
                    { none with AuthorityFile = "f" }, "tls://"
                    { none with Protocol = "SASL_SSL" }, "BOOTSTRAP_USER"
                    { none with Protocol = "SASL_SSL"; User = "u" }, "BOOTSTRAP_PASSWORD"
                    { none with Protocol = "SASL_SSL"; User = "u"; Mechanism = "x" }, "BOOTSTRAP_MECHANISM"
                    { settings "/nowhere" with User = "u" }, "--command-config: /nowhere"
                ] do
                Expect.stringContains (refusal security) named "why"

            let login =
                (protection { none with Protocol = "SASL_SSL"; User = "u"; Password = "p" }).Login

            Expect.equal (login.Mechanism, login.User, login.Password) ("SCRAM-SHA-512", "u", "p") "login"

            let login =
                (protection { none with Protocol = "SASL_PLAINTEXT"; Token = "t" }).Login

            Expect.equal (login.Mechanism, login.Token.Invoke()) ("OAUTHBEARER", "t") "token"
    ]
