using System.Diagnostics.CodeAnalysis;

namespace Tansu.Broker.Requests;

/// <summary>
/// The APIs that the broker serves. ApiVersions answers from this table, so it names exactly the APIs that have
/// handlers.
/// </summary>
internal sealed class ApiTable
{
    private readonly Handler?[] _byKey;

    /// <summary>Creates a table.</summary>
    /// <exception cref="ArgumentException">Two handlers serve one API.</exception>
    public ApiTable(IEnumerable<Handler> handlers)
    {
        All = [.. handlers.OrderBy(handler => handler.ApiKey)];
        _byKey = new Handler?[All.Count == 0 ? 0 : All[^1].ApiKey + 1];
        foreach (var handler in All)
        {
            if (_byKey[handler.ApiKey] is not null)
            {
                throw new ArgumentException($"two handlers serve {handler.Name}", nameof(handlers));
            }

            _byKey[handler.ApiKey] = handler;
        }
    }

    /// <summary>The handlers in the order of their API keys.</summary>
    public IReadOnlyList<Handler> All { get; }

    /// <summary>The memory budget for the objects of requests; null for no limit.</summary>
    public MessageBudget? Messages { get; init; }

    /// <summary>
    /// Completes once the known permissions are new enough to judge by; null if they always are. Pipelined APIs do this
    /// themselves, since nothing may delay their start.
    /// </summary>
    public Func<Task>? RenewPermissions { get; init; }

    /// <summary>Finds the handler of an API; false if the API is not served.</summary>
    public bool TryFind(short apiKey, [NotNullWhen(true)] out Handler? handler)
    {
        handler = (uint)apiKey < (uint)_byKey.Length ? _byKey[apiKey] : null;
        return handler is not null;
    }
}
