using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

internal sealed partial class Validator
{
    private const int FewMembers = 128;

    private bool FailBelow(JsonItem property) =>
        _explains && FailBelow($".{JsonText.Short(JsonText.Decode(property.Name.Content))}");

    private bool FailBelow(int index) => FailBelow($"[{index}]");

    private bool FitsDiscriminator(byte[] name, Rules constant, JsonItem value)
    {
        foreach (var property in value)
        {
            _effort.Spend(1 + (name.Length >> 6));
            if (property.Name.Content.SequenceEqual(name) && !name.Contains((byte)'\\'))
            {
                return IsAmong(constant.Values!, property, TypeOf(property));
            }
        }

        return true;
    }

    private bool FitsObject(Rules rules, JsonItem value, bool[]? seen)
    {
        // Rule out a wrong alternative before the properties that all alternatives share.
        if (!_explains && rules.Discriminator is var (key, constant) && !FitsDiscriminator(key, constant, value))
        {
            return false;
        }

        var members = rules.Members;
        Span<bool> present = members?.Count > FewMembers ? NewFlags(members.Count) : stackalloc bool[FewMembers];
        var previous = members is null ? null : rules.Start;
        var count = 0;
        foreach (var property in value)
        {
            var name = property.Name.Content;
            _effort.Spend(StepsPerSchema + (members is null ? 0 : name.Length >> 2));
            Rules? declared = null;
            if (previous?.FindNext(members!, name) is Member member)
            {
                previous = member;
                present[member.Index] = true;
                declared = member.Value;
            }

            var isEvaluated = declared is not null;
            var fits = declared is null || Fits(declared, property, null);
            foreach (var (pattern, matched) in rules.PatternProperties)
            {
                var text = Quoted(name)[1..];
                if (Assumes(rules, pattern, text))
                {
                    isEvaluated = true;
                }
                else if (fits && pattern.IsMatch(text, _effort))
                {
                    (isEvaluated, fits) = (true, Fits(matched, property, null));
                }
            }

            if (!isEvaluated && rules.AdditionalProperties is { } additional)
            {
                (isEvaluated, fits) = (true, Fits(additional, property, null));
            }

            if (!fits || (rules.PropertyNames is { } names && !FitsName(names, property.Name)))
            {
                return FailBelow(property);
            }

            seen?[count] |= isEvaluated;
            count++;
        }

        return IsWithin(count, rules.PropertyCount)
            ? FitsDemands(rules, value, present, seen)
            : FailCount("properties", count, rules.PropertyCount);
    }

    private bool FitsName(Rules rules, JsonItem name)
    {
        _effort.Spend(32L + name.Content.Length);
        return Fits(rules, name, null) || (_explains && Fail($"the name is not allowed: {_problem}"));
    }

    private bool FitsDemands(Rules rules, JsonItem value, ReadOnlySpan<bool> present, bool[]? seen)
    {
        _effort.Spend(rules.Demanding.Length >> 2);
        foreach (var (name, member) in rules.Demanding)
        {
            if (!present[member.Index])
            {
                if (member.IsRequired)
                {
                    return _explains && (Fail("the property is required") || FailBelow($".{JsonText.Short(name)}"));
                }

                continue;
            }

            foreach (var needed in member.Needs.AsSpan())
            {
                _effort.Spend(1 + (needed.Length >> 3));
                if (!present[rules.Members![needed].Index])
                {
                    return _explains
                        && (Fail($"the property is required together with {JsonText.Short(name)}") || FailBelow($".{JsonText.Short(needed)}"));
                }
            }

            if (member.Implies is { } implied && !Fits(implied, value, seen))
            {
                return false;
            }
        }

        return true;
    }

    private bool FitsArray(Rules rules, JsonItem value, bool[]? seen)
    {
        if (!IsWithin(value.Count, rules.ItemCount))
        {
            return FailCount("items", value.Count, rules.ItemCount);
        }

        var (index, contained) = (0, 0);
        var distinct = rules.HasUniqueItems ? new HashSet<string>() : null;
        foreach (var item in value)
        {
            _effort.Spend(1);
            var declared = index < rules.PrefixItems.Length ? rules.PrefixItems[index] : rules.Items;
            if ((declared is not null && !Fits(declared, item, null))
                || (distinct?.Add(PaidKeyOf(item)) == false && !Fail("an earlier item is equal, but items must be unique")))
            {
                return _explains && FailBelow(index);
            }

            var isContained = rules.Contains is { } wanted && Try(wanted, item, null) != false;
            contained += isContained ? 1 : 0;
            seen?[index] |= declared is not null || (isContained && rules.Resource.Draft >= 2020);
            index++;
        }

        return rules.Contains is null || IsWithin(contained, rules.ContainsCount)
            || FailCount("items that match the schema under contains", contained, rules.ContainsCount);
    }

    /// <summary>Checks the properties or items that no keyword has evaluated. Then all count as evaluated.</summary>
    private bool FitsRest(Rules rest, JsonItem value, bool[] own, bool[]? seen)
    {
        _effort.Spend(own.Length);
        var index = 0;
        if (TypeOf(value) == JsonTypes.Object)
        {
            foreach (var property in value)
            {
                if (!own[index++] && !Fits(rest, property, null))
                {
                    return FailBelow(property);
                }
            }
        }
        else
        {
            foreach (var item in value)
            {
                if (!own[index++] && !Fits(rest, item, null))
                {
                    return _explains && FailBelow(index - 1);
                }
            }
        }

        seen.AsSpan().Fill(true);
        return true;
    }
}
