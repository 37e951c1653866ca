using System.Text;

namespace Tansu.Schemas.Protobuf;

/// <summary>Splits the text of a .proto file into words, numbers, strings and signs.</summary>
internal sealed class Lexer
{
    private static readonly char[] LineEnds = ['\n', '\r'];

    private readonly string _text;
    private int _at;
    private int _start;

    public Lexer(string text)
    {
        _text = text;
        Advance();
    }

    /// <summary>The current token. A string is only its opening quote here, and the end is empty.</summary>
    public string Token { get; private set; } = "";

    public bool IsString => Token is "\"" or "'";

    public static bool IsName(ReadOnlySpan<char> text)
    {
        foreach (var letter in text)
        {
            if (!IsNamePart(letter))
            {
                return false;
            }
        }

        return text is [not (>= '0' and <= '9'), ..];
    }

    /// <summary>Passes the token if it is this one.</summary>
    public bool Takes(string token)
    {
        var isThere = Token == token;
        if (isThere)
        {
            Advance();
        }

        return isThere;
    }

    public void Expect(string token)
    {
        if (!Takes(token))
        {
            throw Expected($"'{token}'");
        }
    }

    public string Name() => IsName(Token) ? Take() : throw Expected("a name");

    /// <summary>Reads names with dots between them, and perhaps one before them.</summary>
    public string DottedName()
    {
        var name = new StringBuilder(Takes(".") ? "." : "").Append(Name());
        while (Takes("."))
        {
            name.Append('.').Append(Name());
        }

        return name.ToString();
    }

    /// <summary>Reads a name or a number, with its sign.</summary>
    public string Word()
    {
        var sign = Takes("-") ? "-" : "";
        return Token is ['.', _, ..] || (Token is [var first, ..] && IsNamePart(first))
            ? sign + Take()
            : throw Expected("a value");
    }

    public int Integer() =>
        Scalars.Integer(Word()) is { } number && number == (int)number
            ? (int)number
            : throw Error("expected a 32-bit integer before this position");

    public string Text() => Encoding.UTF8.GetString(Bytes());

    /// <summary>Reads strings that follow each other as one.</summary>
    public byte[] Bytes()
    {
        var bytes = IsString ? new List<byte>() : throw Expected("a string");
        while (IsString)
        {
            while (true)
            {
                var run = _text.AsSpan(_at).IndexOfAny(Token[0], '\\', '\n');
                if (run < 0 || _text[_at + run] == '\n')
                {
                    throw Error("unterminated string");
                }

                bytes.AddRange(Encoding.UTF8.GetBytes(_text, _at, run));
                _at += run + 1;
                if (_text[_at - 1] != '\\')
                {
                    break;
                }

                Unescape(bytes);
            }

            Advance();
        }

        return [.. bytes];
    }

    public SchemaException Expected(string wanted) => Error(
        $"expected {wanted}, but found {(Token == "" ? "the end" : IsString ? "a string" : $"'{Short(Token)}'")}");

    public SchemaException Error(string reason)
    {
        var before = _text[.._start].ReplaceLineEndings("\n").AsSpan();
        return new($"line {before.Count('\n') + 1}, column {before.Length - before.LastIndexOf('\n')}: {reason}");
    }

    /// <summary>Cuts a client's text for an error message.</summary>
    public static string Short(string text) => text.Length <= 200 ? text : text[..200] + "...";

    private static bool IsNamePart(char letter) => char.IsAsciiLetterOrDigit(letter) || letter == '_';

    private char Peek(int ahead = 0) => _at + ahead < _text.Length ? _text[_at + ahead] : '\0';

    private string Take()
    {
        var token = Token;
        Advance();
        return token;
    }

    private void Unescape(List<byte> bytes)
    {
        var letter = Peek();
        if (letter is >= '0' and <= '7')
        {
            bytes.Add((byte)Digits(8, 1, 3));
            return;
        }

        _at++;
        if ("abfnrtv\\'\"?".IndexOf(letter, StringComparison.Ordinal) is >= 0 and var index)
        {
            bytes.Add("\a\b\f\n\r\t\v\\'\"?"u8[index]);
        }
        else if (letter is 'x' or 'X')
        {
            bytes.Add((byte)Digits(16, 1, 2));
        }
        else
        {
            var point = letter == 'u' ? Digits(16, 4, 4) : letter == 'U' ? Digits(16, 8, 8) : -1;
            if (point is >= 0xd800 and < 0xdc00 && Peek() == '\\' && Peek(1) == 'u')
            {
                _at += 2;
                point = Rune.TryCreate((char)point, (char)Digits(16, 4, 4), out var pair) ? pair.Value : -1;
            }

            bytes.AddRange(
                Encoding.UTF8.GetBytes(Rune.IsValid(point) ? char.ConvertFromUtf32(point) : throw BadEscape()));
        }
    }

    private int Digits(int radix, int fewest, int most)
    {
        var start = _at;
        while (_at - start < most && (radix == 8 ? Peek() is >= '0' and <= '7' : char.IsAsciiHexDigit(Peek())))
        {
            _at++;
        }

        return _at - start >= fewest ? Convert.ToInt32(_text[start.._at], radix) : throw BadEscape();
    }

    private SchemaException BadEscape() => Error("the string has an invalid escape");

    private void Advance()
    {
        SkipBlanks();
        var isNumber = char.IsAsciiDigit(Peek()) || (Peek() == '.' && char.IsAsciiDigit(Peek(1)));
        while (IsNamePart(Peek()) || (isNumber && (Peek() == '.' || (Peek() is '+' or '-' && Peek(-1) is 'e' or 'E'))))
        {
            _at++;
        }

        _at += _at == _start && _at < _text.Length ? 1 : 0;
        Token = _text[_start.._at];
    }

    private void SkipBlanks()
    {
        while (true)
        {
            _start = _at;
            if (char.IsWhiteSpace(Peek()) || Peek() == '\uFEFF')
            {
                _at++;
            }
            else if (Peek() == '/' && Peek(1) == '/')
            {
                _at = _text.IndexOfAny(LineEnds, _at) is >= 0 and var end ? end : _text.Length;
            }
            else if (Peek() == '/' && Peek(1) == '*')
            {
                var end = _text.IndexOf("*/", _at + 2, StringComparison.Ordinal);
                _at = end >= 0 ? end + 2 : throw Error("unterminated comment");
            }
            else
            {
                return;
            }
        }
    }
}
