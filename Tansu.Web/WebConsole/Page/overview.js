// Shows whether the cluster is well, its last hour, and how to connect.
import { get } from './api.js';
import { chart } from './charts.js';
import { badge, card, copyButton, element, link, note, title } from './elements.js';
import { bytes, clock, command, counted, duration, number, sentence, time } from './format.js';
import { moment } from './moments.js';
import { table } from './tables.js';

// The pages that say more about a kind of problem. All others lead to the warnings.
const DETAILS = { tables: 'tables', connections: 'connections' };

const affectsWrites = ({ kind, cause }) => kind === 'store' || kind === 'writes' || (kind === 'space' && cause);

function health({
    problem, problems, storeMicroseconds, answeringBrokers, silentBrokers, lateGroupCount, groupCheckPending,
    history: { timeMs, commits },
}) {
    if (problem && problems.length === 0) return element('p.banner.warning', `The last health check failed: ${problem}.`);
    if (problem) return element('p.banner.bad', `No writes since ${clock(timeMs[commits.indexOf(commits.at(-1))])}: ${problem}.`);
    if (problems.some(affectsWrites)) return element('p.banner.bad', problems.find(affectsWrites).text);
    if (problems.length > 0) return element('p.banner.bad', `Accepting writes, but ${counted(problems.length, 'problem')} detected.`);
    const well = `Accepting writes; storage latency is ${duration(storeMicroseconds / 1000)}.`;
    if (lateGroupCount > 0 && silentBrokers === 0) {
        const groups = `${counted(lateGroupCount, 'group')} ${lateGroupCount > 1 ? 'are' : 'is'}`;
        return element('p.banner.warning', `${well} ${groups} stalled or delayed.`);
    }
    if (groupCheckPending && silentBrokers === 0) {
        return element('p.banner', `${well} Still checking whether groups are stalled or delayed…`);
    }
    return silentBrokers > 0
        ? element('p.banner.warning', `${well} No response from ${counted(silentBrokers, 'other broker')}.`)
        : element('p.banner.good', `${well} No problems on ${counted(answeringBrokers, 'broker')}.`);
}

