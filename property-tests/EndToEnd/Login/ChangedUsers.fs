/// Users who are created and deleted while clients connect, on two brokers of one store.
module Tansu.PropertyTests.EndToEnd.ChangedUsers

open System
open System.IO
open System.Net.Sockets
open System.Security.Cryptography
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Broker.Login
open Tansu.PropertyTests.EndToEnd.LoginBroker
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Host.Fixture

let private ask<'Request, 'Response when 'Request :> IMessage<'Request> and 'Response :> IMessage<'Response>>
    (client: RawClient)
    (request: 'Request)
    version
    =
    task {
        do! client.Send(RawClients.frame request version)
        return! client.Receive<'Response>(version).WaitAsync patience
    }

/// Sends the first message of a mechanism.
let private begin' (client: RawClient) (mechanism: string) (message: string) =
    task {
        let! (_: SaslHandshakeResponse) =
            ask client (SaslHandshakeRequest(Mechanism = mechanism)) 1

        let request =
            SaslAuthenticateRequest(AuthBytes = ReadOnlyMemory(Encoding.UTF8.GetBytes message))

        let! (answer: SaslAuthenticateResponse) = ask client request 1
        return answer
    }

let private logIn (broker: LoginBroker) (user: string) (password: string) =
    task {
        let client = new RawClient(broker.Bootstrap)

        let! (answer: SaslAuthenticateResponse) =
            begin' client "PLAIN" $"\000{user}\000{password}"

        Expect.equal answer.ErrorCode ErrorCode.None $"{user} with {password}"
        return client
    }

let private alter (admin: RawClient) (request: AlterUserScramCredentialsRequest) =
    task {
        let! (answer: AlterUserScramCredentialsResponse) = ask admin request 0
        Expect.equal (Seq.exactlyOne answer.Results).ErrorCode ErrorCode.None "the user is changed"
    }

/// Gives a user a password, which is also its salt.
let private setPassword (admin: RawClient) (user: string) (password: string) =
    let salt = Encoding.UTF8.GetBytes password

    let salted =
        Rfc2898DeriveBytes.Pbkdf2(password, salt, 4096, HashAlgorithmName.SHA256, 32)

    let upsertion =
        AlterUserScramCredentialsRequest.ScramCredentialUpsertion(
            Name = user,
            Mechanism = 1y,
            Iterations = 4096,
            Salt = ReadOnlyMemory salt,
            SaltedPassword = ReadOnlyMemory salted
        )

    alter admin (AlterUserScramCredentialsRequest(Upsertions = [| upsertion |]))

let private delete (admin: RawClient) (user: string) =
    let deletion =
        AlterUserScramCredentialsRequest.ScramCredentialDeletion(Name = user, Mechanism = 1y)

    alter admin (AlterUserScramCredentialsRequest(Deletions = [| deletion |]))

let private metadata = RawClients.frame (MetadataRequest(Topics = null)) 9

/// Tells whether an answer comes, or the broker closes the connection instead.
let private getsAnswer (client: RawClient) =
    task {
        try
            let! _ = client.Receive<MetadataResponse>(9).WaitAsync patience
            return true
        with
        | :? IOException
        | :? SocketException -> return false
    }

let private expectServed (client: RawClient) (expected: bool) (what: string) =
    task {
        do! client.Send metadata
        let! served = getsAnswer client
        Expect.equal served expected what
    }

/// A fetch that waits for records of an empty topic, for longer than the test does.
let private longPoll =
    let partition = FetchRequest.FetchPartition(Partition = 0, PartitionMaxBytes = 1000)
    let topic = FetchRequest.FetchTopic(Topic = "quiet", Partitions = [| partition |])
    RawClients.frame (FetchRequest(MaxWaitMs = 600_000, MinBytes = 1, Topics = [| topic |])) 12

let private deleted =
    testCaseTask "a deleted user's connections are closed on every broker, also idle ones and waiting fetches"
    <| fun () ->
        task {
            let space = MemorySpace()
            use! one = LoginBroker.Start(anna, space = space)
            use! other = LoginBroker.Start(anna, space = space)
            use! admin = logIn one "anna" "secret"

            let quiet =
                CreateTopicsRequest.CreatableTopic(Name = "quiet", NumPartitions = 1, ReplicationFactor = 1s)

            let! (_: CreateTopicsResponse) =
                ask admin (CreateTopicsRequest(Topics = [| quiet |], TimeoutMs = 20_000)) 5

            do! setPassword admin "bert" "first"
            use! idleHere = logIn one "bert" "first"
            use! idleThere = logIn other "bert" "first"
            use! fetching = logIn other "bert" "first"
            use! bystander = logIn other "anna" "secret"
            do! fetching.Send longPoll
            do! delete admin "bert"

            for name, client in
                [
                    "idle", idleHere
                    "idle at the other broker", idleThere
                    "fetching", fetching
                ] do
                let! answered = getsAnswer client
                Expect.isFalse answered name

            Expect.exists other.Warnings (fun line -> line.Contains "'bert' was deleted") "the log says why"
            do! expectServed bystander true "another user stays"
        }

let private atOnce =
    testCaseTask "a connection outlasts a new password, but no request is served once its user is known to be deleted"
    <| fun () ->
        task {
            // The broker's clock stands still, so no timer closes the connection.
            use! broker = LoginBroker.Start(anna, time = (ManualTime() :> TimeProvider))
            use! admin = logIn broker "anna" "secret"
            do! setPassword admin "bert" "first"
            use! bert = logIn broker "bert" "first"
            do! setPassword admin "bert" "second"
            do! expectServed bert true "after a new password"
            do! delete admin "bert"
            do! expectServed bert false "after the deletion"
        }

let private fresh =
    testCaseTask "a user or a password that another broker has just stored counts at the first attempt"
    <| fun () ->
        task {
            let space = MemorySpace()
            use! one = LoginBroker.Start(anna, space = space)
            use! other = LoginBroker.Start(anna, space = space)
            use! admin = logIn one "anna" "secret"

            for user, password in [ "bert", "first"; "bert", "second"; "cora", "third" ] do
                do! setPassword admin user password
                use! _byPlain = logIn other user password
                do! setPassword admin user (password + "-scram")
                use byScram = new RawClient(other.Bootstrap)

                let! (answer: SaslAuthenticateResponse) =
                    begin' byScram "SCRAM-SHA-256" $"n,,n={user},r=nonce"

                let salt = Convert.ToBase64String(Encoding.UTF8.GetBytes(password + "-scram"))
                Expect.stringContains (Encoding.UTF8.GetString(answer.AuthBytes.ToArray())) $",s={salt}," "the new salt"
                do! setPassword admin user (password + "-http")
                let client = Net.IPEndPoint(Net.IPAddress.Loopback, 1)
                let slot = Tansu.Broker.Http.HttpSlot(client.Address, TimeProvider.System)

                let! principal =
                    other.Logins.CheckAsync(client, slot, user, password + "-http", CancellationToken.None)

                Expect.equal principal $"User:{user}" "over HTTP"

            Expect.equal other.Logins.FailureCount 0L "failures"
        }

let private bounded =
    testCaseTask "any number of attempts makes few reads of the catalog, and each waits for a read that began after it"
    <| fun () ->
        task {
            let time, reads, answer = ManualTime(), ref 0, TaskCompletionSource()

            let read () =
                Interlocked.Increment &reads.contents |> ignore
                answer.Task

            let lookups = UserLookups(Func<Task> read, time)
            let attempts = [| for _ in 1..1000 -> lookups.LookAsync() |]
            Expect.equal reads.Value UserLookups.Burst "reads at once"
            answer.SetResult()
            Expect.equal (attempts |> Array.filter _.IsCompleted).Length UserLookups.Burst "the others wait"
            time.Advance UserLookups.Interval
            do! Task.WhenAll(attempts).WaitAsync patience
            Expect.equal reads.Value (UserLookups.Burst + 1) "the others share a read"

            let alone = UserLookups(Func<Task>(fun () -> Task.CompletedTask), time)

            Expect.all
                [ for _ in 1..1000 -> alone.LookAsync() ]
                _.IsCompleted
                "a store that needs no read delays nobody"
        }

let tests = testList "changed users" [ deleted; atOnce; fresh; bounded ]
