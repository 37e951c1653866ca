// Shows topics or groups by their last use, and deletes those that the visitor selects.
import { change, getPages } from './api.js';
import { ask, badge, button, card, choice, element, field, fill, link, note, title } from './elements.js';
import { bytes, counted, number, sentence, visible } from './format.js';
import { moment } from './moments.js';
import { place, remember } from './place.js';
import { RECREATION, wayBack } from './settings.js';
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
        + 'table or its records are deleted, and for a minute after a fetch or the start of a broker. Readers without '
        + 'a group are not seen if they last ran before a restart, nor are groups whose offsets are gone.',
    loss: `This deletes all their records. ${RECREATION}`,
    undoPage: 'Deleted topics',
    rowOf: topic => topic,
    isDoubted: () => false,
    columns: { '#Partitions': [row => row.partitions, number], '#Size': [row => row.bytes, bytes] },
};

const GROUPS = {
    noun: 'group',
    page: 'group',
    remark: 'Members and commits count as use. The last use is unknown if the last commit was a reset or came '
        + "from a consumer with assign(), and the group's topics are being read.",
    loss: 'This deletes their committed offsets. Consumers that join later start where auto.offset.reset says.',
    undoPage: 'Audit',
    rowOf: group => ({ ...group, name: group.group }),
    // A fetch names no group, so it does not protect a group that was selected although its last use is unknown.
    isDoubted: row => row.use === 'undetermined',
    columns: { State: row => badge(row.state), Kind: row => row.type },
};

// An unknown time sorts last in both directions, and a name in use counts as the newest.
const usedMs = row =>
    ({ idle: row.lastUsedMs, recent: row.lastUsedMs, active: Number.MAX_SAFE_INTEGER })[row.use] ?? null;
const usedText = (ms, { use }) => ({
    idle: moment(ms),
    recent: [badge('may be in use', '.warning'), ' ', moment(ms)],
    active: badge('in use', '.good'),
    undetermined: badge('unknown'),
})[use];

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

// Deletes exact names, and reports the results of each request. Continues after names that the cluster rejects, but
// stops at a request with a name that has been used since `seen`.
async function deleteAll({ noun, isDoubted }, rows, seen, onResults) {
    const path = `${noun}s`;
    for (const undetermined of [false, true]) {
        for (const batch of batchesOf(rows.filter(row => isDoubted(row) === undetermined).map(row => row.name))) {
            const answer = await change('DELETE', path, { seen, undetermined }, batch).catch(error => {
                if (!error.answer?.[path]) throw error;
                return error.answer;
            });
            onResults(answer[path]);
        }
    }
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
        warning(count(row => row.use === 'recent'), 'May be in use now'),
        warning(count(row => row.use !== 'recent' && row.lastUsedMs > Date.now() - DAY_MS), 'Used within the last day'),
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
    // Maps each selected name to its use at that time.
    const selected = new Map();
    let all = [];
    let seen;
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

    function tell(banner) {
        fill(outcome, banner);
        outcome.hidden = !banner;
    }

    const leftOut = count => count > 0 && element('p.banner.warning', { role: 'status' },
        `Not selected, because they are or may be in use: ${counted(count, kind.noun)}.`);

    function nameCell(name, { use }) {
        const box = element('input',
            { type: 'checkbox', ariaLabel: visible(`Select ${name}`), disabled: use === 'active' });
        box.defaultChecked = selected.has(name);
        box.onchange = () => {
            if (box.checked) selected.set(name, use);
            else selected.delete(name);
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
        for (const row of rows.filter(one => one.use === 'idle')) selected.set(row.name, row.use);
        tell(leftOut(rows.length - selected.size));
        list.show(draw());
    }

    async function load() {
        all = [];
        showCount();
        const pages = await getPages(path, { use: true });
        [{ seen }] = pages;
        all = pages.flatMap(page => page[path]).filter(row => !row.internal).map(kind.rowOf);
        const busier = all.filter(({ name, use }) => use !== 'idle' && (selected.get(name) ?? use) !== use);
        for (const { name } of busier) selected.delete(name);
        if (busier.length > 0) tell(leftOut(busier.length));
        return draw();
    }

    async function remove(rows, asOf, onProgress) {
        const results = [];
        try {
            await deleteAll(kind, rows, asOf, some => onProgress(results.push(...some)));
        } catch (error) {
            const rest = results.length > 0 ? `after the first ${number(results.length)}, ` : '';
            throw new Error(`${rest}${error.message}. Cancel, and select again`, { cause: error });
        } finally {
            for (const { name } of results) selected.delete(name);
            await list.refresh();
            if (results.length > 0) tell(outcomeOf(results, kind.noun));
        }
    }

    // The list may be old, so the dialog shows a new one.
    async function askToDelete() {
        deleting.disabled = true;
        await list.refresh();
        const [rows, asOf] = [chosen(), seen];
        if (rows.length > 0 && list.isConnected) confirmDeletion(kind, rows, report => remove(rows, asOf, report));
    }

    if (!place().parameters.sort) remember({ sort: 'Last used' });
    age.control.value = Object.hasOwn(AGES, place().parameters.unused ?? '') ? place().parameters.unused : '';
    age.onchange = () => {
        remember({ unused: age.control.value });
        list.show(draw());
    };
    const list = once(load);
    const selecting = [button('Select all', () => select(shown())), button('Select none', () => select([]))];
    const actions = element('div.row', age, selecting, deleting);
    return [title(`Clean up ${path}`, filter), note(kind.remark), actions, outcome, list];
};

export const cleanupTopics = cleanupPage(TOPICS);
export const cleanupGroups = cleanupPage(GROUPS);
