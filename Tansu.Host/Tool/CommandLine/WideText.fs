namespace Tansu.Host.CommandLine

open System.Text

/// Recognises UTF-16 and UTF-32, in which Windows and spreadsheets save text.
[<AbstractClass; Sealed>]
type WideText private () =
    /// The number of bytes by which an encoding is recognised.
    static member StartBytes = 4

    /// Returns the encoding of a text with this start; null if it is neither of the two. A text without a byte-order
    /// mark is recognised if it begins with two letters of Latin-1.
    static member EncodingOf(start: byte array) : Encoding | null =
        let at index =
            if index < start.Length then int start[index] else -1

        let isText value =
            value >= int ' ' || value = int '\t' || value = int '\n' || value = int '\r'

        match at 0, at 1, at 2, at 3 with
        | 0xFF, 0xFE, 0, 0 -> Encoding.UTF32
        | 0xFF, 0xFE, _, _ -> Encoding.Unicode
        | 0xFE, 0xFF, _, _ -> Encoding.BigEndianUnicode
        | first, 0, second, 0 when isText first && isText second -> Encoding.Unicode
        | 0, first, 0, second when isText first && isText second -> Encoding.BigEndianUnicode
        | _ -> null
