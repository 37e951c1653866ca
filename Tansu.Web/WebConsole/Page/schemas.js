// Shows the subjects of the schema registry, their versions, and their differences. Changes subjects.
import { change, get, isEditable } from './api.js';
import { differences, linesOf } from './difference.js';
import {
    ask, badge, button, card, check, choice, copyButton, element, field, fill, link, note, problem, reveal, title,
} from './elements.js';
import { counted, number, sentence } from './format.js';
import { address, remember } from './place.js';
import { filterBox, table } from './tables.js';

const LEVELS = ['BACKWARD', 'BACKWARD_TRANSITIVE', 'FORWARD', 'FORWARD_TRANSITIVE', 'FULL', 'FULL_TRANSITIVE', 'NONE'];
const choiceOf = (label, name, words) => choice(label, name, [...new Set(words)].map(word => [word, word]));

function referenceOf(line) {
    const [, name, subject, version] = line.match(/^(.+)=(.+):\s*(\d+)\s*$/) ?? [];
    if (!name) throw new Error(`a reference must look like name=subject:version, not "${line}"`);
    return { name: name.trim(), subject: subject.trim(), version: Number(version) };
}

// Asks for a schema, beginning with the latest version. Without a subject, asks for that too.
function register(name, latest, onDone) {
    const isJson = latest?.format !== 'PROTOBUF';
    const value = latest ? linesOf(latest.schema, isJson).join('\n') : '';
    const used = (latest?.references ?? []).map(one => `${one.name}=${one.subject}:${one.version}`).join('\n');
    const form = ask(latest ? 'New version' : 'New subject', [
        !latest && field('Subject', { name: 'subject', required: true, placeholder: 'orders-value' }),
        choiceOf('Format', 'format', ['AVRO', 'JSON', 'PROTOBUF']),
        field('Schema', { name: 'schema', rows: 14, required: true, spellcheck: false, value }, 'textarea'),
        field('References, one per line',
            { name: 'references', placeholder: 'name=subject:version', value: used }, 'textarea'),
    ], 'Register', async values => {
        const subject = name ?? values.subject.trim();
        const references = values.references.split('\n').filter(line => line.trim()).map(referenceOf);
        const body = { schemaType: values.format, schema: values.schema, references };
        const seen = latest?.version ?? 0;
        const { version } = await change('POST', 'subject', { subject, seen }, body);
        if (version <= seen) {
            throw new Error(`nothing was registered, because this schema is already version ${version}. `
                + `Version ${seen} remains the latest`);
        }
        onDone(subject, version);
    });
    form.format.value = latest?.format ?? 'AVRO';
}

function configure(subject, latest, onDone) {
    const form = ask('Settings', [
        choiceOf('Compatibility level', 'compatibility', LEVELS),
        choiceOf('Mode', 'mode', ['READWRITE', 'READONLY', 'IMPORT', latest.mode]),
        check('Import even if the subject has versions', 'force', 'true'),
    ], 'Save', values => {
        // A value that stays may be inherited, and must not become the subject's own.
        const changed = Object.entries(values).filter(([name, value]) => value !== latest[name]);
        return change('PATCH', 'subject', { subject, ...Object.fromEntries(changed) }).then(onDone);
    });
    form.compatibility.value = latest.compatibility;
    form.mode.value = latest.mode;
    form.force.required = true;
    form.onchange = () => reveal(form.force, form.mode.value === 'IMPORT' && latest.mode !== 'IMPORT');
    form.onchange();
}

