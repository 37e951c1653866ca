/// The assignor of streams groups: complete, balanced and sticky. Tests TaskAssignor.fs and the placement below it.
module Tansu.PropertyTests.Domain.TaskAssignments

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests

/// The tasks of a topology, which the assignor knows by their places.
type Shape = { Tasks: StreamsTask[]; IsStateful: bool[] }

/// Makes the tasks of subtopologies, each with its size and whether it is stateful.
let shapeOf (parts: (int * bool) list) =
    let tasks, isStateful =
        Array.unzip [|
            for place, (size, isStateful) in List.indexed parts do
                for number in 0 .. size - 1 ->
                    ({ Subtopology = string place; Number = number }: StreamsTask), isStateful
        |]

    { Tasks = tasks; IsStateful = isStateful }

let private anyShape (random: Random) (mostParts: int) (mostSize: int) =
    shapeOf (List.init (random.Next(1, mostParts + 1)) (fun _ -> random.Next(1, mostSize + 1), random.Next 3 > 0))

let private assignee (index: int) (active: int[]) (standby: int[]) : TaskAssignee = {
    Process = index
    Active = active
    Ready = standby
    Warming = [||]
    Lagging = [||]
    Stored = [||]
}

let private idle (threads: int list) = [|
    for index, count in List.indexed threads do
        yield! Array.create count (assignee index [||] [||])
|]

/// Runs the assignor, and returns the members with their new targets.
let private sticky (shape: Shape) (standbyCount: int) (members: TaskAssignee[]) =
    (members, TaskAssignor.sticky shape.Tasks shape.IsStateful standbyCount members)
    ||> Array.map2 (fun one target -> assignee one.Process target.Active target.Standby)

/// Whether the bins have their shares, rounded up or down, of each subtopology, of the stateful tasks and of all tasks.
let hasShares (shape: Shape) (bins: (int * int[])[]) =
    let allThreads = Array.sumBy fst bins

    let isEven (keyOf: int -> string option) =
        let counts =
            bins |> Array.map (snd >> Array.choose keyOf >> Array.countBy id >> Map)

        bins
        |> Array.collect (snd >> Array.choose keyOf)
        |> Array.countBy id
        |> Array.forall (fun (key, all) ->
            (bins, counts)
            ||> Array.forall2 (fun (threads, _) own ->
                abs (defaultArg (own.TryFind key) 0 * allThreads - all * threads) < allThreads))

    isEven (fun one -> Some shape.Tasks[one].Subtopology)
    && isEven (fun one -> if shape.IsStateful[one] then Some "" else None)
    && isEven (fun _ -> Some "")

let private byProcess (role: TaskAssignee -> int[]) (members: TaskAssignee[]) = [|
    for _, threads in members |> Array.groupBy _.Process -> threads.Length, Array.collect role threads
|]

let private expectLaws (shape: Shape) (standbyCount: int) (members: TaskAssignee[]) =
    let processes = byProcess (fun one -> Array.append one.Active one.Ready) members

    let copies =
        processes
        |> Array.collect snd
        |> Array.countBy id
        |> Array.sort
        |> Array.map snd

    let wanted =
        shape.IsStateful
        |> Array.map (fun isStateful ->
            if isStateful then
                min (standbyCount + 1) processes.Length
            else
                1)

    Expect.equal
        (Array.sort (members |> Array.collect _.Active))
        [| 0 .. shape.Tasks.Length - 1 |]
        "each is active once"

    Expect.equal copies wanted "copies"
    Expect.all processes (fun (_, held) -> Array.distinct held = held) "once in a process"
    Expect.isTrue (hasShares shape (byProcess _.Active members)) "the active tasks of processes"

    if processes |> Array.forall (fun (threads, _) -> threads = fst processes[0]) then
        let loads = processes |> Array.map (snd >> Array.length)
        Expect.isTrue (hasShares shape (byProcess _.Ready members)) "the standby tasks of processes"
        Expect.isLessThanOrEqual (Array.max loads - Array.min loads) 1 "the tasks of both roles"

    for _, threads in members |> Array.groupBy _.Process do
        Expect.isTrue (hasShares shape [| for one in threads -> 1, one.Active |]) "the active tasks of threads"
        Expect.isTrue (hasShares shape [| for one in threads -> 1, one.Ready |]) "the standby tasks of threads"

