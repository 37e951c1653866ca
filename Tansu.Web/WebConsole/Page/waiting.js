// Waits for the broker's work on the history, which may take minutes, and shows its progress.
import { change, get, sleep } from './api.js';
import { element, fill } from './elements.js';
import { duration, sentence } from './format.js';

// The broker words its sentences for the command line, whose flags are fields here.
export const withoutFlags = text => text.replace(' (POLICY_VIOLATION)', '.').replace(' with --as', '')
    .replace('with --topic', 'in the field Topic').replace(/ with --to \(\w+\)/, '');

// Returns the offsets of a preview as the body of its confirmation, which may have 64 KiB.
export function fitting(offsets, advice) {
    if (JSON.stringify(offsets).length > 65_536) throw new Error(`too many partitions for the console: ${advice}`);
    return offsets;
}

// Makes a line for the progress. Its `get` and `post` ask until the work is done, or the line has left the page.
export function progress(remark = '') {
    const text = element('span.muted.wide', { role: 'status' });
    const line = element('div.row.middle', { hidden: true }, element('progress', { ariaLabel: 'Progress' }), text);
    async function finish(call, path, parameters) {
        const begun = performance.now();
        try {
            for (let job; ; await sleep(500)) {
                const answer = await call(path, { ...parameters, job });
                if (!line.isConnected) throw new Error('the page was left');
                if (answer.step === undefined) return answer;
                job = answer.job;
                fill(text, `${sentence(answer.step)}: ${duration(performance.now() - begun)} so far. ${remark}`);
                line.hidden = false;
            }
        } catch (error) {
            error.message = withoutFlags([error.message, ...(error.answer?.notices ?? []).map(sentence)].join('. '));
            throw error;
        } finally {
            line.hidden = true;
        }
    }
    return Object.assign(line, {
        get: (path, parameters) => finish(get, path, parameters),
        post: (path, parameters, body) => finish((...request) => change('POST', ...request, body), path, parameters),
    });
}
