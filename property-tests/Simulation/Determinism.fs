/// Takes over the thread pool and the random numbers of this whole process, so that the engine runs unchanged and a
/// seed still replays. The names of .NET's private members may change with a new version of .NET.
module Tansu.PropertyTests.Simulation.Determinism

open System
open System.Collections.Concurrent
open System.Reflection
open System.Threading

let private any =
    BindingFlags.Public
    ||| BindingFlags.NonPublic
    ||| BindingFlags.Static
    ||| BindingFlags.Instance

/// Leaves the pool one thread, and blocks it for ever. Returns the pool's queue, and the method that runs an item.
let private pool =
    lazy
        (if not (ThreadPool.SetMinThreads(1, 1) && ThreadPool.SetMaxThreads(1, 1)) then
             failwith "the thread pool cannot be limited to one thread"

         let blocked = new ManualResetEventSlim()

         ThreadPool.QueueUserWorkItem(fun _ ->
             blocked.Set()
             Thread.Sleep Timeout.Infinite)
         |> ignore

         blocked.Wait()
         Tansu.Engine.Work.OwnThreads.AreOff <- true
         let queue = typeof<ThreadPool>.GetField("s_workQueue", any).GetValue null

         queue.GetType().GetField("workItems", any).GetValue queue :?> ConcurrentQueue<obj>,
         queue.GetType().GetMethod("DispatchWorkItem", any).CreateDelegate<Action<obj, Thread>>())

let private seedSharedRandom (random: Random) =
    Random.Shared.Next() |> ignore
    let generator = Random.Shared.GetType().GetField("t_random", any).GetValue null

    for name in [ "_s0"; "_s1"; "_s2"; "_s3" ] do
        generator.GetType().GetField(name, any).SetValue(generator, uint64 (random.NextInt64()))

/// Begins a run on this thread. Returns a function to call after each step: it gives the step's process all work that
/// the step has queued for the thread pool. So that work is drawn, paused and killed with its process.
let start (random: Random) : Process -> unit =
    let queue, dispatch = pool.Value
    let plain = ExecutionContext.Capture()
    queue.Clear()
    seedSharedRandom random

    let run =
        SendOrPostCallback(fun item ->
            dispatch.Invoke(item, Thread.CurrentThread)
            ExecutionContext.Restore plain)

    fun owner ->
        let mutable item = null

        while queue.TryDequeue &item do
            owner.Post(run, item)

/// Sets properties of C# options in place: F# cannot call an `init` accessor after the constructor.
let set (options: 'Options) (values: (string * obj) list) =
    for name, value in values do
        options.GetType().GetProperty(name, any).SetValue(options, value)

    options
