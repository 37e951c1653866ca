// Saves records and their fields as files.
import { get } from './api.js';
import { ask, choice, element, fill, note } from './elements.js';
import { counted } from './format.js';
import { copyOf, progressLine, walk } from './walking.js';

export function save(blob, topic, ending) {
    const href = URL.createObjectURL(blob);
    element('a', { href, download: `${topic.slice(0, 150)}${ending}` }).click();
    // The browser reads the bytes some time after the click.
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

// Saves the records that the query finds in the ranges, each partition's in their order.
export function saveLines(selection, query, ranges) {
    const line = progressLine();
    const formats = [['csv', 'CSV'], ['jsonl', 'JSON lines']];
    const explanation = note();
    const form = ask('Download records', [
        note(`Saves ${selection}.`),
        choice('Format', 'format', query.fields ? formats : formats.toReversed()),
        explanation,
        line,
    ], 'Download', async ({ format }) => {
        const csv = format === 'csv';
        const asked = { decode: true, readable: true, ...query, csv, stored: !csv, limit: 500 };
        const parts = [];
        let [count, isAscii] = [0, true];
        await walk(copyOf(ranges), line, async range => {
            const { records, heading, next, end, skipped } = await get('records', { ...asked, ...range });
            if (skipped > 0) throw new Error('a batch is too large for the console: use "tansu cat consume"');
            const lines = records.map(record => (csv ? record : `${JSON.stringify(record)}\n`));
            if (csv && parts.length === 0) lines.unshift(heading);
            isAscii &&= !lines.some(text => /\P{ASCII}/u.test(text));
            parts.push(new Blob(lines));
            count += records.length;
            return { next: next >= end ? range.to : next, text: `${counted(count, 'record')} so far. Cancel stops.` };
        });
        // Excel reads CSV as UTF-8 only after a byte-order mark.
        if (line.isConnected) save(new Blob([csv && !isAscii ? '\ufeff' : '', ...parts]), query.topic, `.${format}`);
    });
    form.onchange = () => fill(explanation, form.format.value === 'csv'
        ? `The columns are ${query.fields ?? 'the position, time, key and value'}. Formulas stay text.`
        : 'Each line is a whole record in JSON, with its stored bytes. "tansu cat produce --json" reads the file.');
    form.onchange();
}
