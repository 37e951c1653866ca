namespace Tansu.Domain

open System
open System.Collections
open System.Collections.Generic
open System.Threading

/// An array of chunks that several lists may share. Its first `used` places never change again; the others are free.
[<Sealed>]
type private ChunkBlock(chunks: Chunk[], used: int) =
    let mutable used = used

    member _.Chunks = chunks

    /// Puts a chunk into a free place. Returns false if another list has taken the place, or the array is full.
    member _.TryPut(index: int, chunk: Chunk) =
        if
            index < chunks.Length
            && Interlocked.CompareExchange(&used, index + 1, index) = index
        then
            chunks[index] <- chunk
            true
        else
            false

module private ChunkBlocks =
    /// The most chunks that a block holds.
    [<Literal>]
    let FullSize = 64

    /// The fewest chunks that `ReplaceRange` writes into new blocks, if the list has that many before them.
    [<Literal>]
    let LeastSize = 32

    let none: Chunk[][] = [||]
    let noEnds: int[] = [||]

    /// A block without places, for lists that need no growing block.
    let noBlock = ChunkBlock([||], 0)

    /// The size of a growing block for `chunks` in a list of `count`. Most partitions have few chunks, so the free
    /// places are at most half as many as the list has chunks.
    let sizeFor chunks count = min FullSize (chunks + count / 2)

    /// Splits chunks into blocks of about the same size.
    let split (chunks: Chunk[]) =
        if chunks.Length = 0 then
            none
        else
            Array.splitInto ((chunks.Length + FullSize - 1) / FullSize) chunks

    /// For each block, the number of chunks up to its end.
    let endsOf (blocks: Chunk[][]) =
        if blocks.Length = 0 then
            noEnds
        else
            let mutable total = 0

            blocks
            |> Array.map (fun block ->
                total <- total + block.Length
                total)