const withCode = text => text.split(/(`[^`]*`|--[a-z-]+)/)
    .map((part, index) => (index % 2 ? element('code.whole', part.replaceAll('`', '')) : part));

const lostList = ({ lostBrokers }) => lostBrokers?.length > 0
    && note(lostBrokers.map(one => `Broker ${one.broker}: ${one.state}, last seen ${clock(one.sinceMs)}.`).join(' '));

function copies({ standbyLagMs, lastBackupMs }) {
    const age = duration(Math.max(0, Date.now() - lastBackupMs));
    const texts = [
        standbyLagMs != null && `Standby lag: ${duration(standbyLagMs)}.`,
        lastBackupMs > 0 && `Last backup: ${age} ago, as of ${time(lastBackupMs)}.`,
        lastBackupMs === 0 && 'No backup recorded.',
    ].filter(Boolean);
    return texts.length > 0 && note(texts.join(' '));
}

const problemList = ({ problems }) => problems.length > 0 && card('Problems', table(problems, '', {
    Problem: one => [
        element('a', { href: `#${DETAILS[one.kind] ?? 'warnings'}` }, one.text),
        one.requestId && element('div.muted', `Request id: ${one.requestId}`),
    ],
    Since: one => (one.sinceMs ? moment(one.sinceMs) : '–'),
    Remedy: one => withCode(one.cure),
    'Reported by': one => one.brokers.join(', ') || '–',
}));

function lateness({ stalledPartitions, expiredRecords, hasMembers }) {
    if (expiredRecords > 0) return badge(`${counted(expiredRecords, 'record')} expired unread`, '.bad');
    if (stalledPartitions > 0) return badge(`stalled in ${counted(stalledPartitions, 'partition')}`, '.bad');
    return badge(hasMembers ? 'delayed' : 'delayed, no members', '.warning');
}

const lateList = ({ lateGroups, lateGroupCount }) => lateGroups.length > 0 && card('Stalled and delayed groups',
    table(lateGroups, '', {
        Group: row => link('group', row.group),
        State: lateness,
        '#Time lag': [row => row.lagMs, duration],
    }),
    lateGroupCount > lateGroups.length
        && element('p', element('a', { href: '#groups' }, `${number(lateGroupCount - lateGroups.length)} more`)));

function chartScope({ answeringBrokers, silentBrokers, chartedBrokers }) {
    const total = Math.max(chartedBrokers, answeringBrokers + silentBrokers);
    return total > 1 && note(`The charts cover ${chartedBrokers < total ? `${chartedBrokers} of` : 'all'} ${total} brokers.`);
}

function charts(history) {
    const times = history.timeMs;
    // Each step spans two samples, which smooths the lines.
    const steps = counts => counts.map((_, index) => counts[Math.max(1, index)] - counts[Math.max(0, index - 2)]);
    const ratios = (counts, divisors, factor) => {
        const below = steps(divisors);
        return steps(counts).map((step, index) => (below[index] > 0 ? factor * step / below[index] : null));
    };
    const rates = counts => ratios(counts, times, 1000);
    return [
        chart('Records per second', times, { in: rates(history.recordsIn), out: rates(history.recordsOut) }, number),
        chart('Bytes per second', times, { in: rates(history.bytesIn), out: rates(history.bytesOut) }, bytes),
        chart('Commit latency', times, { mean: ratios(history.commitMicroseconds, history.commits, 0.001) }, duration),
        chart('Errors per second', times, { 'produce, fetch, store': rates(history.errors) }, number),
    ];
}

function connecting({ listeners }) {
    const first = `echo hello | ${command(listeners[0], 'cat', 'produce', 'greetings')}`;
    return card('Connect',
        listeners.map(({ address, protocol }) => element('p', 'Clients use ', element('b', address), ' ', badge(protocol))),
        element('div.row.command', element('code.wide', first), copyButton('Copy', first)));
}

const shards = list => (list.length > 4 ? `${list.length} shards` : `shard${list.length > 1 ? 's' : ''} ${list.join(', ')}`);

function roles({ mergesShards, writesShards, writesCatalog }) {
    const texts = [
        !writesShards && 'not connected',
        writesCatalog && 'writes the metadata log',
        writesShards?.length > 0 && `writes ${shards(writesShards)}`,
        mergesShards.length > 0 && `merges ${shards(mergesShards)}`,
    ];
    return texts.filter(Boolean).flatMap(text => [badge(text), ' ']);
}

function members({ brokers, clusterId, version, formatLevel }) {
    // Brokers behind one address are one node, and each gets a row.
    const rows = brokers.flatMap(node => (node.processes.length > 0 ? node.processes.map(one => ({ ...node, ...one })) : [node]));
    return card('Brokers',
        table(rows, 'No live brokers.', {
            '#Id': broker => broker.id,
            Address: broker => [broker.address, ' ', broker.self && badge('this broker')],
            Zone: broker => broker.rack ?? '–',
            Role: roles,
            '#Bytes in/s': [broker => broker.bytesInPerSecond, bytes],
            '#Bytes out/s': [broker => broker.bytesOutPerSecond, bytes],
            '#Requests/s': [broker => broker.requestsPerSecond, number],
        }),
        note(`Cluster ${clusterId} · Tansu ${version} · format level ${formatLevel}`));
}

export const overview = ({ session, live }) => [
    title('Overview'),
    session.limited && element('p.banner', `${sentence(session.limited)}.`),
    live(async () => {
        const answer = await get('overview');
        return [
            health(answer),
            copies(answer),
            lostList(answer),
            problemList(answer),
            lateList(answer),
            chartScope(answer),
            element('div.pair', charts(answer.clusterHistory)),
            ...(answer.brokers ? [members(answer), connecting(session)] : []),
        ];
    }),
];
