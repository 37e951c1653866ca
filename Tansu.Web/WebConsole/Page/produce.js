// Produces a new record, or an edited copy of a stored one.
import { change, get, isEditable } from './api.js';
import { agree, ask, check, choice, element, field, fill, note, partitionerChoice, reveal } from './elements.js';
import { bytes } from './format.js';
import { headerLines, headersOf } from './headers.js';

const PARTS = ['key', 'value'];
const MAX_EDITED_BYTES = 64 * 1024;

// Two encodings besides the subjects, whose names never begin with a space.
const BASE64 = ' base64';
const OWN_SCHEMA = ' schema';

// Offers the subjects whose names begin with the topic's, and the one that its settings name.
async function subjectsOf(topic) {
    const { subjects, ofTopic } = await get('subjects', { search: `${topic}-`, topic });
    const names = subjects.map(row => row.subject).filter(name => name.startsWith(`${topic}-`));
    return PARTS.map(part => [ofTopic[part] ?? names.find(name => name === `${topic}-${part}`) ?? '', ...names]);
}

function encodingChoice(part, subjects, original) {
    const labels = new Map([
        ['', 'plain text'], [BASE64, 'bytes, in Base64'], [OWN_SCHEMA, `JSON, by the record's schema ${original?.id}`],
    ]);
    const options = [...new Set([original?.encoding ?? subjects[0], ...subjects, ''])]
        .map(name => [name, labels.get(name) ?? `JSON, by ${name}`]);
    return options.length > 1 && choice(`Schema of the ${part}`, `${part}Subject`, options);
}

// Describes a stored key or value for the form. The text of a null is empty.
function originalOf(part, stored, decoded) {
    const [name, id] = [`${part}Base64` in stored ? `${part}Base64` : part, decoded[`${part}SchemaId`]];
    const exact = { [name]: stored[name] };
    if (id !== undefined && !decoded[`${part}Problem`]) return { exact, id, text: decoded[part], encoding: OWN_SCHEMA };
    // A field of the form would drop a key's line breaks, and cannot show control characters.
    const isBinary = (part === 'key' ? /\p{Cc}/u : /[^\P{Cc}\t\r\n]/u).test(stored[part] ?? '');
    const text = isBinary ? btoa(String.fromCharCode(...new TextEncoder().encode(stored[part]))) : stored[name];
    return { exact, text: text ?? '', encoding: text === null ? undefined : isBinary || name !== part ? BASE64 : '' };
}

const breaksOf = (text = '') => text.match(/\r\n?|\n/g) ?? [];
const MIXED_BREAKS = 'The value has several kinds of line breaks, so you can edit lines, but not add or remove any.';
const hasMixedBreaks = original => original?.encoding === '' && new Set(breaksOf(original.text)).size > 1;

// A text area turns each line break into LF, so the edited text gets the stored ones back.
function withBreaksOf(original, text) {
    const breaks = original?.encoding === '' ? breaksOf(original.text) : [];
    if (!hasMixedBreaks(original)) return text.replaceAll('\n', breaks[0] ?? '\n');
    if (breaksOf(text).length !== breaks.length) throw new Error(MIXED_BREAKS);
    return text.replace(/\n/g, () => breaks.shift());
}

const encodingOf = (form, part) => form[`${part}Subject`]?.value ?? '';

const isUnedited = (form, part, original) =>
    form[part].value === original?.text.replace(/\r\n?/g, '\n') && encodingOf(form, part) === original.encoding;

// Another key belongs in its own partition, unless the user has chosen one.
function followKey(form, original, partition) {
    let isChosen = false;
    form.addEventListener('input', ({ target }) => {
        isChosen ||= target === form.partition;
        if (!isChosen && (target === form.key || target === form.keySubject)) {
            form.partition.value = isUnedited(form, 'key', original) ? partition : '';
        }
    });
}

