using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Web.Surveys;

/// <summary>Describes a state that is short of memory, with its largest holder.</summary>
internal static class StateProblem
{
    /// <summary>Returns the sentences; null while there is ample room.</summary>
    public static string? Describe(StateBudget budget, bool hasRejectedLately)
    {
        var text = hasRejectedLately
            ? "Cluster state reached its memory limit: changes were rejected in the last five minutes."
            : budget.IsLastingLarge ? "Cluster state is approaching its memory limit."
            : null;
        return text is not null && budget.Census is { LargeHolders: [var largest, ..] } census
            ? $"{text} The largest holder: {Describe(census, largest)}."
            : text;
    }

    private static string Describe(StateCensus census, StateHolder holder)
    {
        var (one, several) = holder.HeldKind.Tag switch
        {
            HolderKind.Tags.Topics => ("topic", "topics"),
            HolderKind.Tags.Producers => ("the producers of topic", "topics, by their producers,"),
            HolderKind.Tags.Groups => ("group", "groups"),
            HolderKind.Tags.Transactions => ("transactional id", "transactional ids"),
            _ => ("subject", "subjects"),
        };
        var example = Broker.Usage.BrokerUsage.Cut(holder.HeldExample).ToString();
        var start = string.Concat(holder.HeldWords).TrimEnd('*');
        var things = holder.HeldCount == 1 ? $"{one} {example}"
            : start.Length == 0 ? $"{holder.HeldCount} {several} such as {example}"
            : $"{holder.HeldCount} {several} named {start}*";
        var creator = StateHolders.creatorOf(census, holder)?.Value is { } actor
            ? $", created by {actor.ActingPrincipal} at {actor.ActingAddress}"
            : "";
        return $"{things} ({holder.HeldBytes / 1048576.0:F1} MiB){creator}";
    }
}
