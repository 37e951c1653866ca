// Lets a click on a field filter by it or add it as a column, and tells of fields that no record has.
import { ask, button, element, field, fill } from './elements.js';
import { sentence } from './format.js';

// A path that begins with one of these may mean a part of the record, not a field of its value.
const PARTS = ['key', 'value', 'header', 'headers', 'topic', 'partition', 'offset', 'timestamp'];

const DOUBLE_CLICK_MS = 300;

const nameOf = (name, plain = /^[\p{L}\p{N}_@-]+$/u) => (plain.test(name) ? name : JSON.stringify(name));

// Writes a path as --where and --fields read it. Its steps are names, and numbers for the elements of arrays.
function pathOf(part, steps) {
    if (part === 'header') return `header.${nameOf(steps[0], /^[\w-]+(\.[\w-]+)*$/)}`;
    const rest = steps.map(step => (typeof step === 'number' ? `[${step}]` : `.${nameOf(step)}`)).join('');
    return part === 'value' && rest[0] === '.' && !PARTS.includes(steps[0]) ? rest.slice(1) : part + rest;
}

// Makes the parameters that add a condition or a column to those of a list.
export const withField = ({ where, fields }, { condition, column }) => ({
    where: [where, condition].filter(Boolean).join(' and '),
    fields: [fields, !`,${fields},`.includes(`,${column},`) && column].filter(Boolean).join(','),
});

function choose(onField, part, steps, literal) {
    const column = pathOf(part, steps);
    // A filter accepts any element of an array, while a column shows the one that was clicked.
    const names = steps.filter(step => typeof step === 'string');
    const value = `${names.length > 0 ? pathOf(part, names) : column}=${literal}`;
    const form = ask(`Field ${column}`, [
        field('Condition, with = != < <= > or >=',
            { name: 'condition', value, required: true, autocapitalize: 'none' }),
    ], 'Filter', async ({ condition }) => onField({ condition }));
    form.lastChild.firstChild.after(button('Add as a column', () => {
        form.parentNode.close();
        onField({ column });
    }));
}

// Makes a field's text clickable. Unlike a button's, that text can still be selected. The literal is the field's JSON.
export function clickable(onField, part, steps, literal, ...children) {
    const open = () => choose(onField, part, steps, literal);
    return element('span.field', {
        role: 'button',
        tabIndex: 0,
        title: 'Filter by this field, or add it as a column',
        // Waits for a second click, which selects the text.
        onclick: ({ detail }) => detail < 2 && setTimeout(() => getSelection().isCollapsed && open(), DOUBLE_CLICK_MS),
        onkeydown(event) {
            if (event.key !== 'Enter' && event.key !== ' ') return;
            event.preventDefault();
            open();
        },
    }, ...children);
}

// Keeps the notes that all scanned pieces share, since one record with a field disproves a note.
export class FieldNotes {
    #notes;
    banner = element('div.banner.warning', { hidden: true });

    add(notes) {
        if (!notes) return;
        const better = (one, other) => (other.found - one.found || other.text.length - one.text.length) > 0;
        this.#notes = (this.#notes ?? notes).flatMap(one => {
            const fresh = notes.find(other => other.subject === one.subject);
            return fresh ? [better(one, fresh) ? fresh : one] : [];
        });
        this.#show();
    }

    clear() {
        this.#notes = undefined;
        this.#show();
    }

    #show() {
        const texts = new Set(this.#notes?.map(note => sentence(note.text)));
        fill(this.banner, [...texts].map(text => element('p', text)));
        this.banner.hidden = texts.size === 0;
    }
}
