// Virtual time of the simulation: many processes run on one thread, in an order that depends only on the seed.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks

/// Raised if the run cannot continue: nothing is left to run, it never ends, or something has left the scheduler's
/// thread.
exception StuckException of reason: string with
    override this.Message = this.reason

/// Callback to run for a process.
[<Struct; NoComparison; NoEquality>]
type internal Work = { Owner: Process; Callback: SendOrPostCallback; State: obj }

/// Simulated process: the context on which its asynchronous code continues, with clocks of its own. It can be paused
/// and killed.
and [<Sealed; AllowNullLiteral>] Process internal (scheduler: Scheduler, name: string, clockSkew: TimeSpan) as this =
    inherit SynchronizationContext()

    let time = ProcessTime(scheduler, this, clockSkew)

    member _.Name = name

    /// Clocks and timers of the process.
    member _.Time: TimeProvider = time

    /// False for a process whose code continues as in the program: where it is completed, or on the thread pool.
    member val HasContext = true with get, set

    /// True after the process was killed. None of its code runs again.
    member val IsDead = false with get, set

    /// True while the process is paused. Its callbacks then wait in `Held`.
    member val internal IsPaused = false with get, set

    member val internal Held = List<Work>()

    /// Number of the newest pause.
    member val internal Pauses = 0 with get, set

    /// Time since which the process is suspended. None if it is not, or if its clocks go on.
    member val internal SuspendedSince: int64 voption = ValueNone with get, set

    /// True while the whole machine is paused, so that its kernel does not respond either.
    member this.IsSuspended: bool =
        this.IsPaused && this.SuspendedSince.IsSome && not this.IsDead

    /// Ticks by which the monotonic clock is behind: it stands still while a machine is suspended.
    member val internal SuspendedTicks = 0L with get, set

    /// Whether a suspension stops the wall clock and the timers too, as that of a virtual machine does.
    member val Freezes = false with get, set

    /// The time that the timers of the process follow.
    member internal this.TimerTicks: int64 =
        (scheduler.NowTicks: int64) - (if this.Freezes then this.SuspendedTicks else 0L)

    /// Ticks by which the wall clock is behind after a freeze, and the time at which it is set.
    member val internal WallLag = struct (0L, 0L) with get, set

    /// Sets the wall clock ahead until this time.
    member this.LeadWallClock(lead: TimeSpan, until: TimeSpan) =
        this.WallLag <- struct (-lead.Ticks, until.Ticks)

    member internal this.WallLagTicks: int64 =
        let struct (lagTicks, untilTicks) = this.WallLag

        if (scheduler.NowTicks: int64) < untilTicks then
            lagTicks
        else
            0L

    override this.Post(callback, state) =
        scheduler.Enqueue { Owner = this; Callback = callback; State = state }

    override _.Send(callback, state) = callback.Invoke state
    override this.CreateCopy() = this

/// Clocks and timers of one process in virtual time.
and [<Sealed>] internal ProcessTime(scheduler: Scheduler, owner: Process, skew: TimeSpan) =
    inherit TimeProvider()

    override _.GetUtcNow() =
        DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero).AddTicks(scheduler.NowTicks - owner.WallLagTicks)
        + skew

    override _.GetTimestamp() =
        scheduler.NowTicks - owner.SuspendedTicks

    override _.TimestampFrequency = TimeSpan.TicksPerSecond

    override _.CreateTimer(callback, state, dueTime, period) =
        let timer = new VirtualTimer(scheduler, owner, callback, state)
        (timer :> ITimer).Change(dueTime, period) |> ignore
        timer

and [<Sealed>] internal VirtualTimer(scheduler: Scheduler, owner: Process, callback: TimerCallback, state: obj) =
    let mutable version = 0
    let mutable period = Timeout.InfiniteTimeSpan
    let mutable dueTicks = 0L

    member _.Owner = owner
    member _.Version = version

    member this.Fire firedVersion =
        if firedVersion = version && owner.TimerTicks < dueTicks then
            scheduler.Schedule(this, TimeSpan.FromTicks(dueTicks - owner.TimerTicks))
        elif firedVersion = version then
            if period <> Timeout.InfiniteTimeSpan then
                dueTicks <- owner.TimerTicks + period.Ticks
                scheduler.Schedule(this, period)

            callback.Invoke state

    interface ITimer with
        member this.Change(dueTime, every) =
            version <- version + 1
            period <- every

            if dueTime <> Timeout.InfiniteTimeSpan then
                dueTicks <- owner.TimerTicks + dueTime.Ticks
                scheduler.Schedule(this, dueTime)

            true

        member _.Dispose() = version <- version + 1

        member _.DisposeAsync() =
            version <- version + 1
            ValueTask.CompletedTask

