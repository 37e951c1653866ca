/// Whole instances that join, leave and restart, with warm-ups that take time. Tests TaskTargets.fs with the assignor.
module Tansu.PropertyTests.Domain.TaskHistories

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.StreamsGiven

/// An application whose instances are named by letters. A copy catches up when `Restore` is called.
type private Instances(parts: (int * bool) list, standbyCount: int, warmupCount: int) =
    let shape = TaskAssignments.shapeOf parts

    let application = {
        app with
            Brings =
                topologyOf [
                    for place, (_, isStateful) in List.indexed parts ->
                        {
                            reading (string place) [ $"t{place}" ] with
                                Changelogs =
                                    if isStateful then
                                        [| internalTopic $"log{place}" 0 |]
                                    else
                                        [||]
                        }
                ]
            Finds = [
                for place, (size, isStateful) in List.indexed parts do
                    ConsumerGiven.found $"t{place}" (2 * place + 1) size

                    if isStateful then
                        ConsumerGiven.found $"log{place}" (2 * place + 2) size
            ]
            Standbys = standbyCount
            Warmups = warmupCount
            DelayMs = 1
            IntervalMs = 100
    }

    let placeOf (one: StreamsTask) = Array.IndexOf(shape.Tasks, one)

    let withState =
        HashSet(Seq.indexed parts |> Seq.filter (snd >> snd) |> Seq.map (fst >> string))

    let restored = HashSet<char * StreamsTask>()
    let runners = Dictionary<StreamsTask, char>()
    let mutable world = nothing
    let mutable coldStarts = 0
    let mutable peak = 0

    let send (sender: App) (disk: Set<StreamsTask>) (memberId: string) =
        let before = assigned memberId world
        let copies = before.Standby + before.Warmup

        let offsetOf one =
            if restored.Contains((memberId[0], one)) then 1000L else 0L

        world <-
            sends
                {
                    request sender memberId world with
                        Offsets = Map [ for one in copies + disk -> one, offsetOf one ]
                        EndOffsets = Map [ for one in copies -> one, 1000L ]
                }
                world

        replyOf world |> ignore

        for one in (assigned memberId world).Active do
            let isMoved = runners.GetValueOrDefault(one, memberId[0]) <> memberId[0]

            if isMoved && shape.IsStateful[placeOf one] then
                Expect.isTrue (restored.Contains((memberId[0], one))) "a running task moves only to its state"

            runners[one] <- memberId[0]

            if restored.Add((memberId[0], one)) && shape.IsStateful[placeOf one] then
                coldStarts <- coldStarts + 1

        let isOwnState (KeyValue(one: StreamsTask, name)) =
            name = memberId[0] && withState.Contains one.Subtopology

        peak <- max peak (runners |> Seq.filter isOwnState |> Seq.length)

    let threadsOf (name: char) =
        memberIds world |> List.filter (fun id -> id[0] = name)

    /// The number of stateful tasks that have started without their state.
    member _.ColdStarts = coldStarts

    /// The most stateful tasks that one instance has run at a time.
    member _.Peak = peak

    member _.Names = memberIds world |> List.map (fun id -> id[0]) |> List.distinct

    member _.Active(name: char) =
        threadsOf name
        |> List.map (fun id -> (assigned id world).Active)
        |> Set.unionMany

    member _.Join(name: char, threads: int, disk: Set<StreamsTask>) =
        for thread in 1..threads do
            send application disk $"{name}{thread}"

    member _.Leave(name: char) =
        List.iter (send (leaving application) Set.empty) (threadsOf name)
        restored.RemoveWhere(fun (holder, _) -> holder = name) |> ignore

        for one in shape.Tasks do
            if runners.GetValueOrDefault one = name then
                runners.Remove one |> ignore

    /// Lets all members finish what needs no restoring.
    member _.Beat() =
        for _ in 1..4 do
            world <- later 100L world
            List.iter (send application Set.empty) (memberIds world)

    member _.Restore() =
        for id in memberIds world do
            for one in (assigned id world).Standby + (assigned id world).Warmup do
                restored.Add((id[0], one)) |> ignore

    /// Ends all warm-ups, and checks the shares.
    member this.Settle() =
        let mutable rounds = 0
        this.Beat()

        while memberIds world |> List.exists (fun id -> not (target id world).Warmup.IsEmpty) do
            rounds <- rounds + 1
            Expect.isLessThanOrEqual (rounds * warmupCount) (shape.Tasks.Length + warmupCount) "no warm-up is in vain"
            this.Restore()
            this.Beat()

        ConsumerGiven.inState "Stable" world |> ignore

        let bins = [|
            for name in this.Names -> (threadsOf name).Length, this.Active name |> Seq.map placeOf |> Seq.toArray
        |]

        Expect.equal (bins |> Array.sumBy (snd >> Array.length)) shape.Tasks.Length "every task runs"
        Expect.isTrue (TaskAssignments.hasShares shape bins) "shares"

let tests =
    testList "streams instances" [
        Check.propertyTimes
            12
            "instances get their shares in any history, and a running task moves only when warm"
            (fun (seed: int) ->
                let random = Random seed

                let parts =
                    List.init (random.Next(1, 4)) (fun _ -> random.Next(1, 7), random.Next 3 > 0)

                let instances = Instances(parts, random.Next 2, random.Next(1, 4))

                for name in 'a' .. 'f' do
                    if instances.Names.Length > 1 && random.Next 3 = 0 then
                        instances.Leave instances.Names[random.Next instances.Names.Length]
                    else
                        instances.Join(name, random.Next(1, 3), Set.empty)

                    instances.Beat()

                    if random.Next 2 = 0 then
                        instances.Restore()

                instances.Settle())

        testCase "instances that started together share the tasks of a lost one, with few cold starts"
        <| fun () ->
            // The limits are the means of 0.9.0.
            for parts, names, threads, mostCold, mostPeak in
                [
                    [ 12, true ], "abcd", 3, 0.0, 4.5
                    [ 24, false; 24, true ], "abcd", 2, 2.0, 11.2
                    [ 12, true; 12, true; 12, true ], "abcd", 4, 3.9, 12.0
                    [ 48, true ], "abcdef", 2, 5.4, 10.0
                ] do
                let lose (warmupCount: int) (lost: char) =
                    let instances = Instances(parts, 1, warmupCount)

                    for name in names do
                        instances.Join(name, threads, Set.empty)

                    instances.Settle()
                    instances.Restore()
                    instances.Beat()
                    let before = instances.ColdStarts
                    instances.Leave lost
                    instances.Settle()
                    float (instances.ColdStarts - before), float instances.Peak

                Expect.isLessThanOrEqual (Seq.averageBy (lose 0 >> fst) names) mostCold $"cold starts of %A{parts}"
                Expect.isLessThanOrEqual (Seq.averageBy (lose 2 >> snd) names) mostPeak $"the peak of %A{parts}"

        testCase "each restarted instance gets its tasks back, although they warm up two at a time"
        <| fun () ->
            let instances = Instances([ 6, true; 6, true ], 0, 2)

            for name in "abc" do
                instances.Join(name, 2, Set.empty)
                instances.Settle()

            for name in "abc" do
                let had = instances.Active name
                instances.Leave name
                instances.Settle()
                instances.Join(name, 2, had)
                instances.Settle()
                Expect.equal (instances.Active name) had "its tasks"
    ]
