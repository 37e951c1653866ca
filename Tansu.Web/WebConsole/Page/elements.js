// Makes the elements that all pages share. Every text becomes a text node, never HTML.
import { sentence, time, visible } from './format.js';
import { address } from './place.js';

// Makes an element such as `div.row.wide`. A plain object before the children has its properties.
export function element(selector, ...children) {
    const [tag, ...classes] = selector.split('.');
    const made = document.createElement(tag);
    made.classList.add(...classes);
    if (children[0]?.constructor === Object) Object.assign(made, children.shift());
    for (const child of children.flat(2)) {
        if (child != null && child !== false) made.append(typeof child === 'string' ? visible(child) : child);
    }
    return made;
}

const FOCUSABLE = 'a, button, [tabindex]';

// Replaces children if they differ, and keeps the keyboard's focus and the scrolling of tables.
export function fill(parent, ...children) {
    const fresh = element('div', ...children);
    if (fresh.innerHTML === parent.innerHTML) return;
    const all = selector => [...parent.querySelectorAll(selector)];
    const focused = all(FOCUSABLE).indexOf(document.activeElement);
    const scrolled = all('.scroll').map(box => box.scrollLeft);
    parent.replaceChildren(...fresh.childNodes);
    all(FOCUSABLE)[focused]?.focus({ preventScroll: true });
    all('.scroll').forEach((box, index) => (box.scrollLeft = scrolled[index] ?? 0));
}

export const link = (page, name, text = name || '(no name)', more = {}) =>
    element('a', { href: address(page, name, more) }, text);
export const title = (text, ...actions) => element('div.row', element('h1', text), actions);
export const card = (heading, ...children) => element('section.card', heading && element('h2', heading), ...children);
export const button = (text, onclick, kind = '') => element(`button${kind}`, { type: 'button', onclick }, text);
export const badge = (text, tone = '') => element(`span.badge${tone}`, text);
export const note = (...text) => element('p.muted', text);
export const problem = () => element('p', { role: 'alert' });
export const field = (label, properties, tag = 'input') => element('label', label, element(tag, properties));
export const timeField = (label, name, required = true) => element('label.wide', label,
    element('input', { name, required, autocapitalize: 'none', placeholder: `-10m or ${time(Date.now())}` }));
export const check = (label, name, value) =>
    element('label.check', element('input', { type: 'checkbox', name, value }), label);

// Makes a button in a table's row. Its name for screen readers also says what it is for.
export const rowButton = (text, what, onclick, kind = '') =>
    Object.assign(button(text, onclick, `.small${kind}`), { ariaLabel: visible(`${text} ${what}`) });

export const choice = (label, name, options) => element('label', label,
    element('select', { name, ariaLabel: label }, options.map(([value, text]) => element('option', { value }, text))));

export const partitionerChoice = () => choice('Partitioner', 'partitioner', [
    ['', "murmur2, if the topic's newest keys agree"],
    ['murmur2', 'murmur2 (Java)'], ['crc32', 'crc32 (librdkafka)'], ['fnv1a', 'fnv1a (Sarama)'],
]);

// Shows a form's field and lets it count, or neither.
export function reveal(input, isShown) {
    input.disabled = input.parentNode.hidden = !isShown;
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

// Two clicks count as a double click within 500 ms.
const SETTLE_MS = 600;

// The rest of a double click, or of a held key, was meant for the button that opened the dialog.
function requireFreshInput(dialog) {
    const confirm = dialog.querySelector('button.primary');
    confirm.disabled = true;
    setTimeout(() => (confirm.disabled = false), SETTLE_MS);
    confirm.onclick = event => event.detail <= 1;
    dialog.onkeydown = event => !(event.repeat && event.key === 'Enter' && event.target.type !== 'textarea');
}

// Opens a form in a dialog, which closes when `submit` has succeeded, unless that gives false. Returns the form.
export function ask(heading, fields, action, submit) {
    const dialog = element('dialog', { ariaLabel: heading, onclose: () => dialog.remove() });
    const close = () => dialog.close();
    const onSubmit = values => submit(values).then(result => result === false || close());
    dialog.append(form([element('h2', heading), ...fields], action, onSubmit, button('Cancel', close)));
    requireFreshInput(dialog);
    document.querySelector('main').append(dialog);
    dialog.showModal();
    return dialog.firstChild;
}

// Asks whether to do something. Cancel has the focus, so that a second press of Enter changes nothing.
export function agree(heading, contents, action, submit, dismissal = 'Cancel') {
    Object.assign(ask(heading, contents, action, submit).lastChild.lastChild, { textContent: dismissal }).focus();
}

// Makes a button that copies a text, or the result of a function at the time of the click.
export const copyButton = (label, source, kind) => button(label, async ({ target }) => {
    const text = typeof source === 'function' ? source() : source;
    try {
        await navigator.clipboard.writeText(text);
        target.textContent = 'Copied';
        setTimeout(() => (target.textContent = label), 1500);
    } catch {
        // Browsers give the clipboard only to pages on localhost or with TLS.
        prompt('Copy this:', text);
    }
}, kind);

// Keeps a name in a table on one line, unless it is very long.
export const unbroken = text => element('span.unbroken', text);
