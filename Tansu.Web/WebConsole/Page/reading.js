// Reads ranges of partitions piece by piece, forwards or backwards, and merges their records by time.
import { get } from './api.js';

export const PAGE_RECORDS = 50;
const MAX_WINDOW = 20_000;
const MAX_LIMIT = 100;
const CLOCK_SKEW_MS = 60_000;

// A line of the list shows less than this of a record.
const LINE_BYTES = 512;

// The first line of a request may have 8 KiB, also for the topic and the search.
const MAX_RANGES_LENGTH = 6000;

const isUnread = range => range.from < range.to;

export const isSearch = query => Boolean(query.search || query.where);

export class Reading {
    skipped = 0;
    uncompared = 0;
    #ranges;
    #sparse;
    #total;

    // Each range has `partition`, `from` and `to`, which is the offset after its last record. The offsets from its
    // `sparseFrom` on are searched last, so that they do not delay the other records.
    constructor(query, ranges, isBackwards, onAnswer) {
        this.query = query;
        this.onAnswer = onAnswer;
        this.isBackwards = isBackwards;
        this.isSearch = isSearch(query);
        const cutOf = ({ from, to, sparseFrom = to }) => Math.max(from, Math.min(to, sparseFrom));
        const unread = ranges.map(range => ({ ...range, to: cutOf(range) })).filter(isUnread);
        this.#sparse = ranges.map(range => ({ ...range, from: cutOf(range), found: [], window: MAX_LIMIT }))
            .filter(isUnread);
        // Of many partitions, most have no record on the first page. Three records of each tell which.
        const share = Math.max(3, Math.min(PAGE_RECORDS + 1, Math.ceil(2 * PAGE_RECORDS / unread.length)));
        const window = this.isSearch ? MAX_LIMIT : share;
        this.#ranges = unread.map(range => ({ ...range, found: [], window }));
        this.#total = this.#left;
    }

    get #left() {
        return [...this.#ranges, ...this.#sparse].reduce((sum, range) => sum + range.to - range.from, 0);
    }

    get progress() {
        return this.#total ? 1 - this.#left / this.#total : 1;
    }

    get isDone() {
        return this.#isDrained && this.#sparse.length === 0;
    }

    get #isDrained() {
        return this.#ranges.every(range => !isUnread(range) && range.found.length === 0);
    }

    #rank(record) {
        return this.isBackwards ? -record.timestamp : record.timestamp;
    }

    // Returns the next record, or else reads on and returns nothing. An aborted step loses no record.
    async step(signal) {
        if (this.#isDrained) {
            this.#ranges = this.#sparse.splice(0);
            this.isSearch = true;
        }
        const ready = this.#ranges.filter(range => range.found.length > 0);
        // A range's next record alone may be a late one, so a list ranks the range by at least two.
        const least = this.isSearch ? 1 : 2;
        const empty = this.#ranges.filter(range => range.found.length < least && isUnread(range));
        // A search shows each match at once, since other partitions may have none for long.
        if (empty.length > 0 && !(this.isSearch && ready.length > 0)) {
            await this.#read([...new Set([...empty, ...this.#soonEmpty(ready)])], signal);
            return undefined;
        }
        const ranks = ready.map(range => this.#rankOfRange(range));
        return ready[ranks.indexOf(ranks.reduce((best, rank) => Math.min(best, rank)))].found.shift();
    }

    // A late record, or forwards one from the future, takes the rank of those after it. Otherwise it would hide them.
    #rankOfRange({ found }) {
        const latestMs = Date.now() + CLOCK_SKEW_MS;
        const ahead = found.filter(record => record.timestamp <= latestMs).slice(0, this.isBackwards ? undefined : 1);
        return Math.min(...[found[0], ...ahead].map(record => this.#rank(record)));
    }

    // Finds the ranges that the next page may use up, so that they share a request.
    #soonEmpty(ready) {
        const found = ready.flatMap(range => range.found).sort((one, other) => this.#rank(one) - this.#rank(other));
        const next = new Set(found.slice(0, PAGE_RECORDS));
        return ready.filter(range => isUnread(range) && next.has(range.found.at(-2)));
    }

    // Partitions can only be read forwards, so a backward range gathers a window before its end, piece by piece.
    #gathering(range) {
        const start = Math.max(range.from, range.to - range.window);
        return range.gathering ??= { start, next: start, records: [], skipped: 0, uncompared: 0 };
    }

    async #read(ranges, signal) {
        const limit = this.isBackwards ? MAX_LIMIT : Math.min(MAX_LIMIT, ranges[0].window);
        const asked = ranges.map(range => (this.isBackwards ? { ...range, from: this.#gathering(range).next } : range));
        const pieces = await readPieces({ ...this.query, limit }, asked, signal, this.onAnswer);
        for (const range of ranges.filter(range => pieces.has(range.partition))) {
            const piece = pieces.get(range.partition);
            const next = piece.next >= piece.end ? range.to : piece.next;
            if (this.isBackwards) this.#takeBackwards(range, piece, next);
            else this.#take(range, piece, { from: next });
        }
        // The partitions that the broker has left out come first in the next request.
        this.#ranges.sort((one, other) => pieces.has(one.partition) - pieces.has(other.partition));
    }

    #takeBackwards(range, piece, next) {
        const { gathering } = range;
        gathering.records.push(...piece.records);
        gathering.skipped += piece.skipped;
        gathering.uncompared += piece.uncompared ?? 0;
        gathering.next = next;
        if (next >= range.to) {
            gathering.records.reverse();
            this.#take(range, gathering, { to: gathering.start, gathering: undefined });
        } else if (gathering.records.length > 10 * PAGE_RECORDS) {
            Object.assign(range, { window: Math.ceil((range.to - next) / 2), gathering: undefined });
        }
    }

    // The window grows while it finds little. A search keeps it short, so that matches show soon.
    #take(range, { records, skipped, uncompared = 0 }, rest) {
        const widest = this.isSearch ? MAX_WINDOW : range.to;
        if (records.length < PAGE_RECORDS / 2) range.window = Math.min(widest, range.window * 4);
        range.found.push(...records);
        this.skipped += skipped;
        this.uncompared += uncompared;
        Object.assign(range, rest);
    }
}

// Reads a piece of as many of the ranges as one request takes. Returns the pieces by their partitions.
export async function readPieces(query, ranges, signal, onAnswer) {
    let length = `${new URLSearchParams([['', query.where ?? ''], ['', query.fields ?? '']])}`.length;
    const texts = ranges.map(({ partition, from, to }) => `${partition}.${from}.${to - from}`)
        .filter((text, index) => (length += text.length + 1) <= MAX_RANGES_LENGTH || index === 0);
    const parameters = { bytes: LINE_BYTES, decode: true, ...query, ranges: texts.join('_') };
    const { pieces, ...rest } = await get('pieces', parameters, signal);
    onAnswer(rest);
    const starts = new Map(ranges.map(range => [range.partition, range.from]));
    if (pieces.every(({ partition, next, end }) => next <= starts.get(partition) && next < end)) {
        throw new Error('the broker currently has no free memory for reading records');
    }
    return new Map(pieces.map(({ partition, records, ...piece }) =>
        [partition, { ...piece, records: records.map(record => ({ ...record, partition })) }]));
}
