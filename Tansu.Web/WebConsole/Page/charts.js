// Draws values over time.
import { card, element } from './elements.js';
import { clock } from './format.js';

function shape(tag, attributes, ...children) {
    const made = document.createElementNS('http://www.w3.org/2000/svg', tag);
    for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
    made.append(...children);
    return made;
}

const legendOf = (series, format, index) => Object.entries(series).map(([name, values], line) =>
    element(`span.series${line}`, `${name} `, element('b', format(values.at(index)))));

function placed(made, position) {
    Object.assign(made.style, position);
    return made;
}

// The chart that the pointer or the arrow keys are on, with the time. A chart is drawn anew with each answer.
let pointed = {};

// Draws named lines from zero up to their highest value, and shows the values under the pointer. Null is no value.
export function plot(name, times, series, format) {
    const lines = Object.values(series);
    const top = Math.max(...lines.flat()) || 1;
    const span = times.at(-1) - times[0] || 1;
    const x = index => 100 * (times[index] - times[0]) / span;
    const y = value => 100 - 100 * value / top;
    const drawing = shape('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': true },
        ...lines.map((values, line) => {
            const points = values.flatMap((value, index) => (value == null ? [] : [[x(index), y(value)]]));
            const floor = points.length ? [[points.at(-1)[0], 100], [points[0][0], 100]] : [];
            return shape('g', { class: `series${line}` },
                shape('polygon', { points: [...points, ...floor].join(' ') }),
                shape('polyline', { points: points.join(' ') }));
        }));
    const box = element('div.plot', drawing);
    const nearest = time =>
        times.reduce((best, one, index) => (Math.abs(one - time) < Math.abs(times[best] - time) ? index : best), 0);
    const cursorAt = index => placed(element('div.cursor',
        lines.map((values, line) =>
            values[index] != null && placed(element(`i.series${line}`), { top: `${y(values[index])}%` })),
        element(x(index) > 50 ? 'div.tip.left' : 'div.tip', { role: 'tooltip' },
            element('span.muted', clock(times[index])), legendOf(series, format, index))), { left: `${x(index)}%` });
    function point(time) {
        for (const cursor of document.querySelectorAll('.cursor')) cursor.remove();
        pointed = time === undefined ? {} : { name, time };
        if (time !== undefined) box.append(cursorAt(nearest(time)));
    }
    box.onpointermove = box.onpointerdown = ({ clientX }) =>
        point(times[0] + span * (clientX - box.getBoundingClientRect().left) / box.clientWidth);
    // A finger leaves with each tap, and would hide the values while it stays.
    box.onpointerleave = ({ pointerType }) => pointerType === 'touch' || point();
    box.onkeydown = ({ key }) => {
        const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
        if (step) point(pointed.name === name ? times[nearest(pointed.time) + step] ?? pointed.time : times.at(-1));
        if (key === 'Tab' || key === 'Escape') point();
    };
    if (pointed.name === name) box.append(cursorAt(nearest(pointed.time)));
    return box;
}

export const forgetPointer = () => (pointed = {});

// Makes a card with named lines. The legend has their newest values.
export const chart = (heading, times, series, format) => card(null,
    element('div.row', element('h2', heading), legendOf(series, format, -1)),
    element('div',
        element('small', format(Math.max(0, ...Object.values(series).flat()))),
        Object.assign(plot(heading, times, series, format),
            { tabIndex: 0, role: 'group', ariaLabel: `${heading} over time` }),
        element('small.axis', element('span', clock(times[0])), element('span', clock(times.at(-1))))));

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
