/// Gives an S3 server the habits of a healthy real one: a few requests fail, and deletions take time.
module Tansu.PropertyTests.Stores.EverydayFaults

open System
open System.Text
open System.Threading
open System.Threading.Tasks
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.LoopbackHttp

type Habits = {
    /// Share of the requests that fail, from 0 to 1.
    errorShare: float
    /// Time that a deletion of many objects takes for each of them.
    deletionPace: TimeSpan
}

let perfect = { errorShare = 0.0; deletionPace = TimeSpan.Zero }

/// As Amazon S3 on an ordinary day.
let everyday = { errorShare = 0.005; deletionPace = TimeSpan.FromMilliseconds 1.2 }

let error status code =
    let body =
        $"<?xml version=\"1.0\"?><Error><Code>{code}</Code><Message>as the test wants it</Message></Error>"

    Reply(status, [ "Content-Type", "application/xml" ], Encoding.UTF8.GetBytes body)

/// Each failure, and whether the request takes effect before it.
let private failures = [|
    error 503 "SlowDown", false
    error 503 "SlowDown", false
    error 500 "InternalError", false
    error 500 "InternalError", true
    Close, false
    Close, true
|]

let private deletedKeys (request: HttpRequest) =
    if request.method = "POST" && request.target.Contains "?delete" then
        MemoryExtensions.Count(ReadOnlySpan request.body, ReadOnlySpan "<Key>"B)
    else
        0

/// Each server of a run has other failures, so that they do not always hit the same step of a start.
let private servers = ref 0

/// Adds the habits to a server's responses. The run's seed decides which requests fail.
let inFrontOf (habits: Habits) (answer: HttpRequest -> Task<HttpReply>) : HttpRequest -> Task<HttpReply> =
    let random = Random(int Check.seed + Interlocked.Increment &servers.contents)

    let draw () =
        if random.NextDouble() < habits.errorShare then
            Some failures[random.Next failures.Length]
        else
            None

    let serve request =
        task {
            do! Task.Delay(habits.deletionPace * float (deletedKeys request))
            return! answer request
        }

    fun request ->
        task {
            match lock random draw with
            | None -> return! serve request
            | Some(failure, false) -> return failure
            | Some(failure, true) ->
                let! _ = serve request
                return failure
        }
