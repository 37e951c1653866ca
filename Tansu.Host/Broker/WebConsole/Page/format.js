// Turns numbers, times and commands into text.

export const number = value =>
    value?.toLocaleString('en', { maximumFractionDigits: value < 1 ? 2 : value < 10 ? 1 : 0 }) ?? '–';

function inUnits(value, units) {
    const [name, size] = Object.entries(units).findLast(([, size], index) => index === 0 || value >= size);
    return value == null ? '–' : `${number(value / size)} ${name}`;
}

export const bytes = value => inUnits(value, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });
export const duration = ms => inUnits(ms, { ms: 1, s: 1e3, min: 6e4, h: 36e5, d: 864e5 });
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`;
// eslint-disable-next-line no-control-regex -- The control characters are the ones to find.
const INVISIBLE = /[\0-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\p{Bidi_Control}]/gu;

export const hex = (character, digits) => character.charCodeAt(0).toString(16).padStart(digits, '0');

// Escapes the characters with which a client's text could hide or reorder what stands beside it.
export const visible = text => text.replace(INVISIBLE, character => `\\u${hex(character, 4)}`);

export const sentence = text => visible(text.charAt(0).toUpperCase() + text.slice(1));

// Swedish has the order of ISO 8601, in the visitor's time zone.
export const time = ms => (ms < 0 ? '–' : new Date(ms).toLocaleString('sv'));
export const clock = ms => new Date(ms).toLocaleTimeString('sv');

const quoted = word => (/^[\w.:/+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

export function command(listener, ...words) {
    const server = listener.protocol === 'tcp' ? listener.address : `${listener.protocol}://${listener.address}`;
    return ['tansu', ...words, '--bootstrap-server', server].map(String).map(quoted).join(' ');
}

// Makes the command that prints one record. A topic such as `--follow` must not count as a flag.
export const readCommand = (listener, topic, partition, offset) => command(
    listener, 'cat', 'consume', ...(topic.startsWith('-') ? ['--topic', topic] : [topic]),
    '--partition', partition, '--from', offset, '--count', 1, '--json');
