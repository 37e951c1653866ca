// Shows topics or groups by their last use, and deletes those that the visitor selects.
import { change, getAll } from './api.js';
import { ask, badge, button, card, choice, element, field, fill, link, note, title } from './elements.js';
import { bytes, counted, number, sentence, visible } from './format.js';
import { moment } from './moments.js';
import { place, remember } from './place.js';
import { wayBack } from './settings.js';
import { filterBox, keeping, none, table } from './tables.js';

const DAY_MS = 864e5;
const AGES = { '1 hour': DAY_MS / 24, '1 day': DAY_MS, '7 days': 7 * DAY_MS, '30 days': 30 * DAY_MS };
const MAX_NAMED = 20;

// A request's body may have 64 KiB, and a broker deletes this many names without delaying its clients.
const BODY_BYTES = 60_000;
const NAMES_AT_ONCE = 1000;

const TOPICS = {
    noun: 'topic',
    page: 'records',
    remark: 'Writes, commits and subscribed group members count as use. The last use is unknown if a topic has a '
        + 'table, its records are deleted, or a client has fetched it in the last minute. Readers without a group are '
        + 'not seen if they last ran before a restart, nor are groups that were deleted or whose offsets have expired.',
    loss: 'This deletes all their records.',
    undoPage: 'Deleted topics',
    rowOf: topic => topic,
    columns: { '#Partitions': [row => row.partitions, number], '#Size': [row => row.bytes, bytes] },
};

const GROUPS = {
    noun: 'group',
    page: 'group',
    remark: 'Members and commits count as use. A group with members cannot be deleted.',
    loss: 'This deletes their committed offsets. Consumers that join later start where auto.offset.reset says.',
    undoPage: 'Audit',
    rowOf: group => ({ ...group, name: group.group }),
    columns: { State: row => badge(row.state), Kind: row => row.type },
};

// An unknown time sorts last in both directions, and a name in use counts as the newest.
const usedMs = row => ({ idle: row.lastUsedMs, active: Number.MAX_SAFE_INTEGER })[row.use] ?? null;
const usedText = (ms, row) =>
    (row.use === 'idle' ? moment(ms) : row.use === 'active' ? badge('in use', '.good') : badge('unknown'));

function batchesOf(names) {
    const batches = [];
    let size = Infinity;
    for (const name of names) {
        const length = new TextEncoder().encode(JSON.stringify(name)).length + 1;
        if (size + length > BODY_BYTES || batches.at(-1).length === NAMES_AT_ONCE) {
            batches.push([]);
            size = 0;
        }
        batches.at(-1).push(name);
        size += length;
    }
    return batches;
}

// Deletes exact names, continues after those that the cluster rejects, and returns the results of all.
async function deleteAll(path, names, onProgress) {
    const results = [];
    for (const batch of batchesOf(names)) {
        const answer = await change('DELETE', path, {}, batch).catch(error => {
            if (!error.answer?.[path]) throw error;
            return error.answer;
        });
        results.push(...answer[path]);
        onProgress(results.length);
    }
    return results;
}

function outcomeOf(results, noun) {
    const failed = results.filter(result => result.error);
    return element(`p.banner${failed.length > 0 ? '.warning' : ''}`, { role: 'status' },
        `Deleted ${counted(results.length - failed.length, noun)}.`,
        failed.length > 0 && ` ${number(failed.length)} failed, such as ${failed[0].name}: ${failed[0].error.message}`);
}