/// A partition's chunks in order: an immutable list that is cheap to append to, and to change anywhere.
///
/// A list consists of blocks that never change, one growing block, and its last chunk, which it holds directly. `Add`
/// moves the former last chunk into the next free place of the growing block, and copies nothing.
///
/// Lists share the growing block safely, because each place belongs to only one of them. Two batches may be appended to
/// the same list, as when a command is decided again after a conflict. The second list then finds the place taken and
/// copies the block.
///
/// A list reads only places that were written before the list was made. A thread that gets the list by a volatile read,
/// or in another way that orders memory, therefore sees them.
///
/// A change in the middle rewrites the blocks around it and shares all others.
[<Sealed>]
type ChunkList private (blocks: Chunk[][], ends: int[], block: ChunkBlock, count: int, last: Chunk) =
    static let empty =
        ChunkList(ChunkBlocks.none, ChunkBlocks.noEnds, ChunkBlocks.noBlock, 0, Unchecked.defaultof<Chunk>)

    /// The number of chunks in the blocks that never change.
    let inBlocks = if ends.Length = 0 then 0 else ends[ends.Length - 1]

    /// The number of chunks in the growing block, unless the list is empty.
    let inBlock = count - 1 - inBlocks

    let startOf number =
        if number = 0 then 0 else ends[number - 1]

    /// The first block that ends after an index; the number of blocks if there is none.
    let blockOf index =
        Sorted.firstWhereNot ends.Length (fun number -> ends[number] <= index)

    let check index length =
        if index < 0 || length < 0 || index > count - length then
            raise (ArgumentOutOfRangeException(nameof index))

    /// The block with the chunk at an index, and the index of the block's first chunk. Not for the last chunk, which
    /// lies in no block.
    member internal _.BlockAt(index: int) : struct (Chunk[] * int) =
        if index >= inBlocks then
            struct (block.Chunks, inBlocks)
        else
            let number = blockOf index
            struct (blocks[number], startOf number)

    /// Copies a part of the list into an array.
    member private this.CopyTo(target: Chunk[], at: int, index: int, length: int) =
        let mutable copied = 0

        while copied < length do
            if index + copied = count - 1 then
                target[at + copied] <- last
                copied <- copied + 1
            else
                let struct (around, start) = this.BlockAt(index + copied)
                let from = index + copied - start
                let held = if start = inBlocks then inBlock else around.Length
                let part = min (held - from) (length - copied)
                Array.Copy(around, from, target, at + copied, part)
                copied <- copied + part

    /// A list of the first `kept` blocks followed by `chunks`, which must not be empty.
    member private _.EndedBy(kept: int, chunks: Chunk[]) =
        // The list holds the last chunk directly. The growing block gets those before it that do not fill a block.
        let growing = (chunks.Length - 1) % ChunkBlocks.FullSize
        let whole = chunks.Length - 1 - growing

        let blocks =
            if kept + whole = 0 then
                ChunkBlocks.none
            else
                Array.append (Array.truncate kept blocks) (ChunkBlocks.split (Array.truncate whole chunks))

        let block =
            if growing = 0 then
                ChunkBlocks.noBlock
            else
                ChunkBlock(Array.sub chunks whole growing, growing)

        ChunkList(blocks, ChunkBlocks.endsOf blocks, block, startOf kept + chunks.Length, chunks[chunks.Length - 1])

    /// The empty list.
    static member Empty = empty

    /// Makes a list of chunks that are in order.
    static member CreateRange(chunks: seq<Chunk>) =
        let chunks =
            match chunks with
            | :? (Chunk[]) as chunks -> chunks
            | _ -> Seq.toArray chunks

        if chunks.Length = 0 then
            empty
        else
            empty.EndedBy(0, chunks)

    /// The number of chunks.
    member _.Count = count

    /// The number of places for chunks in the blocks, taken or free. The last chunk needs none.
    member _.Places = inBlocks + block.Chunks.Length

    /// Whether the list is empty.
    member _.IsEmpty = count = 0

    /// The chunk at an index from 0.
    member this.Item
        with get (index: int) =
            check index 1

            if index = count - 1 then
                last
            else
                let struct (around, start) = this.BlockAt index
                around[index - start]

    /// The last chunk. The list must not be empty.
    member this.Last = this[count - 1]

    /// The index of the chunk that holds `offset`, or else of the first chunk after it. The number of chunks if all are
    /// before it.
    member _.IndexOf(offset: int64) =
        // Fast path: many callers ask for the next offset after the last chunk.
        if count = 0 || last.LastOffset < offset then
            count
        else
            let number =
                Sorted.firstWhereNot blocks.Length (fun number ->
                    let around = blocks[number]
                    around[around.Length - 1].LastOffset < offset)

            let struct (around, held) =
                if number < blocks.Length then
                    struct (blocks[number], blocks[number].Length)
                else
                    struct (block.Chunks, inBlock)

            startOf number
            + Sorted.firstWhereNot held (fun index -> around[index].LastOffset < offset)

    /// Returns a list with one more chunk at the end.
    member _.Add(chunk: Chunk) =
        if count = 0 then
            ChunkList(ChunkBlocks.none, ChunkBlocks.noEnds, ChunkBlocks.noBlock, 1, chunk)
        elif inBlock = ChunkBlocks.FullSize then
            let begun = Array.zeroCreate (ChunkBlocks.sizeFor 1 count)
            begun[0] <- last

            ChunkList(
                Array.append blocks [| block.Chunks |],
                Array.append ends [| inBlocks + inBlock |],
                ChunkBlock(begun, 1),
                count + 1,
                chunk
            )
        elif block.TryPut(inBlock, last) then
            ChunkList(blocks, ends, block, count + 1, chunk)
        else
            let copied = Array.zeroCreate (ChunkBlocks.sizeFor (inBlock + 1) count)
            Array.Copy(block.Chunks, copied, inBlock)
            copied[inBlock] <- last
            ChunkList(blocks, ends, ChunkBlock(copied, inBlock + 1), count + 1, chunk)

    /// Returns a list with `chunk` in place of the last one. The list must not be empty.
    member _.SetLast(chunk: Chunk) =
        check (count - 1) 1
        ChunkList(blocks, ends, block, count, chunk)

    /// Returns a part of the list.
    member this.GetRange(index: int, length: int) : ChunkList =
        check index length
        this.RemoveRange(index + length, count - index - length).RemoveRange(0, index)

    /// Returns a list in which `chunks` replace a part.
    member this.ReplaceRange(index: int, length: int, chunks: Chunk[]) : ChunkList =
        check index length
        let behind = index + length
        let isWithin = count > 0 && behind <= inBlocks

        if length = 0 && chunks.Length = 0 then
            this
        elif length = count && chunks.Length = 0 then
            empty
        else
            // Blocks are rewritten whole: from the start of one to the end of another, or of the list.
            let mutable kept = blockOf index

            let next =
                if not isWithin then blocks.Length
                elif behind = startOf kept then kept
                else blockOf (behind - 1) + 1

            let until = if isWithin then startOf next else count

            let lengthFrom start =
                index - start + chunks.Length + until - behind

            while kept > 0 && lengthFrom (startOf kept) < ChunkBlocks.LeastSize do
                kept <- kept - 1

            let start = startOf kept
            let made = Array.zeroCreate (lengthFrom start)
            this.CopyTo(made, 0, start, index - start)
            Array.Copy(chunks, 0, made, index - start, chunks.Length)
            this.CopyTo(made, index - start + chunks.Length, behind, until - behind)

            if isWithin then
                let blocks =
                    Array.concat [ Array.truncate kept blocks; ChunkBlocks.split made; Array.skip next blocks ]

                ChunkList(blocks, ChunkBlocks.endsOf blocks, block, count + chunks.Length - length, last)
            else
                this.EndedBy(kept, made)

    /// Returns a list without a part of this one.
    member this.RemoveRange(index: int, length: int) : ChunkList = this.ReplaceRange(index, length, [||])

    /// Copies a part of the list.
    member this.ToArray(index: int, length: int) : Chunk[] =
        check index length
        let copied = Array.zeroCreate length
        this.CopyTo(copied, 0, index, length)
        copied

    /// Enumerates the chunks in order.
    member this.GetEnumerator() = new ChunkEnumerator(this)

    interface IReadOnlyList<Chunk> with
        member this.Count = count

        member this.Item
            with get index = this[index]

        member this.GetEnumerator() : IEnumerator<Chunk> = new ChunkEnumerator(this)
        member this.GetEnumerator() : IEnumerator = new ChunkEnumerator(this)

/// Enumerates the chunks of a list in order.
and [<Struct; NoComparison; NoEquality>] ChunkEnumerator =
    val private chunks: ChunkList
    val mutable private next: int
    val mutable private around: Chunk[]
    val mutable private start: int

    /// Starts before the first chunk.
    new(chunks: ChunkList) = { chunks = chunks; next = 0; around = Array.Empty(); start = 0 }

    /// The chunk that the last `MoveNext` reached.
    member this.Current =
        if this.next = this.chunks.Count then
            this.chunks.Last
        else
            this.around[this.next - 1 - this.start]

    /// Moves to the next chunk; false at the end.
    member this.MoveNext() =
        let isMore = this.next < this.chunks.Count

        if isMore then
            this.next <- this.next + 1

            if this.next < this.chunks.Count && this.next > this.start + this.around.Length then
                let struct (around, start) = this.chunks.BlockAt(this.next - 1)
                this.around <- around
                this.start <- start

        isMore

    interface IEnumerator<Chunk> with
        member this.Current: Chunk = this.Current
        member this.Current: obj | null = box this.Current
        member this.MoveNext() = this.MoveNext()

        member this.Reset() =
            this.next <- 0
            this.around <- Array.Empty()
            this.start <- 0

        member _.Dispose() = ()
