using System.Runtime.CompilerServices;

namespace Tansu.Schemas.Json;

/// <summary>
/// Finds the reasons why a reader's schema refuses data of a writer's, by the rules of Confluent's registry. They
/// compare keyword by keyword, so they refuse some harmless changes and overlook a few harmful ones.
/// </summary>
/// <param name="isLenient">Whether properties may come and go in open and in closed content.</param>
internal sealed partial class Comparison(bool isLenient)
{
    /// <summary>The steps of a comparison. A pair of subschemas takes <see cref="StepsPerPair"/>.</summary>
    public const int MaxSteps = 2_000_000;

    private const int StepsPerPair = 20;
    private const int MaxProblems = 20;

    private readonly Effort _effort = new() { Steps = MaxSteps };
    private readonly Dictionary<Rules, Shape> _shapes = [];
    private readonly Dictionary<(Shape Writer, Shape Reader), Problem[]> _verdicts = [];

    /// <summary>The pairs that count as compatible, in order. Each may rest on an earlier, open one.</summary>
    private readonly Stack<(Shape Writer, Shape Reader)> _assumed = [];
    private List<Problem> _problems = [];

    /// <summary>Returns the reasons, each with its place in the reader's schema.</summary>
    public static IReadOnlyList<string> ProblemsOf(Rules writer, Rules reader, bool isLenient)
    {
        var comparison = new Comparison(isLenient);
        try
        {
            comparison.Compare(writer, reader);
            return [.. comparison._problems.Select(problem => $"{problem.Place.Location}: {problem.Text()}").Distinct()];
        }
        catch (Exception beyond) when (beyond is SchemaException or InsufficientExecutionStackException)
        {
            return ["the schemas are too complex to compare: simplify them, or set the compatibility level to NONE"];
        }
    }

    private void Report(Rules place, Func<string> text) => Report(new(place, text));

    private void Report(Problem problem)
    {
        if (_problems.Count < MaxProblems && !_problems.Contains(problem))
        {
            _problems.Add(problem);
        }
    }

    private Shape ShapeOf(Rules rules)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (!_shapes.TryGetValue(rules, out var shape))
        {
            // No value fits a reference that leads only to itself.
            _shapes[rules] = new(ShapeKind.Nothing, rules);
            _shapes[rules] = shape = Shape.Of(rules, ShapeOf);
        }

