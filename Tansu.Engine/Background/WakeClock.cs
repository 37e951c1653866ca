using Microsoft.FSharp.Core;
using Tansu.Domain;

namespace Tansu.Engine.Background;

/// <summary>
/// Keeps this broker's <see cref="Uptime"/>. Every use reads the clocks, so no work that follows a suspension can miss
/// it. Safe to use from any thread.
/// </summary>
/// <param name="options">The clocks.</param>
/// <param name="isOn">False if tests move the clock, so that nothing is held back.</param>
internal sealed class WakeClock(CommonOptions options, bool isOn)
{
    private readonly Lock _lock = new();
    private Uptime _uptime = UptimeModule.start(
        options.TimeProvider.GetElapsedTime(0), options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds());

    /// <summary>The time for which a new copy had been in service at this broker's start.</summary>
    public TimeSpan ServedBefore { get; set; } = UptimeModule.Grace;

    /// <summary>The guard of all work that destroys.</summary>
    public DutyGuard Guard => isOn ? UptimeModule.guard(ServedBefore, Read()) : default;

    /// <inheritdoc cref="UptimeModule.wokeAtMs"/>
    public FSharpValueOption<long> WokeAtMs => isOn ? UptimeModule.wokeAtMs(Read()) : default;

    /// <summary>Reads the clocks. <see cref="CalendarWatch"/> does so every second.</summary>
    public Uptime Read()
    {
        lock (_lock)
        {
            var wallClockMs = options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
            var storeMs = options.StoreClock?.StoreTime?.ToUnixTimeMilliseconds() ?? wallClockMs;
            _uptime = UptimeModule.read(options.TimeProvider.GetElapsedTime(0), wallClockMs, storeMs, _uptime);
            return _uptime;
        }
    }
}
