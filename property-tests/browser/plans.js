// A confirmed action does what its preview showed, or nothing. Each part changes the cluster while a dialog is open.
const assert = require('node:assert/strict');
const { setTimeout: sleep } = require('node:timers/promises');
const { fitsAndIsText } = require('./checks');

const closed = page => page.locator('dialog[open]').waitFor({ state: 'detached' });
const refused = (page, hasText) => page.locator('dialog[open] [role=alert]', { hasText }).waitFor();

// Adds calls of the API, with the page's own login, and helpers for the cluster.
async function operator(user) {
    const api = (method, path, parameters, body) => user.page.evaluate(async request => {
        const { change } = await import('/console/api.js');
        return change(...request);
    }, [method, path, parameters ?? {}, body]);
    const [admin, producer] = [user.kafka('plans').admin(), user.kafka('plans').producer()];
    await Promise.all([admin.connect(), producer.connect()]);
    return {
        ...user,
        api,
        admin,
        create: (topic, configs) => api('POST', 'topics', { topic, partitions: 1 }, configs),
        send: (topic, length, more = {}) =>
            producer.send({ topic, messages: Array(length).fill({ value: 'x', ...more }) }),
        commit: (group, topic, value) => api('POST', 'reset', { group, topic, to: 'offset', value }),
        offsets: async topic => (await api('GET', 'offsets', { topic })).partitions[0],
        committed: async group =>
            (await api('GET', 'group', { group })).groups[0].offsets.map(row => `${row.topic} ${row.committed}`),
        cancel: () => user.press('Cancel').then(() => closed(user.page)),
    };
}

// Joins a group with a consumer that processes nothing, and commits only when it is told to.
async function join({ kafka }, groupId, topic) {
    const consumer = kafka(groupId).consumer({ groupId, maxWaitTimeInMs: 500 });
    await consumer.subscribe({ topic });
    await consumer.run({ autoCommit: false, eachMessage: async ({ pause }) => void pause() });
    const commit = offset => consumer.commitOffsets([{ topic, partition: 0, offset: `${offset}` }]);
    return { commit, leave: () => consumer.disconnect() };
}

// Clicks a button twice, and sends the second click to the next dialog's button as soon as that appears.
async function doubleClick({ page }, first, second) {
    await page.evaluate(text => new MutationObserver((_, observer) => {
        const next = [...document.querySelectorAll('dialog button')].find(one => one.textContent === text);
        if (!next) return;
        observer.disconnect();
        next.click();
    }).observe(document.body, { childList: true, subtree: true }), second);
    await page.getByRole('button', { name: first, exact: true }).click();
    const next = page.getByRole('button', { name: second, exact: true, disabled: false });
    await next.waitFor();
    // A slow double click arrives later, but the browser counts it.
    await next.dispatchEvent('click', { detail: 2 });
    assert.ok(await next.isEnabled(), 'nothing was submitted');
}

async function settings(user) {
    const { page, see, press, type, api, create, send, cancel } = user;
    await create('precious');
    await send('precious', 100, { timestamp: Date.now() - 10_000 });
    await page.goto('/#settings?name=precious');
    await press('Change retention.ms');
    await type('Value', '30');
    await doubleClick(user, 'Save', 'Save and delete');
    await api('PATCH', 'topics', { topic: 'precious' }, { 'retention.ms': '9d' });
    await press('Save and delete');
    await refused(page, 'its settings have changed since the preview');
    await cancel();
    await see('Keeps records for 9 d.');
}

async function deletions({ page, see, press, type, api, create, send, offsets, cancel }) {
    await press('Empty topic');
    await see('This deletes 100 records.');
    await send('precious', 7);
    await type("Type the topic's name", 'precious');
    await press('Empty');
    await see(/^7 records/);

    await page.goto('/#settings?name=precious');
    await press('Delete topic');
    await see('This deletes 7 records.');
    await see('a running client re-creates a deleted topic');
    await api('DELETE', 'topics', { topic: 'precious' });
    await create('precious', { 'cleanup.policy': 'compact' });
    await type("Type the topic's name", 'precious');
    await press('Delete');
    await refused(page, 'deleted and re-created');
    await cancel();

    await press('Empty topic');
    await refused(page, 'This topic cannot be emptied');
    assert.equal(await page.locator('dialog input').count(), 0);
    await press('Close');

    await send('precious', 1, { key: 'anna' });
    await page.goto('/#record?name=precious&partition=0&offset=0');
    await press('Delete this key');
    await press('Find the key');
    await see('Sends 1 tombstone');
    await send('precious', 1, { key: 'anna' });
    await press('Send');
    await refused(page, 'the key has a new value');
    await cancel();
    assert.equal((await offsets('precious')).latest, 2);
}

