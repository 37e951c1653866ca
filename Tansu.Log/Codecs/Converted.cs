using System.Collections;

namespace Tansu.Log;

/// <summary>
/// Converts each element of a state only when a snapshot writes it. All converted elements together would take as much
/// memory as the state, and live just long enough to reach the garbage collector's oldest generation.
/// </summary>
internal sealed class Converted<TElement, TStored>(IReadOnlyCollection<TElement> elements, Func<TElement, TStored> convert) : IReadOnlyCollection<TStored>
{
    public int Count => elements.Count;

    public IEnumerator<TStored> GetEnumerator()
    {
        foreach (var element in elements)
        {
            yield return convert(element);
        }
    }

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();
}
