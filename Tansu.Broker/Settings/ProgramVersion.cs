using System.Reflection;
using Tansu.Client;

namespace Tansu.Broker.Settings;

/// <summary>The version of this program.</summary>
internal static class ProgramVersion
{
    /// <summary>The broker's configuration with the version. Only a request for this key alone gets it.</summary>
    public const string ConfigName = KafkaAdmin.VersionConfig;

    /// <summary>The commit from which the program was built. Tansu.Host.csproj sets it.</summary>
    public static string Commit =>
        AppContext.GetData("Tansu.Commit") is string { Length: > 0 } known ? known : "unknown";

    /// <summary>The version, such as <c>0.1.0</c>.</summary>
    public static string Text { get; } =
        typeof(ProgramVersion).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion ?? "";
}