let private without (index: int) (members: TaskAssignee[]) = [|
    for one in members do
        if one.Process <> index then
            assignee (if one.Process > index then one.Process - 1 else one.Process) one.Active one.Ready
|]

let private processCount (members: TaskAssignee[]) = (byProcess _.Active members).Length

let private adding (threads: int) (members: TaskAssignee[]) =
    Array.append members (Array.create threads (assignee (processCount members) [||] [||]))

/// Makes members whose last targets are random, and may name a task twice.
let private anyMembers (random: Random) (shape: Shape) (threads: int list) =
    let some () =
        [| 0 .. shape.Tasks.Length - 1 |] |> Array.filter (fun _ -> random.Next 4 = 0)

    idle threads |> Array.map (fun one -> assignee one.Process (some ()) (some ()))

/// All ways to give each of the tasks to one of the processes.
let rec private placements (processes: int) (tasks: int) : int list list =
    if tasks = 0 then
        [ [] ]
    else
        [
            for rest in placements processes (tasks - 1) do
                for index in 0 .. processes - 1 -> index :: rest
        ]

let private binsOf (threads: int list) (tasks: int list) (owners: int list) = [|
    for index, count in List.indexed threads ->
        count,
        [|
            for one, owner in List.zip tasks owners do
                if owner = index then
                    one
        |]
|]

