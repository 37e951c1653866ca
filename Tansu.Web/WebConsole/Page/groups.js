// Shows groups with their members and lag, resets their offsets, and deletes them.
import { change, get, getPages } from './api.js';
import { chart, plot, Trail } from './charts.js';
import {
    agree, ask, badge, button, card, choice, element, field, link, note, reveal, rowButton, timeField, title,
} from './elements.js';
import { counted, duration, number, parseTime, partitionsText, sentence, time } from './format.js';
import { address } from './place.js';
import { firstOffset } from './record.js';
import { shareCards, wayBack } from './settings.js';
import { filtered, none, table } from './tables.js';
import { topicHead } from './topics.js';
import { fitting, progress, withoutFlags } from './waiting.js';

// The page keeps an hour of lags for each of these partitions.
const MAX_TRAILS = 1000;

const MAX_STALLED = 3;

const TARGETS = {
    earliest: 'the oldest record',
    latest: 'the end',
    time: 'a time',
    offset: 'an offset',
    shift: 'the committed offset plus a number',
    'as-of': 'the committed offset as of…',
};

const kindOf = group => [...new Set([group.type, group.protocolType])].filter(Boolean);

// Stable says only that the members agree on their partitions, so it is green only while they keep up.
const state = (group, isStalled) => element('span',
    badge(group.state,
        group.state === 'Stable' && !(isStalled || group.delayed || group.expiredRecords) ? '.good' : ''),
    isStalled ? [' ', badge('stalled', '.bad')] : group.delayed && [' ', badge('delayed', '.warning')],
    group.expiredRecords > 0 && [' ', badge('expired unread', '.bad')]);

const stateText = row => (row.expiredRecords > 0 ? 'expired unread ' : '')
    + `${row.stalledPartitions > 0 ? 'stalled ' : row.delayed ? 'delayed ' : ''}${row.state}`;

const lagLoader = topic => async () => (await getPages('lags', { topic }, 8192)).flatMap(page => page.groups);

const groupList = (live, topic, whenEmpty) => filtered(live, lagLoader(topic), (all, keep) =>
    card(null, table(keep(all, row => [row.group, stateText(row)]), none(all, whenEmpty), {
        Group: [row => row.group, name => link('group', name)],
        State: [stateText, (_, row) => state(row, row.stalledPartitions > 0)],
        Kind: row => kindOf(row).join(', '),
        '#Lag': [row => row.totalLag, number],
        '#Time lag': [row => row.lagMs, duration],
    })));

export function groups({ live }) {
    const [filter, list] = groupList(live, undefined, 'No groups.');
    return [title('Groups', filter, button('Clean up', () => (location.hash = address('cleanup-groups')))), list];
}

// Shows the groups that have committed offsets in a topic, with their lag in that topic.
export function readers({ name: topic, live }) {
    const [filter, list] = groupList(live, topic, 'No group has committed an offset in this topic.');
    return [topicHead(topic, 'readers', filter), list];
}

function effectsOf({ removedMembers, skippedRecords, repeatedRecords, expiredRecords }) {
    const isRunning = removedMembers > 0;
    return [
        skippedRecords > 0 && `This skips ${counted(skippedRecords, 'record')} that the group has not committed.`,
        repeatedRecords > 0 && `This repeats ${counted(repeatedRecords, 'record')}`
            + `${isRunning ? ', and those that the group reads until you confirm' : ''}.`,
        isRunning && expiredRecords > 0
            && `Its consumers may still hold ${counted(expiredRecords, 'deleted record')}, and would drop them.`,
    ].map(text => text && element('p.banner.warning', text));
}

function confirmPlan(parameters, plan, onDone, action = 'Reset') {
    const work = progress();
    const { removedMembers, partitions } = plan.groups[0];
    const offsets = Object.create(null);
    for (const row of partitions) (offsets[row.topic] ??= []).push([row.partition, row.committed, row.new]);
    const body = fitting(offsets, 'choose one topic, or use tansu group reset-offsets');
    agree('Preview', [
        note(`Nothing has changed yet. These are the offsets of ${parameters.group}.`),
        ...(plan.notices ?? []).map(text => element('p.banner.warning', sentence(withoutFlags(text)))),
        ...effectsOf(plan.groups[0]),
        removedMembers > 0 && element('p.banner.warning',
            `The group is running, with ${counted(removedMembers, 'member')}. `,
            'Consumers lose all their partitions, and rejoin at these offsets, usually within 15 s. ',
            'They repeat the uncommitted records of their other partitions. Their commits fail until they have ',
            'rejoined, so an application that does not catch a failed commit exits, and needs a restart.'),
        parameters.to === 'time' && parameters.value > Date.now()
            && element('p.banner.warning', `${time(parameters.value)} is in the future, so this skips to the end.`),
        table(partitions, 'No partitions.', {
            Topic: row => row.topic,
            '#Partition': row => row.partition,
            '#Committed': [row => row.committed, number],
            '#New': [row => row.new, number],
        }),
        work,
    ], action, () => work.post('reset', { ...parameters, rejoin: true, seen: removedMembers }, body).then(onDone));
}

