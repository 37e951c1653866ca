// Shows and changes the settings of a topic or a share group, and empties or deletes a topic.
import { change, get } from './api.js';
import { agree, ask, badge, button, card, choice, element, field, link, note, rowButton } from './elements.js';
import { bytes, counted, duration, number, sentence, sizeWithUnit, timeWithUnit } from './format.js';
import { address } from './place.js';
import { filtered, table } from './tables.js';
import { lacksUnit, topicHead, unitWarning } from './topics.js';
import { fitting, progress } from './waiting.js';

const SOURCES = {
    DYNAMIC_TOPIC_CONFIG: 'this topic',
    GROUP_CONFIG: 'this group',
    DYNAMIC_BROKER_CONFIG: 'this broker',
    DYNAMIC_DEFAULT_BROKER_CONFIG: 'the cluster',
    STATIC_BROKER_CONFIG: "the broker's flags",
    DEFAULT_CONFIG: 'default',
};

const USUAL = [
    'retention.ms', 'retention.bytes', 'cleanup.policy',
    'max.message.bytes', 'compression.type', 'message.timestamp.type',
    'tansu.lake', 'confluent.value.schema.validation',
];

const CHOICES = {
    'cleanup.policy': ['delete', 'compact', 'compact,delete'],
    'compression.type': ['producer', 'zstd', 'lz4', 'snappy', 'gzip', 'uncompressed'],
    'message.timestamp.type': ['CreateTime', 'LogAppendTime'],
    'tansu.lake': ['none', 'iceberg', 'delta', 'parquet'],
    'tansu.lake.mode': ['auto', 'append', 'upsert', 'cdc'],
    'tansu.lake.schema': ['auto', 'id', 'infer', 'none'],
    'tansu.schema.validation': ['id', 'data'],
    'share.isolation.level': ['read_uncommitted', 'read_committed'],
};

const UNITS = {
    ms: { exact: timeWithUnit, rounded: duration, hint: 'A duration such as 90s, 30m, 12h, 3d or 2w' },
    bytes: { exact: sizeWithUnit, rounded: bytes, hint: 'A size such as 512KiB, 100MB or 2GiB' },
};

const unitOf = name => UNITS[name.split('.').at(-1)];
const isOwn = config => ['DYNAMIC_TOPIC_CONFIG', 'GROUP_CONFIG'].includes(config.source);

function meaningOf(name, value) {
    const isEndless = value === '9223372036854775807' || (value === '-1' && /^(tansu.lake.)?retention/.test(name));
    return (unitOf(name) && (isEndless ? 'no limit' : value > 0 && unitOf(name).rounded(+value))) || value;
}

function valueCell({ name, value }) {
    const meaning = meaningOf(name, value);
    return [meaning, meaning !== value && [' ', element('small', `(${value})`)]];
}

function retention(configs) {
    const [ms, size, policy] = USUAL.slice(0, 3).map(name => configs.find(config => config.name === name).value);
    const limits = [ms >= 0 && `for ${duration(+ms)}`, size >= 0 && `up to ${bytes(+size)} per partition`];
    const kept = policy.includes('compact') ? "each key's newest record" : 'records';
    return `Keeps ${kept} ${(policy.includes('delete') && limits.filter(Boolean).join(', ')) || 'forever'}.`;
}

function valueField({ name, value, type }) {
    const choices = CHOICES[name] ?? (type === 'BOOLEAN' && ['true', 'false']);
    if (choices) {
        const options = [...new Set([value, ...choices])].map(one => [one, one]);
        return choice('Value', 'value', [...options, ['', 'the default']]);
    }
    const unit = unitOf(name);
    return [
        field('Value (empty for the default)',
            { name: 'value', value: unit?.exact(value) ?? value, autocapitalize: 'none' }),
        unit && element('small', `${unit.hint}.`),
    ];
}

const edit = (config, save) => ask(config.name,
    [note(config.documentation), valueField(config)].flat(),
    'Save', ({ value }) => save(config, value.trim()));

const settingsTable = (configs, save) => table(configs, 'Nothing matches the filter.', {
    Setting: config => config.name,
    Value: valueCell,
    From: config => badge(SOURCES[config.source] ?? config.source, isOwn(config) ? '.good' : ''),
    '#': config => !config.readOnly && rowButton('Change', config.name, () => edit(config, save)),
});

// Saves a value, but asks first if it lacks a unit or deletes records.
async function set(topic, { name }, typed, onDone) {
    const plan = await get('config-plan', { topic, name, value: typed || undefined });
    // The list's value may be older than the plan.
    const config = (await get('configs', { topic })).configs.find(one => one.name === name);
    const save = () => change('PATCH', 'topics', { topic, seen: plan.seen }, { [name]: plan.value }).then(onDone);
    const records = counted(plan.records, 'record');
    const compacts = plan.compacts && plan.records > 0;
    const dropsRows = name === 'tansu.lake.retention.ms' && (plan.value ?? -1) >= 0
        && (config.value < 0 || +plan.value < +config.value);
    const warnings = [
        lacksUnit([name, typed]) && unitWarning([name, typed]),
        plan.deletes > 0 && `This deletes ${number(plan.deletes)} of the topic's ${records}.`,
        compacts && `Of the topic's ${records}, this deletes each one whose key has a newer record.`,
        dropsRows && "This deletes the table's older rows, and cannot be undone.",
    ].filter(Boolean);
    if (warnings.length === 0) return save();
    agree(`Change ${name}?`, [
        element('p', 'From ', element('b', meaningOf(name, config.value)), ' to ',
            element('b', meaningOf(name, plan.value) ?? 'the default'), '.'),
        ...warnings.map(text => element('p.banner.warning', text)),
    ], plan.deletes > 0 || compacts || dropsRows ? 'Save and delete' : 'Save', save);
}

