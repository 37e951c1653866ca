// Shows groups with their members and lag, and resets their offsets.
import { change, get } from './api.js';
import { chart, plot, Trail } from './charts.js';
import { ask, badge, button, card, choice, element, field, filterBox, link, MAX_ROWS, note, reveal, table, title } from './elements.js';
import { number } from './format.js';

// Each group's lag takes requests to the store, so longer lists go without.
const MAX_LAGS = 20;

const state = group => badge(group.state, group.state === 'Stable' ? '.good' : '');

export const partitionsText = topics => topics.map(({ topic, partitions }) => `${topic}: ${partitions.join(', ')}`).join(' · ');

export function groups({ live }) {
    let all = [];
    const filter = filterBox(() => list.show(draw()));
    const draw = () => card(null, table(all.filter(row => row.group.includes(filter.value)), 'No groups.', {
        Group: row => link('group', row.group),
        State: state,
        Kind: row => [row.type, row.protocolType].filter(Boolean).join(', '),
        ...(all.length <= MAX_LAGS && { '#Lag': row => number(row.totalLag) }),
    }));
    const list = live(async () => {
        const listed = await get('groups');
        // A user may be allowed to list groups, but not to see the offsets of each.
        all = (listed.groups.length > MAX_LAGS ? listed : await get('groups', { lag: true }).catch(() => listed)).groups;
        return draw();
    });
    return [title('Groups', filter), list];
}

const confirmPlan = (parameters, plan, onDone) => ask('The plan', [
    note('Nothing has changed yet.'),
    table(plan.groups[0].partitions, 'No partitions.', {
        Topic: row => row.topic,
        '#Partition': row => row.partition,
        '#Committed': row => number(row.committed),
        '#New': row => number(row.new),
    }),
], 'Reset', () => change('POST', 'reset', parameters).then(onDone));

function reset(group, onDone) {
    const form = ask('Reset offsets', [
        field('Topic', { name: 'topic', placeholder: 'all with committed offsets' }),
        choice('Move to', 'to', [['earliest', 'the oldest record'], ['latest', 'the end'], ['time', 'a time'], ['offset', 'an offset'], ['shift', 'the committed offset plus a number']]),
        field('Time', { name: 'time', type: 'datetime-local', step: 1, required: true }),
        field('Number', { name: 'amount', type: 'number', required: true }),
    ], 'Show the plan', async ({ topic, to, time, amount }) => {
        const parameters = { group, topic: topic || undefined, to, value: time ? Date.parse(time) : amount };
        // Focus Cancel, so that a second press of Enter changes nothing.
        confirmPlan(parameters, await get('reset', parameters), onDone).querySelector('[type=button]').focus();
    });
    form.onchange = () => {
        reveal(form.time, form.to.value === 'time');
        reveal(form.amount, ['offset', 'shift'].includes(form.to.value));
    };
    form.onchange();
}

export function group({ name, live }) {
    const lags = new Trail();
    const keyOf = row => `${row.topic} ${row.partition}`;
    const details = live(async () => {
        const [described] = (await get('group', { group: name })).groups;
        lags.add([['total', described.totalLag], ...described.offsets.slice(0, MAX_ROWS).map(row => [keyOf(row), row.lag])]);
        return [
            element('p.muted', state(described), ' ', [described.type, described.protocolType, described.assignor].filter(Boolean).join(' · ')),
            chart('Lag', lags.times, { records: lags.values('total') }, number),
            card('Partitions', table(described.offsets, 'No committed offsets.', {
                Topic: row => link('records', row.topic),
                '#Partition': row => row.partition,
                '#Lag': row => number(row.lag),
                'Over time': row => plot(lags.times, [lags.values(keyOf(row))]),
                '#Committed': row => number(row.committed),
                '#End': row => number(row.latest),
            })),
            card('Members', table(described.members, 'No members.', {
                Client: member => member.clientId,
                Host: member => member.host,
                Member: member => member.instanceId ?? member.memberId,
                Partitions: member => partitionsText(member.assignment),
            })),
        ];
    });
    return [title(name, button('Reset offsets', () => reset(name, details.refresh))), details];
}
