using System.Runtime.CompilerServices;

namespace Tansu.Schemas.Json;

/// <summary>A known name in objects, with the name that last followed it. Objects mostly repeat their order.</summary>
/// <remarks>Threads may share it, since every guess is compared with the name.</remarks>
/// <param name="index">The position among the known names; -1 for the start of an object.</param>
public class MemberPlace(int index)
{
    private const int ShortNameBytes = 128;

    private byte[]? _spelling;
    private MemberPlace? _next;

    /// <summary>The position among the known names.</summary>
    public int Index => index;

    /// <summary>Finds the place of the next member, by its name as it is written; null if it is unknown.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public MemberPlace? FindNext<T>(Dictionary<string, T> places, ReadOnlySpan<byte> name) where T : MemberPlace =>
        _next is { _spelling: { } spelling } guess && name.SequenceEqual(spelling) ? guess : Search(places, name);

    private T? Search<T>(Dictionary<string, T> places, ReadOnlySpan<byte> name) where T : MemberPlace
    {
        var buffer = name.Length <= ShortNameBytes ? stackalloc char[ShortNameBytes] : new char[name.Length];
        if (places.GetAlternateLookup<ReadOnlySpan<char>>().TryGetValue(JsonText.Decode(name, buffer), out var found))
        {
            found._spelling ??= name.ToArray();
            _next = found;
        }

        return found;
    }
}
