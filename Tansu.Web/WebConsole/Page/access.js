// Shows and changes users, ACLs and quotas.
import { change, getAll } from './api.js';
import {
    agree, ask, badge, button, card, check, choice, element, field, note, reveal, rowButton, title,
} from './elements.js';
import { bytes, number, sentence, sizeWithUnit } from './format.js';
import { filterBox, keeping, none, table } from './tables.js';

const OPERATIONS = {
    Topic: ['Read', 'Write', 'Describe', 'Create', 'Delete', 'Alter', 'DescribeConfigs', 'AlterConfigs', 'All'],
    Group: ['Read', 'Describe', 'Delete', 'DescribeConfigs', 'AlterConfigs', 'All'],
    TransactionalId: ['Write', 'Describe', 'All'],
    Cluster: ['Describe', 'Create', 'Alter', 'DescribeConfigs', 'AlterConfigs', 'IdempotentWrite', 'All'],
};

const QUOTAS = {
    producer_byte_rate: 'Bytes produced per second',
    consumer_byte_rate: 'Bytes consumed per second',
    request_percentage: 'Request time (% of a thread)',
    controller_mutation_rate: 'Partitions created or deleted per second',
    connection_creation_rate: 'New connections per second',
};

const ENTITIES = { user: 'User', 'client-id': 'Client id', ip: 'Address' };

const TARGETS = [
    ['user', 'a user'], ['client-id', 'a client id'], ['user,client-id', "a user's client id"], ['ip', 'an address'],
];

const nameField = (label, properties) => field(label, { ...properties, autocapitalize: 'none' });
const isOfBytes = quota => quota.endsWith('_byte_rate');

function setPassword(known, onDone) {
    const secret = (label, name) =>
        field(label, { name, type: 'password', required: true, autocomplete: 'new-password' });
    ask(known ? `New password for ${known}` : 'New user', [
        !known && nameField('Name', { name: 'user', required: true, autocomplete: 'off' }),
        secret('Password', 'password'),
        secret('Confirm password', 'again'),
        note(known ? 'The user will be logged out of the console.' : 'The user needs ACLs to do anything.'),
    ], known ? 'Save' : 'Create', async ({ user = known, password, again }) => {
        // Such a space is invisible in the list, so the user would log in without it.
        if (!known && user !== user.trim()) throw new Error('the name must not begin or end with a space');
        if (password !== again) throw new Error('the passwords do not match');
        await change('POST', 'users', { user, seen: known ? 1 : 0 }, { password });
        await onDone();
    });
}

const removeUser = (user, onDone) => agree(`Delete ${user}`,
    [note("The user's clients will be disconnected. The user's ACLs and quotas are kept.")],
    'Delete', () => change('DELETE', 'users', { user }).then(onDone));

const users = (rows, keep, onDone) => table(keep(rows), none(rows, 'No users.'), {
    User: user => user.name,
    Mechanisms: user => user.mechanisms.map(mechanism => mechanism.name).join(', '),
    '#': ({ name }) => [
        rowButton('Password', `of ${name}`, () => setPassword(name, onDone)), ' ',
        rowButton('Delete', `user ${name}`, () => removeUser(name, onDone), '.bad'),
    ],
});

async function createAcls(acl, onDone) {
    try {
        await change('POST', 'acls', acl).then(onDone);
    } catch (error) {
        if (error.status !== 409) throw error;
        agree(
            'Restrict access to the cluster?', [element('p.banner.warning', sentence(error.message))], 'Create and restrict',
            () => change('POST', 'acls', { ...acl, confirmed: true }).then(onDone));
    }
}

function addAcls(onDone) {
    const operations = element('fieldset.row');
    const form = ask('New ACL', [
        element('div.row',
            nameField('User', { name: 'user', required: true, placeholder: 'anna, or * for all' }),
            choice('Permission', 'permission', [['Allow', 'may'], ['Deny', 'may not']])),
        element('div.row',
            choice('Resource', 'resourceType', Object.keys(OPERATIONS).map(type => [type, type])),
            choice('Match', 'pattern', [['Literal', 'is named'], ['Prefixed', 'begins with']]),
            nameField('Name', { name: 'resource', required: true, placeholder: 'orders, or * for all' })),
        operations,
        field('Host', { name: 'host', placeholder: 'anywhere' }),
    ], 'Create', async ({ user, permission, resourceType, pattern, resource = 'kafka-cluster', host }) => {
        const operation = new FormData(form).getAll('operation').join();
        if (!operation) throw new Error('choose an operation');
        const principal = /^(User|Group):/.test(user) ? user : `User:${user}`;
        const acl = { principal, permission, operation, resourceType, pattern, name: resource, host: host || '*' };
        await createAcls(acl, onDone);
    });
    form.resourceType.onchange = () => {
        const type = form.resourceType.value;
        operations.replaceChildren(element('legend', 'Operations'),
            ...OPERATIONS[type].map(name => check(name, 'operation', name)));
        for (const input of [form.pattern, form.resource]) reveal(input, type !== 'Cluster');
    };
    form.resourceType.onchange();
}

