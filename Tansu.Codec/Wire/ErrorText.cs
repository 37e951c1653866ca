using System.Diagnostics.CodeAnalysis;

namespace Tansu.Codec;

/// <summary>Shortens explanations of errors, which quote what a client has sent.</summary>
public static class ErrorText
{
    /// <summary>The number of characters that stay at the beginning and at the end of a long text.</summary>
    public const int KeptAtEachEnd = 5000;

    /// <summary>The length of the longest valid name of a topic.</summary>
    private const int MaxTopicLength = 249;

    /// <summary>Cuts a topic's name that is too long to be valid, for a text that each partition repeats.</summary>
    public static string FitTopic(string name) => name is { Length: > MaxTopicLength } ? $"{name[..MaxTopicLength]} …" : name;

    /// <summary>
    /// Cuts the middle out of a long text. With a long name in it, the text would not fit into its field.
    /// </summary>
    [return: NotNullIfNotNull(nameof(text))]
    public static string? Fit(string? text) =>
        text is { Length: > 2 * KeptAtEachEnd } ? $"{text[..KeptAtEachEnd]} … {text[^KeptAtEachEnd..]}" : text;
}
