/// The assignor of streams groups: complete, balanced and sticky. Tests TaskAssignor.fs.
module Tansu.PropertyTests.Domain.TaskAssignments

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests

let private taskOf (subtopology: int) (number: int) : StreamsTask = { Subtopology = $"s{subtopology}"; Number = number }

let private stateful = set [ "s0"; "s2" ]

let private anyTasks (random: Random) =
    set [
        for subtopology in 0 .. random.Next 4 do
            for number in 0 .. random.Next 12 -> taskOf subtopology number
    ]

type private Tasks = { Active: Set<StreamsTask>; Standby: Set<StreamsTask> }

type private Member = { ProcessId: int; Previous: Tasks }

let private assignee (processId: int) (active: StreamsTask list) (standby: StreamsTask list) = {
    ProcessId = processId
    Previous = { Active = set active; Standby = set standby }
}

/// Runs the assignor, which knows tasks only by their places.
let private sticky (tasks: Set<StreamsTask>) (standbyCount: int) (members: Member[]) : Tasks[] =
    let all = Set.toArray tasks

    let placesOf (some: Set<StreamsTask>) =
        [| 0 .. all.Length - 1 |]
        |> Array.filter (fun place -> some.Contains all[place])

    let tasksAt (places: int[]) = set (Array.map (Array.get all) places)

    members
    |> Array.map (fun one -> {
        TaskAssignee.Process = one.ProcessId
        TaskAssignee.Previous = {
            StreamsTasks.Active = placesOf one.Previous.Active
            StreamsTasks.Standby = placesOf one.Previous.Standby
        }
    })
    |> TaskAssignor.sticky all (all |> Array.map (fun one -> stateful.Contains one.Subtopology)) standbyCount
    |> Array.map (fun target -> { Active = tasksAt target.Active; Standby = tasksAt target.Standby })

/// Makes members whose last targets are random, and may name tasks twice or that do not exist.
let private anyMembers (random: Random) =
    let some () =
        List.init (random.Next 15) (fun _ -> taskOf (random.Next 5) (random.Next 14))

    Array.init (random.Next(1, 10)) (fun _ -> assignee (random.Next 4) (some ()) (some ()))

let private withTargets (members: Member[]) (targets: Tasks[]) =
    (members, targets)
    ||> Array.map2 (fun one target -> { one with Previous = target })

let tests =
    testList "task assignor" [
        Check.property "every task is active once, and the counts differ by at most one" (fun (seed: int) ->
            let random = Random seed
            let tasks = anyTasks random
            let targets = sticky tasks 1 (anyMembers random)

            let given =
                targets |> Seq.collect (fun target -> target.Active) |> Seq.sort |> List.ofSeq

            Expect.equal given (Set.toList tasks) "each once"
            let counts = targets |> Array.map (fun target -> target.Active.Count)
            Expect.isLessThanOrEqual (Array.max counts - Array.min counts) 1 "even")

        Check.property "stateful tasks get their standby tasks, each in another process" (fun (seed: int) ->
            let random = Random seed
            let tasks, members, wanted = anyTasks random, anyMembers random, random.Next 4
            let targets = sticky tasks wanted members
            let processCount = (members |> Array.distinctBy (fun one -> one.ProcessId)).Length

            for one in tasks do
                let processes = [
                    for holder, target in Array.zip members targets do
                        for role in [ target.Active; target.Standby ] do
                            if role.Contains one then
                                holder.ProcessId
                ]

                let expected =
                    if stateful.Contains one.Subtopology then
                        min (wanted + 1) processCount
                    else
                        1

                Expect.equal processes.Length expected "copies"
                Expect.equal (List.distinct processes) processes "once in a process")

        Check.property "only the active tasks move that a newcomer gets, or that a leaver had" (fun (seed: int) ->
            let random = Random seed
            let assign = sticky (anyTasks random) 1
            let first = anyMembers random
            let members = withTargets first (assign first)

            for one, target in Seq.zip members (assign members) do
                Expect.equal target.Active one.Previous.Active "a second run moves nothing"

            for one, target in Seq.zip members (assign (Array.append members [| assignee 9 [] [] |])) do
                Expect.isEmpty (target.Active - one.Previous.Active) "an old member gets nothing new"

            for one, target in Seq.zip members[1..] (assign members[1..]) do
                Expect.isEmpty (one.Previous.Active - target.Active) "a member that stays loses nothing")

        testCase "a task without an owner goes to the member that has its standby task"
        <| fun () ->
            let orphan = taskOf 0 0
            let members = [| assignee 0 [] []; assignee 1 [] [ orphan ] |]
            let targets = sticky (set [ orphan ]) 1 members
            Expect.equal targets[1].Active (set [ orphan ]) "promoted"
            Expect.equal targets[0].Standby (set [ orphan ]) "the new standby task"

        testCase "new standby tasks go to the least loaded members"
        <| fun () ->
            let members = Array.init 3 (fun place -> assignee place [] [])
            let targets = sticky (set (List.init 6 (taskOf 0))) 1 members
            Expect.allEqual (targets |> Array.map _.Standby.Count) 2 "even"

        testCase "evenly spread standby tasks stay where they are"
        <| fun () ->
            for shift in [ 1; 2 ] do
                let members =
                    Array.init 3 (fun place -> assignee place [ taskOf 0 place ] [ taskOf 0 ((place + shift) % 3) ])

                Expect.equal (sticky (set (List.init 3 (taskOf 0))) 1 members) (Array.map _.Previous members) "the same"
    ]
