using System.Buffers;
using Tansu.Codec.Platform;

namespace Tansu.Codec.Records;

/// <summary>Lets the codecs that need a stream write to pooled memory.</summary>
internal sealed class AppendingStream(IBufferWriter<byte> output) : WriteOnlyStream
{
    public override void Write(ReadOnlySpan<byte> buffer) => output.Write(buffer);
}
