/// Client quotas in virtual time: how their use is measured, and how long a client is held back.
module Tansu.PropertyTests.Host.QuotaTests

open System
open System.Net
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Domain
open Tansu.Broker.Network
open Tansu.Host.Network
open Tansu.Broker.Quotas
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Waiting

/// Answers of Kafka 4.4 for a limit of 1000 per second, by the number of samples. Each answer has the milliseconds
/// since the one before, the amount that was used, and the milliseconds for which Kafka throttles.
let private answersOfKafka = [
    11,
    [
        "0,847,0 254,904,0 106,1978,0 169,2473,0 63,2562,0 92,2262,342 89,1376,1629 10,2099,3718 59,298,3957"
        "237,302,5022 154,1800,6668 1363,2955,9260 120,75,9215 115,2660,11760 237,477,13000 120,888,13768"
        "257,2452,15963 176,2055,17842 145,1358,19055 104,884,19835 151,1486,22170 2098,996,23068"
        "2014,1865,24919 259,2716,27376 58,522,27840 2192,2731,30379 2297,1688,15465 41,708,16132"
        "269,1379,17242 259,810,17793"
    ]
    11,
    [
        "0,2474,0 6,605,0 191,722,0 131,303,0 60,428,0 78,2215,0 117,1308,0 108,356,0 202,2180,0 15,320,3"
        "92,2557,3468 2707,2030,4791 543,2569,7817 84,1451,9184 357,2541,11368 52,1042,12358 195,925,13088"
        "112,1637,15613 3912,59,14760 147,431,16044 1251,2307,18100 298,1965,19767 10697,1544,0 49,2236,0"
        "30,355,0 169,1360,0 299,2665,0 184,2863,292 91,2388,2589 891,2737,5435"
    ]
    3,
    [
        "0,1738,0 85,2360,2013 8170,2984,984 11077,2077,77 206,228,99 127,292,264 34,57,287 79,917,1125"
        "91,2003,3037 132,1846,4751 149,2544,7146 222,643,8567 5601,1986,0 10,2814,2790 140,2460,5110"
        "276,300,5134 14776,310,0 167,2686,829 33,2611,3407 13464,1604,0 3428,186,0 274,2892,804 224,885,1465"
        "33,2043,3475 217,2132,5390 6135,2479,479 3,1131,1607 10023,96,0 0,2578,674 137,155,692"
    ]
]

let private rates =
    testCase "a rate is measured, and a client throttled, to the millisecond as in Kafka"
    <| fun () ->
        for samples, lines in answersOfKafka do
            let rate = SampledRate(samples, 1000L)
            let mutable nowMs = 5_000_000L

            for answer in lines |> List.collect (fun line -> List.ofArray (line.Split ' ')) do
                let numbers = answer.Split ',' |> Array.map int64
                nowMs <- nowMs + numbers[0]
                rate.Record(float numbers[1], nowMs)
                Expect.equal (rate.ExcessMs(1000.0, nowMs)) numbers[2] $"{answer} at {nowMs}"

let private catalogWith quotas =
    let byEntity =
        Map [
            for entity: QuotaEntity, name, limit: float in quotas -> entity, Map [ ClientQuota.kindOf name, limit ]
        ]

    { Catalog.initial with Security = { Security.initial with Quotas = byEntity } }

let private ofClientId name = { ClientQuota.nobody with ClientId = ValueSome name }
let private ofUser name = { ClientQuota.nobody with User = ValueSome name }

let private connect (time: TimeProvider) =
    ConnectionInfo(1L, "test", "tcp://localhost:9092", CancellationToken.None, TimeProvider = time)

/// Quotas of a cluster, which a test can change.
type private Rig(quotas) =
    let time = ManualTime()
    let mutable catalog = catalogWith quotas
    let manager = QuotaManager((fun () -> catalog), QuotaSettings(), time)
    member _.Time = time
    member _.Manager = manager

    member _.Change quotas = catalog <- catalogWith quotas

    member _.Connect() = connect time

