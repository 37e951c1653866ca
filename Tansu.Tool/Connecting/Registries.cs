using System.Diagnostics;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Connecting;

/// <summary>Makes clients of schema registries from flags and variables, and asks them about many subjects.</summary>
internal static class Registries
{
    /// <summary>Creates a client of the registry in the settings, or of the default one if they name none.</summary>
    /// <exception cref="KafkaClientException">A setting is wrong.</exception>
    public static RegistryClient ClientOf(ClientSettings settings)
    {
        var asked = settings.Registry;
        var (text, names) = (asked.Url ?? RegistrySettings.DefaultUrl, asked.VariablePrefix);

        // Never repeat the URL: it may have a password.
        if (text.Contains('@', StringComparison.Ordinal))
        {
            throw ClientProtection.Refuse(
                $"the registry's user and password belong in {names}USER and {names}PASSWORD");
        }

        if (!Uri.TryCreate(text, UriKind.Absolute, out var url) || url.Scheme is not ("http" or "https"))
        {
            throw ClientProtection.Refuse($"the registry's URL must look like {RegistrySettings.DefaultUrl} or https://host");
        }

        var options = new RegistryOptions
        {
            Url = url,
            User = asked.RegistryUser,
            Password = asked is { RegistryUser: { } user, RegistryToken: null }
                ? asked.RegistryPassword ?? PasswordPrompt.Ask(user) ?? throw ClientProtection.Refuse($"{names}PASSWORD is not set")
                : null,
            Token = asked.RegistryToken,
            Authorities = asked.RegistryAuthorityFile is { } file
                ? CertificateFiles.Authorities($"{names}CA", CertificateFiles.Read($"{names}CA", file), password: null)
                : null,
            Timeout = TimeSpan.FromMilliseconds(settings.TimeoutMs),
        };
        return new RegistryClient(options)
        {
            LoginHint = $": set {names}USER and {names}PASSWORD, or {names}TOKEN",
            AddressHint = ". Tansu's registry is off unless the broker runs with --schema-registry-listener-url, such "
                + $"as tcp://127.0.0.1:8081. For another address, set {names}URL",
            TrustHint = $". If it speaks HTTPS, set {names}CA to the file with its CA",
        };
    }

    /// <summary>Runs a step for several subjects at a time, and tells once a second how far it is.</summary>
    public static Task ForEachAsync(string[] subjects, string activity, CommandOutput output, Func<string, Task> step)
    {
        var (clock, done) = (Stopwatch.StartNew(), 0);
        return Parallel.ForEachAsync(subjects, new ParallelOptions { MaxDegreeOfParallelism = 8 }, async (subject, _) =>
        {
            await step(subject);
            lock (clock)
            {
                if (++done % 100 == 0 && clock.Elapsed.TotalSeconds >= 1)
                {
                    clock.Restart();
                    output.Notice($"{activity}: {done} of {subjects.Length} subjects");
                }
            }
        });
    }
}
