/// The chains that the broker and the tool trust. Images/kafka/trust.py compares such verdicts with Kafka's.
module Tansu.PropertyTests.Host.PeerTrustTests

open System
open System.Net.Security
open System.Security.Cryptography
open System.Security.Cryptography.X509Certificates
open Expecto
open Tansu.Client

let private critical (id: string) (hex: string) =
    X509Extension(id, Convert.FromHexString hex, true)

let private isCa = critical "2.5.29.19" "30030101ff"
let private signsOnlyCertificates = critical "2.5.29.15" "03020204"

/// Puts a new certificate before its issuer's chain. All certificates have the same serial number.
let private issueOn (curve: string) (name: string) (extensions: X509Extension list) (above: X509Certificate2 list) =
    use key = ECDsa.Create(ECCurve.CreateFromFriendlyName curve)
    let request = CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256)
    List.iter request.CertificateExtensions.Add extensions

    let issuer, signer =
        match above with
        | [] -> request.SubjectName, key
        | first :: _ -> first.SubjectName, first.GetECDsaPrivateKey()

    let now = DateTimeOffset.UtcNow
    let generator = X509SignatureGenerator.CreateForECDsa signer

    use issued =
        request.Create(issuer, generator, now.AddDays -1.0, now.AddDays 1.0, [| 1uy |])

    issued.CopyWithPrivateKey key :: above

let private issue = issueOn "nistP256"

/// The expired predecessor of a chain's first certificate, with the same name and key.
let private expired (chain: X509Certificate2 list) =
    let issuer = defaultArg (List.tryItem 1 chain) chain.Head

    let request =
        CertificateRequest(chain.Head.SubjectName, chain.Head.PublicKey, HashAlgorithmName.SHA256)

    Seq.iter request.CertificateExtensions.Add chain.Head.Extensions
    let generator = X509SignatureGenerator.CreateForECDsa(issuer.GetECDsaPrivateKey())
    let now = DateTimeOffset.UtcNow
    request.Create(issuer.SubjectName, generator, now.AddDays -9.0, now.AddDays -2.0, [| 2uy |])

let private problemOf (trusted: X509Certificate2 list) (sent: X509Certificate2 list) =
    let trust =
        PeerTrust(X509Certificate2Collection(Array.ofList trusted), "the setting", true)

    use chain = new X509Chain(ChainPolicy = trust.NewPolicy())
    chain.ChainPolicy.ExtraStore.AddRange(Array.ofList sent.Tail)

    if chain.Build sent.Head then
        trust.ProblemOf(chain, SslPolicyErrors.None)
    else
        trust.ProblemOf(chain, SslPolicyErrors.RemoteCertificateChainErrors)

let private expectProblem (trusted: X509Certificate2 list) (reason: string) sent =
    Expect.stringContains $"{problemOf [ trusted.Head ] sent}" reason "the reason"

let tests =
    testList "trust in peers" [
        testCase "any certificate of the chain can be the trusted one"
        <| fun () ->
            let chain =
                [] |> issue "root" [ isCa ] |> issue "issuing" [ isCa ] |> issue "peer" []

            for trusted in chain do
                Expect.isNull (problemOf [ trusted ] chain) trusted.Subject

        testCase "only a trusted intermediate CA may be expired, and it does not hide its renewal"
        <| fun () ->
            let root = issue "root" [ isCa ] []
            let renewed = issue "issuing" [ isCa ] root
            let peer = issue "peer" [] renewed
            let old = expired renewed
            Expect.isNull (problemOf (old :: root) peer) "the renewed CA"

            for trusted, above in List.allPairs [ [ old ]; old :: root ] [ []; [ old ]; old :: root ] do
                Expect.isNull (problemOf trusted (peer.Head :: above)) $"{trusted.Length} trusted, {above.Length} sent"
                Expect.stringContains $"{problemOf trusted (expired peer :: above)}" "CN=peer expired" "an expired peer"
                let forged = issue "issuing" [ isCa ] [] |> issue "peer" []
                Expect.isNotNull (problemOf trusted (forged.Head :: above)) "another issuer of that name"

            [ peer.Head; old ] |> expectProblem root "CN=issuing expired"
            [ peer.Head; renewed.Head ] |> expectProblem [ expired root ] "CN=root expired"

        testCase "a certificate with the name and serial number of a trusted one is rejected"
        <| fun () ->
            let root = issue "root" [ isCa ] []
            issue "root" [ isCa ] [] |> expectProblem root "unknown CA"
            issue "peer" [] root |> expectProblem (issue "peer" [] root) "unknown CA"

        testCase "a trusted certificate that is no CA cannot issue others"
        <| fun () ->
            let peer = [] |> issue "root" [ isCa ] |> issue "peer" []
            Expect.isNotNull (problemOf [ peer.Head ] (issue "other" [] peer)) "the reason"
            let unmarked = issue "root" [ signsOnlyCertificates ] []
            issue "peer" [] unmarked |> expectProblem unmarked "CA:TRUE"

        testCase "chains that OpenSSL accepts and Java rejects are rejected"
        <| fun () ->
            let root = issue "root" [ isCa ] []

            let forServers =
                X509Extension("2.16.840.1.113730.1.1", Convert.FromHexString "03020640", false)

            let revocationList = critical "2.5.29.31" "300b3009a007a0058603613a62"
            let requiresPolicy = critical "2.5.29.36" "3003800100"

            for reason, chain in
                [
                    "digitalSignature", issue "peer" [ signsOnlyCertificates ] root
                    "Netscape", issue "peer" [ forServers ] root
                    "critical extension", issue "peer" [ revocationList ] root
                    "unsupported key", root |> issueOn "secp256k1" "ca" [ isCa ] |> issue "peer" []
                    "certificate policy", root |> issue "ca" [ isCa; requiresPolicy ] |> issue "peer" []
                    "more than 8", List.fold (fun above level -> issue $"ca%d{level}" [ isCa ] above) root [ 1..9 ]
                ] do
                expectProblem root reason chain
    ]