let private holding =
    testCase "a client that always sends as soon as it may stays at its quota, after a burst of ten seconds' worth"
    <| fun () ->
        let rig = Rig [ ofClientId DefaultName, "producer_byte_rate", 1_000_000.0 ]
        let connection = rig.Connect()
        let begun = rig.Time.GetUtcNow()
        let mutable sent = 0.0

        while rig.Time.GetUtcNow() - begun < TimeSpan.FromMinutes 5.0 do
            let quotas = connection.QuotasOf(rig.Manager, "till")
            connection.HoldBack(quotas.Produced.Record 300_000.0)
            sent <- sent + 300_000.0
            rig.Time.Advance(TimeSpan.FromMilliseconds(float (max 1 connection.HeldBackMs)))

        Expect.isGreaterThan sent 299_000_000.0 "no less than the quota"
        Expect.isLessThan sent 312_000_000.0 "no more than the quota and the burst"
        Expect.isGreaterThan (rig.Manager.Throttled[QuotaKind.ProducerByteRate]) 0L "counted"

let private recently =
    testCase "a connection reads ahead unless its client was held back in the last ten seconds"
    <| fun () ->
        let time = ManualTime()
        let connection = connect time
        Expect.isFalse connection.WasHeldBackLately "never"
        connection.HoldBack(TimeSpan.FromSeconds 2.0)
        Expect.isTrue connection.WasHeldBackLately "now"
        time.Advance(TimeSpan.FromSeconds 11.0)
        Expect.isTrue connection.WasHeldBackLately "nine seconds ago"
        time.Advance(TimeSpan.FromSeconds 2.0)
        Expect.isFalse connection.WasHeldBackLately "long ago"

let private sharing =
    testCase "connections share a quota if they share its user or client id"
    <| fun () ->
        let rig =
            Rig [
                ofUser (OneName "ANONYMOUS"), "producer_byte_rate", 10.0
                ofClientId DefaultName, "consumer_byte_rate", 10.0
            ]

        let one, other =
            rig.Connect().QuotasOf(rig.Manager, "a"), rig.Connect().QuotasOf(rig.Manager, "b")

        Expect.isTrue (obj.ReferenceEquals(one.Produced, other.Produced)) "one user"
        Expect.isFalse (obj.ReferenceEquals(one.Fetched, other.Fetched)) "two client ids"
        Expect.isNull one.Mutations "there is no such quota"

let private changing =
    testCase "a changed quota applies to the next request, and what was used still counts"
    <| fun () ->
        let quota limit = [ ofClientId (OneName "till"), "producer_byte_rate", limit ]
        let rig = Rig(quota 1000.0)
        let connection = rig.Connect()

        let send () =
            connection.QuotasOf(rig.Manager, "till").Produced.Record 5000.0

        Expect.equal (send ()) TimeSpan.Zero "within the burst"
        rig.Change(quota 100.0)
        Expect.isGreaterThan (send ()) (TimeSpan.FromSeconds 80.0) "far above the new quota"
        rig.Change []
        Expect.isNull (connection.QuotasOf(rig.Manager, "till")) "no quota"
        Expect.isNull connection.Quotas "and the connection remembers none"

let private forgetting =
    testCase "uses that no longer count are forgotten, also by connections that know them"
    <| fun () ->
        let rig = Rig [ ofClientId DefaultName, "producer_byte_rate", 10.0 ]
        let connection = rig.Connect()
        let old = connection.QuotasOf(rig.Manager, "a")
        rig.Time.Advance(TimeSpan.FromSeconds 12.0)
        rig.Connect().QuotasOf(rig.Manager, "b") |> ignore
        Expect.isTrue old.IsForgotten "forgotten"
        let renewed = connection.QuotasOf(rig.Manager, "a")
        Expect.isFalse (obj.ReferenceEquals(renewed.Produced, old.Produced)) "measured anew"

