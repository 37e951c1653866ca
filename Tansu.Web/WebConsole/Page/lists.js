// Shows the pages that are only lists: tables in the lake, transactions, and warnings.
import { get, getAll } from './api.js';
import { badge, card, copyButton, element, link, note, title } from './elements.js';
import { bytes, duration, number, partitionsText } from './format.js';
import { moment } from './moments.js';
import { filtered, none, table } from './tables.js';

const listPage = (heading, remark, load, whenEmpty, columns) => ({ live }) => {
    const draw = (rows, keep) => card(null, table(keep(rows), none(rows, whenEmpty), columns));
    const [filter, list] = filtered(live, load, draw);
    return [title(heading, filter), remark && note(remark), list];
};

const listOf = path => () => getAll(path);

const NEW_TABLE = "Set tansu.lake in a topic's settings to create one.";
const VISIBLE_TABLES = 'A table is listed only if you have the DescribeConfigs ACL on its topic.';

const TABLE_COLUMNS = {
    Topic: row => link('records', row.topic),
    Format: row => `${row.format}, ${row.mode}`,
    '#Lag': [row => row.lag, number],
    '#Rows': [row => row.rows, number],
    '#Files': [row => row.files, number],
    '#Size': [row => row.bytes, bytes],
    '#Dead letters': [row => row.deadLetters, (count, row) => count && link('letters', row.topic, number(count))],
    '#Last commit': [row => row.lastCommitMs ?? -1, moment],
    Location: row => (row.problem ? [badge('problem', '.bad'), ' ', row.problem] : row.location),
};

const queryCard = ({ topic, python }) => card(`Query ${topic} in Python`,
    element('div.row.command', element('pre.wide', python), copyButton('Copy', python)));

// Shows how to query the first table that the filter keeps.
export function tables({ live, session }) {
    const hasAcls = session.principal !== 'User:ANONYMOUS';
    const whenEmpty = `${hasAcls ? 'You are not authorized to see any table, or there is none' : 'No tables'}. `;
    const [filter, list] = filtered(live, () => get('tables'), ({ tables: all, queries = [] }, keep) => {
        const rows = keep(all);
        const query = queries.find(({ topic }) => topic === rows[0]?.topic);
        return [card(null, table(rows, none(all, whenEmpty + NEW_TABLE), TABLE_COLUMNS)), query && queryCard(query)];
    });
    return [title('Tables', filter), hasAcls && note(VISIBLE_TABLES), list];
}

// Reading a table costs requests to the lake, so this page does not renew itself.
export const letters = ({ name: topic, once }) => [
    title(`Dead letters of ${topic}`),
    note(`Up to 50 recent dead letters. The table ${topic}~dead-letters contains all of them, with keys and values.`),
    once(async () => card(null, table((await get('dead-letters', { topic })).deadLetters, 'No dead letters.', {
        '#Partition': row => row.partition,
        '#Offset': [row => row.offset,
            (offset, { partition }) => link('record', topic, number(offset), { partition, offset })],
        Reason: row => row.reason,
    }))),
];

export const transactions = listPage('Transactions', null, listOf('transactions'), 'No transactional ids.', {
    'Transactional id': row => row.transactionalId,
    State: row => badge(row.state, row.openMs === null ? '' : '.good'),
    Partitions: row => partitionsText(row.topics),
    '#Open for': [row => row.openMs, duration],
    '#Timeout': [row => row.timeoutMs, duration],
    '#Producer': row => row.producerId,
    '#Epoch': row => row.producerEpoch,
});

const WARNINGS = "The last 200 warnings of all brokers. Where a line contains …, the broker's log has the full text.";

async function loadWarnings() {
    const answer = await get('warnings');
    const text = 'This broker did not respond or runs an older version, so its warnings are not included.';
    return [...answer.missingBrokers.map(broker => ({ timeMs: Date.now(), broker, text })), ...answer.warnings];
}

export const warnings = listPage('Warnings', WARNINGS, loadWarnings, 'No warnings since startup.', {
    '#Time': [line => line.timeMs, moment],
    Broker: line => line.broker,
    Text: line => [line.level === 'error' && badge('error', '.bad'), ' ', line.text],
});
