using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Keeps an upsert table apart from the rows of a deleted topic with the same name.</summary>
/// <remarks>The table's offset marks have the id of each topic that has written it.</remarks>
internal static class EarlierTopics
{
    /// <summary>The start of the marks of earlier topics that had no rows left when a later one began.</summary>
    private const string EmptiedPrefix = "emptied.";

    /// <summary>Stops a topic before its first commit, as its records would replace only some of the rows.</summary>
    /// <exception cref="LakeException">All of the table's rows are from other topics.</exception>
    public static void RequireOwnRows(TableLog log, TableSettings settings)
    {
        if (settings.IsUpsert && log.Status.Rows > 0 && TopicsOf(log) is [_, ..] topics
            && !topics.Exists(id => IsOwn(id, settings)))
        {
            throw new LakeException(
                $"the table at {log.Folder.Url} has the rows of an earlier topic with this name, and upserts would mix "
                + "both: move the folder aside to start a new table, or undelete the earlier topic");
        }
    }

    /// <summary>Whether earlier versions or append mode have mixed topics. A restore does so on request.</summary>
    public static bool AreMixed(TableLog log, TableSettings settings) =>
        settings is { IsUpsert: true, Origins: [] } && log.Status.Rows > 0
        && TopicsOf(log).Exists(id => !IsOwn(id, settings));

    /// <summary>Notes in a commit to an empty table that no other topic has rows in it.</summary>
    public static void Mark(TableLog log, TableSettings settings, TableChange change)
    {
        foreach (var id in log.Status.Rows == 0 ? TopicsOf(log).FindAll(id => !IsOwn(id, settings)) : [])
        {
            change.Marks[$"{EmptiedPrefix}{id:N}"] = 1;
        }
    }

    private static bool IsOwn(Guid id, TableSettings settings) =>
        id == settings.TopicId || settings.Origins.Any(origin => origin.TopicId == id);

    private static List<Guid> TopicsOf(TableLog log) =>
        [.. OffsetMarks.TopicsOf(log.Marks).Where(id => log.Marks.GetValueOrDefault($"{EmptiedPrefix}{id:N}") == 0)];
}
