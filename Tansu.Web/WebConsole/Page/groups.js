// Shows groups with their members and lag, and resets their offsets.
import { get } from './api.js';
import { chart, plot, Trail } from './charts.js';
import { agree, ask, badge, button, card, choice, element, field, link, note, reveal, title } from './elements.js';
import { counted, duration, number, partitionsText, sentence, time } from './format.js';
import { address } from './place.js';
import { shareCards } from './settings.js';
import { filtered, none, table } from './tables.js';
import { topicHead } from './topics.js';
import { progress, withoutFlags } from './waiting.js';

// The page keeps an hour of lags for each of these partitions.
const MAX_TRAILS = 1000;

const TARGETS = {
    earliest: 'the oldest record',
    latest: 'the end',
    time: 'a time',
    offset: 'an offset',
    shift: 'the committed offset plus a number',
    'as-of': 'the committed offset as of…',
};

const kindOf = group => [...new Set([group.type, group.protocolType])].filter(Boolean);
const state = group => badge(group.state, group.state === 'Stable' ? '.good' : '');

// Makes a function that loads all groups with their lags. Groups with many offsets need several smaller answers.
function lagLoader(topic) {
    let count = 8192;
    return async () => {
        const all = [];
        for (let after; after !== null;) {
            try {
                const answer = await get('lags', { topic, after, count });
                all.push(...answer.groups);
                after = answer.next;
            } catch (error) {
                if (count === 1 || !error.message.includes('too large')) throw error;
                count = Math.ceil(count / 4);
            }
        }
        return all;
    };
}

const groupList = (live, topic, whenEmpty) => filtered(live, lagLoader(topic), (all, keep) =>
    card(null, table(keep(all, row => [row.group, row.state]), none(all, whenEmpty), {
        Group: [row => row.group, name => link('group', name)],
        State: [row => row.state, (_, row) => state(row)],
        Kind: row => kindOf(row).join(', '),
        '#Lag': [row => row.totalLag, number],
    })));

export function groups({ live }) {
    const [filter, list] = groupList(live, undefined, 'No groups.');
    return [title('Groups', filter), list];
}

// Shows the groups that have committed offsets in a topic, with their lag in that topic.
export function readers({ name: topic, live }) {
    const [filter, list] = groupList(live, topic, 'No group has committed an offset in this topic.');
    return [topicHead(topic, 'readers', filter), list];
}

function confirmPlan(parameters, plan, onDone) {
    const work = progress();
    agree('Preview', [
        note(`Nothing has changed yet. These are the offsets of ${parameters.group}.`),
        ...(plan.notices ?? []).map(text => element('p.banner.warning', sentence(withoutFlags(text)))),
        table(plan.groups[0].partitions, 'No partitions.', {
            Topic: row => row.topic,
            '#Partition': row => row.partition,
            '#Committed': [row => row.committed, number],
            '#New': [row => row.new, number],
        }),
        work,
    ], 'Reset', () => work.post('reset', parameters).then(onDone));
}

// Asks for a topic and further fields, and then shows the plan. `targetOf` makes `to` and `value` from the fields.
function askForReset(heading, group, fields, targetOf, onDone) {
    const work = progress();
    const topicField = field('Topic', { name: 'topic', placeholder: 'all with committed offsets' });
    return ask(heading, [topicField, ...fields, work], 'Show preview', async values => {
        const parameters = { group, topic: values.topic || undefined, ...targetOf(values) };
        confirmPlan(parameters, await work.get('reset', parameters), onDone);
    });
}

// Gives a group the offsets that it had committed just before a time, and then shows the group.
export const resetAsOf = (group, timeMs) => askForReset(`Restore the offsets of ${group}`, group,
    [note(`Resets the group to the offsets that it had committed just before ${time(timeMs)}.`)],
    () => ({ to: 'as-of', value: timeMs }),
    () => (location.hash = address('group', group)));

function reset(group, onDone) {
    const form = askForReset('Reset offsets', group, [
        choice('Move to', 'to', Object.entries(TARGETS)),
        field('Time', { name: 'time', type: 'datetime-local', step: 1, required: true }),
        field('Number', { name: 'amount', type: 'number', required: true }),
    ], values => ({ to: values.to, value: values.time ? Date.parse(values.time) : values.amount }), onDone);
    form.onchange = () => {
        reveal(form.time, ['time', 'as-of'].includes(form.to.value));
        reveal(form.amount, ['offset', 'shift'].includes(form.to.value));
    };
    form.onchange();
}

// Says how far a group is behind, and how its lag has changed in the last minute on this page.
function lagSummary({ totalLag, lagMs }, lags) {
    if (!totalLag) return false;
    const first = lags.times.findIndex(at => at >= lags.times.at(-1) - 60_000);
    const spanMs = lags.times.at(-1) - lags.times[first];
    const growth = totalLag - (lags.values('total')[first] ?? totalLag);
    const change = growth === 0
        ? 'The lag has not changed'
        : `The group has ${growth > 0 ? 'fallen behind by' : 'caught up by'} ${counted(Math.abs(growth), 'record')}`;
    return element('p', counted(totalLag, 'unread record'), lagMs > 0 && `, the oldest from ${duration(lagMs)} ago`, '. ',
        spanMs > 0 && `${change} in the last ${duration(spanMs)}.`);
}

const withoutCommit = rows => rows.length > 0 && card('Partitions without a committed offset',
    note('These do not count as lag. The consumer’s auto.offset.reset decides whether it reads their records.'),
    table(rows, '', {
        Topic: row => link('records', row.topic),
        '#Partition': row => row.partition,
        '#Records': [row => row.recordsWithoutCommit, number],
    }));

export function group({ name, live }) {
    const lags = new Trail();
    const keyOf = row => `${row.topic} ${row.partition}`;
    const details = live(async () => {
        const [described] = (await get('group', { group: name })).groups;
        const committed = described.offsets.filter(row => row.committed !== null);
        const others = described.offsets.filter(row => row.committed === null).concat(described.otherPartitions);
        const trailed = committed.slice(0, MAX_TRAILS).map(row => [keyOf(row), row.lag]);
        lags.add([['total', described.totalLag], ...trailed]);
        return [
            element('p.muted', state(described), ' ', [...kindOf(described), described.assignor].filter(Boolean).join(' · ')),
            lagSummary(described, lags),
            chart('Lag', lags.times, { records: lags.values('total') }, number),
            card('Partitions', table(committed, 'No committed offsets.', {
                Topic: row => link('records', row.topic),
                '#Partition': row => row.partition,
                '#Lag': [row => row.lag, number],
                'Over time': [null, (_, row) => plot(keyOf(row), lags.times, { lag: lags.values(keyOf(row)) }, number)],
                '#Committed': [row => row.committed, number],
                '#End': [row => row.latest, number],
                '#Time lag': [row => row.lagMs, duration],
                '#Last commit': [row => row.commitTimeMs ?? -1, time],
            })),
            withoutCommit(others),
            card('Members', table(described.members, 'No members.', {
                Client: member => member.clientId,
                Host: member => member.host,
                Member: member => member.instanceId ?? member.memberId,
                Partitions: member => partitionsText(member.assignment),
            })),
            described.type === 'share' && await shareCards(name, () => details.refresh()),
        ];
    });
    return [title(name, button('Reset offsets', () => reset(name, details.refresh))), details];
}
