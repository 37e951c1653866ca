namespace Tansu.Schemas.Protobuf;

/// <summary>
/// The features of an edition that decide how fields are encoded. A declaration inherits them from its parent. The
/// numbers are those of FeatureSet in descriptor.proto, and the defaults are the same in 2023 and 2024.
/// </summary>
internal sealed record Features(
    Label Presence = Label.Optional, bool IsPacked = true, bool NeedsUtf8 = true, bool IsDelimited = false)
{
    /// <summary>Gives the fields below a declaration the labels and encodings that proto2 or proto3 would.</summary>
    public void Apply(Declaration parent)
    {
        var inherited = Within(parent);
        foreach (var child in parent.Children)
        {
            if (child is Field field)
            {
                inherited.Within(field).Set(field, isInMap: parent is Message { IsMapEntry: true });
            }
            else if (child is Message)
            {
                inherited.Apply(child);
            }
        }

        (parent as Message)?.Index();
    }

    private void Set(Field field, bool isInMap)
    {
        if (field.Label is Label.Optional or Label.Required || field.Type == FieldType.Group)
        {
            throw Linker.Invalid(field, "editions do not allow optional, required or group: use features instead");
        }

        field.Label = field is { Label: Label.None, Oneof: null } ? Presence : field.Label;
        field.IsPacked = IsPacked;
        field.NeedsUtf8 = NeedsUtf8 && field.Type == FieldType.String;
        if (IsDelimited && field.Message is { IsMapEntry: false } && !isInMap)
        {
            field.Wire = WireType.StartGroup;
        }
    }

    private Features Within(Declaration declaration)
    {
        var number = BuiltIn.Descriptor(declaration.OptionsType).Find("features")!.Number;
        return Wire.Items(declaration.Options).Where(option => option.Number == number)
            .SelectMany(option => Wire.Items(option.Bytes))
            .Aggregate(this, (features, item) => (item.Number, item.Value) switch
            {
                (1, 1) => features with { Presence = Label.Optional },
                (1, 2) => features with { Presence = Label.None },
                (1, 3) => features with { Presence = Label.Required },
                (3, var value) => features with { IsPacked = value == 1 },
                (4, var value) => features with { NeedsUtf8 = value == 2 },
                (5, var value) => features with { IsDelimited = value == 2 },
                _ => features,
            });
    }
}