// Turns the form into a request. A key or value that was not edited keeps its stored bytes.
function requestOf(form, topic, originals) {
    const parameters = { topic, partitioner: form.partitioner.value || undefined };
    const record = { partition: form.partition.value, headers: headersOf(form.headers.value) };
    for (const [index, part] of PARTS.entries()) {
        const original = originals[index];
        const [text, encoding] = [form[part].value, encodingOf(form, part)];
        if (form[part].disabled) {
            record[part] = null;
        } else if (isUnedited(form, part, original)) {
            Object.assign(record, original.exact);
        } else if (part === 'key' && text === '') {
            record.key = null;
        } else if (encoding === BASE64) {
            record[`${part}Base64`] = text.trim();
        } else {
            record[part] = encoding ? text : withBreaksOf(original, text);
            if (encoding === OWN_SCHEMA) parameters[`${part}SchemaId`] = original.id;
            else parameters[`${part}Subject`] = encoding || undefined;
            // Consumers prefer this header to the id that the new bytes have.
            if (encoding && original) record.headers = record.headers.filter(one => one.key !== `__${part}_schema_id`);
        }
    }
    return [parameters, record];
}

export function write(topic, onWritten, stored, decoded) {
    const originals = stored ? PARTS.map(part => originalOf(part, stored, decoded)) : [];
    const headers = stored?.headers ?? [];
    const choices = element('div.row', { hidden: true });
    // Without the registry a record can still be written as text.
    const loading = subjectsOf(topic).catch(() => [[''], ['']]).then(subjects => {
        fill(choices, PARTS.map((part, index) => encodingChoice(part, subjects[index], originals[index])));
        choices.hidden = !choices.hasChildNodes();
    });
    const form = ask(stored ? 'Edit and produce' : 'Produce a record', [
        stored && note(`Produces a new record, and leaves offset ${stored.offset} as it is.`),
        field('Key', { name: 'key', placeholder: 'null', value: originals[0]?.text ?? '' }),
        field('Value', { name: 'value', rows: 6, value: originals[1]?.text ?? '' }, 'textarea'),
        hasMixedBreaks(originals[1]) && note(MIXED_BREAKS),
        check('Tombstone', 'tombstone', 'true'),
        choices,
        field('Headers, one per line', {
            name: 'headers', placeholder: 'source=console', rows: headers.length > 1 ? 4 : 2,
            value: headerLines(headers),
        }, 'textarea'),
        element('div.row',
            field('Partition',
                { name: 'partition', type: 'number', min: 0, placeholder: 'by key', value: stored?.partition ?? '' }),
            partitionerChoice()),
    ], 'Produce', async ({ key, tombstone }) => {
        await loading;
        const request = requestOf(form, topic, originals);
        const produce = () => change('POST', 'records', ...request).then(onWritten);
        if (!tombstone) return produce();
        agree('Send a tombstone?',
            [note(`In a compacted topic, this deletes the earlier records with the key ${key} in one partition. `,
                'To delete a key from all partitions, open its record and choose "Delete this key".')],
            'Send', () => produce().then(() => form.parentNode.close()));
        // The form stays open, since the broker may ask for the partitioner.
        return false;
    });
    if (stored) followKey(form, originals[0], stored.partition);
    form.tombstone.checked = stored?.value === null;
    form.tombstone.onchange = () => {
        reveal(form.value, !form.tombstone.checked);
        form.key.required = form.tombstone.checked;
    };
    form.tombstone.onchange();
}

// Opens the form with a record. The page may show it cut or in another format, so it is read anew.
export async function edit(topic, { partition, offset, keySize, valueSize }, onWritten) {
    const tooLarge = new Error(`the console edits records of up to ${bytes(MAX_EDITED_BYTES)}: `
        + 'download the value, and use "tansu cat produce --whole-file"');
    if (keySize + valueSize > MAX_EDITED_BYTES) throw tooLarge;
    const read = async how =>
        (await get('records', { topic, partition, from: offset, to: offset + 1, ...how })).records[0];
    const stored = await read({ stored: true });
    const decoded = await read({ decode: true, readable: true, bytes: 2 * MAX_EDITED_BYTES });
    if (!stored || !decoded) throw new Error('the record has been deleted');
    if (new Blob([decoded.key ?? '', decoded.value ?? '']).size > MAX_EDITED_BYTES) throw tooLarge;
    if (!isEditable(stored)) throw tooLarge;
    write(topic, onWritten, stored, decoded);
}
