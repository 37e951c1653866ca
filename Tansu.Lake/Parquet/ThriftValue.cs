namespace Tansu.Lake.Parquet;

/// <summary>A value in Thrift's compact protocol. It is parsed on demand, so a footer costs only its bytes.</summary>
/// <param name="Type">The type; <see cref="Thrift.Stop"/> for a field that is missing.</param>
/// <param name="Bytes">The encoded value.</param>
internal sealed record ThriftValue(Thrift Type, ReadOnlyMemory<byte> Bytes)
{
    private const int MaxDepth = 16, KnownFields = 12;

    private static readonly ThriftValue Missing = new(Thrift.Stop, default);

    public bool IsPresent => Type != Thrift.Stop;

    /// <summary>A whole number that must be there.</summary>
    public long Int64 => Type is >= Thrift.I16 and <= Thrift.I64 ? new Input(Bytes).ZigZag() : throw Wrong();

    public int Int32 => Int64 is >= int.MinValue and <= int.MaxValue and var value ? (int)value : throw Wrong();

    /// <summary>A count, a length or an offset that must be there.</summary>
    public long Size => Int64 is >= 0 and var value ? value : throw Wrong();

    public int? Optional => IsPresent ? Int32 : null;

    public ReadOnlyMemory<byte> Binary =>
        Type == Thrift.Binary && new Input(Bytes) is var input ? input.Take(input.Unsigned()) : throw Wrong();

    /// <summary>Takes a struct from the front of some bytes.</summary>
    public static ThriftValue Read(Input input) => Take(input, Thrift.Struct, 0);

    /// <summary>The fields of a struct by their ids, up to 11. All are missing if the struct is.</summary>
    public ThriftValue[] Fields()
    {
        var fields = new ThriftValue[KnownFields];
        Array.Fill(fields, Missing);
        foreach (var (id, value) in Members().Where(member => member.Id is >= 0 and < KnownFields))
        {
            fields[id] = value;
        }

        return fields;
    }

    /// <summary>The fields of a struct in their order.</summary>
    public IEnumerable<(long Id, ThriftValue Value)> Members()
    {
        var input = Type is Thrift.Struct or Thrift.Stop ? new Input(Bytes) : throw Wrong();
        for (long id = 0; IsPresent && input.Byte() is not 0 and var header;)
        {
            id = header >> 4 == 0 ? input.ZigZag() : id + (header >> 4);
            yield return (id, Take(input, (Thrift)(header & 15), 0));
        }
    }

    /// <summary>The elements of a list of structs.</summary>
    public IEnumerable<ThriftValue> Elements()
    {
        var input = Type == Thrift.List ? new Input(Bytes) : throw Wrong();
        var (count, type) = ListHeader(input);
        for (; count > 0; count--)
        {
            yield return Take(input, type, 0);
        }
    }

    private static InvalidDataException Wrong() => Format.Damaged("its metadata has a missing or invalid field");

    private static (long Count, Thrift Type) ListHeader(Input input)
    {
        // A boolean takes a byte in a list, and none in a struct.
        var header = input.Byte();
        var type = (Thrift)(header & 15) is Thrift.True or Thrift.False ? Thrift.Byte : (Thrift)(header & 15);
        return (header >> 4 == 15 ? input.Unsigned() : header >> 4, type);
    }

    private static ThriftValue Take(Input input, Thrift type, int depth)
    {
        var start = input.Rest;
        Skip(input, type, depth);
        return new(type, start[..^input.Rest.Length]);
    }

    private static void Skip(Input input, Thrift type, int depth)
    {
        switch (depth < MaxDepth ? type : Thrift.Stop)
        {
            case Thrift.True or Thrift.False:
                break;
            case Thrift.Byte or Thrift.Double or Thrift.Uuid:
                input.Take(type == Thrift.Byte ? 1 : type == Thrift.Double ? 8 : 16);
                break;
            case Thrift.I16 or Thrift.I32 or Thrift.I64:
                input.Unsigned();
                break;
            case Thrift.Binary:
                input.Take(input.Unsigned());
                break;
            case Thrift.List or Thrift.Set:
                for (var (count, element) = ListHeader(input); count > 0; count--)
                {
                    Skip(input, element, depth + 1);
                }

                break;
            case Thrift.Struct:
                while (input.Byte() is not 0 and var header)
                {
                    _ = header >> 4 == 0 ? input.Unsigned() : 0;
                    Skip(input, (Thrift)(header & 15), depth + 1);
                }

                break;
            default:
                throw Wrong();
        }
    }
}
