using Tansu.Domain;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// The commands that stay in the queue during one walk through it. Tells which later commands must stay behind them,
/// by the rules of <see cref="Overtaking"/>.
/// </summary>
internal sealed class HeldCommands<TCommand, TReply>(ReplicaOptions options)
{
    private readonly HashSet<CommandChain> _chains = [];

    /// <summary>The held subjects, each with the newest chain that may pass it.</summary>
    private readonly Dictionary<Subject, long> _subjects = [];

    /// <summary>Whether a held command is not a shard's, so that nothing is known about its dependencies.</summary>
    private bool _blocksAll;

    public bool IsEmpty { get; private set; } = true;

    /// <summary>Notes a command that stays. An abandoned one never takes effect, so nothing waits for it.</summary>
    public void Add(PendingCommand<TCommand, TReply> pending)
    {
        IsEmpty = false;
        _blocksAll |= pending.Command is not ShardCommand;
        if (pending.IsAbandoned)
        {
            return;
        }

        if (pending.Chain is { } chain)
        {
            _chains.Add(chain);
        }

        foreach (var subject in SubjectsOf(pending))
        {
            _subjects.TryAdd(subject, subject.IsOfPartition ? pending.NewestChainId : 0);
        }
    }

    /// <summary>Whether a command must not pass the held ones.</summary>
    public bool Blocks(PendingCommand<TCommand, TReply> pending)
    {
        if (IsEmpty || _blocksAll || (pending.Chain is { } chain && _chains.Contains(chain)))
        {
            return !IsEmpty;
        }

        foreach (var subject in SubjectsOf(pending))
        {
            if (_subjects.TryGetValue(Overtaking.awaitedBy(subject), out var newestChainId)
                && (pending.Chain?.Id ?? long.MaxValue) > newestChainId)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Begins a new walk.</summary>
    public void Clear()
    {
        _chains.Clear();
        _subjects.Clear();
        _blocksAll = false;
        IsEmpty = true;
    }

    private Subject[] SubjectsOf(PendingCommand<TCommand, TReply> pending) =>
        pending.Subjects ??= pending.Command is ShardCommand command ? options.SubjectsOf(command) : [];
}
