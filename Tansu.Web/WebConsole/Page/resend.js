// Resends records to a topic piece by piece, after a preview.
import { change, get } from './api.js';
import { agree, ask, check, element, field, note, partitionerChoice } from './elements.js';
import { counted, number, sentence } from './format.js';
import { address } from './place.js';
import { table } from './tables.js';
import { withoutFlags } from './waiting.js';
import { copyOf, progressLine, walk } from './walking.js';

const MAX_LISTED = 5;

const isUnsent = ({ from, to }) => from < to;

// Splits the ranges around some records, which are in the order of their offsets.
const without = (ranges, records) => ranges.flatMap(({ partition, from, to }) => {
    const cuts = records.filter(one => one.partition === partition && one.offset >= from && one.offset < to);
    return [from - 1, ...cuts.map(one => one.offset)]
        .map((before, index) => ({ partition, from: before + 1, to: cuts[index]?.offset ?? to }));
}).filter(isUnsent);

const rejections = rejected => element('div.banner.warning.stack.tight',
    rejected.slice(0, MAX_LISTED).map(({ partition, offset, reason }) =>
        element('p', `Offset ${offset} of partition ${partition}: ${reason}.`)),
    rejected.length > MAX_LISTED && element('p', `In all, ${counted(rejected.length, 'record')} cannot be resent.`));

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

    confirm(heading, contents, action, rejected = []) {
        const line = progressLine();
        agree(heading, [...contents, line], action, async ({ skips }) => {
            if (skips) this.ranges = without(this.ranges, rejected);
            const warn = event => event.preventDefault();
            addEventListener('beforeunload', warn);
            const failure = await walk(this.ranges, line, range => this.#send(range)).catch(error => error);
            removeEventListener('beforeunload', warn);
            this.#showEnd(failure);
        });
    }

    async #send(range) {
        try {
            const { next, resent } = await change('POST', 'resend', { ...this.query, ...range });
            this.#resent += resent;
            return { next, text: `${this.#status}. Cancel stops.` };
        } catch (error) {
            // A failed request may have sent some records, which must not be sent again.
            const { resent = 0, remaining = [range] } = error.answer ?? {};
            this.#resent += resent;
            const rest = remaining.map(one => ({ ...range, ...one }));
            this.ranges = this.ranges.flatMap(one => (one === range ? rest : [one]));
            throw error;
        }
    }

    #showEnd(failure) {
        const left = this.ranges.filter(isUnsent);
        if (left.length === 0) {
            const [topic] = this.counts.keys();
            const show = async () => { location.hash = address('records', topic); };
            agree('Resent', [element('p', `${this.#status}.`)], 'Show records', show, 'Close');
            return;
        }
        const { rejected = [], possibleDuplicates = 1000 } = failure?.answer ?? {};
        this.confirm('Resend interrupted', [
            rejected.length > 0
                ? rejections(rejected)
                : failure && element('p', { role: 'alert' }, sentence(withoutFlags(failure.message))),
            element('p', `${this.#status}. These offsets of ${this.query.topic} remain:`),
            table(left, '', {
                '#Partition': range => range.partition,
                '#First offset': range => range.from,
                '#Last offset': range => range.to - 1,
            }),
            failure && possibleDuplicates > 0 && element('p.banner.warning',
                `The last request may have written up to ${number(possibleDuplicates)} of them, `,
                'which would be sent again.'),
            rejected.length > 0 && check(`Skip ${counted(rejected.length, 'rejected record')}`, 'skips', 'true'),
        ], 'Continue', rejected);
    }
}

// Counts the records by their targets, and finds the dead letters that have only headers.
async function preview(query, ranges, line) {
    const counts = new Map();
    const empty = [];
    const notes = new Set();
    let doubtful = 0;
    await walk(copyOf(ranges), line, async range => {
        const { next, targets, rejected, uncompared = 0 } = await get('resend', { ...query, ...range }).catch(error => {
            if (!error.answer?.rejected) throw new Error(withoutFlags(error.message));
            return error.answer;
        });
        for (const { topic, records } of targets) counts.set(topic, (counts.get(topic) ?? 0) + records);
        for (const text of targets.flatMap(target => target.notes)) notes.add(text);
        empty.push(...rejected);
        doubtful += uncompared;
        return { next, text: 'Counting…' };
    });
    if (doubtful > 0) notes.add(`${counted(doubtful, 'record')} could not be compared with Where`);
    return { counts, empty, notes };
}

// Asks for the target, and counts the records that the query finds in the ranges.
export function resend(heading, selection, query, ranges) {
    const line = progressLine();
    ask(heading, [
        note(`${selection} Keys, values and headers keep their bytes. The timestamp is new, `,
            "and Spring's retry count starts again."),
        field('Target topic',
            { name: 'target', placeholder: 'the original topic in the headers', autocapitalize: 'none' }),
        partitionerChoice(),
        line,
    ], 'Show preview', async ({ target, partitioner }) => {
        // With `now`, a condition such as timestamp<-1m selects the same records in the preview and in the resend.
        const targeted =
            { decode: true, readable: true, now: Date.now(), ...query, target: target.trim() || undefined };
        const { counts, empty, notes } =
            await preview({ ...targeted, partitioner: partitioner || undefined }, ranges, line);
        if (!line.isConnected) return;
        if (counts.size === 0) throw new Error(empty[0]?.reason ?? 'no record matches, or it was deleted');
        // The preview has checked the hash, so no later piece can be rejected for it.
        const checked = { ...targeted, partitioner: partitioner || 'murmur2' };
        new Resending(checked, without(ranges, empty), counts).confirm('Preview', [
            note(`Nothing has changed yet. The records also stay in ${query.topic}, and later ones are not included.`),
            table([...counts], '', { 'Target topic': ([topic]) => topic, '#Records': [([, count]) => count, number] }),
            [...notes].map(text => note(sentence(text))),
            empty.length > 0 && [element('p', `This skips ${counted(empty.length, 'record')}:`), rejections(empty)],
        ], 'Resend');
    });
}
