// Browses, searches and follows the records of a topic.
import { pause } from './api.js';
import { button, card, copyButton, element, fill, link, problem } from './elements.js';
import { FieldNotes, withField } from './fields.js';
import { consumeCommand, counted, exactTime, sentence } from './format.js';
import { patternOf } from './hits.js';
import { write } from './produce.js';
import { askedBy, rangeForm, rangesOf } from './ranges.js';
import { isSearch, PAGE_RECORDS, Reading, readPieces } from './reading.js';
import { compactionOf, deletedText, formatsOf, GAP, recordHeadings, recordLine } from './record.js';
import { resend } from './resend.js';
import { saveLines } from './saving.js';
import { heldBack, topicHead } from './topics.js';

const MAX_FOLLOWED = 500;
const MAX_MISSING = 3;

const typedIn = form => `${new URLSearchParams(new FormData(form))}`;

// Lists the records that its form asks for. Each job ends the one before.
class RecordList {
    #job;
    #typed;
    #asked;
    #query;
    #source;
    #reading;
    #locating;
    #ranges;
    #awaited = new Map();
    #hasSchemas;
    notes = new FieldNotes();
    headings = element('div');
    lines = element('div');
    failure = problem();
    status = element('span.muted.wide', { role: 'status' });
    progress = element('progress', { ariaLabel: 'Searched' });
    stop = button('Stop', () => this.#job.abort());
    more = button('More', () => this.#run(signal => this.#readPage(signal)));
    following = button('Follow', () => (this.isFollowing ? this.#job.abort() : this.#run(signal => this.#follow(signal), true)));
    resending = button('Resend all…', () => this.#withRanges(() => this.#resend()), '.small');
    saving = button('Download all…',
        () => this.#withRanges(() => saveLines(this.#selection, this.#query, this.#ranges)), '.small');
    copying = copyButton('Copy the list as a command', () => this.#command, '.small');
    produced = element('p.banner', { hidden: true, ariaLive: 'polite' });
    placement = element('p.banner.warning', { hidden: true });
    held = element('div.stack', { hidden: true });
    missing = element('div.banner.warning', { hidden: true });

    constructor(topic, parameters, listener, leaving) {
        this.topic = topic;
        this.isCompacted = compactionOf(topic);
        this.listener = listener;
        this.form = rangeForm(parameters, () => this.browse(), this.following);
        this.copying.addEventListener('click', event => this.#showTyped() || event.stopImmediatePropagation(), true);
        leaving.addEventListener('abort', () => this.#job.abort());
    }

    get isFollowing() {
        return this.following.ariaPressed === 'true';
    }

    browse() {
        this.#run(async signal => {
            const asked = this.#begin();
            const { ranges, heldBy } = await (this.#locating = rangesOf(this.topic, asked, signal));
            this.#showHeld(heldBack(ranges, heldBy));
            this.#ranges = ranges;
            if (asked.first) this.#checkStart(+asked.first, ranges);
            this.#reading = new Reading(this.#query, ranges, !asked.start, answer => this.#take(answer));
            await this.#readPage(signal);
        });
    }

    showWritten({ partition, offset, note }) {
        const own = link('record', this.topic, `offset ${offset} of partition ${partition}`, { partition, offset });
        fill(this.produced, 'Produced ', own, '.');
        this.produced.hidden = false;
        Object.assign(this.placement, { hidden: !note, textContent: note ? sentence(note) : '' });
        if (!this.isFollowing) this.browse();
    }

    // Shows what was typed without "Show", since an action must follow the form. False if the form is invalid.
    #showTyped() {
        if (this.#typed !== typedIn(this.form)) this.form.requestSubmit();
        return this.#typed === typedIn(this.form);
    }

    // The list awaits the same promise first, so it has stored the ranges or shown the failure by then.
    #withRanges(action) {
        if (!this.#showTyped()) return;
        const locating = this.#locating;
        locating.then(() => locating === this.#locating && action(), () => {});
    }

    get #selection() {
        const { search, where, since, until } = this.#query;
        const filters = [
            where && `with ${where}`, search && `that contain "${search}"`,
            since !== undefined && `since ${exactTime(since)}`, until !== undefined && `before ${exactTime(until)}`,
        ].filter(Boolean).map(text => `${text} `).join('');
        return `all records ${filters}in the list's range, including further pages`;
    }

    get #command() {
        const { search, where, fields, partition, first, last, since, until } = this.#asked;
        const moment = ms => (ms === undefined ? undefined : new Date(ms).toISOString());
        const range = this.isFollowing
            ? { from: 'end' }
            : { from: first ?? moment(since), until: last ? +last + 1 : moment(until) };
        return consumeCommand(this.listener, this.topic, { partition, ...range, search, where, fields },
            this.isFollowing && '--follow', this.#hasSchemas && '--readable');
    }

    // Takes the columns and the notes, which each answer has besides its pieces.
    #take({ columns, fieldNotes }) {
        this.#source.columns = columns;
        fill(this.headings, recordHeadings(columns));
        this.notes.add(fieldNotes);
    }

    #addField(added) {
        for (const [name, value] of Object.entries(withField(this.#query, added))) this.form[name].value = value;
        this.form.requestSubmit();
        this.form.scrollIntoView({ block: 'nearest' });
    }

    #lineOf(record) {
        this.#hasSchemas ||= 'keySchemaId' in record || 'valueSchemaId' in record;
        return recordLine(this.#source, record);
    }

    #resend() {
        resend('Resend records', `Copies ${this.#selection}.`, this.#query, this.#ranges);
    }

    // Says where the first offset was deleted. Only its first record shows a gap, and a search may not list that one.
    #checkStart(first, ranges) {
        for (const { partition, from, to } of ranges) {
            if (from > first) {
                this.#showMissing(deletedText(partition, first, from));
            } else if (from < to && !isSearch(this.#query)) {
                this.#awaited.set(partition, first);
            }
        }
    }

    #checkGap(partition, found) {
        const first = this.#awaited.get(partition);
        this.#awaited.delete(partition);
        if (found > first) this.#showMissing(`Offset ${first} of partition ${partition} ${GAP}.`);
    }

    #showMissing(text) {
        const count = this.missing.childElementCount;
        if (count > MAX_MISSING) return;
        this.missing.append(element('p', count < MAX_MISSING ? text : 'Other partitions lack that offset too.'));
        this.missing.hidden = false;
    }

    // Empties the list, and takes what the form asks for.
    #begin() {
        const { topic, listener, isCompacted } = this;
        const asked = this.#asked = askedBy(this.form);
        const chosen = { where: asked.where, fields: asked.fields };
        const formats = formatsOf(asked);
        this.#query = { topic, search: asked.search, ignoreCase: asked.search && !asked.exact, ...chosen, ...formats };
        if (!this.isFollowing) Object.assign(this.#query, { since: asked.since, until: asked.until });
        this.#typed = typedIn(this.form);
        this.#source = {
            topic, formats, listener, chosen, isCompacted, hits: patternOf(this.#query),
            onField: added => this.#addField(added),
            onWritten: written => this.showWritten(written),
        };
        this.notes.clear();
        fill(this.headings, recordHeadings());
        this.#awaited.clear();
        this.missing.replaceChildren();
        this.missing.hidden = true;
        this.#reading = undefined;
        this.copying.hidden = false;
        this.#showHeld(false);
        this.lines.replaceChildren();
        this.progress.removeAttribute('value');
        return asked;
    }

    #showHeld(banner) {
        fill(this.held, banner);
        this.held.hidden = !banner;
    }

    async #run(work, follows = false) {
        this.#job?.abort();
        const job = this.#job = new AbortController();
        job.signal.onabort = () => this.#showEnd();
        this.failure.textContent = '';
        this.status.textContent = 'Reading…';
        this.following.ariaPressed = this.progress.hidden = this.stop.hidden = follows;
        this.more.hidden = this.resending.hidden = this.saving.hidden = true;
        try {
            await work(job.signal);
        } catch (error) {
            if (!job.signal.aborted) this.failure.textContent = sentence(error.message);
        }
        job.abort();
    }

    #showEnd() {
        const reading = this.#reading;
        this.following.ariaPressed = false;
        this.progress.hidden = this.stop.hidden = true;
        this.more.hidden = !reading || reading.isDone;
        this.resending.hidden = this.saving.hidden = !reading || this.lines.childElementCount === 0;
        this.copying.hidden = !this.#asked;
        this.status.textContent = [
            counted(this.lines.childElementCount, 'record'),
            reading && (isSearch(reading.query) || (reading.isSearch && !reading.isDone))
                && `${Math.floor(100 * reading.progress)} % searched`,
            reading?.skipped && `${counted(reading.skipped, 'record')} skipped, in batches too large for the console`,
            reading?.uncompared && `${counted(reading.uncompared, 'record')} could not be compared`,
        ].filter(Boolean).join(' · ');
    }

    async #readPage(signal) {
        const reading = this.#reading;
        for (let count = 0; count < PAGE_RECORDS && !reading.isDone && !signal.aborted;) {
            const record = await reading.step(signal);
            this.progress.value = reading.progress;
            if (record) {
                this.#checkGap(record.partition, record.offset);
                this.lines.append(this.#lineOf(record));
                count++;
            }
        }
        if (reading.isDone && !reading.skipped && !signal.aborted) {
            for (const partition of this.#awaited.keys()) this.#checkGap(partition, Infinity);
        }
    }

    // Reads one piece of each partition in a round, and jumps ahead if producers are faster than that.
    async #follow(signal) {
        const { partition } = this.#begin();
        let { ranges } = await rangesOf(this.topic, { partition }, signal);
        const positions = new Map(ranges.map(range => [range.partition, range.to]));
        for (let missed = 0; !signal.aborted;) {
            this.status.textContent = `Following new records${missed ? ` · ${counted(missed, 'record')} skipped` : ''}`;
            await pause(1000);
            // Short transactions are the normal course, so tell only of those that were open in the round before.
            const heldAt = new Map(ranges.filter(range => range.stable < range.latest)
                .map(range => [range.partition, range.stable]));
            const now = await rangesOf(this.topic, { partition }, signal);
            ({ ranges } = now);
            this.#showHeld(heldBack(ranges.filter(range => heldAt.get(range.partition) === range.stable), now.heldBy));
            const window = isSearch(this.#query) ? 5000 : 2 * PAGE_RECORDS;
            const positionOf = range => positions.get(range.partition) ?? 0;
            let unread = ranges
                .map(range => ({ ...range, from: Math.max(positionOf(range), range.from, range.to - window) }))
                .filter(range => range.from < range.to);
            const fresh = [];
            while (unread.length > 0) {
                const pieces = await readPieces(this.#query, unread, signal, answer => this.#take(answer));
                for (const range of unread.filter(range => pieces.has(range.partition))) {
                    const piece = pieces.get(range.partition);
                    missed += range.from - positionOf(range) + piece.skipped;
                    positions.set(range.partition, piece.next);
                    fresh.push(...piece.records);
                }
                unread = unread.filter(range => !pieces.has(range.partition));
            }
            fresh.sort((one, other) => one.timestamp - other.timestamp);
            missed += Math.max(0, fresh.length - MAX_FOLLOWED);
            this.lines.prepend(...fresh.slice(-MAX_FOLLOWED).reverse().map(record => this.#lineOf(record)));
            while (this.lines.childElementCount > MAX_FOLLOWED) this.lines.lastChild.remove();
        }
    }
}

export function records({ name: topic, parameters, session, signal }) {
    const list = new RecordList(topic, parameters, session.listeners[0], signal);
    list.browse();
    return [
        topicHead(topic, 'records',
            button('Produce a record', () => write(topic, written => list.showWritten(written)), '.primary')),
        list.produced,
        list.placement,
        list.form,
        list.failure,
        list.held,
        list.missing,
        list.notes.banner,
        card(null,
            element('div.row.middle', list.status, list.progress, list.stop, list.copying, list.saving, list.resending),
            element('div', list.headings, list.lines), list.more),
    ];
}
