// Goes through ranges of partitions piece by piece, and shows the progress. The broker keeps nothing in between.
import { element, fill } from './elements.js';

const offsetsIn = ranges => ranges.reduce((sum, { from, to }) => sum + Math.max(0, to - from), 0);

export const copyOf = ranges => ranges.map(({ partition, from, to }) => ({ partition, from, to }));

export function progressLine() {
    const bar = element('progress', { ariaLabel: 'Progress' });
    const text = element('span.muted.wide', { role: 'status' });
    return Object.assign(element('div.row.middle', { hidden: true }, bar, text), { bar, text });
}

// Advances the ranges to their ends, or until the line has left the page. `step` returns a piece's `next` and a `text`.
export async function walk(ranges, line, step) {
    const total = offsetsIn(ranges);
    line.hidden = false;
    try {
        for (const range of ranges) {
            while (range.from < range.to && line.isConnected) {
                const { next, text } = await step(range);
                if (next <= range.from) throw new Error('the broker currently has no free memory for reading records');
                range.from = next;
                line.bar.value = 1 - offsetsIn(ranges) / total;
                fill(line.text, text);
            }
        }
    } finally {
        line.hidden = true;
    }
}
