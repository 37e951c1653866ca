// Resends records to a topic piece by piece, after a preview. The broker keeps nothing between two pieces.
import { change, get } from './api.js';
import { agree, ask, element, field, fill, note } from './elements.js';
import { counted, number } from './format.js';
import { address } from './place.js';
import { table } from './tables.js';
import { withoutFlags } from './waiting.js';

const offsetsIn = ranges => ranges.reduce((sum, { from, to }) => sum + Math.max(0, to - from), 0);

function progressLine() {
    const bar = element('progress', { ariaLabel: 'Progress' });
    const text = element('span.muted.wide', { role: 'status' });
    return Object.assign(element('div.row.middle', { hidden: true }, bar, text), { bar, text });
}

// Advances the ranges to their ends, or until the line has left the page. `step` returns a piece's `next` and a `text`.
async function walk(ranges, line, step) {
    const total = offsetsIn(ranges);
    line.hidden = false;
    try {
        for (const range of ranges) {
            while (range.from < range.to && line.isConnected) {
                const { next, text } = await step(range);
                if (next <= range.from) throw new Error('the broker currently has no free memory for reading records');
                range.from = next;
                line.bar.value = 1 - offsetsIn(ranges) / total;
                fill(line.text, text);
            }
        }
    } finally {
        line.hidden = true;
    }
}

// A resend after its preview. It keeps its ranges, so that it can continue after a stop or a failure.
class Resending {
    #resent = 0;

    constructor(query, ranges, counts) {
        Object.assign(this, { query, ranges, counts });
        this.total = [...counts.values()].reduce((sum, count) => sum + count);
    }

    get #status() {
        return `${number(this.#resent)} of ${counted(this.total, 'record')} resent`;
    }

    confirm(heading, contents, action) {
        const line = progressLine();
        agree(heading, [...contents, line], action, async () => {
            const warn = event => event.preventDefault();
            addEventListener('beforeunload', warn);
            const failure = await walk(this.ranges, line, range => this.#send(range)).catch(error => error);
            removeEventListener('beforeunload', warn);
            this.#showEnd(failure);
        });
    }

    async #send(range) {
        const { next, resent } = await change('POST', 'resend', { ...this.query, ...range });
        this.#resent += resent;
        return { next, text: `${this.#status}. Cancel stops.` };
    }

    #showEnd(failure) {
        const left = this.ranges.filter(({ from, to }) => from < to);
        if (left.length === 0) {
            const [topic] = this.counts.keys();
            const show = async () => { location.hash = address('records', topic); };
            agree('Resent', [element('p', `${this.#status}.`)], 'Show records', show, 'Close');
            return;
        }
        const mayRepeat = failure && failure.answer?.possibleDuplicates !== 0;
        this.confirm('Resend interrupted', [
            failure && element('p', { role: 'alert' }, withoutFlags(failure.message)),
            element('p', `${this.#status}. These offsets of ${this.query.topic} remain:`),
            table(left, '', {
                '#Partition': range => range.partition,
                '#First offset': range => range.from,
                '#Last offset': range => range.to - 1,
            }),
            mayRepeat && element('p.banner.warning',
                'The last request may have written up to 1,000 of them, which would be sent again.'),
        ], 'Continue');
    }
}

// Asks for the target, and counts the records that the query finds in the ranges.
export function resend(heading, selection, query, wanted) {
    const line = progressLine();
    ask(heading, [
        note(`${selection} Keys, values and headers keep their bytes, and the timestamp is new.`),
        field('Target topic',
            { name: 'target', placeholder: 'the original topic in the headers', autocapitalize: 'none' }),
        line,
    ], 'Show preview', async ({ target }) => {
        const targeted = { decode: true, readable: true, ...query, target: target.trim() || undefined };
        const ranges = wanted.map(({ partition, from, to }) => ({ partition, from, to }));
        const counts = new Map();
        await walk(structuredClone(ranges), line, async range => {
            const { next, targets } = await get('resend', { ...targeted, ...range });
            for (const { topic, records } of targets) counts.set(topic, (counts.get(topic) ?? 0) + records);
            return { next, text: 'Counting…' };
        }).catch(error => {
            throw new Error(withoutFlags(error.message));
        });
        if (!line.isConnected) return;
        if (counts.size === 0) throw new Error('no record matches');
        new Resending(targeted, ranges, counts).confirm('Preview', [
            note(`Nothing has changed yet. The records also stay in ${query.topic}, and later ones are not included.`),
            table([...counts], '', { 'Target topic': ([topic]) => topic, '#Records': [([, count]) => count, number] }),
        ], 'Resend');
    });
}