let private mutations =
    testCase "changes of partitions are allowed in bursts, and refused until the burst is paid for"
    <| fun () ->
        let rig = Rig [ ofUser DefaultName, "controller_mutation_rate", 1.0 ]
        let quota = rig.Connect().QuotasOf(rig.Manager, "a").Mutations
        Expect.equal (quota.TryRecord 14.0) TimeSpan.Zero "eleven tokens, and three on credit"
        Expect.equal (quota.TryRecord 1.0) (TimeSpan.FromSeconds 3.0) "refused"
        rig.Time.Advance(TimeSpan.FromSeconds 3.0)
        Expect.equal (quota.TryRecord 1.0) TimeSpan.Zero "paid for"

let private addresses =
    testCase "an address that opens too many connections is refused for at most a second, and others are not"
    <| fun () ->
        let rig =
            Rig [
                { ClientQuota.nobody with Ip = ValueSome DefaultName }, "connection_creation_rate", 2.0
            ]

        let admit (address: string) =
            rig.Manager.Admit(IPAddress.Parse address)

        for _ in 1..20 do
            Expect.equal (admit "10.0.0.1") TimeSpan.Zero "within the burst"

        let refused = admit "10.0.0.1"
        Expect.isGreaterThan refused TimeSpan.Zero "too many"
        Expect.isLessThanOrEqual refused (TimeSpan.FromSeconds 1.0) "at most a second"
        Expect.equal (admit "10.0.0.2") TimeSpan.Zero "another address"

let private free =
    testCase "a cluster without quotas allocates nothing for them"
    <| fun () ->
        let rig = Rig []
        let connection = rig.Connect()

        let ask () =
            connection.QuotasOf(rig.Manager, "till") |> ignore

        ask ()

        let allocated =
            Tansu.PropertyTests.Check.allocatedBy (fun () ->
                for _ in 1..1000 do
                    ask ())

        Expect.isLessThan allocated 1000L "less than a byte for each request"

/// Limits with virtual time, which runs much faster than a client can send.
let private patient time =
    let day = TimeSpan.FromDays 1.0
    NetworkOptions(TimeProvider = time, IdleTimeout = day, StallTimeout = day, SlowClientTimeout = day)

let private waiting =
    testCaseTask "a client that is held back gets its reply at once, and its next requests take up no memory"
    <| fun () ->
        task {
            let time = ManualTime()
            let begun = time.GetUtcNow()

            let holdFirst (request: ToyRequest) =
                if request.Id = 1 then
                    request.Connection.HoldBack(TimeSpan.FromSeconds 5.0)

                request.Echo()

            use server = new Server(Toy holdFirst, patient time)
            use client = new Client(server)
            do! client.Send(frame 1 10)
            let! first = client.ReceiveId()
            Expect.equal first 1 "answered at once"
            do! eventually "the first request is released" (fun () -> server.HeldBytes = 0L)
            let sending = client.Send(frame 2 1_000_000)
            do! Task.Delay 50
            Expect.equal server.HeldBytes 0L "nothing is held"
            Expect.equal client.Socket.Available 0 "and not answered"

            // The broker looks every two seconds whether the client is still there.
            let mutable isAnswered = false

            while not isAnswered do
                time.Advance(TimeSpan.FromSeconds 1.0)
                do! Task.Delay 10
                isAnswered <- client.Socket.Available > 0

            let! second = client.ReceiveId()
            do! sending
            Expect.equal second 2 "answered later"
            Expect.isGreaterThanOrEqual (time.GetUtcNow() - begun) (TimeSpan.FromSeconds 5.0) "after the time"
        }

let private leaving =
    testCaseTask "a client that leaves while it is held back is noticed"
    <| fun () ->
        task {
            let time = ManualTime()

            let hold (request: ToyRequest) =
                request.Connection.HoldBack(TimeSpan.FromHours 1.0)
                request.Echo()

            use server = new Server(Toy hold, patient time)

            let client = new Client(server)
            do! client.Send(frame 1 10)
            let! (_: int) = client.ReceiveId()
            (client :> IDisposable).Dispose()

            do!
                eventually "the connection has ended" (fun () ->
                    time.Advance(TimeSpan.FromSeconds 2.0)
                    server.Listener.ConnectionCount = 0)
        }

let tests =
    testList "quotas" [
        rates
        holding
        recently
        sharing
        changing
        forgetting
        mutations
        addresses
        free
        waiting
        leaving
    ]
