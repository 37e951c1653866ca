using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Text;

namespace Tansu.Lake;

/// <summary>SipHash-2-4 with a result of 128 bits. The key index stores its results, so they never change.</summary>
public struct SipHash
{
    private ulong _a;
    private ulong _b;
    private ulong _c;
    private ulong _d;

    private SipHash(ulong lowerKey, ulong upperKey)
    {
        _a = 0x736f6d6570736575 ^ lowerKey;
        _b = 0x646f72616e646f6d ^ upperKey ^ 0xee;
        _c = 0x6c7967656e657261 ^ lowerKey;
        _d = 0x7465646279746573 ^ upperKey;
    }

    internal static UInt128 Of(string text, long key = 0) => Of(Encoding.UTF8.GetBytes(text), key);

    /// <summary>Hashes bytes. The second half of SipHash's key is zero.</summary>
    internal static UInt128 Of(ReadOnlySpan<byte> bytes, long key) => WithKey(bytes, (ulong)key);

    /// <summary>Hashes bytes. Only those who know the key can search for collisions.</summary>
    public static UInt128 WithKey(ReadOnlySpan<byte> bytes, UInt128 key)
    {
        var (state, last) = (new SipHash((ulong)key, (ulong)(key >> 64)), (ulong)bytes.Length << 56);
        for (; bytes.Length >= sizeof(ulong); bytes = bytes[sizeof(ulong)..])
        {
            state.Take(BinaryPrimitives.ReadUInt64LittleEndian(bytes));
        }

        for (var index = 0; index < bytes.Length; index++)
        {
            last |= (ulong)bytes[index] << (8 * index);
        }

        state.Take(last);
        state._c ^= 0xee;
        var lower = state.Mix(4);
        state._b ^= 0xdd;
        return new(state.Mix(4), lower);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Take(ulong word)
    {
        _d ^= word;
        Mix(2);
        _a ^= word;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ulong Mix(int rounds)
    {
        for (; rounds > 0; rounds--)
        {
            (_a, _c) = (_a + _b, _c + _d);
            (_b, _d) = (BitOperations.RotateLeft(_b, 13) ^ _a, BitOperations.RotateLeft(_d, 16) ^ _c);
            (_a, _c) = (BitOperations.RotateLeft(_a, 32) + _d, _c + _b);
            (_b, _d) = (BitOperations.RotateLeft(_b, 17) ^ _c, BitOperations.RotateLeft(_d, 21) ^ _a);
            _c = BitOperations.RotateLeft(_c, 32);
        }

        return _a ^ _b ^ _c ^ _d;
    }
}