let tests =
    testList "task assignor" [
        Check.property "processes and threads have their shares after any joins and leaves" (fun (seed: int) ->
            let random = Random seed
            let shape, standbyCount, size = anyShape random 5 14, random.Next 3, random.Next 5

            let threads () =
                if size = 0 then random.Next(1, 6) else size

            let step (members: TaskAssignee[]) _ =
                let count = processCount members

                let after =
                    if count > 1 && random.Next 3 = 0 then
                        without (random.Next count) members
                    else
                        adding (threads ()) members
                    |> sticky shape standbyCount

                expectLaws shape standbyCount after
                Expect.equal (sticky shape standbyCount after) after "a second run moves nothing"
                after

            List.fold step [||] [ 1..7 ] |> ignore)

        Check.property "any earlier assignment is balanced by the next one" (fun (seed: int) ->
            let random = Random seed
            let shape, standbyCount = anyShape random 5 14, random.Next 4

            anyMembers random shape (List.init (random.Next(1, 6)) (fun _ -> random.Next(1, 4)))
            |> sticky shape standbyCount
            |> expectLaws shape standbyCount)

        Check.propertyTimes 60 "no balanced assignment moves fewer stateful tasks between processes" (fun (seed: int) ->
            let random = Random seed
            let shape = anyShape random 3 2
            let threads = List.init 3 (fun _ -> random.Next(1, 4))
            let tasks = [ 0 .. shape.Tasks.Length - 1 ]
            let owners = [| for _ in tasks -> random.Next(List.sum threads + 1) |]

            let before =
                idle threads
                |> Array.mapi (fun place one ->
                    assignee one.Process [|
                        for task in tasks do
                            if owners[task] = place then
                                task
                    |] [||])

            let moves (after: (int * int[])[]) =
                Array.zip (byProcess _.Active before) after
                |> Array.collect (fun ((_, had), (_, has)) -> Array.except has had)
                |> Array.sumBy (fun one -> if shape.IsStateful[one] then 1 else 0)

            let fewest =
                placements 3 tasks.Length
                |> List.map (binsOf threads tasks)
                |> List.filter (hasShares shape)
                |> List.map moves
                |> List.min

            Expect.equal (moves (byProcess _.Active (sticky shape 0 before))) fewest "moves")

        Check.propertyTimes
            60
            "unequal processes have their shares of standby tasks whenever that is possible"
            (fun (seed: int) ->
                let random = Random seed
                let shape = shapeOf [ random.Next(1, 4), true; random.Next(1, 4), true ]
                let threads = List.init 3 (fun _ -> random.Next(1, 5))
                let tasks = [ 0 .. shape.Tasks.Length - 1 ]
                let after = sticky shape 1 (anyMembers random shape threads)

                let isPossible (bins: (int * int[])[]) =
                    (bins, byProcess _.Active after)
                    ||> Array.forall2 (fun (_, standby) (_, active) -> Array.except active standby = standby)
                    && hasShares shape bins

                let canBe =
                    placements 3 tasks.Length |> List.exists (binsOf threads tasks >> isPossible)

                Expect.equal (hasShares shape (byProcess _.Ready after)) canBe "shares")

        Check.property
            "after a joint start, the standby tasks of a process are spread over the others"
            (fun (seed: int) ->
                let random = Random seed

                let count, threads, isWhole =
                    random.Next(3, 9), random.Next(1, 4), random.Next 2 = 0

                let standbyCount = if isWhole then 1 else random.Next(1, 3)

                let size () =
                    if isWhole then
                        count * random.Next(1, 6)
                    else
                        random.Next(1, 21)

                let shape =
                    shapeOf (List.init (random.Next(1, 6)) (fun _ -> size (), random.Next 4 > 0))

                let after = sticky shape standbyCount (idle (List.replicate count threads))
                expectLaws shape standbyCount after

                for _, active in byProcess _.Active after do
                    let held =
                        byProcess _.Ready after
                        |> Array.map (snd >> Array.filter (fun one -> Array.contains one active) >> Array.length)

                    let share = (Array.sum held + count - 2) / (count - 1)
                    // Shares that are not whole restrict the choice for the last tasks of each subtopology.
                    Expect.isLessThanOrEqual (Array.max held) (if isWhole then share else share + 2) "at one process")

        Check.property "a restarted process gets the stateful tasks back that it has on its disk" (fun (seed: int) ->
            let random = Random seed
            let count, threads = random.Next(2, 5), random.Next(1, 4)

            let shape =
                shapeOf (List.init (random.Next(1, 4)) (fun _ -> random.Next(1, 14), true))

            let before = sticky shape 0 (idle (List.replicate count threads))
            let had = snd (Array.last (byProcess _.Active before))

            let stored (one: TaskAssignee) =
                if one.Process = count - 1 then
                    { one with TaskAssignee.Stored = had }
                else
                    one

            let after =
                without (count - 1) before
                |> sticky shape 0
                |> adding threads
                |> Array.map stored
                |> sticky shape 0

            // With a share that is not whole, it may now be the one with the lower number.
            let has = snd (Array.last (byProcess _.Active after))
            Expect.isEmpty (Array.except had has) "no other tasks"
            Expect.isGreaterThanOrEqual has.Length (had.Length - 1) "its tasks")

        testCase "a task without an owner goes to the best copy of its state"
        <| fun () ->
            let none = assignee 0 [||] [||]

            let copies: TaskAssignee list = [
                none
                { none with Stored = [| 0 |] }
                { none with Lagging = [| 0 |] }
                { none with Warming = [| 0 |] }
                { none with Ready = [| 0 |] }
            ]

            for worse, better in List.pairwise copies do
                let after = sticky (shapeOf [ 1, true ]) 1 [| worse; { better with Process = 1 } |]
                Expect.equal (after[1].Active, after[0].Ready) ([| 0 |], [| 0 |]) "promoted, with a new standby task"

        testCase "10,000 tasks are balanced with linear memory, also in many subtopologies and processes"
        <| fun () ->
            for parts, threads in [ 10, List.replicate 50 4; 2500, List.init 30 (fun index -> 1 + index % 3) ] do
                let shape = shapeOf (List.init parts (fun place -> 10_000 / parts, place % 2 = 0))
                let before = sticky shape 1 (idle threads) |> adding threads.Head
                let after = ref before

                Expect.isLessThan
                    (Check.allocatedBy (fun () -> after.Value <- sticky shape 1 before))
                    20_000_000L
                    "bytes"

                expectLaws shape 1 after.Value
    ]
