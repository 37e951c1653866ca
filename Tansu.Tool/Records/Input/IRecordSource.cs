namespace Tansu.Tool.Records;

/// <summary>Splits the input of `tansu cat produce` into items: lines, rows of CSV, or JSON values.</summary>
/// <remarks>Each method throws <see cref="InvalidDataException"/> if no later item can be trusted.</remarks>
internal interface IRecordSource
{
    /// <summary>Whether the input has ended and all of its items have been taken.</summary>
    bool IsAtEnd { get; }

    /// <summary>Takes the next item.</summary>
    /// <returns>False at the end, or if more of the input has to be read first.</returns>
    bool TryNext();

    /// <summary>Converts the current item. The record's bytes are valid until the next one is taken.</summary>
    /// <returns>False for an item that is no record, such as a blank line.</returns>
    /// <exception cref="FormatException">The item is invalid; the message gives the reason.</exception>
    bool Read(ParsedRecord record);

    /// <summary>Reads more of the input.</summary>
    ValueTask FillAsync(CancellationToken cancellationToken);
}