const resourceOf = acl => `${acl.resourceType} ${acl.name}${acl.pattern === 'Prefixed' ? '…' : ''}`;
const mayOf = acl => (acl.permission === 'Deny' ? 'may not' : 'may');
const aclText = acl =>
    `${acl.principal} ${mayOf(acl)} ${acl.operation} ${resourceOf(acl)}${acl.host === '*' ? '' : ` from ${acl.host}`}`;

const removeAcl = (acl, onDone) =>
    agree('Delete the ACL', [element('p', aclText(acl))], 'Delete', () => change('DELETE', 'acls', acl).then(onDone));

const acls = (rows, keep, onDone) => table(keep(rows, aclText), none(rows, 'No ACLs.'), {
    Principal: acl => acl.principal,
    Operation: acl => [badge(mayOf(acl), acl.permission === 'Deny' ? '.bad' : '.good'), ' ', acl.operation],
    Resource: resourceOf,
    From: acl => (acl.host === '*' ? 'anywhere' : acl.host),
    '#': acl => rowButton('Delete', aclText(acl), () => removeAcl(acl, onDone), '.bad'),
});

const entityText = ({ entity }) => Object.keys(ENTITIES).filter(type => type in entity)
    .map(type => `${ENTITIES[type]} ${entity[type] ?? '(default)'}`).join(', ');

// The API takes an empty name for the default of a type.
const changeQuotas = (entity, values) => change('PATCH', 'quotas',
    Object.fromEntries(Object.entries(entity).map(([type, name]) => [type, name ?? ''])), values);

// A new entry must not overwrite an existing one, and a change must not bring back a deleted one.
async function requireQuotas(entity, known) {
    const isSame = row => Object.keys(ENTITIES).every(type =>
        type in entity ? row.entity[type] === (entity[type] || null) : !(type in row.entity));
    if ((await getAll('quotas')).some(isSame) === Boolean(known)) return;
    throw new Error(`nothing was changed, because these quotas ${known ? 'have been deleted' : 'already exist'}`);
}

function editQuotas(known, onDone) {
    const shown = quota => (isOfBytes(quota) ? sizeWithUnit : String)(known?.values[quota] ?? '');
    const hint = quota => (isOfBytes(quota) ? 'no limit, or a size such as 10MB' : 'no limit');
    const names = Object.entries(ENTITIES)
        .map(([name, label]) => nameField(label, { name, placeholder: 'the default' }));
    const form = ask(known ? `Quotas of ${entityText(known)}` : 'New quota', [
        ...(known ? [] : [choice('For', 'types', TARGETS), ...names]),
        ...Object.entries(QUOTAS)
            .map(([name, label]) => field(label, { name, value: shown(name), placeholder: hint(name) })),
    ], 'Save', async values => {
        const entity = known?.entity ?? Object.fromEntries(values.types.split(',').map(type => [type, values[type]]));
        const changed = Object.keys(QUOTAS).filter(quota => quota in values && values[quota].trim() !== shown(quota));
        if (!known && changed.length === 0) throw new Error('set at least one limit');
        const limits = Object.fromEntries(changed.map(quota => [quota, values[quota].trim() || null]));
        await requireQuotas(entity, known);
        if (changed.length > 0) await changeQuotas(entity, limits);
        await onDone();
    });
    form.onchange = () => {
        const types = known ? Object.keys(known.entity) : form.types.value.split(',');
        if (!known) for (const type of Object.keys(ENTITIES)) reveal(form[type], types.includes(type));
        for (const quota of Object.keys(QUOTAS)) {
            reveal(form[quota], types.includes('ip') === (quota === 'connection_creation_rate'));
        }
    };
    form.onchange();
}

const removeQuotas = (row, onDone) => agree('Delete the quotas', [element('p', entityText(row))], 'Delete',
    () => changeQuotas(row.entity, Object.fromEntries(Object.keys(row.values).map(quota => [quota, null])))
        .then(onDone));

const quotas = (rows, keep, onDone) => table(keep(rows, entityText), none(rows, 'No quotas.'), {
    For: entityText,
    Limits: row => Object.entries(row.values).map(([quota, limit]) =>
        element('div', `${QUOTAS[quota] ?? quota}: `, element('b', (isOfBytes(quota) ? bytes : number)(limit)))),
    '#': row => [
        rowButton('Change', `quotas of ${entityText(row)}`, () => editQuotas(row, onDone)), ' ',
        rowButton('Delete', `quotas of ${entityText(row)}`, () => removeQuotas(row, onDone), '.bad'),
    ],
});

export function access({ live }) {
    const redraws = [];
    const filter = filterBox(() => redraws.forEach(redraw => redraw()));
    // Each list needs an ACL of its own, so each loads and fails by itself.
    function section(heading, path, rowsOf, action, add) {
        let rows;
        const draw = () => rowsOf(rows, keeping(filter), () => list.refresh());
        const list = live(async () => {
            rows = await getAll(path);
            return draw();
        });
        redraws.push(() => rows && list.show(draw()));
        const head = element('div.row.middle', element('h2', heading), button(action, () => add(list.refresh)));
        return card(null, head, list);
    }
    return [
        title('Access', filter),
        section('Users', 'users', users, 'New user', onDone => setPassword(undefined, onDone)),
        section('ACLs', 'acls', acls, 'New ACL', addAcls),
        section('Quotas', 'quotas', quotas, 'New quota', onDone => editQuotas(undefined, onDone)),
    ];
}
