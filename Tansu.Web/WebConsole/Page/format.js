// Turns numbers, times and commands into text.

// Making a formatter takes far longer than using it.
const WITH_DIGITS = [0, 1, 2].map(digits => new Intl.NumberFormat('en', { maximumFractionDigits: digits }));

export const number = value => (value == null ? '–' : WITH_DIGITS[value < 1 ? 2 : value < 10 ? 1 : 0].format(value));

function inUnits(value, units) {
    const [name, size] = Object.entries(units).findLast(([, size], index) => index === 0 || value >= size);
    return value == null ? '–' : `${number(value / size)} ${name}`;
}

export const bytes = value => inUnits(value, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });
export const duration = ms => inUnits(ms, { ms: 1, s: 1e3, min: 6e4, h: 36e5, d: 864e5 });

// Writes a number with the largest unit that divides it, so that the broker reads the same number back.
const withUnit = units => value => {
    const [name, size] = Object.entries(units).findLast(([, size]) => value % size === 0) ?? [];
    return value > 0 && Number.isSafeInteger(+value) ? `${value / size}${name}` : `${value}`;
};

export const timeWithUnit = withUnit({ ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5 });
export const sizeWithUnit = withUnit({ B: 1, KB: 1e3, KiB: 2 ** 10, MB: 1e6, MiB: 2 ** 20, GB: 1e9, GiB: 2 ** 30 });

// Writes 0, 1, 2, 5 as 0–2, 5.
const runs = numbers => numbers.toSorted((one, other) => one - other).reduce((found, one) => {
    if (found.at(-1)?.[1] === one - 1) found.at(-1)[1] = one;
    else found.push([one, one]);
    return found;
}, []).map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(', ');

export const partitionsText = topics =>
    topics.map(({ topic, partitions }) => `${topic}: ${runs(partitions)}`).join(' · ');
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`;
// eslint-disable-next-line no-control-regex -- The control characters are the ones to find.
const INVISIBLE = /[\0-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\p{Bidi_Control}]/gu;

export const hex = (character, digits) => character.charCodeAt(0).toString(16).padStart(digits, '0');

// Escapes the characters with which a client's text could hide or reorder what stands beside it.
export const visible = text => text.replace(INVISIBLE, character => `\\u${hex(character, 4)}`);

export const sentence = text => visible(text.charAt(0).toUpperCase() + text.slice(1));

function zoneOf(date) {
    const minutes = -date.getTimezoneOffset();
    const hours = new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
    return minutes === 0 ? 'Z' : `${minutes < 0 ? '-' : '+'}${hours}`;
}

// Writes the visitor's local time with its zone, as the command line reads it. Swedish has the order of ISO 8601.
export function time(ms) {
    const date = new Date(ms);
    return date >= 0 ? date.toLocaleString('sv').replace(' ', 'T') + zoneOf(date) : '–';
}

export const exactTime = ms => (ms % 1000 ? time(ms).replace(/T.{8}/, `$&.${`00${ms % 1000}`.slice(-3)}`) : time(ms));
export const clock = ms => time(ms).split('T').at(-1);

const UNIT_MS = { s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };

// Reads a time as the command line does. Without a zone that means UTC, but a visitor may well mean local time.
export function parseTime(typed) {
    const text = typed.trim().replace(' UTC', 'Z');
    const [, amount, unit] = text.match(/^-(\d+(?:\.\d+)?)([smhdw])$/) ?? [];
    if (unit) return Math.round(Date.now() - amount * UNIT_MS[unit]);
    const [, digits] = text.match(/^@?(\d{10}|\d{13})$/) ?? [];
    if (digits) return digits.length === 10 ? digits * 1000 : +digits;
    const [, day, hours = '00:00', zone = ''] =
        text.match(/^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:[\d:.]+) ?(Z|[+-]\d\d:?\d\d)?)?$/) ?? [];
    const ms = Date.parse(`${day}T${hours}${zone}`);
    if (!(ms >= 0) || !new Date(day).toISOString().startsWith(day)) {
        throw new Error(`"${typed}" is not a time: write ${time(Date.now())}, or -10m for ten minutes ago`);
    }
    if (!zone && zoneOf(new Date(ms)) !== 'Z') {
        throw new Error(`add a time zone: ${exactTime(ms)} is your local time, and ${day}T${hours}Z is UTC`);
    }
    return ms;
}

const quoted = word => (/^[\w.:/+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

export function command(listener, ...words) {
    const server = listener.protocol === 'tcp' ? listener.address : `${listener.protocol}://${listener.address}`;
    return ['tansu', ...words, '--bootstrap-server', server].map(String).map(quoted).join(' ');
}

// Makes a command that prints records. A topic such as `--follow` must not count as a flag.
export const consumeCommand = (listener, topic, flags, ...switches) => command(
    listener, 'cat', 'consume', ...(topic.startsWith('-') ? ['--topic', topic] : [topic]),
    ...Object.entries(flags).flatMap(([name, value]) => ((value ?? '') === '' ? [] : [`--${name}`, value])),
    ...switches.filter(Boolean));

export const readCommand = (listener, topic, partition, offset, { where, fields } = {}) =>
    consumeCommand(listener, topic, { partition, from: offset, count: 1, where, fields }, !fields && '--json');
