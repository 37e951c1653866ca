// Shows one record: as a line that opens to its key, value and headers, and as a page of its own.
import { get } from './api.js';
import { deleteKey } from './deleting.js';
import { button, card, choice, copyButton, element, fill, link, note, problem, unbroken } from './elements.js';
import { clickable, withField } from './fields.js';
import { bytes, exactTime, hex, number, readCommand, sentence, time } from './format.js';
import { fromFirstHit, marked } from './hits.js';
import { moment } from './moments.js';
import { address, remember } from './place.js';
import { edit } from './produce.js';
import { resend } from './resend.js';
import { save } from './saving.js';
import { table } from './tables.js';
import { topicHead } from './topics.js';

const MAX_BYTES = 128 * 1024;
const MAX_DEPTH = 40;

// A longer text is folded, and so is a tree of more tokens.
const FOLDED_CHARACTERS = 1500;
const FOLDED_LINES = 20;
const FOLDED_TOKENS = 80;

// A longer value does not fit into a condition.
const CLICKABLE_CHARACTERS = 300;

const FORMATS = [
    ['', 'automatic'], ['text', 'text'], ['json', 'JSON'], ['integer', 'integer'], ['uuid', 'UUID'],
    ['hex', 'hex'], ['base64', 'base64'], ['schema', 'by schema'],
];

export const formatChoices = () => [choice('Key as', 'keyAs', FORMATS), choice('Value as', 'valueAs', FORMATS)];
export const formatsOf = ({ keyAs, valueAs }) => ({ keyAs: keyAs || undefined, valueAs: valueAs || undefined });

const hexOf = base64 => [...atob(base64)].map(byte => hex(byte, 2)).join(' ');

// Shows the letters that a producer has escaped in its JSON. With `hasLines`, line breaks and tabs too.
const unescaped = (json, hasLines) => json.replace(/\\(?:u([0-9a-fA-F]{4})|r\\n|.)/g, (escape, code) => {
    if (code) return parseInt(code, 16) > 0xa0 ? String.fromCharCode(parseInt(code, 16)) : escape;
    return (hasLines && { n: '\n', t: '\t' }[escape.at(-1)]) || escape;
});

function textOf(owner, name, hits) {
    const base64 = owner[`${name}Base64`];
    if (base64 !== undefined) return [element('i.muted', 'bytes '), hexOf(base64)];
    return owner[name] === null ? element('i.muted', 'null') : marked(owner[name], hits);
}

// Shows the beginning of a long text, with a button for the rest. A search's hits in the rest unfold it.
function folded(text, selector, hits) {
    const beginning = text.slice(0, FOLDED_CHARACTERS).split('\n').slice(0, FOLDED_LINES).join('\n');
    const more = `Show ${number(text.length - beginning.length)} more characters`;
    const shown = element(selector);
    const show = isOpen => fill(shown, marked(isOpen ? text : `${beginning}…`, hits), ' ',
        button(isOpen ? 'Collapse' : more, () => show(!isOpen), '.small'));
    if (beginning === text) fill(shown, marked(text, hits));
    else show(Boolean(hits) && hits.test(text) && !hits.test(beginning));
    return shown;
}

// Builds the tree from the text's own tokens, because parsing would round large numbers and drop repeated names.
// The steps are the path to the branch, and `onLeaf` makes a field clickable.
function branch(tokens, label, steps, hits, onLeaf) {
    const depth = steps.length;
    const before = tokens.length;
    const token = tokens.pop();
    if (token !== '{' && token !== '[') {
        const selector = token[0] === '"' ? 'span.string' : 'span.literal';
        const value = folded(unescaped(token, true), selector, hits);
        return token.length > CLICKABLE_CHARACTERS || value.querySelector('button')
            ? element('div', label && onLeaf(steps, '', marked(label, hits)), value)
            : element('div', onLeaf(steps, unescaped(token), marked(label, hits), value));
    }
    if (depth > MAX_DEPTH) throw new RangeError('too deep');
    const children = [];
    while (!'}]'.includes(tokens.at(-1))) {
        const name = token === '{' && tokens.pop();
        const step = name ? JSON.parse(name) : children.length;
        children.push(branch(tokens, name ? `${unescaped(name.slice(1, -1))}: ` : '', [...steps, step], hits, onLeaf));
    }
    const open = before - tokens.length <= FOLDED_TOKENS || (depth === 0 && children.length <= FOLDED_LINES)
        || children.some(child => child.querySelector('mark'));
    const size = element('span.muted', token, children.length, tokens.pop());
    return element('details', { open }, element('summary', marked(label, hits), size), children);
}