// Asks for a topic and further fields, and then shows the plan. `targetOf` makes `to` and `value` from the fields.
function askForReset(heading, group, fields, targetOf, onDone) {
    const work = progress();
    const topicField = field('Topic', { name: 'topic', placeholder: 'all with committed offsets' });
    const partitionField = field('Partition', { name: 'partition', type: 'number', min: 0, placeholder: 'all' });
    const scope = element('div.row', topicField, partitionField);
    return ask(heading, [scope, ...fields, work], 'Show preview', async values => {
        const { topic, partition } = values;
        const parameters = { group, topic: topic || undefined, partition: partition || undefined, ...targetOf(values) };
        confirmPlan(parameters, await work.get('reset', { ...parameters, rejoin: true }), onDone);
    });
}

// Gives a group the offsets that it had committed just before a time, and then shows the group.
export const resetAsOf = (group, timeMs) => askForReset(`Restore the offsets of ${group}`, group,
    [note(`Resets the group to the offsets that it had committed just before ${time(timeMs)}.`)],
    () => ({ to: 'as-of', value: timeMs }),
    () => (location.hash = address('group', group)));

// Proposes only the topic or partition that a reset's audit record names, so that the others repeat nothing.
export function undoReset(group, timeMs, details) {
    const { topic, partition } = resetAsOf(group, timeMs);
    const places = /(…|more)$/.test(details) ? [] : [...details.matchAll(/([\w.-]+):(\d+) (?:from|to) /g)];
    if (new Set(places.map(([, name]) => name)).size === 1) topic.value = places[0][1];
    if (places.length === 1) partition.value = places[0][2];
}

function reset(group, onDone) {
    const form = askForReset('Reset offsets', group, [
        choice('Move to', 'to', Object.entries(TARGETS)),
        timeField('Time', 'time'),
        field('Number', { name: 'amount', type: 'number', required: true }),
    ], values => ({ to: values.to, value: values.time ? parseTime(values.time) : values.amount }), onDone);
    form.onchange = () => {
        reveal(form.time, ['time', 'as-of'].includes(form.to.value));
        reveal(form.amount, ['offset', 'shift'].includes(form.to.value));
    };
    form.onchange();
}

function skip(group, { topic, partition, committed, next }, onDone) {
    ask('Skip a record', [
        note(`Moves ${group} past its first uncommitted record in partition ${partition} of ${topic}. `,
            'The record stays in the topic.'),
        note('A consumer that is only slow, or busy with a long batch, looks stalled too, and a skip would make it ',
            'repeat that batch. Skip only if its log shows that it fails on this record.'),
    ], 'Show preview', async () => {
        const value = await firstOffset(topic, partition, next) + 1;
        const parameters = { group, topic, partition, to: 'offset', value };
        const plan = await get('reset', { ...parameters, rejoin: true });
        const { expiredRecords, partitions: [present] } = plan.groups[0];
        if (present.committed !== committed) throw new Error(`the group has moved on from offset ${committed}`);
        if (expiredRecords > 0) {
            throw new Error('that record has been deleted, so it cannot be skipped alone. "Reset offsets" also drops '
                + `the other deleted records that the consumer has fetched, up to ${number(expiredRecords)}`);
        }
        confirmPlan(parameters, plan, onDone, 'Skip');
    });
}

const remove = group => agree(`Delete ${group}?`, [
    note('This deletes its committed offsets. Consumers that join later start where auto.offset.reset says.'),
    ...wayBack('Audit'),
], 'Delete', () => change('DELETE', 'group', { group }).then(() => (location.hash = address('groups'))));

const nextRecord = ({ topic, partition, next }, text) => link('record', topic, text, { partition, from: next });

function stallBanners(rows, skipButton) {
    const banners = rows.toSorted((one, other) => other.lagMs - one.lagMs).slice(0, MAX_STALLED).map(row =>
        element('div.row.middle.banner.warning',
            element('span.wide', `Partition ${row.partition} of ${row.topic} is stalled at offset ${row.next}, `,
                `with a time lag of ${duration(row.lagMs)}.`),
            nextRecord(row, 'Show the record'), skipButton(row)));
    return [...banners, rows.length > MAX_STALLED && note(`In all, ${number(rows.length)} partitions are stalled.`)];
}

