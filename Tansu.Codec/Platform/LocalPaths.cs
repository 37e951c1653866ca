namespace Tansu.Codec.Platform;

/// <summary>Turns the names that users give to files into those of this system, and back.</summary>
public static class LocalPaths
{
    /// <summary>The default path of libpq's password file; empty without a home directory.</summary>
    public static string PostgresPasswordFile => OfLibpq(".pgpass", "pgpass.conf");

    /// <summary>The default path of libpq's CA certificates; empty without a home directory.</summary>
    public static string PostgresRootCertificate => OfLibpq(".postgresql/root.crt", "root.crt");

    /// <summary>
    /// Returns the path for the part of a URL behind <c>file://</c>; null if that part begins with a host. Windows also
    /// takes <c>/C:/data</c>, <c>C:\data</c> and <c>.\data</c>.
    /// </summary>
    public static string? OfUrl(string rest)
    {
        if (OperatingSystem.IsWindows())
        {
            rest = rest.Replace('\\', '/');
            if (rest is ['/', _, ':', '/', ..] or [_, ':', '/', ..])
            {
                return Uri.UnescapeDataString(rest.TrimStart('/'));
            }
        }

        return rest is "." or ".." or ['/', ..] or ['.', '/', ..] or ['.', '.', '/', ..]
            ? Uri.UnescapeDataString(rest)
            : null;
    }

    /// <summary>Returns the URL of a full path, without escapes.</summary>
    public static string ToUrl(string fullPath) =>
        "file://" + (OperatingSystem.IsWindows() ? "/" + fullPath.Replace('\\', '/') : fullPath);

    /// <summary>Returns the URL of the store in a directory, with an absolute path and with escapes.</summary>
    public static string ToStoreUrl(string directory) =>
        ToUrl(Path.GetFullPath(directory)).Replace("%", "%25", StringComparison.Ordinal);

    /// <summary>
    /// Returns a text that all paths of one directory share, through symbolic links and bind mounts. It is the full
    /// path if the directory is missing, or if this is not Linux.
    /// </summary>
    public static unsafe string IdentityOf(string directory)
    {
        // In struct statx the fifth 64 bits are the inode, and the eighteenth the device.
        const uint Inode = 0x100;
        var found = stackalloc ulong[32];
        return Libc.TryStat(directory, Inode, (uint*)found) ? $"{found[17]}:{found[4]}" : Path.GetFullPath(directory);
    }

    /// <summary>Opens a file that a user has named. <c>/dev/stdin</c> is standard input also on Windows.</summary>
    public static Stream OpenRead(string path) =>
        OperatingSystem.IsWindows() && path == "/dev/stdin" ? Console.OpenStandardInput() : File.OpenRead(path);

    private static string OfLibpq(string onUnix, string onWindows) =>
        Environment.GetEnvironmentVariable(OperatingSystem.IsWindows() ? "APPDATA" : "HOME") is { } home
            ? Path.Combine(home, OperatingSystem.IsWindows() ? Path.Combine("postgresql", onWindows) : onUnix)
            : "";
}
