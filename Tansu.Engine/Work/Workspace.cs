namespace Tansu.Engine.Work;

/// <summary>
/// The memory of the work that <see cref="WorkBudget.RunAsync"/> runs. It follows the work through all calls and
/// awaits, so code that allocates for a client draws on it wherever that code is. Outside such work nothing is counted.
/// </summary>
public sealed class Workspace : IDisposable
{
    /// <summary>Work up to this size needs no budget, so usual requests never wait. 64 KiB.</summary>
    private const int FreeBytes = 64 * 1024;

    private static readonly AsyncLocal<Workspace?> Ambient = new();

    private readonly WorkBudget _budget;
    private readonly Lock _lock = new();
    private long _keptBytes;
    private long _passingBytes;
    private long _heldBytes;
    private volatile bool _hasChanged;
    private volatile bool _hasEnded;

    private Workspace(WorkBudget budget, bool hasTurn) => (_budget, HasTurn) = (budget, hasTurn);

    /// <summary>The workspace of the running work; null also in a task that has outlived its work.</summary>
    internal static Workspace? Current => Ambient.Value is { _hasEnded: false } space ? space : null;

    internal bool HasTurn { get; }

    /// <summary>Counts memory that the work keeps until it ends.</summary>
    /// <param name="bytes">An upper estimate.</param>
    /// <param name="subject">The thing that needs the memory, for a refusal, such as "The schema".</param>
    /// <exception cref="WorkTooLargeException">The bytes are above <see cref="WorkBudget.StepBytes"/>.</exception>
    /// <exception cref="TurnNeededException">The work has to begin again. Only its budget catches this.</exception>
    public static void Keep(long bytes, string subject) => Current?.Draw(bytes, subject, isKept: true);

    /// <summary>Counts memory that is free again before the next such step. So only the largest step counts.</summary>
    /// <inheritdoc cref="Keep"/>
    public static void Use(long bytes, string subject)
    {
        if (bytes > 0)
        {
            Current?.Draw(bytes, subject, isKept: false);
        }
    }

    /// <summary>Notes that the work changes something. From now on it is neither refused nor begun again.</summary>
    public static void BeginChange() => Current?._hasChanged = true;

    /// <summary>Gives the memory back.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _hasEnded = true;
            if (_heldBytes > 0)
            {
                _budget.Shared.Release(_heldBytes);
                _heldBytes = 0;
            }
        }
    }

    internal static Workspace Enter(WorkBudget budget, bool hasTurn) => Ambient.Value = new Workspace(budget, hasTurn);

    private void Draw(long bytes, string subject, bool isKept)
    {
        if (bytes > _budget.StepBytes && !_hasChanged)
        {
            throw new WorkTooLargeException(subject, _budget.StepBytes);
        }

        lock (_lock)
        {
            _keptBytes += isKept ? bytes : 0;
            _passingBytes = Math.Max(_passingBytes, isKept ? 0 : bytes);
            var wantedBytes = _keptBytes + _passingBytes;
            if (HasTurn || _hasChanged || _hasEnded || wantedBytes <= Math.Max(FreeBytes, _heldBytes))
            {
                return;
            }

            _heldBytes = wantedBytes <= _budget.SmallBytes && _budget.Shared.TryHold(wantedBytes - _heldBytes)
                ? wantedBytes
                : throw new TurnNeededException(wantedBytes);
        }
    }
}
