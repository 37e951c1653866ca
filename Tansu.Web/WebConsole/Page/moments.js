// Shows times as "8 s ago". Hovering shows the exact time, and copying takes it.
import { element } from './elements.js';
import { exactTime } from './format.js';

const UNITS = Object.entries({ s: 1e3, min: 6e4, h: 36e5, d: 864e5 });

function ago(ms) {
    const ageMs = Date.now() - ms;
    const [name, size] = UNITS.findLast(([, size]) => Math.abs(ageMs) >= size) ?? UNITS[0];
    const count = Math.floor(Math.abs(ageMs) / size);
    return ageMs < 0 && count > 0 ? `in ${count} ${name}` : `${count} ${name} ago`;
}

export function moment(ms) {
    if (ms == null || !(new Date(ms) >= 0)) return '–';
    const made = element('time', { dateTime: exactTime(ms), title: exactTime(ms) }, ago(ms));
    made.dataset.ms = ms;
    return made;
}

const isSelected = one => getSelection().containsNode(one, true);

function renew(one) {
    const text = ago(+one.dataset.ms);
    if (one.firstChild.data !== text) one.firstChild.data = text;
}

// Changing a selected text would end the selection.
setInterval(() => [...document.querySelectorAll('time')].filter(one => !isSelected(one)).forEach(renew), 1000);

// The browser copies the selection after this event, so the exact times stand in until then.
document.addEventListener('copy', () => {
    const selected = [...document.querySelectorAll('time')].filter(isSelected);
    if (selected.length === 0) return;
    const range = getSelection().getRangeAt(0);
    if (selected[0].contains(range.startContainer)) range.setStartBefore(selected[0]);
    if (selected.at(-1).contains(range.endContainer)) range.setEndAfter(selected.at(-1));
    for (const one of selected) one.firstChild.data = one.dateTime;
    setTimeout(() => selected.forEach(renew));
});
