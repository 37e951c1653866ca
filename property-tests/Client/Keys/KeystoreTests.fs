/// Keystores and truststores as Java and OpenSSL write them.
module Tansu.PropertyTests.Host.KeystoreTests

open System.IO
open System.Security.Cryptography.X509Certificates
open Expecto
open Tansu.Client
open Tansu.Host.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Host.TlsFiles

/// Images/kafka/Stores.java wrote these files from "store-secret key-secret key:of-issuing key:ed25519 other-root".
/// The keys' chains contain the CAs `issuing` and `root`. No test depends on the certificates' dates.
let private ofJava (extension: string) =
    $"{Machine.repository}/property-tests/Client/Keys/store.{extension}"

let private subjects (certificates: X509Certificate2Collection) =
    List.sort [ for one in certificates -> one.Subject ]

let private trustedIn (path: string) (password: string) =
    let passwords = KeystorePasswords(Keystore = "store-secret", Truststore = password)
    subjects (CertificateFiles.Read(path, null, passwords).LoadAuthorities())

let private servedFrom (path: string) (password: string) (keyPassword: string) =
    let passwords = KeystorePasswords(Keystore = password, Key = keyPassword)
    Seq.exactlyOne (CertificateFiles.Read(path, null, passwords).Load())

let private expectError (reason: string) (load: unit -> 'T) =
    Expect.throwsC (load >> ignore) (fun error ->
        Expect.isTrue (error :? TlsFileException) $"{error}"
        Expect.stringContains error.Message reason "the reason"
        Expect.isFalse (error.Message.Contains "-secret") "no password")

let private javaStores (extension: string) =
    let path = ofJava extension

    testList extension [
        testCase "the broker and the tool trust certificate entries and keys, but not the CAs of keys"
        <| fun () ->
            let expected = [ "CN=ed25519"; "CN=of-issuing"; "CN=other-root" ]
            Expect.equal (trustedIn path "store-secret") expected "the broker"

            let ofTool =
                Tansu.Tool.Connecting.CertificateFiles.Authorities("t", File.ReadAllBytes path, "store-secret")

            Expect.equal (subjects ofTool) expected "the tool"

        testCase "the usable key opens with its own password, and is served with its chain"
        <| fun () ->
            let served = servedFrom path "store-secret" "key-secret"
            Expect.equal served.Certificate.Subject "CN=of-issuing" "the certificate"
            Expect.equal (Seq.head served.Context.IntermediateCertificates).Subject "CN=issuing" "the chain"

        testCase "an error says which password is wrong or missing"
        <| fun () ->
            expectError "its password is wrong" (fun () -> trustedIn path "key-secret")
            expectError "set ssl.key.password" (fun () -> servedFrom path "store-secret" null)
            expectError "check ssl.key.password" (fun () -> servedFrom path "store-secret" "no-secret")

            if extension = "p12" then
                expectError ".p12: its password is missing" (fun () -> trustedIn path null)

        testCase "a truncated or changed file is rejected"
        <| fun () ->
            let bytes = File.ReadAllBytes path

            for index in 40..197 .. bytes.Length - 100 do
                for corrupt in [ bytes[..index]; Array.updateAt index (~~~bytes[index]) bytes ] do
                    expectError "corrupt" (fun () -> KeyFile("k", corrupt, "store-secret"))
    ]

/// Runs OpenSSL commands beside own.pem and ca.pem, and returns the path of the file `store`.
let private ofOpenSsl (files: Files) (commands: string list) =
    Machine.need "openssl"
    let ca = authority "ca"
    let own = issue ca "CN=own" [] valid
    files.Write("own.pem", own.Pem + own.KeyPem) |> ignore
    files.Write("ca.pem", ca.Pem) |> ignore

    for command in commands do
        let ended =
            (RealBroker.runBy [ "openssl" ] files.Path [] (List.ofArray (command.Split ' '))).Result

        Expect.equal ended.exitCode 0 ended.error

    Path.Combine(files.Path, "store")

let private export =
    "pkcs12 -export -in own.pem -certfile ca.pem -out store -passout pass:"

let private openSslStores =
    testList "OpenSSL" [
        for password, options in
            [
                "store-secret", "-macalg sha512 -certpbe aes-128-cbc -keypbe des-ede3-cbc"
                "pä€", "-macalg sha1 -nomaciter -certpbe PBE-SHA1-2DES"
                "", "-certpbe PBE-SHA1-3DES -keypbe PBE-SHA1-3DES"
                "store-secret", "-nomac"
                "store-secret", "-iter 600000 -nomaciter -certpbe NONE -keypbe PBE-SHA1-3DES"
            ] do
            testCase $"a file with {options} opens, and its CA is not trusted"
            <| fun () ->
                use files = new Files()
                let path = ofOpenSsl files [ $"{export}{password} {options}" ]
                Expect.equal (servedFrom path password null).Certificate.Subject "CN=own" "the certificate"
                Expect.equal (trustedIn path password) [ "CN=own" ] "the trusted certificates"

        testCase "a truststore in which Java finds nothing is rejected with the remedy"
        <| fun () ->
            use files = new Files()
            let path = ofOpenSsl files [ $"{export}p -nokeys" ]
            expectError "keytool -importcert" (fun () -> trustedIn path "p")

        testCase "each of a file's three iteration counts has a limit"
        <| fun () ->
            use files = new Files()
            let bytes = File.ReadAllBytes(ofOpenSsl files [ $"{export}p -iter 65537" ])

            let counts = [
                for index in 0 .. bytes.Length - 5 do
                    if bytes[index .. index + 4] = [| 2uy; 3uy; 1uy; 0uy; 1uy |] then
                        index + 2
            ]

            Expect.hasLength counts 3 "the certificates, the key and the MAC"

            for index in counts do
                let slow = Array.updateAt index 0x7fuy bytes
                expectError "hashed more than 5000000 times" (fun () -> KeyFile("k", slow, "p"))

        testCase "too many iterations for a legacy cipher are not blamed on the password"
        <| fun () ->
            use files = new Files()
            let options = "-iter 600001 -nomaciter -certpbe NONE -keypbe PBE-SHA1-3DES"
            let path = ofOpenSsl files [ $"{export}p {options}" ]
            expectError "hashed more than 600000 times" (fun () -> servedFrom path "p" null)

        testCase "a key with an unsupported scheme is not blamed on its password"
        <| fun () ->
            use files = new Files()

            let path =
                ofOpenSsl files [ "pkcs8 -topk8 -scrypt -in own.pem -out store -passout pass:p" ]

            let key = KeyFile("k", File.ReadAllBytes path, null)
            expectError "unsupported algorithm scrypt" (fun () -> key.OpenKey "p")

        for name, key in [ "Ed25519", "ed25519"; "RSA-PSS", "rsa-pss -pkeyopt rsa_keygen_bits:1024" ] do
            testCase $"a key of type {name} is rejected by that name"
            <| fun () ->
                use files = new Files()

                let create =
                    $"req -x509 -newkey {key} -nodes -subj /CN=own -keyout own.key -out own.pem"

                let path = ofOpenSsl files [ create; $"{export}p -inkey own.key" ]
                expectError $"type is {name}" (fun () -> servedFrom path "p" null)
                expectError $"type is {name}" (fun () -> servedFrom $"{files.Path}/own.key" null null)
    ]

let tests =
    testList "keystores" [
        yield! List.map javaStores [ "jks"; "jceks"; "p12" ]
        Tier.ci openSslStores

        testCase "as in Java, only a PKCS #12 truststore needs its password"
        <| fun () ->
            Expect.hasLength (trustedIn (ofJava "jks") null) 3 "the trusted certificates"
            expectError "missing: a truststore needs ssl.truststore.password" (fun () -> trustedIn (ofJava "p12") null)
    ]
