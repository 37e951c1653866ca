using Microsoft.FSharp.Collections;
using Serilog;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Securing;

/// <summary>
/// Creates the first user of a cluster that has none, before the broker serves clients. So nobody else can be first.
/// </summary>
internal sealed class FirstUser(Cluster cluster, UserDirectory users, Auditor auditor, ILogger log)
{
    private const int MaxPasswordBytes = 4096;

    /// <summary>Creates the user of the options, unless the cluster has users.</summary>
    /// <exception cref="StoreUnavailableException">The store did not answer in time.</exception>
    public async Task CreateAsync(LoginOptions options, TimeSpan timeout)
    {
        if (options.AdminUser is not { } user || users.KeysOf(user).Length > 0)
        {
            return;
        }

        if (!users.IsEmpty)
        {
            log.Warning(
                "User {User} was not created because the cluster already has users. Create it with `tansu user "
                + "create`; if no user is authorized to, see \"Recovering access\" in docs/guides/security.md", user);
            return;
        }

        var (password, problem) = PasswordOf(options);
        if (password is null)
        {
            log.Warning("User {User} was not created: {Problem:l}", user, problem);
            return;
        }

        var salt = ScramKeys.NewSalt();
        var keys = MapModule.OfSeq(ScramMechanism.All.Select(
            mechanism => Tuple.Create(mechanism.Variant, ScramKeys.Of(mechanism, password, salt).Credential)));
        var command = CatalogCommand.NewAlterSecurity(SecurityCommand.NewCreateFirstUser(user, keys), false);
        try
        {
            await auditor.SubmitAsAsync(auditor.Itself, command, timeout);
        }
        catch (TimeoutException failure)
        {
            throw new StoreUnavailableException($"Timed out writing the first user, {user}, to the store.", failure);
        }

        // Another broker that started at the same time may have created the user.
        if (Security.user(user, cluster.Catalog.Security).Credentials.Equals(keys))
        {
            log.Information("Created the first user, {User}", user);
        }
    }

    private static (string? Password, string? Problem) PasswordOf(LoginOptions options)
    {
        if (options.AdminPasswordFile is not { } path)
        {
            return string.IsNullOrEmpty(options.AdminPassword)
                ? (null, "set its password in ADMIN_PASSWORD or --admin-password-file")
                : (options.AdminPassword, null);
        }

        try
        {
            // Editors end a file with a line break, which is no part of the password.
            var bytes = new FileInfo(path).Length <= MaxPasswordBytes ? File.ReadAllBytes(path) : [];
            var text = TextFiles.Decode(bytes).TrimEnd('\r', '\n');
            return text.Length == 0 ? (null, $"{path} is empty or has more than {MaxPasswordBytes} bytes")
                : TextFiles.IsExact(text) ? (text, null)
                : (null, $"{path} {TextFiles.Inexact}");
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return (null, failure.Message);
        }
    }
}
