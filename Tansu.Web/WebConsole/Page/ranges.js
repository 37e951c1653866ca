// The form that selects a topic's records, and the offset ranges that it stands for.
import { get } from './api.js';
import { check, choice, element, field, reveal, timeField } from './elements.js';
import { exactTime, parseTime } from './format.js';
import { remember } from './place.js';
import { formatChoices } from './record.js';

const STARTS = [['', 'the newest'], ['oldest', 'the oldest'], ['offset', 'an offset'], ['time', 'a time']];
const TIMES = ['since', 'until'];

const textField = (label, name, placeholder = '') => element('label.wide', label,
    element('input', { name, placeholder, type: 'search', autocapitalize: 'none', spellcheck: false }));

// Makes the form, filled from the address.
export function rangeForm(parameters, onSubmit, ...buttons) {
    const form = element('form.stack.tight',
        element('div.row',
            textField('Search in key, value and headers', 'search'),
            textField('Where', 'where', 'status=FAILED and item.count>2'),
            textField('Columns', 'fields', 'status,item.count'),
            element('button', 'Show'),
            buttons),
        element('div.row',
            choice('From', 'start', STARTS),
            field('First offset', { name: 'first', type: 'number', min: 0, required: true }),
            field('Last offset', { name: 'last', type: 'number', min: 0, placeholder: 'the end' }),
            timeField('Since', 'since'),
            timeField('Until', 'until', false),
            field('Partition', { name: 'partition', type: 'number', min: 0, max: 999999, placeholder: 'all' }),
            formatChoices(),
            check('Match case', 'exact', 'true')));
    const inputs = [...form.elements].filter(({ name }) => name);
    for (const input of inputs.filter(({ name }) => Object.hasOwn(parameters, name))) {
        const value = parameters[input.name];
        if (input.type === 'checkbox') input.checked = true;
        else input.value = TIMES.includes(input.name) && /^(?!\d{10}$)\d+$/.test(value) ? exactTime(+value) : value;
    }
    function arrange() {
        for (const input of [form.first, form.last]) reveal(input, form.start.value === 'offset');
        for (const input of [form.since, form.until]) reveal(input, form.start.value === 'time');
    }
    form.onchange = ({ target }) => {
        arrange();
        if ([form.keyAs, form.valueAs, form.exact].includes(target)) form.requestSubmit();
    };
    form.onsubmit = event => {
        event.preventDefault();
        try {
            const asked = askedBy(form);
            remember(Object.fromEntries(inputs.map(({ name }) => [name, asked[name]])), true);
        } catch {
            // The list reads the form too, and shows why a time is invalid.
        }
        onSubmit();
    };
    arrange();
    return form;
}

// Reads the form. Times are milliseconds, so that an address means the same in every time zone.
export const askedBy = form => Object.fromEntries([...new FormData(form)]
    .filter(([name, value]) => (name === 'search' ? value : value.trim()) !== '')
    .map(([name, value]) => [name, TIMES.includes(name) ? parseTime(value) : value]));

// Finds the ranges to read, which end before the records that open transactions hold back. Timestamps need
// not rise with offsets, so `until` does not end a range. It gives `sparseFrom`, past which only late records match.
export async function rangesOf(topic, { partition, first, last, since, until }, signal) {
    const offsets = time => get('offsets', { topic, time, heldIn: partition }, signal);
    const { partitions: starts, heldBy } = await offsets(since);
    const ends = until === undefined ? [] : (await offsets(until)).partitions;
    if (partition && !starts[+partition]) throw new Error(`the topic has no partition ${partition}`);
    const ranges = starts.filter(row => !partition || row.partition === +partition).map(row => {
        const latest = Math.min(row.latest, last ? +last + 1 : Infinity);
        const from = Math.max(row.earliest, first ?? 0);
        const stable = Math.min(latest, Math.max(from, row.stable));
        const sparseFrom = ends[row.partition]?.earliest;
        return { partition: row.partition, from, to: Math.min(latest, row.stable), latest, stable, sparseFrom };
    });
    return { ranges, heldBy };
}
