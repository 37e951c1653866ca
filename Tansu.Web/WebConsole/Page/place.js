// Reads and writes the part of the address behind #: a page, and what is chosen on it.

const query = parameters => new URLSearchParams(Object.entries(parameters).filter(([, value]) => (value ?? '') !== ''));

export const address = (page, name, more = {}) => `#${page}?${query({ name, ...more })}`.replace(/\?$/, '');

export function place() {
    const [, page, rest] = location.hash.match(/^#?([^?]*)\??(.*)$/s);
    return { page, parameters: Object.fromEntries(new URLSearchParams(rest)) };
}

// Changes parameters of the address without loading the page anew. The browser's Back undoes a step.
export function remember(changes, isStep = false) {
    const { page, parameters } = place();
    const next = address(page, undefined, { ...parameters, ...changes });
    if (next !== location.hash) history[isStep ? 'pushState' : 'replaceState'](null, '', next);
}
