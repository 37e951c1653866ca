namespace Tansu.Lake.Parquet;

// The numbers are those of parquet.thrift in https://github.com/apache/parquet-format.
internal enum Physical { Boolean, Int32, Int64, Int96, Float, Double, ByteArray, FixedLength }

internal enum Repetition { Required, Optional, Repeated }

internal enum Codec { None, Snappy, Gzip, Zstd = 6, Lz4Raw }

internal enum PageType { Data, Index, Dictionary, DataV2 }

internal enum ValueEncoding
{
    Plain,
    PlainDictionary = 2,
    Rle,
    DeltaBinaryPacked = 5,
    DeltaLengthByteArray,
    DeltaByteArray,
    RleDictionary,
    ByteStreamSplit,
}

/// <summary>The older annotations of types.</summary>
internal enum Converted
{
    Utf8, Map, MapKeyValue, List, Enum, Decimal, Date, TimeMillis, TimeMicros, TimestampMillis, TimestampMicros,
    UInt32 = 13, UInt64, Json = 19,
}

/// <summary>The newer annotations of types, which are the fields of a union.</summary>
internal enum Logical { None, String, Map, List, Enum, Decimal, Date, Time, Timestamp, Integer = 10, Json = 12 }

/// <summary>The types of Thrift's compact protocol.</summary>
internal enum Thrift { Stop, True, False, Byte, I16, I32, I64, Double, Binary, List, Set, Map, Struct, Uuid }

/// <summary>The facts that the writer and the reader share.</summary>
internal static class Format
{
    public static ReadOnlySpan<byte> Magic => "PAR1"u8;

    /// <summary>The bits that numbers up to this one need.</summary>
    public static int WidthOf(int highest) => 32 - int.LeadingZeroCount(highest);

    public static InvalidDataException Damaged(string what) => new($"the Parquet file is corrupt: {what}");

    public static InvalidDataException Unsupported(string what) => new($"the Parquet file cannot be read: {what}");
}