function confirmDeletion({ noun, loss, undoPage }, rows, submit) {
    const count = test => rows.filter(test).length;
    const warning = (found, text) => found > 0 && element('p.banner.warning', `${text}: ${counted(found, noun)}.`);
    const status = element('p.muted', { role: 'status' });
    ask(`Delete ${counted(rows.length, noun)}`, [
        element('p', rows.slice(0, MAX_NAMED).map(row => row.name).join(', '),
            rows.length > MAX_NAMED && ` and ${number(rows.length - MAX_NAMED)} more`),
        warning(count(row => row.use === 'active'), 'In use now'),
        warning(count(row => row.use !== 'active' && row.lastUsedMs > Date.now() - DAY_MS), 'Used within the last day'),
        warning(count(row => row.use === 'undetermined'), 'Last use unknown'),
        note(loss),
        ...wayBack(undoPage),
        field(`Type the number of ${noun}s`, { name: 'typed', autocomplete: 'off', inputMode: 'numeric' }),
        status,
    ], 'Delete', async ({ typed }) => {
        if (typed.replace(/[,\s]/g, '') !== `${rows.length}`) throw new Error('the number does not match');
        await submit(done => fill(status, `${number(done)} of ${number(rows.length)} done.`));
    });
}

// Finding the last use costs storage requests, so the page does not renew itself.
const cleanupPage = kind => ({ once }) => {
    const path = `${kind.noun}s`;
    const selected = new Set();
    let all = [];
    const filter = filterBox(() => list.show(draw()));
    const age = choice('Unused for', 'unused', [['', 'any time'], ...Object.keys(AGES).map(text => [text, text])]);
    const outcome = element('div', { hidden: true });
    const deleting = button('', askToDelete, '.bad');

    function shown() {
        const idleMs = AGES[age.control.value];
        return keeping(filter)(all, row => row.name)
            .filter(row => !idleMs || (row.use === 'idle' && row.lastUsedMs <= Date.now() - idleMs));
    }

    // A name that the filters hide is never deleted, even if it was selected earlier.
    const chosen = () => shown().filter(row => selected.has(row.name));

    function showCount() {
        const { length } = chosen();
        Object.assign(deleting, { textContent: `Delete ${counted(length, kind.noun)}…`, disabled: length === 0 });
    }

    function nameCell(name) {
        const box = element('input', { type: 'checkbox', ariaLabel: visible(`Select ${name}`) });
        box.defaultChecked = selected.has(name);
        box.onchange = () => {
            selected[box.checked ? 'add' : 'delete'](name);
            box.defaultChecked = box.checked;
            showCount();
        };
        return element('div.selectable', box, link(kind.page, name));
    }

    function draw() {
        showCount();
        return card(null, table(shown(), none(all, `No ${path}.`), {
            [sentence(kind.noun)]: [row => row.name, nameCell],
            ...kind.columns,
            '#Last used': [usedMs, usedText],
        }));
    }

    function select(rows) {
        selected.clear();
        for (const row of rows) selected.add(row.name);
        list.show(draw());
    }

    // The list may be old, so the warnings come from a new one.
    async function askToDelete() {
        deleting.disabled = true;
        await list.refresh();
        const rows = chosen();
        if (rows.length === 0 || !list.isConnected) return;
        confirmDeletion(kind, rows, async onProgress => {
            try {
                fill(outcome, outcomeOf(await deleteAll(path, rows.map(row => row.name), onProgress), kind.noun));
                outcome.hidden = false;
                selected.clear();
            } finally {
                await list.refresh();
            }
        });
    }

    if (!place().parameters.sort) remember({ sort: 'Last used' });
    age.control.value = Object.hasOwn(AGES, place().parameters.unused ?? '') ? place().parameters.unused : '';
    age.onchange = () => {
        remember({ unused: age.control.value });
        list.show(draw());
    };
    const list = once(async () => {
        all = [];
        showCount();
        all = (await getAll(path, { use: true })).filter(row => !row.internal).map(kind.rowOf);
        return draw();
    });
    const selecting = [button('Select all', () => select(shown())), button('Select none', () => select([]))];
    const actions = element('div.row', age, selecting, deleting);
    return [title(`Clean up ${path}`, filter), note(kind.remark), actions, outcome, list];
};

export const cleanupTopics = cleanupPage(TOPICS);
export const cleanupGroups = cleanupPage(GROUPS);
