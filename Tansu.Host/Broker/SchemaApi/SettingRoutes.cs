using Microsoft.FSharp.Core;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;

namespace Tansu.Host.SchemaApi;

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
            return RegistryJson.Of(values, "compatibility");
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
            var set = FSharpValueOption<RegistryMode>.NewValueSome(mode);
            await asked.SubmitAsync(RegistryCommand.NewSetMode(scope, set, asked.Call.Is("force")));
            return RegistryJson.Of(mode);
        }

        var state = await asked.Schemas.ReadAsync();
        var hasOwn = state.Modes.ContainsKey(scope);
        if (scope is not "" && !hasOwn && !asked.Call.Is("defaultToGlobal"))
        {
            throw asked.Call.Method is "DELETE" ? RegistryRequest.SubjectNotFound(scope) : new RegistryException(
                RegistryError.ModeNotFound, $"Subject '{scope}' does not have subject-level mode configured");
        }

        if (asked.Call.Method is "DELETE" && hasOwn)
        {
            await asked.SubmitAsync(
                RegistryCommand.NewSetMode(scope, FSharpValueOption<RegistryMode>.ValueNone, false));
        }

        return RegistryJson.Of(Registry.mode(scope, state));
    }

    public async Task<RegistryAnswer> ListContextsAsync()
    {
        var named = (await asked.Schemas.ReadAsync()).Subjects.Keys
            .Where(subject => SubjectName.contextOf(subject) is not "" && asked.Access.MayRead(subject))
            .Select(static subject => SubjectName.contextOf(subject).Trim(':'));
        return RegistryAnswer.List(asked.Call.Page(named.Prepend(".").Distinct()));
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
