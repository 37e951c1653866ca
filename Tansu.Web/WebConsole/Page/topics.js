// Shows topics with their partitions, and creates them.
import { change, get, getPages } from './api.js';
import { chart, Trail } from './charts.js';
import { agree, ask, badge, button, card, element, field, link, note, title } from './elements.js';
import { bytes, counted, duration, number } from './format.js';
import { address } from './place.js';
import { restore } from './restore.js';
import { filtered, none, table } from './tables.js';

const TABS = { records: 'Records', partitions: 'Partitions', readers: 'Consumers', settings: 'Settings' };
const MAX_NAMED_IDS = 5;

// Reads lines of the form name=value.
export const pairs = text => text.split('\n').filter(line => line.trim()).map(line => {
    const at = line.indexOf('=');
    if (at < 1) throw new Error(`"${line}" is not of the form name=value`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
});

// A bare number is milliseconds, where people often mean days or seconds.
export const lacksUnit = ([name, value]) => name.endsWith('.ms') && value > 0 && Number.isSafeInteger(+value);
export const unitWarning = ([name, value]) =>
    `${value} has no unit, so ${name} becomes ${duration(+value)}. `
    + `For another unit write ${value}s, ${value}m, ${value}h or ${value}d.`;

const create = () => ask('New topic', [
    field('Name', { name: 'topic', required: true, autocapitalize: 'none' }),
    field('Partitions', { name: 'partitions', type: 'number', min: 1, placeholder: "the broker's default" }),
    field('Settings, one per line', { name: 'configs', placeholder: 'retention.ms=3d' }, 'textarea'),
], 'Create', async ({ topic, partitions, configs }) => {
    async function save() {
        await change('POST', 'topics', { topic, partitions: partitions || undefined },
            Object.fromEntries(pairs(configs)));
        location.hash = address('records', topic);
    }
    const warnings = pairs(configs).filter(lacksUnit).map(pair => element('p.banner.warning', unitWarning(pair)));
    if (warnings.length === 0) return save();
    agree(`Create ${topic}?`, warnings, 'Create', save);
    return false;
});

// Retention limits apply only with the delete policy.
const applies = (topic, limit) => topic.cleanupPolicy.includes('delete') && limit >= 0;

function retainedMs(topic) {
    if (topic.cleanupPolicy == null) return null;
    return applies(topic, topic.retentionMs) ? topic.retentionMs : Infinity;
}

function retentionText(ms, topic) {
    if (ms === null) return '–';
    const limits = [ms < Infinity && duration(ms), applies(topic, topic.retentionBytes) && bytes(topic.retentionBytes)];
    return limits.filter(Boolean).join(' or ') || 'forever';
}

function rowsOf(page) {
    const counts = new Map(Object.entries(page.records));
    const cleanups = new Map(page.cleanups.flatMap(({ topics, ...same }) => topics.map(name => [name, same])));
    const cleanupOf = ({ name }) => cleanups.get(name) ?? page.cleanups[0];
    return page.topics.map(topic => ({ ...topic, ...cleanupOf(topic), records: counts.get(topic.name) }));
}

export function topics({ live }) {
    const sizes = new Trail(2);
    async function load() {
        const all = (await getPages('topics', { records: true })).flatMap(rowsOf);
        sizes.add(all.map(topic => [topic.name, topic.bytes]));
        return all.sort((one, other) => one.internal - other.internal);
    }
    const draw = (all, keep) => card(null, table(keep(all, topic => topic.name), none(all, 'No topics.'), {
        Topic: [topic => topic.name, (name, row) => [link('records', name), ' ', row.internal && badge('internal')]],
        '#Partitions': [topic => topic.partitions, number],
        '#Records': [topic => topic.records, number],
        '#Size': [topic => topic.bytes, bytes],
        '#Growth/s': [topic => sizes.rates(topic.name).at(-1), bytes],
        '#Retention': [retainedMs, retentionText],
        Cleanup: topic => topic.cleanupPolicy || '–',
    }));
    const [filter, list] = filtered(live, load, draw);
    const deleted = button('Deleted topics', () => (location.hash = address('deleted')));
    const cleanup = button('Clean up', () => (location.hash = address('cleanup-topics')));
    return [title('Topics', filter, cleanup, deleted, button('New topic', create, '.primary')), list];
}

export const topicHead = (topic, current, ...actions) => element('div.stack',
    title(topic, ...actions, button('Restore as of…', () => restore(topic))),
    element('nav', { ariaLabel: 'Topic' }, Object.entries(TABS).map(([page, text]) =>
        Object.assign(link(page, topic, text), { ariaCurrent: page === current ? 'page' : null }))));

// Says how many records of these partitions open transactions hide, and whose they are, if the user may know that.
export function heldBack(rows, ids) {
    const count = rows.reduce((sum, row) => sum + row.latest - row.stable, 0);
    const links = ids.slice(0, MAX_NAMED_IDS).flatMap((id, index) =>
        [index > 0 && ', ', element('a', { href: address('transactions', undefined, { filter: id }) }, id)]);
    return count > 0 && element('p.banner.warning',
        ids.length === 0 ? 'An open transaction' : `The open transaction${ids.length > 1 ? 's' : ''} of `,
        links,
        ids.length > MAX_NAMED_IDS && ' and others',
        ids.length > 1 ? ' block' : ' blocks',
        ` ${counted(count, 'record')}, here and for read_committed consumers.`);
}

export function partitions({ name: topic, live }) {
    const ends = new Trail(2);
    const total = new Trail();
    const list = live(async () => {
        const { partitions: rows, heldBy } = await get('offsets', { topic });
        ends.add(rows.map(row => [row.partition, row.latest]));
        total.add([[topic, rows.reduce((sum, row) => sum + row.latest, 0)]]);
        return [
            heldBack(rows, heldBy),
            chart('Records per second', total.times, { in: total.rates(topic) }, number),
            card(null, table(rows, 'No partitions.', {
                '#Partition': [row => row.partition, one => link('records', topic, `${one}`, { partition: one })],
                '#First offset': [row => row.earliest, number],
                '#Next offset': [row => row.latest, number],
                '#Blocked': [row => row.latest - row.stable, number],
                '#Records/s': [row => ends.rates(row.partition).at(-1), number],
            })),
        ];
    });
    const add = () => ask('Add partitions', [
        note('This changes which partition a key maps to. Partitions cannot be removed.'),
        field('Total partitions', { name: 'count', type: 'number', min: 2, required: true }),
    ], 'Add', ({ count }) => change('PATCH', 'topics', { topic, partitions: count }).then(list.refresh));
    return [topicHead(topic, 'partitions', button('Add partitions', add)), list];
}
