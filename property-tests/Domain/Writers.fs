/// Forwarding and fencing: a session between a broker and a writer, with late messages, lost links and other writers.
module Tansu.PropertyTests.Domain.Writers

open System
open System.Collections.Generic
open Expecto
open FsCheck
open Tansu.Domain.Writers
open Tansu.PropertyTests

let private idOf (number: int) =
    Guid(number, 0s, 0s, Array.zeroCreate 8)

let private self, writer, other = idOf 1, idOf 2, idOf 3
let private begun = Sessions.start writer 1L

type private Step =
    | Send
    | WriterAppends
    | WriterStops
    | Deliver
    | Read
    | ReadSnapshot
    | OtherAppends
    | LoseWriter

type private Message =
    | Committed of entryNumber: int64 * commands: int list
    | Returned of command: int

/// A log, its writer, and a broker with one session. A lost writer goes on appending, as a suspended one does.
type private World() =
    let log = ResizeArray [ writer, [] ]
    let atWriter, toBroker = ResizeArray<int>(), Queue<Message>()
    let unanswered, takenBack = SortedDictionary<int, int64>(), ResizeArray<int>()
    let mutable session, known, sent, failed = begun, 1, 0, 0
    let mutable isLost, isStopped, isSettled = false, false, false

    let readUpTo entryNumber =
        while known < entryNumber do
            known <- known + 1
            session <- Sessions.onEntry known (Nullable(fst log[known - 1])) session

    let writerAppends () =
        let lastOfOthers = log.FindLastIndex(fun (author, _) -> author <> writer) + 1

        if isStopped || not (Sessions.mayAppend session.Start lastOfOthers) then
            Seq.iter (Returned >> toBroker.Enqueue) atWriter
            atWriter.Clear()

        log.Add(writer, List.ofSeq atWriter)
        toBroker.Enqueue(Committed(log.Count, List.ofSeq atWriter))
        atWriter.Clear()

    let deliver message =
        match message with
        | Committed(entryNumber, commands) ->
            for command in commands do
                unanswered.Remove command |> ignore
                session <- Sessions.onOutcome 10 false session

            session <- Sessions.onReport entryNumber session
            readUpTo (int entryNumber)
        | Returned command ->
            unanswered.Remove command |> ignore
            takenBack.Add command
            session <- Sessions.onReturned session

    let rec act () =
        match Sessions.next isLost (Seq.tryHead unanswered.Values |> Option.defaultValue 0L) session with
        | SessionStep.GoOn -> ()
        | SessionStep.Fence ->
            log.Add(self, [])
            readUpTo log.Count
            act ()
        | _ ->
            isSettled <- true

            for KeyValue(command, knownThen) in unanswered do
                if Sessions.isUncommitted knownThen session then
                    takenBack.Add command
                else
                    failed <- failed + 1

    member _.IsWaiting = not isSettled && unanswered.Count > 0
    member _.Failed = failed
    member _.TakenBack = Set takenBack
    member _.Stored = Set(Seq.collect snd log)

    member _.Run step =
        match step with
        | WriterAppends -> writerAppends ()
        | WriterStops -> isStopped <- true
        | OtherAppends -> log.Add(other, [])
        | _ when isSettled -> ()
        | Send when Sessions.isOpenFor writer (not isLost) session ->
            sent <- sent + 1
            atWriter.Add sent
            unanswered[sent] <- known
            session <- Sessions.onSent 10 session
        | Deliver when not isLost && toBroker.Count > 0 -> deliver (toBroker.Dequeue())
        | Read -> readUpTo (min log.Count (known + 1))
        | ReadSnapshot when known < log.Count ->
            known <- log.Count
            session <- Sessions.onEntry known (Nullable()) session
        | LoseWriter -> isLost <- true
        | _ -> ()

        if not isSettled then
            act ()

/// Runs random steps. Those that end a session are rare.
let private after (seed: int) (rare: Step list) =
    let random, world = Random seed, World()
    let usual = [ Send; Send; WriterAppends; Deliver; Read ]

    for _ in 1 .. random.Next 60 do
        let steps = if random.Next 12 = 0 then rare else usual
        world.Run steps[random.Next steps.Length]

    world

let private troubles = [ WriterStops; OtherAppends; ReadSnapshot; LoseWriter ]

let tests =
    testList "writers" [
        Check.propertyTimes 3000 "a command that is taken back is in no entry, now or later"
        <| fun (DoNotSize(seed: int)) ->
            let world = after seed troubles
            world.Run WriterAppends
            Expect.isEmpty (Set.intersect world.TakenBack world.Stored) "commands that would be stored twice"

        Check.propertyTimes 1000 "no command waits for a lost writer"
        <| fun (DoNotSize(seed: int)) ->
            let world = after seed troubles
            world.Run LoseWriter
            Expect.isFalse world.IsWaiting "after the loss"

        Check.propertyTimes 1000 "no command fails while the writer can be heard"
        <| fun (DoNotSize(seed: int)) ->
            Expect.equal (after seed [ WriterStops; OtherAppends ]).Failed 0 "commands of unknown outcome"

        test "commands overtake none that are with a writer, and stay within the window" {
            let busy = Sessions.onSent 10 begun
            let route (target: Guid) = Sessions.route (Nullable target) true
            Expect.equal (Sessions.route (Nullable()) true begun) Route.Append "no writer, and no command under way"
            Expect.equal (route other begun) Route.Forward "a new writer, and no command under way"
            Expect.equal (route writer busy) Route.Forward "behind the others, in one session"

            for case, found in
                [
                    "no writer", Sessions.route (Nullable()) true busy
                    "a closed link", Sessions.route (Nullable writer) false busy
                    "a new writer", route other busy
                    "a fence", route writer (Sessions.onEntry 2L (Nullable other) busy)
                    "a returned command", route writer (Sessions.onReturned busy)
                    "many commands", route writer { busy with Unanswered = Sessions.WindowCommands }
                    "many bytes", route writer { busy with MessageBytes = Sessions.WindowBytes }
                ] do
                Expect.equal found Route.Wait case
        }

        test "a broker takes over when the writer has returned all its commands" {
            let oneLeft =
                begun |> Sessions.onSent 10 |> Sessions.onSent 10 |> Sessions.onReturned

            Expect.equal (Sessions.next false 1L oneLeft) SessionStep.GoOn "one is still with the writer"
            Expect.equal (Sessions.next false 1L (Sessions.onReturned oneLeft)) SessionStep.TakeOver "all are back"
        }

        Check.property "all brokers choose the same writer for a log, in whatever order they have met"
        <| fun (brokers: Guid array) (place: uint16) ->
            let all = Array.append brokers [| self |]
            Sessions.writerAt (int place) all = Sessions.writerAt (int place) (Array.rev all)
    ]
