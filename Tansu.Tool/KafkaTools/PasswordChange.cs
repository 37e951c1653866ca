using System.Text;
using Tansu.Client;

namespace Tansu.Tool.KafkaTools;

/// <summary>Sets a user's SCRAM passwords for <c>kafka-configs</c>. A lone one serves both mechanisms.</summary>
internal sealed class PasswordChange(string user, (string Name, string? Value)[] configs)
{
    /// <summary>The image's script sets this to a file that its broker has yet to read.</summary>
    private const string QueueVariable = "TANSU_USER_QUEUE";

    /// <summary>Queues the passwords for the broker's start, or sends them to a running broker.</summary>
    public async Task ApplyAsync(ToolFlags flags, ToolContext context)
    {
        var credentials = Array.ConvertAll(configs, static one => (one.Name, PasswordIn(one.Name, one.Value)));
        if (Environment.GetEnvironmentVariable(QueueVariable) is { } queue && !flags.Has("bootstrap-server"))
        {
            Enqueue(queue, credentials);
            return;
        }

        await using var client = await context.ConnectAsync(flags);
        if (credentials is [var (_, lone)])
        {
            // Users are created with both mechanisms, so the other one would still accept the replaced password.
            credentials = [(SaslLogin.Scram256, lone), (SaslLogin.Scram512, lone)];
            context.Warn("note: this sets both SCRAM mechanisms; for different passwords, list both in --add-config");
        }

        var shared = KafkaAdmin.NewSalt();
        foreach (var (mechanism, password) in credentials)
        {
            // Passwords that are listed separately get salts of text, as from Kafka's tool, and stay independent.
            var salt = configs.Length == 1
                ? shared
                : Encoding.ASCII.GetBytes(Convert.ToBase64String(KafkaAdmin.NewSalt()));
            var number = (sbyte)(mechanism == SaslLogin.Scram256 ? 1 : 2);
            var outcomes = await new KafkaAdmin(client).SetPasswordAsync(user, number, password, salt, context.Stop);
            if (outcomes[0].Error is { } error)
            {
                throw new KafkaClientException(error);
            }
        }
    }

    private static string PasswordIn(string mechanism, string? options) =>
        mechanism is SaslLogin.Scram256 or SaslLogin.Scram512
        && ConfigList.OptionsOf(options ?? "").GetValueOrDefault("password") is { Length: > 0 } password
            ? password
            : throw new ToolUsageException(
                "for a user, only --add-config SCRAM-SHA-512=[password=...] and SCRAM-SHA-256 are supported here");

    private void Enqueue(string queue, (string Mechanism, string Password)[] credentials)
    {
        if (Array.Exists(credentials, one => (user + one.Password).AsSpan().ContainsAny(",[]\n")))
        {
            throw new ToolUsageException(
                "before the broker starts, names and passwords cannot contain commas, brackets or line breaks");
        }

        File.WriteAllLines(queue, credentials.Select(one => $"{one.Mechanism}=[name={user},password={one.Password}]"));
    }
}
