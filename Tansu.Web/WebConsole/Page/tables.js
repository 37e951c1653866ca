// Makes tables that sort by any column and show a hundred rows at a time, and the filters above them.
import { button, element, fill, note } from './elements.js';
import { number } from './format.js';
import { place, remember } from './place.js';

const PAGE_ROWS = 100;
const collator = new Intl.Collator('en', { numeric: true });

// A page draws its tables anew with each answer, so their order and position are kept here, by their headings.
const views = new Map();

export const forgetTables = () => views.clear();

function columnOf([heading, content]) {
    const name = heading.replace('#', '');
    const [value, format = made => made] = [content].flat();
    return {
        name,
        isNumber: name !== heading,
        sorts: name !== '' && value !== null,
        cell: row => format(value?.(row), row),
        key(row) {
            const made = value(row);
            return made instanceof Object ? element('div', made).textContent : made;
        },
    };
}

// Rows without a value come last in both directions.
function sorted(rows, column, direction) {
    function compare([one], [other]) {
        if (one == null || other == null) return (one == null) - (other == null);
        return direction * (typeof one === 'number' ? one - other : collator.compare(one, other));
    }
    return rows.map(row => [column.key(row), row]).sort(compare).map(([, row]) => row);
}

function headCell(column, view, redraw) {
    const order = { [column.name]: 'ascending', [`-${column.name}`]: 'descending' }[view.sort] ?? null;
    function sort() {
        const descends = order ? order === 'ascending' : column.isNumber;
        Object.assign(view, { sort: `${descends ? '-' : ''}${column.name}`, first: 0 });
        remember({ sort: view.sort });
        redraw();
    }
    return element(column.isNumber ? 'th.number' : 'th', { scope: 'col', ariaSort: column.sorts ? order : null },
        column.sorts ? button(column.name, sort, '.plain') : column.name);
}

function pager(first, count, turnTo) {
    const turn = (text, to) => Object.assign(button(text, () => turnTo(to)), { disabled: to < 0 || to >= count });
    return element('div.row.pager',
        element('span.muted.wide',
            `${number(first + 1)}–${number(Math.min(count, first + PAGE_ROWS))} of ${number(count)}`),
        turn('Previous', first - PAGE_ROWS), turn('Next', first + PAGE_ROWS));
}

// Makes a table from headings with a function for their cells. A heading that begins with # is of numbers.
// A pair of functions gives the value by which a column sorts, and then its cell from that value and the row.
export function table(rows, whenEmpty, cells) {
    if (rows.length === 0) return note(whenEmpty);
    const columns = Object.entries(cells).map(columnOf);
    const headings = Object.keys(cells).join();
    if (!views.has(headings)) views.set(headings, { sort: place().parameters.sort, first: 0 });
    const view = views.get(headings);
    const box = element('div.stack');
    const line = row => element('tr', columns.map(column => {
        const cell = element(column.isNumber ? 'td.number' : 'td', column.cell(row));
        cell.dataset.label = column.name;
        return cell;
    }));
    function draw() {
        const by = columns.find(column => column.sorts && column.name === view.sort?.replace(/^-/, ''));
        const ordered = by ? sorted(rows, by, view.sort.startsWith('-') ? -1 : 1) : rows;
        const first = Math.min(view.first, Math.floor((rows.length - 1) / PAGE_ROWS) * PAGE_ROWS);
        fill(box,
            element('div.scroll', element('table',
                element('thead', element('tr', columns.map(column => headCell(column, view, draw)))),
                element('tbody', ordered.slice(first, first + PAGE_ROWS).map(line)))),
            rows.length > PAGE_ROWS && pager(first, rows.length, to => {
                view.first = to;
                draw();
                box.scrollIntoView();
            }));
    }
    draw();
    return box;
}

// Makes the field of a filter, whose text is in the address.
export function filterBox(onChange) {
    function oninput({ target }) {
        remember({ filter: target.value });
        for (const view of views.values()) view.first = 0;
        onChange();
    }
    const value = place().parameters.filter ?? '';
    return element('input', { type: 'search', placeholder: 'Filter', ariaLabel: 'Filter', value, oninput });
}

function textsOf(value) {
    if (value instanceof Object) return Object.values(value).flatMap(textsOf);
    return typeof value === 'string' ? [value] : [];
}

// Makes a function that keeps the rows in whose texts a filter finds each of its words, in any case.
export const keeping = filter => (rows, partOf = row => row) => {
    const words = filter.value.toLowerCase().split(' ').filter(Boolean);
    return words.length === 0 ? rows : rows.filter(row => {
        const text = textsOf(partOf(row)).join(' ').toLowerCase();
        return words.every(word => text.includes(word));
    });
};

// Makes a filter, and a box that shows what `load` brings. `draw` gets that, and the function of `keeping`.
export function filtered(live, load, draw) {
    let loaded;
    const filter = filterBox(() => loaded && list.show(draw(loaded, keeping(filter))));
    const list = live(async () => draw(loaded = await load(), keeping(filter)));
    return [filter, list];
}

// Says that a list is empty, or else that the filter has left nothing of it.
export const none = (rows, whenEmpty) => (rows.length === 0 ? whenEmpty : 'Nothing matches the filter.');
