using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Connecting;

/// <summary>Runs `tansu profile`. No output has a password or a token.</summary>
internal sealed class ProfileCommands(Profiles profiles, CommandOutput output)
{
    private static readonly (string Variable, string Property)[] Shown =
    [
        ("BOOTSTRAP_SERVER", "bootstrapServer"), ("BOOTSTRAP_USER", "user"),
        ("COMMAND_CONFIG", "commandConfig"), ("SCHEMA_REGISTRY_URL", "registry"),
    ];

    /// <summary>Runs a task.</summary>
    public void Run(ProfileTask task)
    {
        try
        {
            switch (task)
            {
                case ProfileTask.CreateProfile create:
                    profiles.Write(create.name, create.variables);
                    Done(create.name, "created");
                    output.Line("It contains "
                        + $"{string.Join(", ", create.variables.Select(static variable => variable.Item1))}.");
                    if (create.uses)
                    {
                        profiles.Use(create.name);
                        output.Line("It is now the default profile.");
                    }

                    break;
                case ProfileTask.UseProfile use:
                    profiles.Use(use.name);
                    Done(use.name, "current");
                    break;
                case ProfileTask.DeleteProfile delete:
                    profiles.Delete(delete.name);
                    Done(delete.name, "deleted");
                    break;
                default:
                    List();
                    break;
            }
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            output.Fail(failure.Message);
        }
    }

    private void Done(string name, string result) => Report.Write(output, "profile", [new(name, null)], result);

    private void List()
    {
        var current = profiles.Current;
        var read = new Dictionary<string, IReadOnlyDictionary<string, string>>(StringComparer.Ordinal);
        var table = new TextTable("PROFILE", "CURRENT", "BOOTSTRAP SERVER", "USER", "COMMAND CONFIG", "REGISTRY");
        foreach (var name in profiles.Names)
        {
            try
            {
                var variables = read[name] = profiles.Read(name);
                table.Add([name, name == current ? "yes" : null, .. Array.ConvertAll(Shown, shown => variables.GetValueOrDefault(shown.Variable))]);
            }
            catch (IOException failure)
            {
                output.Fail(failure.Message);
            }
        }

        output.Table(table);
        output.Document(json => json.WriteObjects("profiles", read.Keys, name =>
        {
            json.WriteString("name", name);
            json.WriteBoolean("current", name == current);
            foreach (var (variable, property) in Shown)
            {
                json.WriteString(property, read[name].GetValueOrDefault(variable));
            }
        }));
    }
}
