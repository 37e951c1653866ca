// Highlights what a search has found.
import { element } from './elements.js';

// A line of the list shows about this many characters before a hit.
const LEAD_CHARACTERS = 24;

export const patternOf = ({ search, ignoreCase }) =>
    search && new RegExp(`(${search.replace(/[\\^$.*+?()[\]{}|/]/g, '\\$&')})`, ignoreCase ? 'iu' : 'u');

export const marked = (text, pattern) =>
    (pattern ? text.split(pattern).map((part, index) => (index % 2 ? element('mark', part) : part)) : text);

// Starts a line shortly before its first hit, which would otherwise be cut off.
export function fromFirstHit(text, pattern) {
    const at = pattern ? text.search(pattern) : -1;
    return at > 2 * LEAD_CHARACTERS ? `…${text.slice(at - LEAD_CHARACTERS).replace(/^[\udc00-\udfff]/, '')}` : text;
}