/// Runs many processes on the calling thread in virtual time. The seed decides what runs next. If nothing can run,
/// time jumps to the next timer. The same seed gives the same run.
and [<Sealed>] Scheduler(random: Random, maxSteps: int) =
    let thread = Environment.CurrentManagedThreadId
    let ready = List<Work>()
    let timers = PriorityQueue<struct (VirtualTimer * int), struct (int64 * int64)>()
    let mutable nowTicks = 0L
    let mutable timerCount = 0L
    let mutable steps = 0
    let mutable escaped: string = null

    /// Returns whether the caller is on the scheduler's thread. A call from another thread is only noted, and ends
    /// the run at its next step. An exception on that thread would end the whole program.
    let isOnThread () =
        let isHere = Environment.CurrentManagedThreadId = thread

        if not isHere then
            Volatile.Write(&escaped, Environment.StackTrace)

        isHere

    let checkEscape () =
        match Volatile.Read &escaped with
        | null -> ()
        | stack -> raise (StuckException $"something left the simulation's thread and came back from\n{stack}")

    /// Runs after every callback, with the process of the callback.
    member val AfterStep: Process -> unit = ignore with get, set

    /// Virtual time since the start.
    member _.NowTicks = nowTicks
    member _.Now = TimeSpan.FromTicks nowTicks

    /// Number of callbacks that have run.
    member _.Steps = steps

    member _.Random = random

    member this.NewProcess(name, clockSkew) = Process(this, name, clockSkew)

    member internal _.Enqueue(work: Work) =
        if not (isOnThread ()) || work.Owner.IsDead then ()
        elif work.Owner.IsPaused then work.Owner.Held.Add work
        else ready.Add work

    member internal _.Schedule(timer: VirtualTimer, dueTime: TimeSpan) =
        if isOnThread () then
            timerCount <- timerCount + 1L
            timers.Enqueue(struct (timer, timer.Version), struct (nowTicks + max 0L dueTime.Ticks, timerCount))

    /// Runs an action for a process after this time.
    member this.After(owner: Process, delay: TimeSpan, action: unit -> unit) =
        let timer = new VirtualTimer(this, owner, (fun _ -> action ()), null)
        this.Schedule(timer, delay)

    /// Starts an asynchronous function in a process. The returned task completes with it and can be awaited in any
    /// process.
    member _.Spawn(owner: Process, body: unit -> Task<'Result>) : Task<'Result> =
        let ended = TaskCompletionSource<'Result>()

        let start () =
            task {
                try
                    let! result = body ()
                    ended.SetResult result
                with failure ->
                    ended.SetException failure
            }

        owner.Post((fun _ -> start () |> ignore), null)
        ended.Task

    member private _.Withdraw(owner: Process) =
        let its = ready.FindAll(fun work -> obj.ReferenceEquals(work.Owner, owner))
        ready.RemoveAll(fun work -> obj.ReferenceEquals(work.Owner, owner)) |> ignore
        its

    /// Kills a process at once. None of its callbacks run any more.
    member this.Kill(owner: Process) =
        owner.IsDead <- true
        owner.Held.Clear()
        this.Withdraw owner |> ignore

    /// Pauses a process for this time. With `isSuspended` its monotonic clock stands still meanwhile.
    member this.Pause(owner: Process, span: TimeSpan, isSuspended: bool) =
        if not owner.IsPaused && not owner.IsDead then
            owner.IsPaused <- true
            owner.Held.AddRange(this.Withdraw owner)
            owner.SuspendedSince <- if isSuspended then ValueSome nowTicks else ValueNone
            owner.Pauses <- owner.Pauses + 1
            let pause = owner.Pauses
            let clock = this.NewProcess("pause", TimeSpan.Zero)

            this.After(
                clock,
                span,
                fun () ->
                    // The process may have been resumed before, and may be in another pause now.
                    if owner.Pauses = pause then
                        this.Resume owner
            )

    /// Whether a suspension stops the wall clock too, which is then set ten seconds after the process resumes.
    member val FreezesWallClock = false with get, set

    member this.Resume(owner: Process) =
        if owner.IsPaused then
            owner.IsPaused <- false

            match owner.SuspendedSince with
            | ValueSome since ->
                owner.SuspendedTicks <- owner.SuspendedTicks + nowTicks - since

                if this.FreezesWallClock || owner.Freezes then
                    let struct (lagTicks, untilTicks) = owner.WallLag
                    let earlierTicks = if since < untilTicks then lagTicks else 0L
                    owner.WallLag <- struct (earlierTicks + nowTicks - since, nowTicks + 10L * TimeSpan.TicksPerSecond)
            | ValueNone -> ()

            if not owner.IsDead then
                ready.AddRange owner.Held

            owner.Held.Clear()

    /// Advances the time to the next timer, and queues all timers that are due then.
    member private this.Advance() =
        let mutable due = Int64.MaxValue
        let mutable searching = true

        while searching do
            match timers.TryPeek() with
            | true, struct (timer, version), struct (time, _) when time = due || due = Int64.MaxValue ->
                timers.Dequeue() |> ignore

                if timer.Version = version && not timer.Owner.IsDead then
                    due <- time
                    nowTicks <- max nowTicks time

                    this.Enqueue {
                        Owner = timer.Owner
                        Callback = SendOrPostCallback(fun _ -> timer.Fire version)
                        State = null
                    }
            | true, _, _ -> searching <- false
            | _ ->
                searching <- false

                if due = Int64.MaxValue then
                    // Wait a moment: a callback may be on its way back from the thread pool, which is the better
                    // error to report.
                    Thread.Sleep 50
                    checkEscape ()
                    raise (StuckException $"deadlock: nothing can run and no timer is set, {this.Now} in")

    member private this.Step() =
        checkEscape ()

        if ready.Count = 0 then
            this.Advance()
        else
            steps <- steps + 1

            if steps > maxSteps then
                raise (StuckException $"livelock: no end after {maxSteps} steps, {this.Now} in")

            let index = random.Next ready.Count
            let work = ready[index]
            ready[index] <- ready[ready.Count - 1]
            ready.RemoveAt(ready.Count - 1)
            SynchronizationContext.SetSynchronizationContext(if work.Owner.HasContext then work.Owner else null)
            work.Callback.Invoke work.State
            this.AfterStep work.Owner

    /// Runs all processes until this function has ended.
    member this.Run(main: Process, body: unit -> Task<'Result>) : 'Result =
        let outer = SynchronizationContext.Current

        try
            let ended = this.Spawn(main, body)

            while not ended.IsCompleted do
                this.Step()

            ended.GetAwaiter().GetResult()
        finally
            SynchronizationContext.SetSynchronizationContext outer
