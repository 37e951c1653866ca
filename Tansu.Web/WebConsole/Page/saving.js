// Saves records and their fields as files.
import { get } from './api.js';
import { ask, element, note } from './elements.js';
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
    ask('Download records', [
        note(`Saves ${selection}.`),
        note('Each line is a record in JSON, with its stored bytes. "tansu cat produce --json" reads the file.'),
        line,
    ], 'Download', async () => {
        const asked = { decode: true, readable: true, ...query, stored: true, limit: 500 };
        const parts = [];
        let count = 0;
        await walk(copyOf(ranges), line, async range => {
            const { records, next, end, skipped } = await get('records', { ...asked, ...range });
            if (skipped > 0) throw new Error('a batch is too large for the console: use "tansu cat consume --json"');
            parts.push(new Blob(records.map(record => `${JSON.stringify(record)}\n`)));
            count += records.length;
            return { next: next >= end ? range.to : next, text: `${counted(count, 'record')} so far. Cancel stops.` };
        });
        if (line.isConnected) save(new Blob(parts), query.topic, '.jsonl');
    });
}
