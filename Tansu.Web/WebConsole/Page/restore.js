// Undeletes a topic, or restores it as it was at a time, after showing the plan.
import { agree, ask, check, element, field, note, timeField } from './elements.js';
import { bytes, counted, number, parseTime, time } from './format.js';
import { address } from './place.js';
import { progress } from './waiting.js';

const MAX_NAMED = 20;

function listed(names) {
    const more = names.length > MAX_NAMED ? ` and ${number(names.length - MAX_NAMED)} more` : '';
    return `${names.slice(0, MAX_NAMED).join(', ') || 'none'}${more}`;
}

const fact = (name, text) => element('p', element('b', `${name}: `), text);

function confirmPlan(action, parameters, plan) {
    const work = progress('The restore continues if you close this dialog.');
    const source = parameters.at === undefined ? 'as it was when deleted at' : 'as it was just before';
    const copied = plan.copiedBytes > 0 ? `, of which ${bytes(plan.copiedBytes)} are copied` : '';
    agree('Preview', [
        note('Nothing has changed yet.'),
        element('div.stack.tight',
            fact('New topic', plan.name),
            fact('From', `${parameters.topic}, ${source} ${time(parameters.at ?? plan.momentMs)}`),
            fact('Content', `${counted(plan.offsets, 'record')} in ${counted(plan.partitions, 'partition')}`),
            fact('Size', `${bytes(plan.bytes)}${copied}`),
            fact('Settings', listed(Object.entries(plan.configs).map(pair => pair.join('=')))),
            fact('Groups with restored offsets', listed(plan.groups))),
        element('p.banner.warning', plan.configs['retention.ms'] === '-1' && plan.configs['retention.bytes'] === '-1'
            ? 'The topic gets a new id, and keeps its records until you delete it or set a retention.'
            : 'The topic gets a new id, and its retention applies immediately.'),
        action === 'Restore' && plan.groups.length > 0 && element('p.banner.warning',
            `These groups have a lag in ${plan.name} until they read it or you delete it, which can raise alerts.`),
        ...plan.warnings.map(warning => element('p.banner.warning', warning)),
        work,
    ], action, async () => {
        const { warnings } = await work.post('restore', parameters);
        const unplanned = warnings.filter(warning => !plan.warnings.includes(warning));
        const show = async () => { location.hash = address('records', plan.name); };
        if (unplanned.length === 0) show();
        else agree('Restored', unplanned.map(warning => element('p.banner.warning', warning)), 'Show records', show);
    });
}

const nameField = value =>
    field('Name of the new topic', { name: 'as', value, required: true, autocapitalize: 'none' });

// Restores a topic as it was just before a time. Without a time it asks for one.
export function restore(topic, timeMs) {
    const work = progress();
    ask(`Restore ${topic}`, [
        note(`Creates a new topic from ${topic} as it was just before ${timeMs ? time(timeMs) : 'a point in time'}. `,
            'Existing records are not changed.'),
        !timeMs && timeField('Time', 'typed'),
        nameField(`${topic}-restored`),
        check('Restore group offsets too', 'offsets', 'true'),
        element('small', 'Only for consumers that will switch to the new topic.'),
        work,
    ], 'Show preview', async ({ as, typed, offsets }) => {
        const parameters = { topic, as, at: timeMs ?? parseTime(typed), withoutOffsets: !offsets };
        confirmPlan('Restore', parameters, await work.get('restore', parameters));
    });
}

export function undelete(topic, deletedAtMs) {
    const work = progress();
    ask(`Undelete ${topic}`, [
        note(`Recovers the topic that was deleted at ${time(deletedAtMs)}.`),
        nameField(topic),
        work,
    ], 'Show preview', async ({ as }) => {
        // A deletion that was undone before is no longer listed, and is restored as of just before it.
        const { topics } = await work.get('deleted');
        const id = topics.find(one => one.name === topic && one.deletedAtMs === deletedAtMs)?.id;
        const parameters = { topic, as, id, at: id ? undefined : deletedAtMs };
        confirmPlan('Undelete', parameters, await work.get('restore', parameters));
    });
}
