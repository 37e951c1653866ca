using System.Text.Unicode;
using Tansu.Codec;

namespace Tansu.Schemas.Protobuf;

/// <summary>Checks that bytes are a message of a type. Bytes that fit cost no allocation.</summary>
internal static class Checker
{
    private const string CutOff = "is truncated";

    /// <summary>Says which field does not fit, and why; null if all fit.</summary>
    public static string? ProblemOf(Message message, ReadOnlySpan<byte> bytes) =>
        Walk(message, bytes, 0, 1, out _) switch
        {
            null => null,
            { Path: "" } problem => $"message {message.FullName} {problem.Reason}",
            var problem => $"field {problem.Path} of {message.FullName} {problem.Reason}",
        };

    // A group ends at the end tag with its number, and a message (group 0) with its bytes.
    // An unknown group has no type.
    private static Problem? Walk(Message? message, ReadOnlySpan<byte> bytes, int group, int depth, out int end)
    {
        end = 0;
        if (depth > Schema.MaxDepth)
        {
            return new("", $"is nested more than {Schema.MaxDepth} deep");
        }

        var required = message?.Required ?? [];
        var (missing, seen, at) = (required.Length, 0UL, 0);
        var seenBeyond = missing > 64 ? new bool[missing] : null;
        while (group != 0 || at < bytes.Length)
        {
            if (!Varint.TryRead(bytes, ref at, out var tag) || tag is < 8 or > uint.MaxValue)
            {
                return new("", "has bytes that are not a valid field");
            }

            var (number, wire) = ((int)(tag >> 3), (WireType)(tag & 7));
            if (wire == WireType.EndGroup && number == group)
            {
                break;
            }

            var field = message?.Find(number);
            if (field is not null && wire != field.Wire && !(wire == WireType.Bytes && field.IsPackable))
            {
                return WrongWire(field, wire);
            }

            if (field is { RequiredIndex: >= 0 and var index })
            {
                missing -= (seenBeyond?[index] ?? (seen >> index & 1) != 0) ? 0 : 1;
                seen |= 1UL << index;
                seenBeyond?[index] = true;
            }

            Problem? problem;
            switch (wire)
            {
                case WireType.Varint:
                    problem =
                        Varint.TryRead(bytes, ref at, out _) ? null : new("", CutOff + ", or its number is too long");
                    break;
                case WireType.Fixed64 or WireType.Fixed32:
                    at += wire == WireType.Fixed64 ? 8 : 4;
                    problem = at <= bytes.Length ? null : new("", CutOff);
                    break;
                case WireType.Bytes:
                    if (!Varint.TryRead(bytes, ref at, out var length) || length > (ulong)(bytes.Length - at))
                    {
                        problem = new("", CutOff);
                        break;
                    }

                    var content = bytes.Slice(at, (int)length);
                    at += (int)length;
                    problem = field switch
                    {
                        null => null,
                        { NeedsUtf8: true } => Utf8.IsValid(content) ? null : new("", "is not UTF-8"),
                        { Message: { } inner } => Walk(inner, content, 0, depth + 1, out _),
                        _ => IsPacked(field.Wire, content) ? null : new("", "has a packed number that " + CutOff),
                    };
                    break;
                case WireType.StartGroup:
                    problem = Walk(field?.Message, bytes[at..], number, depth + 1, out var used);
                    at += used;
                    break;
                default:
                    return new("", "has bytes that are not a valid field");
            }

            if (problem is not null)
            {
                return Within(field, number, problem);
            }
        }

        end = at;
        return missing == 0 ? null : Missing(required, seen, seenBeyond);
    }

    private static bool IsPacked(WireType wire, ReadOnlySpan<byte> content)
    {
        for (var at = 0; wire == WireType.Varint && at < content.Length;)
        {
            if (!Varint.TryRead(content, ref at, out _))
            {
                return false;
            }
        }

        return (content.Length & wire switch { WireType.Fixed32 => 3, WireType.Fixed64 => 7, _ => 0 }) == 0;
    }

    private static Problem WrongWire(Field field, WireType wire) =>
        new(field.Name, $"is not encoded as {field.TypeText.TrimStart('.')}: its wire type is {(int)wire}");

    private static Problem Within(Field? field, int number, Problem problem) =>
        problem with { Path = $"{field?.Name ?? $"#{number}"}.{problem.Path}".TrimEnd('.') };

    private static Problem Missing(Field[] required, ulong seen, bool[]? seenBeyond) =>
        new(
            required.Where((_, i) => !(seenBeyond?[i] ?? (seen >> i & 1) != 0)).First().Name,
            "is required, but missing");

    private sealed record Problem(string Path, string Reason);
}