async function resend(user) {
    const { page, see, row, press, type, create, send, offsets } = user;
    for (const topic of ['aging', 'again']) await create(topic);
    await send('aging', 3, { timestamp: Date.now() - 600_000 });
    const laterMs = Date.now() + 15_000;
    await send('aging', 2, { timestamp: laterMs - 60_000 });
    await page.goto(`/#records?${new URLSearchParams({ name: 'aging', where: 'timestamp<-1m' })}`);
    await see(/^\d records/);
    await press('Resend all…');
    await type('Target topic', 'again');
    await doubleClick(user, 'Show preview', 'Resend');
    await row(/^again \d$/);
    const count = +await page.locator('dialog td').last().innerText();
    await sleep(laterMs + 500 - Date.now());
    assert.equal((await offsets('again')).latest, 0);
    await press('Resend');
    await see(`${count} of ${count} records resent.`);
    await press('Close');
    assert.equal((await offsets('again')).latest, count);
}

async function previewReset({ page, press, type }, target, label, value) {
    await press('Reset offsets');
    await page.getByLabel('Move to').selectOption(target);
    if (label) await type(label, value);
    await press('Show preview');
}

async function resets(user) {
    const { page, see, row, open, press, create, send, commit, committed, cancel } = user;
    await create('events');
    await send('events', 50, { timestamp: Date.now() - 3_600_000 });
    await send('events', 10);
    await commit('behind', 'events', 5);
    await commit('behind', 'again', 0);
    await page.goto('/#group?name=behind');
    await previewReset(user, 'time', /^Time/, '-15m');
    await see('This skips 45 records');
    await commit('behind', 'events', 6);
    await press('Reset');
    await refused(page, 'the group has moved on to offset 6 of events:0');
    await cancel();

    await press('Reset offsets');
    await user.type('Topic', 'events');
    await page.getByLabel('Move to').selectOption('latest');
    await press('Show preview');
    await see('This skips 54 records');
    await send('events', 5);
    await press('Reset');
    await closed(page);
    assert.deepEqual(await committed('behind'), ['again 0', 'events 60']);

    await commit('behind', 'again', 1);
    await open('Audit');
    await page.getByRole('row', { name: 'events:0 from 6 to 60' }).getByRole('button').press('Enter');
    await press('Show preview');
    await see('This repeats 54 records.');
    await press('Reset');
    await row(/^events 0 59 /);
    assert.deepEqual(await committed('behind'), ['again 1', 'events 6']);

    // A running group can replay, although it commits while the dialog is open.
    await commit('running', 'events', 20);
    await page.goto('/#group?name=running');
    await previewReset(user, 'earliest');
    await see('This repeats 20 records.');
    const running = await join(user, 'running', 'events');
    await press('Reset');
    await refused(page, 'a consumer has joined');
    await cancel();
    await previewReset(user, 'earliest');
    await see('and those that the group reads until you confirm');
    await running.commit(30);
    await press('Reset');
    await closed(page);
    assert.deepEqual(await committed('running'), ['events 0']);
}

async function recovery({ page, see, open, press, type, api, committed, cancel }) {
    await page.goto('/#records?name=events');
    await press('Restore as of…');
    await type('Time', `${Date.now()}`);
    await press('Show preview');
    await see('Groups with restored offsets: none');
    await press('Restore');
    await page.getByRole('heading', { name: 'events-restored' }).waitFor();
    assert.deepEqual(await committed('behind'), ['again 1', 'events 6']);

    await open('Recovery');
    await press('Change the length');
    await type('Length', '2h');
    await press('Show preview');
    await see('The recovery window will grow');
    await api('POST', 'history-length', { length: '7d' });
    while ((await api('GET', 'history')).lengthMs !== 7 * 864e5) await sleep(200);
    await press('Save');
    await refused(page, 'the recovery window has changed');
    await cancel();
}

async function subjects({ page, see, open, press, type, api, cancel }) {
    const register = schema => api('POST', 'subject', { subject: 'count' }, { schema });
    for (const schema of ['"int"', '"long"']) await register(schema);
    await open('Schemas');
    await press('New subject');
    await type(/^Subject/, 'count');
    await type(/^Schema/, '"double"');
    await press('Register');
    await refused(page, 'this subject already exists');
    await cancel();
    await open('count');
    await see('Version 2');
    await press('New version');
    await type(/^Schema/, '"int"');
    await press('Register');
    await refused(page, 'this schema is already version 1. Version 2 remains the latest');
    await register('"float"');
    await type(/^Schema/, '"double"');
    await press('Register');
    await refused(page, 'the latest version is now 3');
    await cancel();
    assert.deepEqual((await api('GET', 'subject', { subject: 'count' })).versions, [1, 2, 3]);
}

async function users({ page, open, press, type, api, cancel }) {
    await api('POST', 'users', { user: 'leaver' }, { password: 'first' });
    await api('PATCH', 'quotas', { user: 'leaver' }, { producer_byte_rate: '1MB' });
    await open('Access');
    await press('Password of leaver');
    await api('DELETE', 'users', { user: 'leaver' });
    for (const label of [/^Password/, 'Confirm password']) await type(label, 'second');
    await press('Save');
    await refused(page, 'this user has been deleted');
    await cancel();
    assert.ok((await api('GET', 'users')).users.every(({ name }) => name !== 'leaver'));
    await press('New quota');
    await type(/^User/, 'leaver');
    await type('Bytes produced', '9MB');
    await press('Save');
    await refused(page, 'these quotas already exist');
    await cancel();
}

