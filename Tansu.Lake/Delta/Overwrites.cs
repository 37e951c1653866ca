using System.Text.Json.Nodes;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Delta;

/// <summary>Finds a commit that Spark has overwritten after a broker built on it, and undoes the later ones.</summary>
/// <remarks>
/// Later commits have offsets that vouch for the lost rows. So each commit notes the length of the commit before it.
/// Commits before the newest checkpoint do not matter to readers, and are not examined.
/// </remarks>
internal sealed class Overwrites(TableFolder folder, DeltaActions actions)
{
    private const string Engine = "Tansu";

    private const string PreviousBytes = "tansuPreviousBytes", RestoredVersion = "tansuRestoredVersion";

    private long _restored = long.MaxValue;
    private long? _changed;

    /// <summary>The <c>commitInfo</c> of the next commit.</summary>
    public JsonObject InfoOf(string operation, DateTimeOffset time) => new()
    {
        ["timestamp"] = time.ToUnixTimeMilliseconds(),
        ["operation"] = operation,
        ["operationParameters"] = new JsonObject(),
        ["engineInfo"] = Engine,
        [PreviousBytes] = actions.Versions.BytesOf(actions.Versions.Head) ?? 0,
    };

    /// <summary>Examines the <c>commitInfo</c> of a version. Call it for the newest version first.</summary>
    public void Note(long version, JsonNode info)
    {
        if (version <= _restored && info.NumberOrNull(PreviousBytes) is > 0 and var expected
            && actions.Versions.BytesOf(version - 1) is { } bytes && bytes != expected)
        {
            _changed = version - 1;
        }

        _restored = Math.Min(_restored, info.NumberOrNull(RestoredVersion) ?? long.MaxValue);
    }

    /// <summary>Takes files and marks back to the overwritten version. Returns false if there is none.</summary>
    /// <exception cref="LakeException">Another program has changed files since, which must not be undone.</exception>
    public async Task<bool> UndoAsync(DateTimeOffset now, MemoryClaim memory, CancellationToken token)
    {
        if (_changed is not { } version || IsOwn(await actions.ReadCommitAsync(version, token)))
        {
            return false;
        }

        await memory.ExpectAsync(long.MaxValue, token);
        Dictionary<string, long> marks = [];
        for (var later = version + 1; later <= actions.Versions.Head; later++)
        {
            var commit = await actions.ReadCommitAsync(later, token);
            if (IsOwn(commit) && !commit.Any(ReplacesColumns))
            {
                foreach (var mark in commit.Select(action => action["txn"]).OfType<JsonNode>())
                {
                    marks[mark.Text("appId")] = 0;
                }
            }
            else if (commit.Any(action => (action["add"] ?? action["remove"]) is not null))
            {
                throw new LakeException(
                    $"another writer has overwritten version {version} of the table at {folder.Url}, so rows may be "
                    + "missing or duplicated: move the folder aside to rebuild the table");
            }
        }

        var info = InfoOf("RESTORE", now);
        info[RestoredVersion] = version;
        var files = await ChangesBackToAsync(version, marks, now, token);
        await actions.CommitAsync(
            marks.Select(mark => DeltaActions.Transaction(mark.Key, mark.Value))
                .Concat(files.Select(line => Json.Parse(line))).Prepend(new() { ["commitInfo"] = info }),
            token);
        return true;
    }

    private static bool IsOwn(IEnumerable<JsonObject> commit) =>
        (commit.FirstOrDefault()?["commitInfo"]).TextOrNull("engineInfo") == Engine;

    /// <summary>The earlier files no longer match the schema after such a commit.</summary>
    private static bool ReplacesColumns(JsonObject action) =>
        action["txn"].TextOrNull("appId") == DeltaActions.MarkPrefix + TableLog.ReplacedColumnsMark;

    private static UInt128 NameOf(JsonObject action) => SipHash.Of(DeltaActions.SubjectOf(action)!);

    /// <summary>The actions that bring back a version's files, as JSON. Gives the marks their values of then.</summary>
    private async Task<List<byte[]>> ChangesBackToAsync(
        long version, Dictionary<string, long> marks, DateTimeOffset now, CancellationToken token)
    {
        var present = actions.ReadAsync(needsRemoves: false, token).Where(action => action["add"] is not null);
        var newer = await present.Select(NameOf).ToHashSetAsync(null, token);
        List<byte[]> removed = [], added = [];
        await foreach (var action in actions.ReadAsync(version, needsRemoves: false, null, token))
        {
            if (action["add"] is { } add && !newer.Remove(NameOf(action)))
            {
                add["dataChange"] = true;
                added.Add(action.ToBytes());
            }
            else if (action["txn"] is { } mark && marks.ContainsKey(mark.Text("appId")))
            {
                marks[mark.Text("appId")] = mark.Number("version");
            }
        }

        await foreach (var action in present.Where(action => newer.Contains(NameOf(action))))
        {
            var remove = new JsonObject
            {
                ["path"] = action.Need("add").Text("path"),
                ["deletionTimestamp"] = now.ToUnixTimeMilliseconds(),
                ["dataChange"] = true,
                ["deletionVector"] = DeletionVector.Of(action.Need("add"))?.ToJson(),
            };
            removed.Add(new JsonObject { ["remove"] = remove }.ToBytes());
        }

        return [.. removed, .. added];
    }
}
