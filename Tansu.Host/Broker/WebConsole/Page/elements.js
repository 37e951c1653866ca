// Makes the elements that all pages share. Every text becomes a text node, never HTML.
import { number, sentence, visible } from './format.js';

// Makes an element such as `div.row.wide`. A plain object before the children has its properties.
export function element(selector, ...children) {
    const [tag, ...classes] = selector.split('.');
    const made = document.createElement(tag);
    made.classList.add(...classes);
    if (children[0]?.constructor === Object) Object.assign(made, children.shift());
    for (const child of children.flat()) {
        if (child != null && child !== false) made.append(typeof child === 'string' ? visible(child) : child);
    }
    return made;
}

// Replaces children if they differ, and keeps the keyboard's focus and the scrolling of tables.
export function fill(parent, ...children) {
    const fresh = element('div', ...children);
    if (fresh.innerHTML === parent.innerHTML) return;
    const all = selector => [...parent.querySelectorAll(selector)];
    const focused = all('a, button').indexOf(document.activeElement);
    const scrolled = all('.scroll').map(box => box.scrollLeft);
    parent.replaceChildren(...fresh.childNodes);
    all('a, button')[focused]?.focus({ preventScroll: true });
    all('.scroll').forEach((box, index) => (box.scrollLeft = scrolled[index] ?? 0));
}

export const address = (page, name) => `#${page}?${new URLSearchParams({ name })}`;
export const link = (page, name, text = name || '(no name)') => element('a', { href: address(page, name) }, text);
export const title = (text, ...actions) => element('div.row', element('h1', text), actions);
export const card = (heading, ...children) => element('section.card', heading && element('h2', heading), ...children);
export const button = (text, onclick, kind = '') => element(`button${kind}`, { type: 'button', onclick }, text);
export const badge = (text, tone = '') => element(`span.badge${tone}`, text);
export const note = (...text) => element('p.muted', text);
export const problem = () => element('p', { role: 'alert' });
export const field = (label, properties, tag = 'input') => element('label', label, element(tag, properties));
export const filterBox = oninput => element('input', { type: 'search', placeholder: 'Filter', ariaLabel: 'Filter', oninput });

export const choice = (label, name, options) => element('label', label,
    element('select', { name, ariaLabel: label }, options.map(([value, text]) => element('option', { value }, text))));

// Shows a form's field and lets it count, or neither.
export function reveal(input, isShown) {
    input.disabled = input.parentNode.hidden = !isShown;
}

export const MAX_ROWS = 1000;

// Makes a table from headings with a function for their cells. A heading that begins with # is of numbers.
export function table(rows, whenEmpty, columns) {
    if (rows.length === 0) return note(whenEmpty);
    const line = (tag, content) => element('tr', Object.keys(columns).map(heading =>
        element(heading.startsWith('#') ? `${tag}.number` : tag, content(heading))));
    return element('div.scroll',
        element('table',
            element('thead', line('th', heading => heading.replace('#', ''))),
            element('tbody', rows.slice(0, MAX_ROWS).map(row => line('td', heading => columns[heading](row))))),
        rows.length > MAX_ROWS && note(`The first ${number(MAX_ROWS)} of ${number(rows.length)}.`));
}

// Makes a form that gives its values to `submit`, and shows why that has failed.
export function form(fields, action, submit, ...buttons) {
    const failure = problem();
    const confirm = element('button.primary', action);
    async function onsubmit(event) {
        event.preventDefault();
        failure.textContent = '';
        confirm.disabled = true;
        try {
            await submit(Object.fromEntries(new FormData(event.target)));
        } catch (error) {
            failure.textContent = sentence(error.message);
        }
        confirm.disabled = false;
    }
    return element('form.stack', { onsubmit }, fields, failure, element('div.row', confirm, buttons));
}

// Opens a form in a dialog, which closes when `submit` has succeeded. Returns the form.
export function ask(heading, fields, action, submit) {
    const dialog = element('dialog', { ariaLabel: heading, onclose: () => dialog.remove() });
    const close = () => dialog.close();
    dialog.append(form([element('h2', heading), ...fields], action, values => submit(values).then(close), button('Cancel', close)));
    document.querySelector('main').append(dialog);
    dialog.showModal();
    return dialog.firstChild;
}

export const copyButton = (label, text) => button(label, async ({ target }) => {
    try {
        await navigator.clipboard.writeText(text);
        target.textContent = 'Copied';
        setTimeout(() => (target.textContent = label), 1500);
    } catch {
        // Browsers give the clipboard only to pages on localhost or with TLS.
        prompt('Copy this:', text);
    }
});
