using Microsoft.FSharp.Core;

namespace Tansu.Log;

/// <summary>Reads value options of F# in the way of C#.</summary>
internal static class ValueOptions
{
    /// <summary>Gets the value. False if there is none.</summary>
    public static bool TryGet<T>(this FSharpValueOption<T> option, out T value)
        where T : notnull
    {
        value = option.IsSome ? option.Value : default!;
        return option.IsSome;
    }
}
