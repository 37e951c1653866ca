// Shows the cluster's past: the history with its forks, the deleted topics, and the audit trail with the ways back.
// Describing the history costs dozens of requests to the store, so each page does it only when it is opened.
import { getPages } from './api.js';
import {
    agree, ask, button, card, element, field, link, note, rowButton, timeField, title, unbroken,
} from './elements.js';
import { bytes, duration, parseTime, time, timeWithUnit } from './format.js';
import { moment } from './moments.js';
import { resetAsOf, undoReset } from './groups.js';
import { restore, undelete } from './restore.js';
import { filtered, none, table } from './tables.js';
import { progress } from './waiting.js';

// As many as the audit trail keeps of one kind.
const MAX_CHANGES = 1000;

const lengthText = ms => (ms === 0 ? 'none' : duration(ms));

function confirmLength(length, { previous, lengthMs, wantedMs, oldestMs }, onDone) {
    const work = progress();
    const warnings = [
        lengthMs < wantedMs && `The broker's --erase-within does not allow ${duration(wantedMs)}.`,
        oldestMs > previous.oldestMs
            && `This permanently discards the recovery points from ${time(previous.oldestMs)} to ${time(oldestMs)}.`,
        lengthMs === 0 && 'Without a recovery window, deletions cannot be undone.',
        lengthMs > 0 && lengthMs < previous.lengthMs
            && `A mistake can then be undone only within ${duration(lengthMs)}.`,
    ];
    agree('Change the recovery window?', [
        element('p', 'From ', element('b', lengthText(previous.lengthMs)), ' to ',
            element('b', lengthText(lengthMs)), '.'),
        ...warnings.filter(Boolean).map(text => element('p.banner.warning', text)),
        lengthMs > previous.lengthMs && note(
            `The recovery window will grow, starting from ${time(previous.oldestMs)}. `,
            `Deleted records stay in the store ${duration(lengthMs - previous.lengthMs)} longer.`),
        work,
    ], 'Save', () => work.post('history-length', { length, seen: previous.lengthMs }).then(onDone));
}

function setLength({ isDefault, wantedMs }, onDone) {
    const work = progress();
    ask('Recovery window', [
        field('Length (empty for the default)',
            { name: 'typed', value: isDefault ? '' : timeWithUnit(wantedMs), autocapitalize: 'none' }),
        element('small', 'A duration such as 12h or 7d. 0 disables point-in-time recovery.'),
        work,
    ], 'Show preview', async ({ typed }) => {
        const length = typed.trim() || 'default';
        confirmLength(length, await work.get('history-length', { length }), onDone);
    });
}

function lengthCell({ lengthMs, wantedMs, isDefault }) {
    if (lengthMs < wantedMs) return `${lengthText(lengthMs)} (--erase-within does not allow ${duration(wantedMs)})`;
    return `${lengthText(lengthMs)}${isDefault ? ' (the default)' : ''}`;
}

export function past({ once }) {
    const work = progress();
    let described;
    const content = once(async () => {
        described = await work.get('history');
        return [
            card(null, table([described], '', {
                Length: [null, (_, row) => lengthCell(row)],
                'Earliest recovery point': [null, (_, row) => time(row.oldestMs)],
                'Storage used': [null, (_, row) => `about ${bytes(row.estimatedBytes)}`],
                '#': () => rowButton('Change', 'the length', () => setLength(described, content.refresh)),
            })),
            card('Forks and running restores', table(described.holds, 'None. "tansu fork" creates a fork.', {
                Store: hold => hold.store,
                Kind: hold => (hold.isFork ? 'fork' : 'restore'),
                By: hold => unbroken(hold.principal),
                '#As of': [hold => hold.momentMs, moment],
                '#Expires': [hold => hold.untilMs, moment],
                Id: hold => hold.id,
            })),
        ];
    });
    return [
        title('Recovery'),
        note('Mistakes within the recovery window can be undone: see ', link('audit', undefined, 'the audit trail'),
            ' and ', link('deleted', undefined, 'the deleted topics'), '.'),
        work,
        content,
    ];
}

export function deleted({ once }) {
    const work = progress();
    const draw = ({ topics }, keep) => card(null,
        table(keep(topics), none(topics, 'No topic was deleted within the recovery window.'), {
            Topic: topic => topic.name,
            Id: topic => topic.id,
            '#Partitions': topic => topic.partitions,
            '#Size': [topic => topic.bytes, bytes],
            '#Deleted': [topic => topic.deletedAtMs, moment],
            '#': ({ name, deletedAtMs }) => rowButton('Undelete', name, () => undelete(name, deletedAtMs)),
        }));
    const [filter, list] = filtered(once, () => work.get('deleted', { sizes: true }), draw);
    return [title('Deleted topics', filter), work, list];
}

// The button and its dialog for each action of the audit trail that can be undone.
const WAYS_BACK = new Map([
    ['delete topic', ['Undelete', undelete]],
    ['delete records', ['Restore', restore]],
    ['change topic configs', ['Restore', restore]],
    ['delete group', ['Restore offsets', resetAsOf]],
    ['delete offsets', ['Restore offsets', resetAsOf]],
    ['reset offsets', ['Restore offsets', undoReset]],
]);

function wayBack({ action, subject, details, timeMs }, oldestMs) {
    if (!WAYS_BACK.has(action) || oldestMs === undefined) return null;
    if (timeMs < oldestMs) return element('small', 'Outside the recovery window');
    const [text, open] = WAYS_BACK.get(action);
    return rowButton(text, `${subject} as before ${time(timeMs)}`, () => open(subject, timeMs, details));
}

// The audit trail drops records in a flood, such as a large cleanup, but the recovery window still has the offsets.
const restoreGroup = () => ask('Restore the offsets of a group', [
    field('Group', { name: 'group', required: true, autocapitalize: 'none' }),
    timeField('Time', 'typed'),
], 'Continue', async ({ group, typed }) => resetAsOf(group, parseTime(typed)));

export function audit({ live, once }) {
    const work = progress();
    let oldestMs;
    const load = async () => (await getPages('audit', {}, MAX_CHANGES))[0].changes.reverse();
    const [filter, list] = filtered(live, load, (changes, keep) =>
        card(null, table(keep(changes), none(changes, 'No changes yet.'), {
            '#Time': [change => change.timeMs, moment],
            Principal: change => unbroken(change.principal),
            From: change => unbroken(change.address),
            Change: change => `${change.action} ${change.subject}`,
            Details: change => change.details,
            '#': change => wayBack(change, oldestMs),
        })));
    const reach = once(() => work.get('history').then(described => {
        ({ oldestMs } = described);
        list.refresh();
        return note(link('recovery', undefined, 'The recovery window'), ` starts at ${time(oldestMs)}.`);
    }, error => note(`Nothing can be undone from here: ${error.message}`)));
    return [
        title('Audit', filter, button('Restore a group…', restoreGroup)),
        note('Administrative changes, newest first. "tansu audit" may show older ones.'),
        work,
        reach,
        list,
    ];
}
