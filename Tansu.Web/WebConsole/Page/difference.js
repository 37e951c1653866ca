// Finds the lines in which two schemas differ.

const MAX_CELLS = 4_000_000;
const MAX_INDENT = 40;

// Splits a schema into lines. JSON is laid out by its tokens, because parsing would round large numbers.
export function linesOf(text, isJson) {
    if (!isJson) return text.trimEnd().split(/\r?\n/);
    const lines = [''];
    let depth = 0;
    function begin(step) {
        depth += step;
        lines.push('  '.repeat(Math.max(0, Math.min(MAX_INDENT, depth))));
    }
    for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\]:,]|[^\s,:{}[\]]+/g)) {
        if (token === '}' || token === ']') begin(-1);
        lines[lines.length - 1] += token === ':' ? ': ' : token;
        if (token === '{' || token === '[') begin(1);
        if (token === ',') begin(0);
    }
    return lines;
}

// Returns runs of lines, each with the tag `del`, `ins` or `span`, by the longest common subsequence.
export function differences(before, after) {
    const runs = [];
    function add(tag, line) {
        if (runs.at(-1)?.tag !== tag) runs.push({ tag, lines: [] });
        runs.at(-1).lines.push(line);
    }
    // A line gains a comma when another one follows, which is no change.
    const [old, fresh] = [before, after].map(lines => lines.map(line => line.replace(/,$/, '')));
    let first = 0;
    for (; first < old.length && old[first] === fresh[first]; first++) add('span', after[first]);
    let [rows, columns] = [old.length - first, fresh.length - first];
    for (; rows > 0 && columns > 0 && old[first + rows - 1] === fresh[first + columns - 1]; rows--) columns--;

    // Show a very large change as one removal and one addition.
    const common = rows * columns <= MAX_CELLS && Array.from({ length: rows + 1 }, () => new Uint16Array(columns + 1));
    const isSame = (row, column) => old[first + row] === fresh[first + column];
    for (let row = rows - 1; common && row >= 0; row--) {
        for (let column = columns - 1; column >= 0; column--) {
            common[row][column] = isSame(row, column)
                ? common[row + 1][column + 1] + 1
                : Math.max(common[row + 1][column], common[row][column + 1]);
        }
    }
    for (let row = 0, column = 0; row < rows || column < columns;) {
        if (row < rows && column < columns && isSame(row, column)) {
            add('span', after[first + column++]);
            row++;
        } else if (column === columns || (row < rows && (!common || common[row + 1][column] >= common[row][column + 1]))) {
            add('del', before[first + row++]);
        } else {
            add('ins', after[first + column++]);
        }
    }
    for (const line of after.slice(first + columns)) add('span', line);
    return runs;
}
