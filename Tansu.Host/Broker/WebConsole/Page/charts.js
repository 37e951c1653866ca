// Draws values over time.
import { card, element } from './elements.js';
import { clock } from './format.js';

function shape(tag, attributes, ...children) {
    const made = document.createElementNS('http://www.w3.org/2000/svg', tag);
    for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
    made.append(...children);
    return made;
}

// Draws lines from zero up to their highest value. Null stands for no value.
export function plot(times, lines) {
    const top = Math.max(...lines.flat()) || 1;
    const span = times.at(-1) - times[0] || 1;
    return shape('svg', { class: 'plot', viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': true },
        ...lines.map((values, series) => {
            const points = values.flatMap((value, index) =>
                (value == null ? [] : [[100 * (times[index] - times[0]) / span, 100 - 100 * value / top]]));
            const floor = points.length ? [[points.at(-1)[0], 100], [points[0][0], 100]] : [];
            return shape('g', { class: `series${series}` },
                shape('polygon', { points: [...points, ...floor].join(' ') }),
                shape('polyline', { points: points.join(' ') }));
        }));
}

// Makes a card with named lines. The legend has their newest values, or those under the pointer.
export function chart(heading, times, series, format) {
    const lines = Object.values(series);
    const legend = element('span.row');
    const show = index => legend.replaceChildren(
        element('span.muted', index >= 0 && clock(times[index])),
        ...Object.keys(series).map((name, line) => element(`span.series${line}`, `${name} `, element('b', format(lines[line].at(index))))));
    const drawing = plot(times, lines);
    drawing.onpointerleave = () => show(-1);
    drawing.onpointermove = ({ offsetX }) =>
        show(times.findIndex(time => time >= times[0] + (times.at(-1) - times[0]) * offsetX / drawing.clientWidth));
    show(-1);
    return card(null,
        element('div.row', element('h2', heading), legend),
        element('div', element('small', format(Math.max(0, ...lines.flat()))), drawing,
            element('small.axis', element('span', clock(times[0])), element('span', clock(times.at(-1))))));
}

// Remembers values by key while a page is open, for an hour of its looks.
export class Trail {
    times = [];
    #looks = [];

    constructor(maxLooks = 720) {
        this.maxLooks = maxLooks;
    }

    add(entries) {
        this.times = [...this.times, Date.now()].slice(-this.maxLooks);
        this.#looks = [...this.#looks, new Map(entries)].slice(-this.maxLooks);
    }

    values(key) {
        return this.#looks.map(look => look.get(key) ?? null);
    }

    // Returns the growth of a value in each second.
    rates(key) {
        return this.values(key).map((value, index, all) => (value == null || all[index - 1] == null
            ? null
            : 1000 * Math.max(0, value - all[index - 1]) / (this.times[index] - this.times[index - 1])));
    }
}
