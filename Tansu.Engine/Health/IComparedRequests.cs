namespace Tansu.Engine.Health;

/// <summary>A kind of request to a store, which <see cref="StoreComparison"/> compares between brokers.</summary>
internal interface IComparedRequests
{
    /// <summary>Names the requests for the operator.</summary>
    string Name { get; }

    /// <summary>The time that a probe may take beyond the usual limit.</summary>
    TimeSpan Slack => TimeSpan.Zero;

    /// <summary>The time until the requests are in doubt, or zero if they are; null if none waits.</summary>
    TimeSpan? UntilDoubt();

    /// <summary>Ends the doubt, since other brokers are no quicker.</summary>
    void Accept();

    /// <summary>Sends a probe of this kind. False if the store has not answered it.</summary>
    Task<bool> ProbeAsync(CancellationToken stopping);
}
