using System.Reflection;
using System.Runtime.InteropServices;

namespace Tansu.Testing.Remote;

/// <summary>Finds the files for the child process, which Tansu.Testing.targets copies to the test's output.</summary>
internal static class BrokerFiles
{
    private const int LeastRuntime = 10;

    private static readonly Assembly Own = typeof(BrokerFiles).Assembly;

    private static readonly string Folder = Path.Combine(
        Path.GetDirectoryName(Own.Location) ?? AppContext.BaseDirectory,
        $"tansu-{Own.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion}");

    /// <summary>Returns the path of this package's assembly for .NET 10.</summary>
    /// <exception cref="InvalidOperationException">The build has not copied the assembly.</exception>
    public static string FindProgram()
    {
        var program = Path.Combine(Folder, "Tansu.Testing.dll");
        return File.Exists(program) ? program : throw new InvalidOperationException(
            $"The broker's files are missing from {Folder}. Reference the Tansu.Testing package from the test project, "
            + "including its buildTransitive assets, and copy that folder along with the tests.");
    }

    /// <summary>Returns the path of a <c>dotnet</c> that can run the broker. An installed one comes first.</summary>
    /// <exception cref="InvalidOperationException">No such program was found.</exception>
    public static string FindDotnet()
    {
        string?[] folders =
        [
            Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "..", "..", ".."),
            Environment.GetEnvironmentVariable("DOTNET_ROOT"),
            .. Environment.GetEnvironmentVariable("PATH")?.Split(Path.PathSeparator) ?? [],
            Path.Combine(Folder, "dotnet"),
        ];
        return folders
            .Where(static folder => !string.IsNullOrEmpty(folder))
            .Select(static folder => new FileInfo(
                Path.Combine(folder!, OperatingSystem.IsWindows() ? "dotnet.exe" : "dotnet")))
            .Where(static file => file.Exists)
            .Select(static file => (file.ResolveLinkTarget(returnFinalTarget: true) ?? file).FullName)
            .FirstOrDefault(HasRuntime)
            ?? throw new InvalidOperationException(
                $"Tansu.Testing needs .NET {LeastRuntime} for its broker. Install the ASP.NET Core Runtime "
                + $"{LeastRuntime} (https://dotnet.microsoft.com/download), or build the tests with "
                + "-p:TansuBringsRuntime=true, which downloads that runtime from NuGet.");
    }

    private static bool HasRuntime(string dotnet)
    {
        var versions = new DirectoryInfo(
            Path.Combine(Path.GetDirectoryName(dotnet)!, "shared", "Microsoft.AspNetCore.App"));

        // A runtime that was removed may have left its empty folder.
        return versions.Exists && versions.EnumerateDirectories().Any(static folder =>
            Version.TryParse(folder.Name, out var version)
                && version.Major >= LeastRuntime
                && folder.EnumerateFiles().Any());
    }
}