function treeOf(text, hits, onLeaf) {
    try {
        JSON.parse(text ?? '');
        const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{}[\]]|[^\s,:{}[\]]+/g).reverse();
        return element('div.tree', branch(tokens, '', [], hits, onLeaf));
    } catch {
        return undefined;
    }
}

function fieldOf(record, name, { formats, hits, onField }) {
    const format = formats[`${name}As`];
    const onLeaf = (...leaf) => clickable(onField, name, ...leaf);
    const [text, base64, id, size] = ['', 'Base64', 'SchemaId', 'Size'].map(part => record[name + part]);
    const tree = [undefined, 'json', 'schema'].includes(format) && treeOf(text, hits, onLeaf);
    const isNoJson = format === 'json' && !tree && !record.cut && text !== null;
    const failure = record[`${name}Problem`] ?? (isNoJson && 'it is not JSON');
    const schema = id === undefined ? '' : ` by schema ${id}`;
    const decoding = failure ? `, not decoded${schema}: ${failure}` : schema && `, decoded${schema}`;
    function plain() {
        if (text === null) return element('pre', textOf(record, name));
        return name === 'key' && text?.length <= CLICKABLE_CHARACTERS
            ? element('pre', onLeaf([], JSON.stringify(text), marked(text, hits)))
            : folded(text ?? `bytes ${hexOf(base64)}`, 'pre', hits);
    }
    return element('div',
        element('small', sentence(name), decoding, size !== null && ` · ${bytes(size)}`,
            tree && name === 'value' && ' · click a field to filter by it or show it as a column'),
        tree || plain());
}

function headerValue(header, hits) {
    if (header.number === undefined) {
        return header.value ? folded(header.value.replaceAll('\r\n', '\n'), 'pre', hits) : textOf(header, 'value');
    }
    return element('pre', marked(header.number, hits),
        header.key.endsWith('timestamp') && ` (${time(+header.number)})`);
}

function headerName(header, { hits, onField }) {
    const name = textOf(header, 'key', hits);
    const value = header.number ?? JSON.stringify(header.value) ?? '';
    const literal = value.length > CLICKABLE_CHARACTERS ? '' : value;
    return unbroken(header.key === undefined ? name : clickable(onField, 'header', [header.key], literal, name));
}

async function download(topic, { partition, offset }, part) {
    save(await get('download', { topic, partition, offset, part }), topic, `-${partition}-${offset}.${part}`);
}

export const GAP = 'was deleted by compaction, or is an aborted record or a transaction marker';
export const deletedText = (partition, offset, earliest) =>
    `Offset ${offset} was deleted, and partition ${partition} now starts at offset ${earliest}.`;

// Finds out why a record could not be read.
async function reasonOf(error, topic, partition, offset) {
    const { partitions } = await get('offsets', { topic }).catch(() => ({ partitions: [] }));
    const earliest = partitions[+partition]?.earliest;
    return +offset < earliest ? deletedText(partition, offset, earliest) : sentence(error.message);
}

async function readWhole({ topic, formats }, { partition, offset }) {
    const shown = { bytes: MAX_BYTES, decode: true, readable: true, ...formats };
    const { records: [record], end, skipped } =
        await get('records', { topic, partition, from: offset, to: +offset + 1, ...shown });
    if (skipped > 0) throw new Error('its batch is too large for the console: use the command line');
    if (!record) throw new Error(`there is no committed record at this offset${+offset < end ? `: it ${GAP}` : ''}`);
    return { ...record, partition };
}

// Finds the offset of the first record at or after an offset, past transaction markers and compaction gaps.
export async function firstOffset(topic, partition, from) {
    const { records: [first], next, end, skipped } =
        await get('records', { topic, partition, from, limit: 1, bytes: 0 });
    if (skipped > 0) throw new Error('the next batch is too large for the console: use the command line');
    if (first) return first.offset;
    if (next >= end || next <= from) throw new Error(`there is no committed record from offset ${from} on`);
    return firstOffset(topic, partition, next);
}

const resendOne = (topic, { partition, offset }) => resend('Resend a record',
    `Copies offset ${offset} of partition ${partition}.`, { topic }, [{ partition, from: offset, to: offset + 1 }]);

// Makes a function that tells whether a topic is compacted. It asks once, and says yes to a user who may not know.
export function compactionOf(topic) {
    let asking;
    return () => (asking ??= get('configs', { topic }).then(
        ({ configs }) => configs.some(({ name, value }) => name === 'cleanup.policy' && value.includes('compact')),
        () => true));
}

