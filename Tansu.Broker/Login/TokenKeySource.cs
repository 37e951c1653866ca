using System.Text;
using System.Text.Json;
using Serilog;
using Tansu.Codec.Text;

namespace Tansu.Broker.Login;

/// <summary>Downloads a document of at most <paramref name="maxBytes"/>.</summary>
/// <exception cref="IOException">The download has failed or timed out.</exception>
internal delegate Task<byte[]> Downloader(Uri url, int maxBytes);

/// <summary>
/// Reads the issuer's public keys from a file or over HTTP, and again when they may have changed. Any thread may use
/// it.
/// </summary>
/// <param name="url">The document with the keys.</param>
/// <param name="log">The broker's log.</param>
/// <param name="timeProvider">The clock.</param>
/// <param name="download">Fetches a document that is not a file; null for a broker without a network.</param>
internal sealed class TokenKeySource(Uri url, ILogger log, TimeProvider timeProvider, Downloader? download = null)
{
    private const int MaxBytes = 1024 * 1024;

    /// <summary>
    /// The least age at which the keys are read again for a token with an unknown key. Any client can send such a
    /// token.
    /// </summary>
    private static readonly TimeSpan LeastAge = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();

    private volatile TokenKeys? _keys;
    private Task? _reading;
    private long _readAt;

    /// <summary>The greatest age of the keys. A removed key counts for as long.</summary>
    private TimeSpan MaxAge => url.IsFile ? LeastAge : TimeSpan.FromHours(1);

    /// <summary>Returns the keys, which are read again if they are old or lack a token's key.</summary>
    /// <param name="id">The id of the token's key; null if the token names none.</param>
    /// <param name="cancellationToken">Ends the waiting.</param>
    /// <returns>The keys; null if they could never be read.</returns>
    public async ValueTask<TokenKeys?> GetAsync(string? id, CancellationToken cancellationToken)
    {
        Task reading;
        lock (_lock)
        {
            var age = timeProvider.GetElapsedTime(_readAt);
            if (_reading is { IsCompleted: true } && age < (_keys?.Has(id) == true ? MaxAge : LeastAge))
            {
                return _keys;
            }

            if (_reading is not { IsCompleted: false })
            {
                _readAt = timeProvider.GetTimestamp();
                _reading = ReadAsync();
            }

            reading = _reading;
        }

        // Known keys are good enough while the issuer does not answer, unless the token's key is missing.
        if (_keys?.Has(id) != true)
        {
            await reading.WaitAsync(cancellationToken).ConfigureAwait(false);
        }

        return _keys;
    }

    private async Task ReadAsync()
    {
        try
        {
            var document = await (url.IsFile ? ReadFileAsync() : DownloadAsync()).ConfigureAwait(false);
            _keys = new TokenKeys(Encoding.UTF8.GetBytes(TextFiles.Exact(TextFiles.Decode(document))));
        }
        catch (Exception failure) when (
            failure is IOException or UnauthorizedAccessException or JsonException or FormatException)
        {
            log.Warning("Cannot read the OAUTHBEARER keys at {Url}; previously loaded keys remain in use: {Reason:l}", url.GetComponents(UriComponents.SchemeAndServer | UriComponents.Path, UriFormat.UriEscaped), failure.Message);
        }
    }

    private Task<byte[]> DownloadAsync() =>
        download?.Invoke(url, MaxBytes) ?? throw new IOException("this broker can read keys only from a file");

    private async Task<byte[]> ReadFileAsync() => new FileInfo(url.LocalPath).Length <= MaxBytes
        ? await File.ReadAllBytesAsync(url.LocalPath).ConfigureAwait(false)
        : throw new IOException($"it is larger than {MaxBytes} bytes");
}
