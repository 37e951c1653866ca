using System.Data;
using System.Text.RegularExpressions;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>Asks the server to end a session 35 s after its connection has died silently.</summary>
/// <remarks>
/// Such sessions count against the connection limit: for two hours by default, and for minutes with the presets of
/// managed services. Startup parameters would not do, because poolers reject them.
/// </remarks>
/// <param name="options">The server options in the URL or in PGOPTIONS, whose settings take precedence.</param>
internal sealed partial class PostgresKeepalives(string? options)
{
    private const string UserTimeout = "tcp_user_timeout";

    /// <summary>Keepalives pause while a response is unacknowledged, so that case needs the user timeout.</summary>
    private static readonly (string Name, int Value)[] Wanted =
    [
        ("tcp_keepalives_idle", 20), ("tcp_keepalives_interval", 5), ("tcp_keepalives_count", 3), (UserTimeout, 35_000),
    ];

    private readonly string _where = WhereFor(options ?? "");

    /// <summary>Runs a new connection's first query, which makes the settings without another round trip.</summary>
    /// <param name="connection">The connection.</param>
    /// <param name="isShared">Whether the session serves other clients too. A strict pooler forbids settings.</param>
    /// <param name="query">Runs a query that ends with the given WHERE clause.</param>
    public async Task<T> ApplyAsync<T>(NpgsqlConnection connection, bool isShared, Func<string, Task<T>> query)
    {
        try
        {
            return await query(isShared ? "" : _where).ConfigureAwait(false);
        }
        catch (PostgresException) when (!isShared && connection.FullState == ConnectionState.Open)
        {
            // The server may withhold the function or the settings.
            return await query("").ConfigureAwait(false);
        }
    }

    private static string WhereFor(string options)
    {
        var given = TcpOption().Matches(options)
            .Select(static option => option.Groups[1].Value.Replace('-', '_'))
            .ToHashSet(StringComparer.OrdinalIgnoreCase);

        // The user timeout would cut the operator's keepalives short.
        if (given.Count > 0)
        {
            given.Add(UserTimeout);
        }

        var calls = Wanted.Where(setting => !given.Contains(setting.Name))
            .Select(static setting => $"set_config('{setting.Name}', '{setting.Value}', false)");
        return $"WHERE concat({string.Join(", ", calls.Append("''"))}) IS NOT NULL";
    }

    [GeneratedRegex(@"(?:^|\s)(?:-c\s*|--)((?i:tcp)[\w-]+)=")]
    private static partial Regex TcpOption();
}