async function recordsIn(topic) {
    const { partitions } = await get('offsets', { topic });
    return counted(partitions.reduce((sum, row) => sum + row.latest - row.earliest, 0), 'record');
}

// Tells whether the deletion can be undone. The first sentence stays for a user who may not ask about the history.
export function wayBack(page) {
    const way = note(
        'It can be undone only if the cluster has a recovery window, by a user with Alter on the cluster.');
    const work = progress();
    work.get('history').then(({ lengthMs }) => {
        way.textContent = lengthMs > 0
            ? `For ${duration(lengthMs)} you can undo this under "${page}".`
            : 'The cluster has no recovery window, so this cannot be undone.';
    }, () => {});
    return [way, work];
}

export const RECREATION = 'Stop the producers and consumers first. With automatic topic creation, a running client '
    + 're-creates a deleted topic. Once that has records, you can undelete the old one only under another name.';

// Shows the plan as soon as the broker has made it. `confirmationOf` checks it, and returns the function that executes.
function destroy(action, topic, remarks, confirmationOf) {
    const loss = note('This deletes all its records.');
    const planning = get('deletion-plan', { topic }).then(plan => {
        const execute = confirmationOf(plan);
        loss.textContent = `This deletes ${counted(plan.records, 'record')}.`;
        return execute;
    });
    const form = ask(`${action} ${topic}`, [
        loss,
        ...remarks,
        field("Type the topic's name", { name: 'typed', autocomplete: 'off' }),
    ], action, async ({ typed }) => {
        if (typed !== topic) throw new Error('the name does not match');
        await (await planning)();
    });
    planning.catch(error => form.replaceChildren(
        form.firstChild,
        element('p', { role: 'alert' }, sentence(error.message)),
        element('div.row', button('Close', () => form.parentNode.close()))));
}

const remove = topic => destroy('Delete', topic, [
    note('Records that arrive until you confirm are deleted too.'),
    ...wayBack('Deleted topics'),
    note(RECREATION),
], ({ seen }) => () => change('DELETE', 'topics', { topic, seen }).then(() => (location.hash = '#topics')));

const empty = topic => destroy('Empty', topic, [
    note('The topic and its settings stay, and so do records that arrive from now on.'),
    ...wayBack('Audit'),
], ({ seen, ends, canEmpty }) => {
    if (!canEmpty) {
        throw new Error('this topic cannot be emptied, because its cleanup.policy lacks delete. '
            + 'Set it to compact,delete first, or delete single keys');
    }
    const body = fitting(ends, 'use tansu topic delete-records');
    return () => change('POST', 'empty', { topic, seen }, body).then(() => (location.hash = address('records', topic)));
});

export function settings({ name: topic, live }) {
    const rows = configs => settingsTable(configs, (config, typed) => set(topic, config, typed, list.refresh));
    const [filter, list] = filtered(live, async () => (await get('configs', { topic })).configs, (configs, keep) => {
        const others = configs.filter(config => !USUAL.includes(config.name));
        const first = [...USUAL.map(name => configs.find(config => config.name === name)), ...others.filter(isOwn)];
        const matching = some => keep(some, config => [config.name, config.value]);
        return [
            card(retention(configs), rows(matching(first))),
            card('Other settings', rows(matching(others.filter(config => !isOwn(config))))),
        ];
    });
    const actions =
        [button('Empty topic', () => empty(topic), '.bad'), button('Delete topic', () => remove(topic), '.bad')];
    return [topicHead(topic, 'settings', filter, ...actions), list];
}

const valueOf = (configs, name) => configs.find(config => config.name === name)?.value;

// A user who may see a group need not be allowed to see its settings or its dead letters.
const refusal = error => element('p.banner.warning', sentence(error.message));

async function deadLettersIn(topic) {
    if (!topic) return note('Unprocessable records are dropped. Set errors.deadletterqueue.topic.name to keep them.');
    const enable = 'errors.deadletterqueue.group.enable';
    return valueOf((await get('configs', { topic })).configs, enable) === 'true'
        ? element('p', link('records', topic), ` has ${await recordsIn(topic)}. Headers show the group and reason.`)
        : element('p.banner.warning', 'They are dropped until ', link('settings', topic), ` has ${enable}=true.`);
}

// Makes the cards with a share group's dead letters and settings.
export const shareCards = (group, onDone) => get('configs', { group }).then(async ({ configs }) => [
    card('Dead letters', await deadLettersIn(valueOf(configs, 'errors.deadletterqueue.topic.name')).catch(refusal)),
    card('Settings', settingsTable(
        configs.filter(config => /^(share|errors)\./.test(config.name)),
        ({ name }, typed) => change('PATCH', 'configs', { group }, { [name]: typed || null }).then(onDone))),
], refusal);
