// Deletes a record's key from all partitions, in all its encodings, like `tansu cat delete`.
import { change, get } from './api.js';
import { agree, element, fill, note } from './elements.js';
import { counted, sentence } from './format.js';
import { rangesOf } from './ranges.js';
import { table } from './tables.js';
import { progressLine, walk } from './walking.js';

const UNDECODED = 'some keys appear to have a schema that the console cannot read, so only their bytes were compared';

// Waits for as long as a quota throttles the user, or until the dialog closes.
async function post(line, ...request) {
    for (;;) {
        try {
            return await change('POST', ...request);
        } catch (error) {
            if (error.status !== 429 || !line.isConnected) throw error;
            fill(line.text, sentence(error.message));
        }
    }
}

// Takes the key's stored bytes, since the page may show it decoded or cut.
async function keyOf(topic, { partition, offset }) {
    const { records: [stored] } =
        await get('records', { topic, partition, from: offset, to: offset + 1, stored: true });
    if (!stored) throw new Error('the record has been deleted');
    const { key, keyBase64 } = stored;
    return { key, keyBase64, headers: stored.headers.filter(header => header.key === '__key_schema_id') };
}

// Searches up to the present ends, from the ends of an earlier search on.
async function find(topic, wanted, line, searched = []) {
    const ranges = (await rangesOf(topic, {})).ranges.map(({ partition, from, latest }) =>
        ({ partition, from: Math.max(from, searched[partition] ?? 0), to: latest }));
    const [last, warnings] = [new Map(), new Set()];
    await walk(ranges, line, async ({ partition, from, to }) => {
        const { next, found, similar, undecoded } =
            await post(line, 'find-key', { topic, partition, from, to }, wanted);
        for (const one of found) last.set(`${partition}:${one.keyBase64}`, { ...one, partition });
        for (const text of undecoded ? [UNDECODED, ...similar] : similar) warnings.add(text);
        return { next, text: `Searching partition ${partition}…` };
    });
    const live = [...last.values()].filter(one => one.hasValue);
    return { live, warnings: [...warnings].slice(0, 10), ends: ranges.map(range => range.to) };
}

function confirm(topic, wanted, { live, warnings, ends }, onWritten) {
    const line = progressLine();
    agree('Send tombstones?', [
        note(`Sends ${counted(live.length, 'tombstone')}. In a compacted topic, this deletes all records of the key.`),
        table(live, '', { '#Partition': one => one.partition, '#Last offset': one => one.offset }),
        warnings.map(text => element('p.banner.warning', sentence(text))),
        line,
    ], 'Send', async () => {
        if ((await find(topic, wanted, line, ends)).live.length > 0) {
            throw new Error('nothing was sent, because the key has a new value. Cancel, and start again');
        }
        if (!line.isConnected) return;
        let written;
        for (const { partition, keyBase64, headers } of live) {
            written = await post(line, 'records', { topic }, { partition, keyBase64, headers, value: null });
        }
        onWritten(written);
    });
}

export function deleteKey(topic, record, onWritten) {
    const line = progressLine();
    agree('Delete this key?', [
        note(`Reads the whole topic to find the key of offset ${record.offset} in all partitions, `,
            'and in all versions of its schema. Nothing changes yet.'),
        line,
    ], 'Find the key', async () => {
        const wanted = await keyOf(topic, record);
        const result = await find(topic, wanted, line);
        if (!line.isConnected) return;
        if (result.live.length === 0) throw new Error(['the key is already deleted', ...result.warnings].join('; '));
        confirm(topic, wanted, result, onWritten);
    });
}
