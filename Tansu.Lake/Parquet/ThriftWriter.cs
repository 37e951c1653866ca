using System.Buffers;
using System.Text;
using Tansu.Codec;

namespace Tansu.Lake.Parquet;

/// <summary>Writes structs in Thrift's compact protocol. Field 0 stands for an element of a list.</summary>
internal sealed class ThriftWriter
{
    private readonly Stack<int> _outer = [];
    private int _last;

    public ArrayBufferWriter<byte> Output { get; } = new();

    public ThriftWriter Begin(int field = 0)
    {
        Header(field, Thrift.Struct);
        _outer.Push(_last);
        _last = 0;
        return this;
    }

    public ThriftWriter End()
    {
        Output.Write([(byte)Thrift.Stop]);
        _last = _outer.Pop();
        return this;
    }

    public ThriftWriter Flag(int field, bool value) => Header(field, value ? Thrift.True : Thrift.False);

    public ThriftWriter Int32(int field, int value) => Header(field, Thrift.I32).ZigZag(value);

    public ThriftWriter Int64(int field, long value) => Header(field, Thrift.I64).ZigZag(value);

    public ThriftWriter Text(int field, string value) => Binary(field, Encoding.UTF8.GetBytes(value));

    public ThriftWriter Binary(int field, ReadOnlySpan<byte> value)
    {
        Header(field, Thrift.Binary);
        Output.WriteVarint((ulong)value.Length);
        Output.Write(value);
        return this;
    }

    public ThriftWriter List(int field, Thrift element, int count)
    {
        Header(field, Thrift.List);
        Output.Write([(byte)((Math.Min(count, 15) << 4) | (int)element)]);
        if (count >= 15)
        {
            Output.WriteVarint((ulong)count);
        }

        return this;
    }

    // Fields are written in ascending order, and no id in Parquet's structs is more than 15 above the one before.
    private ThriftWriter Header(int field, Thrift type)
    {
        if (field > 0)
        {
            Output.Write([(byte)(((field - _last) << 4) | (int)type)]);
            _last = field;
        }

        return this;
    }

    private ThriftWriter ZigZag(long value)
    {
        Output.WriteZigZag(value);
        return this;
    }
}
