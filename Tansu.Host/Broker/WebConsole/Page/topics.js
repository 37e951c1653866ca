// Shows topics with their partitions and settings, and creates, changes and deletes them.
import { change, get } from './api.js';
import { chart, Trail } from './charts.js';
import { address, ask, badge, button, card, element, field, filterBox, link, note, table, title } from './elements.js';
import { bytes, duration, number, sentence } from './format.js';

const SOURCES = {
    DYNAMIC_TOPIC_CONFIG: 'this topic',
    DYNAMIC_BROKER_CONFIG: 'this broker',
    DYNAMIC_DEFAULT_BROKER_CONFIG: 'the cluster',
    STATIC_BROKER_CONFIG: "the broker's flags",
    DEFAULT_CONFIG: 'default',
};

// Reads lines of the form name=value.
export const pairs = text => text.split('\n').filter(line => line.trim()).map(line => {
    const at = line.indexOf('=');
    if (at < 1) throw new Error(`"${line}" is not of the form name=value`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
});

const create = () => ask('New topic', [
    field('Name', { name: 'topic', required: true }),
    field('Partitions', { name: 'partitions', type: 'number', min: 1, placeholder: "the broker's default" }),
    field('Settings, one in each line', { name: 'configs', placeholder: 'retention.ms=86400000' }, 'textarea'),
], 'Create', async ({ topic, partitions, configs }) => {
    await change('POST', 'topics', { topic, partitions: partitions || undefined }, Object.fromEntries(pairs(configs)));
    location.hash = address('records', topic);
});

const remove = topic => ask(`Delete ${topic}`, [
    note('All its records are deleted for good.'),
    field("Type the topic's name", { name: 'typed', autocomplete: 'off' }),
], 'Delete', async ({ typed }) => {
    if (typed !== topic) throw new Error('the name differs');
    await change('DELETE', 'topics', { topic });
    location.hash = '#topics';
});

export function topics({ live }) {
    let all = [];
    const sizes = new Trail(2);
    const filter = filterBox(() => list.show(draw()));
    const draw = () => card(null, table(all.filter(topic => topic.name.includes(filter.value)), 'No topics.', {
        Topic: topic => [link('records', topic.name), ' ', topic.internal && badge('internal')],
        '#Partitions': topic => number(topic.partitions),
        '#Size': topic => bytes(topic.bytes),
        '#Growth a second': topic => bytes(sizes.rates(topic.name).at(-1)),
    }));
    const list = live(async () => {
        all = (await get('topics')).topics.sort((one, other) => one.internal - other.internal);
        sizes.add(all.map(topic => [topic.name, topic.bytes]));
        return draw();
    });
    return [title('Topics', filter, button('New topic', create, '.primary')), list];
}

export const topicHead = (topic, current, action) => element('div.stack',
    title(topic, action),
    element('nav', { ariaLabel: 'Topic' }, ['records', 'partitions', 'settings'].map(page =>
        Object.assign(link(page, topic, sentence(page)), { ariaCurrent: page === current ? 'page' : null }))));

export function partitions({ name: topic, live }) {
    const ends = new Trail(2);
    const total = new Trail();
    const list = live(async () => {
        const rows = (await get('offsets', { topic })).partitions;
        ends.add(rows.map(row => [row.partition, row.latest]));
        total.add([[topic, rows.reduce((sum, row) => sum + row.latest, 0)]]);
        return [
            chart('Records a second', total.times, { in: total.rates(topic) }, number),
            card(null, table(rows, 'No partitions.', {
                '#Partition': row => row.partition,
                '#First offset': row => number(row.earliest),
                '#Next offset': row => number(row.latest),
                '#Records a second': row => number(ends.rates(row.partition).at(-1)),
            })),
        ];
    });
    const add = () => ask('Add partitions', [
        note('Keys then go to other partitions than before. Partitions cannot be removed.'),
        field('Partitions in all', { name: 'count', type: 'number', min: 2, required: true }),
    ], 'Add', ({ count }) => change('PATCH', 'topics', { topic, partitions: count }).then(list.refresh));
    return [topicHead(topic, 'partitions', button('Add partitions', add)), list];
}

function retention(configs) {
    const [policy, ms, size] = ['cleanup.policy', 'retention.ms', 'retention.bytes'].map(name => configs.find(config => config.name === name).value);
    const limits = policy.includes('delete') ? [ms >= 0 && `for ${duration(+ms)}`, size >= 0 && `up to ${bytes(+size)} in each partition`] : [];
    return `Keeps ${policy.includes('compact') ? "each key's newest record" : 'records'} ${limits.filter(Boolean).join(', ') || 'for ever'}.`;
}

export function settings({ name: topic, live }) {
    const isOwn = config => config.source === 'DYNAMIC_TOPIC_CONFIG';
    const edit = config => ask(config.name, [
        note(config.documentation),
        field('Value, or nothing for the default', { name: 'value', value: config.value }),
    ], 'Save', ({ value }) => change('PATCH', 'topics', { topic }, { [config.name]: value || null }).then(list.refresh));
    const list = live(async () => {
        const { configs } = await get('configs', { topic });
        return card(retention(configs), table(configs.sort((one, other) => isOwn(other) - isOwn(one)), 'No settings.', {
            Setting: config => config.name,
            Value: config => element('code', config.value),
            From: config => badge(SOURCES[config.source] ?? config.source, isOwn(config) ? '.good' : ''),
            '#': config => !config.readOnly && Object.assign(button('Change', () => edit(config)), { ariaLabel: `Change ${config.name}` }),
        }));
    });
    return [topicHead(topic, 'settings', button('Delete topic', () => remove(topic), '.bad')), list];
}