function details(source, record, ...actions) {
    const { topic, listener, hits, onWritten, chosen } = source;
    const failure = problem();
    const attempt = (label, work) =>
        button(label, () => work().catch(error => (failure.textContent = sentence(error.message))));
    const saving = part =>
        record[`${part}Size`] !== null && attempt(`Download the ${part}`, () => download(topic, record, part));
    return [
        fieldOf(record, 'key', source),
        fieldOf(record, 'value', source),
        table(record.headers, 'No headers.', {
            Header: header => headerName(header, source),
            Value: header => headerValue(header, hits),
        }),
        record.cut && note('The record is truncated here. Download the key or value to see all of it.'),
        failure,
        element('div.row.middle',
            copyButton('Copy as a command', readCommand(listener, topic, record.partition, record.offset, chosen)),
            !record.cut && record.value != null && copyButton('Copy the value', record.value),
            saving('key'), saving('value'), button('Resend…', () => resendOne(topic, record)),
            attempt('Edit and produce', () => edit(topic, record, onWritten)),
            record.isDeletable && button('Delete this key', () => deleteKey(topic, record, onWritten), '.bad'),
            actions),
    ];
}

const withDeletion = async (source, record) =>
    ({ ...record, isDeletable: record.keySize !== null && record.valueSize !== null && await source.isCompacted() });

export const recordHeadings = columns => element('div.heading',
    ['Time', 'Partition:offset', 'Key'].map(text => element('span', text)),
    columns ? element('span.cells', columns.map(path => element('span', path))) : element('span', 'Value'));

const cellsOf = (columns, texts, hits) => element('span.cells', texts.map((text, index) => element('span',
    element('small', columns[index]), text === null ? element('span.muted', '–') : marked(text, hits))));

// The source has the `topic`, the `formats` of key and value, the `listener` for commands, the search's pattern in
// `hits`, the `chosen` conditions and fields, their `columns`, `isCompacted`, `onField` for a click on a field, and
// `onWritten` for a new record.
export function recordLine(source, listed) {
    const { partition, offset } = listed;
    const body = element('div.stack');
    async function ontoggle({ target }) {
        if (!target.open) return;
        try {
            const own = link('record', source.topic, 'Link to this record',
                { partition, offset, ...source.formats, ...source.chosen });
            const whole = await withDeletion(source, listed.cut ? await readWhole(source, listed) : listed);
            fill(body, element('small', `Time · ${exactTime(listed.timestamp)}`), details(source, whole, own));
        } catch (error) {
            fill(body, note(sentence(error.message)));
        }
    }
    const isJson = name => source.formats[`${name}As`] !== 'text' && /^[{["]/.test(listed[name] ?? '');
    const lineOf = text => marked(fromFirstHit(text, source.hits), source.hits);
    const cell = (selector, name) => element(selector, listed[`${name}Problem`] && element('i.muted', 'not decoded: '),
        listed[name] ? lineOf(isJson(name) ? unescaped(listed[name]) : listed[name]) : textOf(listed, name));
    return element('details.record', { ontoggle },
        element('summary',
            element('span.muted', moment(listed.timestamp)),
            element('span.muted', `${partition}:${offset}`),
            cell('span.series0', 'key'),
            listed.fields ? cellsOf(source.columns, listed.fields, source.hits) : cell('span', 'value')),
        body);
}

export function record({ name: topic, parameters, session }) {
    const { partition, from, where, fields } = parameters;
    const [chosen, isCompacted] = [{ where, fields }, compactionOf(topic)];
    const content = card(null, note('Loading…'));
    const form = element('form.row.middle', formatChoices(),
        link('records', topic, 'Records from here',
            { start: 'offset', first: parameters.offset ?? from, partition, ...chosen }));
    const onWritten = written =>
        (location.hash = address('record', topic, { partition: written.partition, offset: written.offset }));
    let newest;
    async function show() {
        const formats = formatsOf(Object.fromEntries(new FormData(form)));
        const onField = added => {
            location.hash = address('records', topic, { ...formats, ...withField(chosen, added) });
        };
        const source = { topic, formats, listener: session.listeners[0], chosen, isCompacted, onField, onWritten };
        newest = source;
        remember(source.formats);
        const finding = Promise.resolve(parameters.offset ?? firstOffset(topic, partition, from));
        const reading = finding.then(offset => readWhole(source, { partition, offset }));
        const shown = await reading.then(found => withDeletion(source, found)).then(
            found => [element('h2', `Partition ${partition}, offset ${found.offset} · ${exactTime(found.timestamp)}`),
                found.offset > +from && note(`This is the next record, because offset ${from} ${GAP}.`),
                ...details(source, found)],
            async error =>
                element('p', { role: 'alert' }, await reasonOf(error, topic, partition, parameters.offset ?? from)));
        if (source === newest) fill(content, shown);
    }
    for (const name of ['keyAs', 'valueAs']) form[name].value = parameters[name] ?? '';
    form.onchange = show;
    show();
    return [topicHead(topic, 'records'), form, content];
}