        return shape;
    }

    private void Compare(Rules writer, Rules reader) => Array.ForEach(Verdict(ShapeOf(writer), ShapeOf(reader)), Report);

    private bool Reads(Shape writer, Shape reader) => Verdict(writer, reader).Length == 0;

    private Problem[] Verdict(Shape writer, Shape reader)
    {
        _effort.Spend(1);
        if (_verdicts.TryGetValue((writer, reader), out var known))
        {
            return known;
        }

        // A recursive schema meets this pair again, and finds it compatible unless something else is not.
        _effort.Spend(StepsPerPair);
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var (outer, earlier) = (_problems, _assumed.Count);
        _assumed.Push((writer, reader));
        (_verdicts[(writer, reader)], _problems) = ([], []);
        CompareShapes(writer, reader);
        Problem[] found = [.. _problems];
        _problems = outer;
        while (found.Length > 0 && _assumed.Count > earlier)
        {
            if (_assumed.Pop() is var pair && _verdicts.GetValueOrDefault(pair) is [])
            {
                _verdicts.Remove(pair);
            }
        }

        return _verdicts[(writer, reader)] = found;
    }

    private void CompareShapes(Shape writer, Shape reader)
    {
        var (written, read) = (writer.Rules, reader.Rules);
        if (writer.Kind == ShapeKind.Nothing || reader.Kind == ShapeKind.Anything)
        {
            return;
        }

        if (writer.IsCombination && reader.IsCombination)
        {
            CompareCombinations(writer, reader);
        }
        else if (writer.Kind != reader.Kind || (writer.Type != reader.Type && (writer.Type, reader.Type) != (JsonTypes.Integer, JsonTypes.Number)))
        {
            CompareKinds(writer, reader);
        }
        else if (writer.Kind == ShapeKind.Values)
        {
            _effort.Spend(written.Values!.Sum(value => 1L + (value.Length >> 6)));
            if (written.Values!.FirstOrDefault(value => !read.Values!.Contains(value)) is { } lost)
            {
                Report(read, () => $"the reader's enum lacks {Rules.Show(lost)}, which the writer allows");
            }
        }
        else if (writer.Kind == ShapeKind.Not && !Reads(ShapeOf(read.Not!), ShapeOf(written.Not!)))
        {
            Report(read.Not!, () => "the reader excludes more than the writer");
        }
        else if (writer.Kind == ShapeKind.Typed)
        {
            CompareKeywords(writer.Type, written, read);
        }
    }

    private void CompareKinds(Shape writer, Shape reader)
    {
        var pairs = reader.Parts.Length == 1 || reader.Kind is ShapeKind.AnyOf or ShapeKind.OneOf
            ? Array.ConvertAll(reader.Parts, part => (Writer: writer, Reader: part))
            : writer.Parts.Length == 1 || writer.Kind == ShapeKind.AllOf
                ? Array.ConvertAll(writer.Parts, part => (Writer: part, Reader: reader))
                : [];
        _effort.Spend(pairs.Length);
        if (!Array.Exists(pairs, pair => Reads(pair.Writer, pair.Reader))
            && !(writer.Rules.IsConnectBytes && reader.Rules.IsConnectBytes)
            && !ExplainBy(pairs))
        {
            Report(reader.Rules, () => $"the reader accepts {reader.Name}, but the writer has {writer.Name}");
        }
    }

    /// <summary>Reports the problems of the only pair that is of one kind and type; false if there is none.</summary>
    private bool ExplainBy(IEnumerable<(Shape Writer, Shape Reader)> pairs)
    {
        if (pairs.Where(pair => (pair.Writer.Kind, pair.Writer.Type) == (pair.Reader.Kind, pair.Reader.Type)).ToArray() is not [var only]
            || Verdict(only.Writer, only.Reader) is not [_, ..] problems)
        {
            return false;
        }

        Array.ForEach(problems, Report);
        return true;
    }

    private void CompareCombinations(Shape writer, Shape reader)
    {
        var (written, read) = (writer.Parts, reader.Parts);
        var isWider = writer.Kind == reader.Kind || reader.Kind == ShapeKind.AnyOf
            || (written.Length == 1 && (read.Length == 1 || reader.Kind == ShapeKind.OneOf))
            || (read.Length == 1 && writer.Kind == ShapeKind.AllOf);
        if (!isWider)
        {
            Report(reader.Rules, () => $"the reader has {reader.Name} where the writer has {writer.Name}");
            return;
        }

        // Each part of the shorter list needs a part of its own in the other.
        _effort.Spend(written.Length + read.Length);
        var partners = new int[read.Length];
        Array.Fill(partners, -1);
        var lonely = Enumerable.Range(0, written.Length).Where(index => !Pair(index, [])).ToArray();
        if (written.Length < read.Length && reader.Kind == ShapeKind.AllOf)
        {
            if (!Array.TrueForAll(read, part => Array.Exists(written, own => Reads(own, part))))
            {
                Report(reader.Rules, () => "the reader has more conditions than the writer");
            }
        }
        else if (written.Length > read.Length && writer.Kind != ShapeKind.AllOf)
        {
            Report(reader.Rules, () => $"the reader has fewer alternatives than the writer: none is left for {Describe(written[lonely[0]])}");
        }
        else if (written.Length - lonely.Length < Math.Min(written.Length, read.Length)
            && !ExplainBy(read.Where((_, index) => partners[index] < 0).Select(part => (written[lonely[0]], part))))
        {
            Report(reader.Rules, () => $"no part of the reader's {reader.Name} accepts the writer's {Describe(written[lonely[0]])}");
        }

        static string Describe(Shape part) => $"{part.Name} at {part.Rules.Location}";

        // Begin at the same place, where an unchanged part has its partner. A part that has one may move on.
        bool Pair(int index, HashSet<int> tried)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            for (var step = 0; step < read.Length; step++)
            {
                var other = (index + step) % read.Length;
                if (Reads(written[index], read[other]) && tried.Add(other) && (partners[other] < 0 || Pair(partners[other], tried)))
                {
                    partners[other] = index;
                    return true;
                }
            }

            return false;
        }
    }

    /// <summary>A reason. Most are found while alternatives are tried, and never need their text.</summary>
    private sealed record Problem(Rules Place, Func<string> Text);
}
