using Microsoft.FSharp.Core;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;

namespace Tansu.Web.SchemaApi;

/// <summary>The routes below <c>/config</c>, <c>/mode</c> and <c>/contexts</c>.</summary>
internal sealed class SettingRoutes(RegistryRequest asked)
{
    /// <summary>The scope of a request for settings. Only a subject's settings need an ACL to be read.</summary>
    private string ScopeOfSettings()
    {
        var scope = SubjectName.qualify(asked.Context, asked.Path.ElementAtOrDefault(1) ?? "");
        return asked.Call.Method is "PUT" or "DELETE" ? asked.Access.Require(Operation.AlterConfigs, scope)
            : SubjectName.isSubject(scope) ? asked.Access.Require(Operation.Describe, scope)
            : scope;
    }

    public async Task<RegistryAnswer> ConfigAsync()
    {
        var scope = ScopeOfSettings();
        if (asked.Call.Method is "PUT")
        {
            var values = RegistryJson.ReadConfig(asked.Call);
            await asked.SubmitAsync(RegistryCommand.NewUpdateConfig(scope, values));
            return RegistryJson.Of(Registry.ownConfig(scope, await asked.Schemas.RecentAsync()), "compatibility");
        }

        var state = await asked.Schemas.ReadAsync();
        var (config, own) = (Registry.config(scope, state), Registry.ownConfig(scope, state));
        if (scope is not "" && own.IsEmpty && !asked.Call.Is("defaultToGlobal"))
        {
            throw asked.Call.Method is "DELETE" ? RegistryRequest.SubjectNotFound(scope) : new RegistryException(
                RegistryError.ConfigNotFound,
                $"Subject '{scope}' does not have subject-level compatibility configured");
        }

        if (asked.Call.Method is "DELETE" && !own.IsEmpty)
        {
            await asked.SubmitAsync(RegistryCommand.NewResetConfig(scope));
        }

        var shown = asked.Call.Is("defaultToGlobal") ? config
            : own.Add("compatibilityLevel", config["compatibilityLevel"]);
        return RegistryJson.Of(shown, "compatibilityLevel");
    }

    public async Task<RegistryAnswer> ModeAsync()
    {
        var scope = ScopeOfSettings();
        if (asked.Call.Method is "PUT")
        {
            var mode = RegistryJson.ReadMode(asked.Call);
            var set = mode is null ? default : FSharpValueOption<RegistryMode>.NewValueSome(mode.Value);
            await asked.SubmitAsync(RegistryCommand.NewSetMode(scope, set, asked.Call.Is("force")));
            return mode is null ? RegistryAnswer.Object(static _ => { }) : RegistryJson.Of(mode.Value);
        }

        var state = await asked.Schemas.ReadAsync();
        var hasOwn = state.Modes.ContainsKey(scope);
        var isRecursive = asked.Call.Method is "DELETE" && asked.Call.Is("recursive");
        if (scope is not "" && !hasOwn && !isRecursive && !asked.Call.Is("defaultToGlobal"))
        {
            throw asked.Call.Method is "DELETE" ? RegistryRequest.SubjectNotFound(scope) : new RegistryException(
                RegistryError.ModeNotFound, $"Subject '{scope}' does not have subject-level mode configured");
        }

        if (asked.Call.Method is "DELETE")
        {
            var scopes = state.Modes.Keys
                .Where(one => one == scope || (isRecursive && SubjectName.contextOf(one) == scope))
                .Select(one => asked.Access.Require(Operation.AlterConfigs, one)).ToList();
            foreach (var some in scopes.Chunk(64))
            {
                await Task.WhenAll(some.Select(one => asked.SubmitAsync(
                    RegistryCommand.NewSetMode(one, FSharpValueOption<RegistryMode>.ValueNone, false))));
            }
        }

        return RegistryJson.Of(Registry.mode(scope, state));
    }

    public async Task<RegistryAnswer> ListContextsAsync()
    {
        var named = (await asked.Schemas.ReadAsync()).Subjects.Keys
            .Where(subject => SubjectName.contextOf(subject) is not "" && asked.Access.MayRead(subject))
            .Select(static subject => SubjectName.contextOf(subject).Trim(':'));
        var prefix = asked.Call.Value("contextPrefix") ?? "";
        return RegistryAnswer.List(asked.Call.Page(
            named.Prepend(".").Distinct().Where(name => name.StartsWith(prefix, StringComparison.Ordinal))));
    }

    /// <summary>A context is listed while it has subjects, so there is nothing to delete. Its ids stay used.</summary>
    public async Task<RegistryAnswer> DeleteContextAsync(string scope)
    {
        asked.Access.Require(Operation.AlterConfigs, scope);
        return Registry.context(scope, await asked.Schemas.ReadAsync()).Guids.IsEmpty
            ? new RegistryAnswer(204, [])
            : throw new RegistryException(
                RegistryError.ContextNotEmpty, "The context is not empty: delete its subjects permanently.");
    }
}
