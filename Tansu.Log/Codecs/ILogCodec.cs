using Tansu.Codec;

namespace Tansu.Log;

/// <summary>
/// Encodes the events and the state of one log, in the forms of its format level. Reads the forms of all levels.
/// </summary>
/// <typeparam name="TState">The state of the log's decider.</typeparam>
/// <typeparam name="TEvent">The log's events.</typeparam>
public interface ILogCodec<TState, TEvent>
{
    /// <summary>The format level of a log with this state.</summary>
    int LevelOf(TState state);

    /// <summary>Writes one event at a format level, beginning with its type.</summary>
    /// <exception cref="InvalidOperationException">The event needs a higher level.</exception>
    void WriteEvent(KafkaWriter writer, int level, TEvent value);

    /// <summary>Reads one event.</summary>
    /// <exception cref="KafkaFormatException">
    /// The bytes are damaged, or a newer version of Tansu wrote an unknown event.
    /// </exception>
    TEvent ReadEvent(ref KafkaReader reader);

    /// <summary>Writes the whole state at its format level. Equal states give equal bytes.</summary>
    void WriteState(KafkaWriter writer, TState state);

    /// <summary>Reads what <see cref="WriteState"/> wrote.</summary>
    /// <exception cref="KafkaFormatException">The bytes are damaged or of an unknown version.</exception>
    TState ReadState(ref KafkaReader reader);
}