function expiryBanner({ expiredRecords, offsets }) {
    const topics = [...new Set(offsets.filter(row => row.expiredRecords > 0).map(row => row.topic))];
    return expiredRecords > 0 && element('p.banner.bad',
        `${counted(expiredRecords, 'record')} of ${topics.join(', ')} expired unread. `,
        'Check its consumers, and raise the retention to keep the rest.');
}

// Says how far a group is behind, and how its lag has changed in the last minute on this page.
function lagSummary({ totalLag, lagMs, offsets }, lags, isStalled) {
    if (!totalLag) return false;
    if (offsets.every(row => !row.lag || row.lagMs === 0)) {
        return element('p', 'No unread records. The lag counts only transaction markers, aborted records and gaps.');
    }
    const first = lags.times.findIndex(at => at >= lags.times.at(-1) - 60_000);
    const spanMs = lags.times.at(-1) - lags.times[first];
    const growth = totalLag - (lags.values('total')[first] ?? totalLag);
    const trend = growth === 0
        ? 'The lag has not changed'
        : `The group has ${growth > 0 ? 'fallen behind by' : 'caught up by'} ${counted(Math.abs(growth), 'record')}`;
    return element('p', counted(totalLag, 'unread record'),
        lagMs > 0 && `, of which the oldest has waited ${duration(lagMs)}`, '. ',
        spanMs > 0 && !(isStalled && growth < 0) && `${trend} in the last ${duration(spanMs)}.`);
}

const withoutCommit = rows => rows.length > 0 && card('Partitions without a committed offset',
    note('These do not count as lag. The consumer’s auto.offset.reset decides whether it reads their records.'),
    table(rows, '', {
        Topic: row => link('records', row.topic),
        '#Partition': row => row.partition,
        '#Records': [row => row.recordsWithoutCommit,
            (count, row) => (count ? nextRecord(row, number(count)) : number(count))],
    }));

export function group({ name, live }) {
    const lags = new Trail();
    const keyOf = row => `${row.topic} ${row.partition}`;
    const skipButton = row => rowButton('Skip…', `offset ${row.next} of ${row.topic}:${row.partition}`,
        () => skip(name, row, details.refresh));
    const details = live(async () => {
        const { groups: [described], excerptOf } = await get('group', { group: name });
        const committed = described.offsets.filter(row => row.committed !== null);
        const others = described.offsets.filter(row => row.committed === null).concat(described.otherPartitions);
        const trailed = committed.slice(0, MAX_TRAILS).map(row => [keyOf(row), row.lag]);
        lags.add([['total', described.totalLag], ...trailed]);
        const stalled = committed.filter(row => row.stalled);
        return [
            element('p.muted', state(described, stalled.length > 0), ' ',
                [...kindOf(described), described.assignor].filter(Boolean).join(' · ')),
            excerptOf && element('p.banner.warning',
                `With ${counted(excerptOf.partitions, 'partition')} and ${counted(excerptOf.members, 'member')}, `,
                'this group is too large to show in full. These are the partitions with the most lag, and the first ',
                'members without their assignments. For the rest, run tansu group describe.'),
            described.delayed && described.members.length === 0 && element('p.banner.warning',
                'Records are waiting, but the group has no members. Check that its consumers run.'),
            expiryBanner(described),
            ...stallBanners(stalled, skipButton),
            lagSummary(described, lags, stalled.length > 0),
            chart('Lag', lags.times, { records: lags.values('total') }, number),
            card('Partitions', table(committed, 'No committed offsets.', {
                Topic: row => link('records', row.topic),
                '#Partition': row => row.partition,
                '#Lag': [row => row.lag, number],
                'Over time': [null, (_, row) => plot(keyOf(row), lags.times, { lag: lags.values(keyOf(row)) }, number)],
                '#Committed': [row => row.committed, (at, row) => (row.lag ? nextRecord(row, number(at)) : number(at))],
                '#End': [row => row.latest, number],
                '#Time lag': [row => row.lagMs, duration],
                '#Last commit': [row => row.commitTimeMs ?? -1, time],
                '#': row => row.stalled && skipButton(row),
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
    const resetting = button('Reset offsets', () => reset(name, details.refresh));
    return [title(name, resetting, button('Delete group', () => remove(name), '.bad')), details];
}
