// Writes a record's headers as lines of name=value, and reads such lines back without losing a byte.

// A name or value that a line cannot hold as it is appears as (null), (Base64 /wA=) or (Text "one\r\ntwo").
const MARKED = /^\((null\)$|Base64 |Text ")/;
const LINE = /^\s*(\(Base64 [^)]*\)|\(Text "(?:[^"\\]|\\.)*"\)|[^=\s][^=]*?)\s*=(.*)$/s;

function textOf(header, part) {
    const [text, base64] = [header[part], header[`${part}Base64`]];
    if (base64 !== undefined) return `(Base64 ${base64})`;
    if (text === null) return '(null)';
    const isPlain = text === text.trim() && !/\p{Cc}/u.test(text) && !MARKED.test(text)
        && (part === 'value' || /^[^=]+$/.test(text));
    return isPlain ? text : `(Text ${JSON.stringify(text)})`;
}

function partOf(text, part) {
    if (!MARKED.test(text)) return { [part]: text };
    if (text === '(null)' && part === 'value') return { value: null };
    const [, base64, quoted] = text.match(/^\((?:Base64 ([\w+/=]*)|Text (".*"))\)$/s) ?? [];
    try {
        return base64 === undefined ? { [part]: JSON.parse(quoted) } : { [`${part}Base64`]: base64 };
    } catch {
        throw new Error(`the header's ${text} must look like (Base64 /wA=) or (Text "one\\ntwo")`);
    }
}

export const headerLines = headers => headers.map(one => `${textOf(one, 'key')}=${textOf(one, 'value')}`).join('\n');

export const headersOf = lines => lines.split('\n').filter(line => line.trim()).map(line => {
    const [, name, value] = line.match(LINE) ?? [];
    if (!name) throw new Error(`"${line}" is not of the form name=value`);
    return { ...partOf(name, 'key'), ...partOf(value.trim(), 'value') };
});
