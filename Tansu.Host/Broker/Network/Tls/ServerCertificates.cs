using Serilog;

namespace Tansu.Host.Network;

/// <summary>
/// The certificates of the broker, by server name. Looks every few seconds whether a file has changed. If the new files
/// cannot be used, the old certificates stay.
/// </summary>
internal sealed class ServerCertificates : IDisposable
{
    /// <summary>
    /// The time between two looks at the files. New ones are used when two looks have found the same, since certificate
    /// and key are seldom written at the same moment.
    /// </summary>
    public static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(5);

    private readonly string _certificates;
    private readonly string? _keys;
    private readonly ILogger _log;
    private readonly ITimer _timer;
    private volatile List<ServerCertificate> _loaded;
    private string _current;
    private string _seen;

    /// <summary>Loads the certificates; see <see cref="CertificateFiles.Read"/> for the paths.</summary>
    /// <exception cref="TlsFileException">The files cannot be used.</exception>
    public ServerCertificates(string certificates, string? keys, ILogger log, TimeProvider timeProvider)
    {
        _certificates = certificates;
        _keys = keys;
        _log = log;
        var files = CertificateFiles.Read(certificates, keys);
        _loaded = files.Load();
        _current = _seen = files.Fingerprint;
        WarnOfExpired();
        _timer = timeProvider.CreateTimer(_ => Look(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

        // Start the timer only now that its callback can find it.
        _timer.Change(LookEvery, Timeout.InfiniteTimeSpan);
    }

    /// <summary>
    /// Returns the certificate for a server name. The first one is for names that no certificate has, and for clients
    /// that send none.
    /// </summary>
    public ServerCertificate For(string? serverName)
    {
        var loaded = _loaded;
        if (loaded.Count > 1 && !string.IsNullOrEmpty(serverName))
        {
            foreach (var one in loaded)
            {
                if (Matches(one, serverName))
                {
                    return one;
                }
            }
        }

        return loaded[0];
    }

    /// <inheritdoc/>
    public void Dispose() => _timer.Dispose();

    private static bool Matches(ServerCertificate certificate, string serverName)
    {
        try
        {
            return certificate.Certificate.MatchesHostname(serverName);
        }
        catch (ArgumentException)
        {
            // The client has sent something that is no host name.
            return false;
        }
    }

    private void Look()
    {
        var (files, found) = Read();
        if (found != _current && found == _seen)
        {
            _current = found;
            Use(files, found);
        }

        _seen = found;
        try
        {
            _timer.Change(LookEvery, Timeout.InfiniteTimeSpan);
        }
        catch (ObjectDisposedException)
        {
            // The broker stops.
        }
    }

    /// <summary>
    /// Reads the files. Returns them with their hash, or without them the reason why they cannot be read.
    /// </summary>
    private (CertificateFiles? Files, string Found) Read()
    {
        try
        {
            var files = CertificateFiles.Read(_certificates, _keys);
            return (files, files.Fingerprint);
        }
        catch (TlsFileException error)
        {
            return (null, error.Message);
        }
    }

    private void Use(CertificateFiles? files, string found)
    {
        try
        {
            _loaded = files?.Load() ?? throw new TlsFileException(found);
            _log.Information("New TLS certificates are in use: {Files:l}", string.Join(", ", _loaded.Select(one => one.File)));
            WarnOfExpired();
        }
#pragma warning disable CA1031 // An exception on a timer would end the process, and the old certificates still serve.
        catch (Exception error)
#pragma warning restore CA1031
        {
            _log.Warning("The TLS certificates stay as they were, since the new ones cannot be used: {Reason:l}", error.Message);
        }
    }

    private void WarnOfExpired()
    {
        foreach (var one in _loaded)
        {
            if (one.Expired is { } expired)
            {
                _log.Warning("The TLS certificate has expired, and clients will refuse it: {Certificate:l}", expired);
            }
        }
    }
}
