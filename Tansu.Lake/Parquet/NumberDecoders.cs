namespace Tansu.Lake.Parquet;

/// <summary>Decodes runs of equal numbers and packed groups, one number at a time.</summary>
internal sealed class RunDecoder(ReadOnlyMemory<byte> bytes, int width)
{
    private readonly Input _input = new(width <= 32 ? bytes : throw Format.Damaged("a number has over 32 bits"));
    private ReadOnlyMemory<byte> _packed;
    private bool _isPacked;
    private long _index;
    private long _count;
    private long _value;

    /// <summary>Reads one of some numbers that are packed from the lowest bit on.</summary>
    public static long Unpack(ReadOnlySpan<byte> packed, long index, int width)
    {
        var (value, bit) = (0L, index * width);
        if (bit + width > 8L * packed.Length)
        {
            throw Format.Damaged("a page has too few values");
        }

        for (var done = 0; done < width; done += 8 - (int)((bit + done) & 7))
        {
            value |= (long)(packed[(int)((bit + done) >> 3)] >> (int)((bit + done) & 7)) << done;
        }

        return width == 64 ? value : value & ((1L << width) - 1);
    }

    public long Next()
    {
        while (_index == _count)
        {
            var header = (uint)_input.Unsigned();
            (_isPacked, _index, _count) = (header % 2 == 1, 0, header / 2);
            if (_isPacked)
            {
                // Some writers leave out the padding of the last group.
                _packed = _input.Take(Math.Min(_count * width, _input.Rest.Length));
                _count *= 8;
            }
            else
            {
                _value = Unpack(_input.Take((width + 7) / 8).Span, 0, width);
            }
        }

        _index++;
        return _isPacked ? Unpack(_packed.Span, _index - 1, width) : _value;
    }
}

/// <summary>Decodes DELTA_BINARY_PACKED, one number at a time.</summary>
internal sealed class DeltaDecoder
{
    private readonly Input _input;
    private readonly long _miniblocks;
    private readonly long _perMiniblock;
    private ReadOnlyMemory<byte> _widths;
    private ReadOnlyMemory<byte> _packed;
    private bool _hasBegun;
    private long _left;
    private long _value;
    private long _leastDelta;
    private long _index;
    private int _width;

    public DeltaDecoder(ReadOnlyMemory<byte> bytes)
    {
        _input = new(bytes);
        var perBlock = _input.Unsigned();
        (_miniblocks, _left, _value) = (_input.Unsigned(), _input.Unsigned(), _input.ZigZag());
        _index = _perMiniblock = perBlock is > 0 and <= 1 << 20 && _miniblocks > 0 && _miniblocks <= perBlock
            ? perBlock / _miniblocks
            : throw Format.Damaged("a page has an invalid block size");
    }

    /// <summary>The bytes that follow the numbers.</summary>
    public static ReadOnlyMemory<byte> After(ReadOnlyMemory<byte> bytes)
    {
        var decoder = new DeltaDecoder(bytes);
        for (var left = decoder._left; left > 1; left -= decoder._perMiniblock)
        {
            decoder.NextMiniblock();
        }

        return decoder._input.Rest;
    }

    public long Next()
    {
        if (_left-- <= 0)
        {
            throw Format.Damaged("a page has too few values");
        }

        if (_hasBegun)
        {
            if (_index == _perMiniblock)
            {
                NextMiniblock();
            }

            _value += _leastDelta + RunDecoder.Unpack(_packed.Span, _index++, _width);
        }

        _hasBegun = true;
        return _value;
    }

    private void NextMiniblock()
    {
        if (_widths.IsEmpty)
        {
            (_leastDelta, _widths) = (_input.ZigZag(), _input.Take(_miniblocks));
        }

        (_width, _widths, _index) = (_widths.Span[0], _widths[1..], 0);
        _packed = _width <= 64
            ? _input.Take(Math.Min(_perMiniblock * _width / 8, _input.Rest.Length))
            : throw Format.Damaged("a number has over 64 bits");
    }
}
