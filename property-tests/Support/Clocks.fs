/// Clocks whose timers run in real time. For timers that the test fires, see `ManualTime`.
module Tansu.PropertyTests.Clocks

open System
open System.Threading

/// Clock whose date only the test moves. Its stopwatch runs in real time.
type Calendar(start: DateTimeOffset) =
    inherit TimeProvider()
    let mutable utcTicks = start.UtcTicks

    /// Whether each look moves the date by a millisecond, for work that waits for time to pass.
    member val Ticks = false with get, set

    member _.Now
        with get () = DateTimeOffset(Interlocked.Read &utcTicks, TimeSpan.Zero)
        and set (now: DateTimeOffset) = Volatile.Write(&utcTicks, now.UtcTicks)

    member this.NowMs = this.Now.ToUnixTimeMilliseconds()

    member _.Pass(ms: int64) =
        Interlocked.Add(&utcTicks, ms * TimeSpan.TicksPerMillisecond) |> ignore

    override this.GetUtcNow() =
        let step = if this.Ticks then TimeSpan.TicksPerMillisecond else 0L
        DateTimeOffset(Interlocked.Add(&utcTicks, step), TimeSpan.Zero)

/// Clock that runs as the machine's does, and that the test may put forward.
type ShiftedTime(ahead: TimeSpan) =
    inherit TimeProvider()

    /// Time that is added only to the date.
    member val Ahead = ahead with get, set

    /// Time that is added to the date and to the stopwatch.
    member val Passed = TimeSpan.Zero with get, set

    override this.GetUtcNow() =
        DateTimeOffset.UtcNow + this.Ahead + this.Passed

    override this.GetTimestamp() =
        base.GetTimestamp()
        + this.Passed.Ticks * (this.TimestampFrequency / TimeSpan.TicksPerSecond)