export function schemas({ live }) {
    let typing;
    // The broker filters, since a registry may have more subjects than an answer holds.
    const filter = filterBox(() => {
        clearTimeout(typing);
        typing = setTimeout(() => list.refresh(), 300);
    });
    const list = live(async () => {
        let search, answer;
        while (search !== filter.value) answer = await get('subjects', { search: search = filter.value });
        const { subjects, total } = answer;
        return card(null, table(subjects, search ? 'No matching subjects.' : 'No subjects.', {
            Subject: row => link('subject', row.subject),
            '#Versions': [row => row.versions, number],
            '#Latest version': row => row.version,
            '#Id': row => row.id,
        }), total > subjects.length && note(`The first ${number(subjects.length)} of ${number(total)}.`));
    });
    const create = () => register(undefined, undefined, name => (location.hash = address('subject', name)));
    return [title('Schemas', filter, button('New subject', create)), list];
}

const textOf = version => [
    ...version.references.map(used => `// ${used.name}: version ${used.version} of ${used.subject}`),
    ...linesOf(version.schema, version.format !== 'PROTOBUF'),
];

function comparison(older, shown) {
    const runs = differences(textOf(older ?? shown), textOf(shown));
    const count = tag => runs.reduce((sum, run) => sum + (run.tag === tag ? run.lines.length : 0), 0);
    const marks = { ins: '+ ', del: '- ', span: older ? '  ' : '' };
    return card(null,
        element('div.row',
            element('h2', `Version ${shown.version}`),
            badge(shown.format), badge(`id ${shown.id}`), badge(shown.compatibility), badge(shown.mode),
            copyButton('Copy the schema', shown.schema)),
        older && note(`Compared with version ${older.version}: ${counted(count('ins'), 'line')} added, ${number(count('del'))} removed.`),
        element('pre.difference', runs.map(({ tag, lines }) => element(tag, lines.map(line => marks[tag] + line).join('\n')))),
        shown.references.length > 0 && table(shown.references, '', {
            Reference: used => used.name,
            Subject: used => link('subject', used.subject),
            '#Version': used => used.version,
        }),
        element('small', `GUID ${shown.guid}`));
}

export function subject({ name, parameters, signal }) {
    const failure = problem();
    const form = element('form.row');
    const content = element('div.stack', note('Loading…'));
    const read = version => get('subject', { subject: name, version }, signal);
    function onError(error) {
        failure.textContent = sentence(error.message);
        fill(content);
    }
    async function show() {
        const chosen = () => [form.shown.value, form.older.value];
        const asked = chosen();
        const [shown, older] = await Promise.all(asked.map(version => (version ? read(version) : undefined)));
        if (`${asked}` !== `${chosen()}`) return;
        failure.textContent = '';
        fill(content, comparison(older, shown));
    }
    // The options are in descending order, and a version is never compared with itself.
    function compareWith(wanted) {
        const options = [...form.older.options];
        for (const option of options) option.disabled = option.value === form.shown.value;
        const previous = options.find(({ value }) => value && +value < +form.shown.value)?.value ?? '';
        form.older.value = wanted === 'none' ? '' : wanted && wanted !== form.shown.value ? wanted : previous;
    }
    form.onchange = ({ target }) => {
        if (target === form.shown) compareWith();
        remember({ version: form.shown.value, older: form.older.value || 'none' });
        show().catch(onError);
    };
    const load = wanted => read().then(({ versions }) => {
        const options = versions.reverse().map(version => [version, `${version}`]);
        form.replaceChildren(
            choice('Version', 'shown', options), choice('Compared with', 'older', [['', 'none'], ...options]));
        form.shown.value = wanted.version ?? versions[0];
        compareWith(wanted.older);
        return show();
    }).catch(onError);
    load(parameters);
    function showRegistered(_, version) {
        remember({ version, older: undefined });
        load({ version });
    }
    const action = (text, open, onDone) =>
        button(text, () => read().then(latest => open(name, latest, onDone), onError));
    function registerIfEditable(_, latest, onDone) {
        if (isEditable(textOf(latest))) register(name, latest, onDone);
        else failure.textContent = 'The schema is too large to edit here: use "tansu schema register".';
    }
    const actions = [action('Settings', configure, show), action('New version', registerIfEditable, showRegistered)];
    return [title(name, ...actions), form, failure, content];
}
