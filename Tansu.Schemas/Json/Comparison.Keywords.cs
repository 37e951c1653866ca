namespace Tansu.Schemas.Json;

internal sealed partial class Comparison
{
    private void CompareKeywords(JsonTypes type, Rules writer, Rules reader)
    {
        switch (type)
        {
            case JsonTypes.Object:
                CompareObjects(writer, reader);
                break;
            case JsonTypes.Array:
                CompareArrays(writer, reader);
                break;
            case JsonTypes.String:
                CompareCounts("Length", writer.Length, reader.Length, reader);
                if (reader.Pattern is { } pattern && pattern.Source != writer.Pattern?.Source)
                {
                    Report(reader, () => $"the reader has the pattern {JsonText.Short(pattern.Source)}, but the writer does not");
                }

                break;
            case JsonTypes.Integer or JsonTypes.Number:
                CompareNumbers(writer, reader);
                break;
        }
    }

    private void CompareCounts(string what, (int Least, int Most) written, (int Least, int Most) read, Rules reader)
    {
        if (read.Least > written.Least)
        {
            Report(reader, () => $"the reader's min{what} is {read.Least}, but the writer allows less");
        }

        if (read.Most < written.Most)
        {
            Report(reader, () => $"the reader's max{what} is {read.Most}, but the writer allows more");
        }
    }

    private void CompareNumbers(Rules writer, Rules reader)
    {
        foreach (var bound in reader.Bounds)
        {
            if (!Array.Exists(writer.Bounds, own => own.Keyword == bound.Keyword && own.Exact.CompareTo(bound.Exact) * bound.Side >= 0))
            {
                Report(reader, () => $"the reader's {bound.Keyword} is {bound.Text}, but the writer's is missing or wider");
            }
        }

        if (reader.Divisor is { } divisor && writer.Divisor?.Exact.IsMultipleOf(divisor.Exact) != true)
        {
            Report(reader, () => $"the reader accepts only multiples of {divisor.Text}, but the writer allows other numbers");
        }
    }

    /// <summary>Whether a schema for undeclared properties or items, which may be missing, takes any value.</summary>
    private bool IsOpen(Rules? rest) => rest is null || ShapeOf(rest).Kind == ShapeKind.Anything;

    /// <summary>Compares the schemas of something that either side may leave open.</summary>
    private void CompareRest(Rules? writer, Rules? reader, string what)
    {
        if (IsOpen(reader))
        {
            return;
        }

        if (IsOpen(writer) || (reader!.Types == JsonTypes.None && writer!.Types != JsonTypes.None))
        {
            Report(reader!, () => $"the reader {(reader!.Types == JsonTypes.None ? "forbids" : "restricts")} {what}, which the writer allows");
        }
        else
        {
            Compare(writer!, reader);
        }
    }

    /// <summary>Returns the schema of a property that is not declared; null if there is none.</summary>
    private Rules? RestFor(Rules rules, string name) =>
        Array.Find(rules.PatternProperties, entry => entry.Name.IsMatch(name, _effort)).Value
            ?? rules.AdditionalProperties
            ?? rules.UnevaluatedProperties;

    private void CompareObjects(Rules writer, Rules reader)
    {
        var (written, read) = (writer.Members ?? [], reader.Members ?? []);
        _effort.Spend(written.Keys.Concat(read.Keys).Sum(name => 1L + (name.Length >> 6)));
        foreach (var (name, member) in read)
        {
            var own = written.GetValueOrDefault(name);
            CompareProperty(name, writer, own, member);
            _effort.Spend((member.Needs?.Length ?? 0) + (own?.Needs?.Length ?? 0));
            if (member.Needs?.Except(own?.Needs ?? []).FirstOrDefault() is { } needed)
            {
                Report(reader, () => $"the reader requires {JsonText.Short(needed)} together with {JsonText.Short(name)}, and the writer does not");
            }

            CompareRest(own?.Implies, member.Implies, "objects with this property");
        }

        foreach (var (name, member) in written)
        {
            if (member.Value is not { } value || read.GetValueOrDefault(name)?.Value is not null || RestFor(reader, name) is not { } rest)
            {
                continue;
            }

            if (rest.Types != JsonTypes.None)
            {
                Compare(value, rest);
            }
            else if (value.Types != JsonTypes.None && !isLenient)
            {
                Report(reader, () =>
                    $"the reader lacks the writer's property {JsonText.Short(name)}, and has closed content: it "
                    + "rejects properties that it does not declare (PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL)");
            }
        }

        CompareContent(writer.AdditionalProperties, reader.AdditionalProperties, "additional properties");
        CompareContent(writer.UnevaluatedProperties, reader.UnevaluatedProperties, "unevaluated properties");
        CompareCounts("Properties", writer.PropertyCount, reader.PropertyCount, reader);
    }

    private void CompareContent(Rules? writer, Rules? reader, string what)
    {
        if (!isLenient || !(IsOpen(writer) || reader?.Types == JsonTypes.None))
        {
            CompareRest(writer, reader, what);
        }
    }

    private void CompareProperty(string name, Rules writer, Member? written, Member read)
    {
        if (read.Value is not { } value)
        {
            return;
        }

        if (read.IsRequired && !value.HasDefault && written?.IsRequired != true)
        {
            Report(value, () => "the reader requires this property, but the writer may leave it out: make it optional, or give it a default");
        }

        var declared = written?.Value ?? RestFor(writer, name);
        if (written?.Value is not null || !IsOpen(declared))
        {
            Compare(declared!, value);
        }
        else if (!isLenient && !IsOpen(value) && (declared is not null || writer.PatternProperties.Length == 0))
        {
            Report(value, () =>
                "the reader adds this property, but the writer has open content: it allows any property that it "
                + $"does not declare. So its records may already have {JsonText.Short(name)}, with a value that "
                + "the reader rejects. To add optional properties, set \"additionalProperties\": false from the "
                + "first version on, or use the compatibility level FORWARD or the compatibilityPolicy LENIENT "
                + "(PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL)");
        }
    }

    private void CompareArrays(Rules writer, Rules reader)
    {
        var count = Math.Max(writer.PrefixItems.Length, reader.PrefixItems.Length);
        _effort.Spend(count);
        for (var index = 0; index < count; index++)
        {
            CompareRest(ItemAt(writer, index), ItemAt(reader, index), $"item {index}");
        }

        CompareRest(writer.Items, reader.Items, count > 0 ? "additional items" : "items");
        CompareRest(writer.UnevaluatedItems, reader.UnevaluatedItems, "unevaluated items");
        CompareCounts("Items", writer.ItemCount, reader.ItemCount, reader);
        CompareCounts("Contains", writer.ContainsCount, reader.ContainsCount, reader);
        if (reader.HasUniqueItems && !writer.HasUniqueItems)
        {
            Report(reader, () => "the reader requires unique items, and the writer does not");
        }

        static Rules? ItemAt(Rules rules, int index) =>
            index < rules.PrefixItems.Length ? rules.PrefixItems[index] : rules.Items ?? rules.UnevaluatedItems;
    }
}