// Starts the groups whose stalls take 90 s to show, and returns the function that checks them.
async function lateGroups(user) {
    const { page, see, row, press, api, create, send, commit, committed, cancel } = user;
    for (const topic of ['jobs', 'brief']) await create(topic).then(() => send(topic, 2000));
    for (const group of ['held', 'looping']) await commit(group, 'jobs', 3);
    for (const group of ['slow', 'lost']) await commit(group, 'brief', 3);
    const [held, slow] =
        await Promise.all([join(user, 'held', 'jobs'), join(user, 'slow', 'brief'), join(user, 'lost', 'brief')]);
    const { seen } = await api('GET', 'deletion-plan', { topic: 'brief' });
    await api('POST', 'empty', { topic: 'brief', seen }, [1443]);
    let isOver = false;
    const working = (async () => {
        for (let offset = 4; !isOver; await sleep(3000)) await slow.commit(offset++);
    })();
    const crashing = (async () => {
        for (; !isOver; await sleep(10_000)) await (await join(user, 'looping', 'jobs')).leave();
    })();
    async function skip(group) {
        await page.goto(`/#group?name=${group}`);
        await page.locator('.banner').getByRole('button').press('Enter');
        await press('Show preview');
    }
    return async function stalls() {
        await page.goto('/#groups');
        for (const group of ['held', 'lost', 'looping']) await row(new RegExp(`^${group} .*stalled`));
        assert.equal(await page.getByRole('row', { name: /^slow .*stalled/ }).count(), 0);
        isOver = true;
        await Promise.all([working, crashing]);
        await skip('lost');
        await refused(page, 'That record has been deleted');
        await cancel();
        await skip('held');
        await see('This skips 1 record');
        await held.commit(10);
        await press('Skip');
        await refused(page, 'the group has moved on to offset 10');
        await cancel();
        assert.deepEqual(await committed('held'), ['jobs 10']);
    };
}

// Makes names that are idle a minute later, and returns the function that cleans them up.
async function idleNames(user) {
    const { page, see, row, open, press, type, api, admin, create, send, commit, committed, cancel } = user;
    for (const name of ['idle', 'joined', 'written', 'read']) await create(`old.${name}`);
    await commit('old.assigned', 'jobs', 0);
    for (let index = 0; index < 250; index++) await commit(`old.group-${index}`, 'old.idle', 0);
    const createdMs = Date.now();
    async function confirm(count, noun, meanwhile) {
        await press(`Delete ${count} ${noun}…`);
        await type('Type the number', `${count}`);
        await meanwhile?.();
        await press('Delete');
    }
    return async function cleanups() {
        await sleep(createdMs + 61_000 - Date.now());
        await page.goto('/#cleanup-groups?filter=old.');
        await row('old.group-0');
        await press('Select all');
        // Consumers fetch the topic of this group, and one of them may use assign().
        await see('Not selected, because they are or may be in use: 1 group.');
        await confirm(250, 'groups');
        await see('Deleted 250 groups.');
        await closed(page);
        await open('Audit');
        await type('Filter', 'delete group old.');
        await see('1–100 of 250');
        await page.getByRole('button', { name: 'Restore offsets old.group-' }).nth(99).waitFor();
        const { changes } = await api('GET', 'audit', { count: 1 });
        await press('Restore a group…');
        await type('Group', 'old.group-249');
        await type('Time', `${changes[0].timeMs - 1000}`);
        await press('Continue');
        await press('Show preview');
        await press('Reset');
        await closed(page);
        await row(/^old\.idle 0 /);
        assert.deepEqual(await committed('old.group-249'), ['old.idle 0']);
        await api('DELETE', 'group', { group: 'old.group-249' });

        await send('old.written', 1);
        await page.goto('/#cleanup-topics?filter=old.');
        await row(/old\.written .* may be in use/);
        await press('Select all');
        await see('Not selected, because they are or may be in use: 1 topic.');
        await fitsAndIsText(page);
        await confirm(3, 'topics', () => join(user, 'newcomer', 'old.joined'));
        await refused(page, 'old.joined may have been used since the preview');
        await cancel();
        assert.ok(await page.getByLabel('Select old.joined').isDisabled());
        await confirm(2, 'topics');
        await see('Deleted 2 topics.');
        const left = (await admin.listTopics()).filter(name => name.startsWith('old.'));
        assert.deepEqual(left.sort(), ['old.joined', 'old.written']);
    };
}

exports.plans = async visitor => {
    await visitor.see(/Accepting writes/);
    const user = await operator(visitor);
    const later = [await lateGroups(user), await idleNames(user)];
    for (const part of [settings, deletions, resend, resets, recovery, subjects, users, ...later.reverse()]) {
        await part(user);
        // The test waits only so long for the next line.
        console.log(part.name);
    }
};
