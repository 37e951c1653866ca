using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Host.Network;
using static Tansu.Codec.Platform.KafkaImagePaths;

namespace Tansu.Host.KafkaConfig;

/// <summary>Translates Kafka's keystore, truststore and client authentication.</summary>
/// <param name="settings">The settings.</param>
/// <param name="listeners">The listeners with TLS; at least one.</param>
internal sealed class TlsImport(KafkaSettings settings, ListenerSpec[] listeners)
{
    /// <summary>Sets the TLS flags, and returns the passwords of the keystores and keys.</summary>
    public KeystorePasswords Translate()
    {
        var (named, mounted) = (Named("keystore"), MountedStore("keystore"));
        if ((named?.Value ?? mounted?.Value ?? settings.Own(BrokerFlags.TlsCertificate)
            ?? settings.Own(BrokerFlags.TlsSelfSigned)) is null)
        {
            throw new KafkaConfigException(
                $"listener {listeners[0].Name} needs a certificate file: set ssl.keystore.location or TLS_CERTIFICATE");
        }

        settings.Set(BrokerFlags.TlsCertificate, named ?? mounted);
        settings.Set(BrokerFlags.TlsKey, named is null && mounted is not null ? Mounted("keystore.key") : null);

        // Bitnami's image adds its defaults to variables, but not to a properties file of the user.
        TranslateClientAuth(isBitnami: mounted is not null && named is null or { IsVariable: true });
        settings.UseShared(listeners, "ssl.protocol");
        if (settings.UseShared(listeners, "ssl.enabled.protocols") is { } only
            && only.Items.Contains("TLSv1.3") && !only.Items.Contains("TLSv1.2"))
        {
            throw only.Error("Tansu accepts TLSv1.2 and TLSv1.3, and cannot disable either");
        }

        var ofBitnami = settings.Use("certificate.password")?.Value;
        return new KeystorePasswords
        {
            Keystore = PasswordOf("keystore") ?? ofBitnami,
            Key = PasswordOf("key") ?? ofBitnami,
            Truststore = PasswordOf("truststore") ?? ofBitnami,
        };
    }

    private void TranslateClientAuth(bool isBitnami)
    {
        // As in Kafka, ssl.client.auth without a listener's prefix does not apply to SASL listeners.
        var withoutSasl = Array.FindAll(listeners, static one => !one.HasSasl);
        var given = settings.Use("ssl.client.auth", "tls.client.auth");
        if (withoutSasl.Length == 0 && given is not null && KafkaNames.Matches(given.Value, "required"))
        {
            settings.Warnings.Add($"{given.Name} has no effect: as in Kafka, it does not apply to SASL listeners");
        }

        var general = given
            ?? (isBitnami ? new("Bitnami's default of KAFKA_TLS_CLIENT_AUTH", "", "required") : null);
        var auth = withoutSasl.Length == 0 ? null : settings.UseShared(withoutSasl, "ssl.client.auth") ?? general;
        var truststore = Named("truststore") ?? settings.Use("tls.truststore.file") ?? MountedStore("truststore");
        settings.Set(
            BrokerFlags.TlsPrincipalMappingRules, settings.UseShared(withoutSasl, "ssl.principal.mapping.rules"));
        if (auth is not null && !auth.Value.Equals("none", StringComparison.OrdinalIgnoreCase))
        {
            settings.Set(BrokerFlags.TlsClientAuthentication, auth);
            settings.Set(BrokerFlags.TlsClientCa, truststore);
            if (given is null && auth == general && settings.Own(BrokerFlags.TlsClientAuthentication) is null)
            {
                ExplainDefault(hasTruststore: (truststore?.Value ?? settings.Own(BrokerFlags.TlsClientCa)) is not null);
            }
        }
    }

    /// <summary>Older Bitnami images ask for no certificate, so their users do not expect the default.</summary>
    private void ExplainDefault(bool hasTruststore)
    {
        const string Default = "TLS clients need a certificate from the truststore, which is Bitnami's default. "
            + "Set KAFKA_TLS_CLIENT_AUTH=none to admit clients without one";
        if (!hasTruststore)
        {
            throw new KafkaConfigException($"{Default}, or set ssl.truststore.location");
        }

        settings.Warnings.Add($"{Default}, or KAFKA_TLS_CLIENT_AUTH=required to confirm the default");
    }

    private KafkaSetting? Named(string store)
    {
        var location = settings.UseShared(listeners, $"ssl.{store}.location");
        return settings.Use($"ssl.{store}.filename") is { } file && location is null
            ? new(file.Name, file.Key, Path.Combine(Secrets, file.Value))
            : location;
    }

    private KafkaSetting? MountedStore(string store)
    {
        var (jks, pem) = (Mounted($"{store}.jks"), Mounted($"{store}.pem"));
        return KafkaNames.Matches(settings.Use("tls.type")?.Value ?? "JKS", "PEM") ? pem ?? jks : jks ?? pem;
    }

    private KafkaSetting? Mounted(string name) =>
        settings.BitnamiFile($"certs/kafka.{name}") is { } path ? new(path, "", path) : null;

    private string? PasswordOf(string owner)
    {
        var password = settings.UseShared(listeners, $"ssl.{owner}.password");
        return settings.Use($"ssl.{owner}.credentials") is { } file
            ? KafkaSettings.ReadFile(file.Name, Path.Combine(Secrets, file.Value), TextFiles.Exact).Trim()
            : password?.Value;
    }
}
