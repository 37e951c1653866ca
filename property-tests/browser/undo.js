// Makes mistakes as a client, and undoes them in the console. The test has forked the cluster into `trial`.
const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { fitsAndIsText, numbers, STRANGE, values } = require('./checks');

const closed = page => page.locator('dialog[open]').waitFor({ state: 'detached' });

// A field for a time takes whole seconds. Waits for the next one, and returns it as the field writes it.
async function nextSecond(page) {
    const ms = (Math.floor(Date.now() / 1000) + 1) * 1000;
    while (Date.now() <= ms) await page.waitForTimeout(50);
    return new Date(ms).toISOString().slice(0, 19).replace(/:00$/, '');
}

async function undoFromAudit({ page, open, press }, change, option) {
    await open('Audit');
    const way = page.getByRole('row', { name: change }).first().getByRole('button');
    await way.waitFor();
    await fitsAndIsText(page);
    await way.press('Enter');
    await fitsAndIsText(page);
    if (option) await page.getByLabel(option).check();
    await press('Show preview');
}

async function seePlan({ page, see }, ...texts) {
    for (const text of ['Nothing has changed yet', ...texts]) await see(text);
    await page.locator('dialog[open]', { hasText: 'Show preview' }).waitFor({ state: 'detached' });
    await fitsAndIsText(page);
}

async function history({ page, see, row, open, press, type }) {
    await open('Recovery');
    await row(/1 h \(the default\) .*about [\d.]+ \w?i?B/);
    await row(/trial.* fork /);
    await fitsAndIsText(page);
    await press('Change the length');
    await type('Length', '7');
    await press('Show preview');
    await see('must be a duration with a unit');
    await type('Length', '7d');
    await press('Show preview');
    await see('Deleted records stay in the store 7 d longer');
    assert.ok((await patiently(page, 'GET', 'history')).isDefault, 'a plan changes nothing');
    await press('Save');
    await row(/^7 d \d{4}-/);
}

// Asks the API until the broker's work is done.
async function patiently(page, method, path, params = {}) {
    const headers = { 'X-Tansu-Token': (await (await page.request.get('/api/session')).json()).token };
    const job = params.job ?? randomUUID();
    for (;;) {
        const answer = await page.request.fetch(`/api/${path}`, { method, headers, params: { ...params, job } });
        const json = await answer.json();
        assert.deepEqual(json.errors, []);
        if (json.step === undefined) return json;
    }
}

async function offsets(user, admin) {
    const { page, row, press, type } = user;
    const commit = value => patiently(page, 'POST', 'reset', { group: STRANGE, topic: 'orders', to: 'offset', value });
    await commit(4);
    const time = await nextSecond(page);
    await commit(9);
    await admin.deleteGroups([STRANGE]);
    await undoFromAudit(user, `delete group ${STRANGE}`);
    await seePlan(user);
    await row('orders 0 – 9');
    await press('Reset');
    await row(/^orders 0 1 .*9 10 /);
    await press('Reset offsets');
    await page.getByLabel('Move to').selectOption('as-of');
    await type('Time', time);
    await press('Show preview');
    await row('orders 0 9 4');
    await press('Reset');
    await row(/^orders 0 6 .*4 10 /);
    return time;
}

async function records(user, admin, time) {
    const { page, see, open, press, type } = user;
    await admin.deleteTopicRecords({ topic: 'orders', partitions: [{ partition: 0, offset: '3' }] });
    await undoFromAudit(user, 'delete records orders', 'Restore group offsets too');
    await seePlan(user, '10 records in 1 partition', `Groups with restored offsets: ${STRANGE}`);
    assert.deepEqual(await admin.listTopics().then(names => names.filter(name => /^orders/.test(name))), ['orders']);
    await press('Restore');
    await see(/^10 records$/);
    assert.deepEqual(await values(page), numbers(9, 10, -1));

    await page.goto('/#records?name=orders');
    await see(/^7 records$/);
    await fitsAndIsText(page);
    await press('Restore as of…');
    await type('Time', time);
    await press('Show preview');
    await see('The topic orders-restored already exists. Choose another name.');
    await type('Name of the new topic', 'earlier');
    await press('Show preview');
    await seePlan(user, 'New topic: earlier');
    await press('Restore');
    await see(/^10 records$/);

    await open('Settings');
    await press('Change retention.ms');
    await type('Value', '2h');
    await press('Save');
    await see('Keeps records for 2 h.');
    await closed(page);
    await undoFromAudit(user, 'change topic configs earlier');
    await seePlan(user, 'Settings: retention.bytes=-1, retention.ms=-1', 'keeps its records until you delete it');
    await press('Cancel');
    await closed(page);
}

async function topics(user, producer) {
    const { page, kafka, see, open, press, type } = user;
    // KafkaJS fails when a topic that its client has used is gone.
    const admin = kafka('again').admin();
    await admin.connect();
    await page.goto('/#settings?name=orders');
    await press('Delete topic');
    await see('For 7 d you can undo this');
    await fitsAndIsText(page);
    await type("Type the topic's name", 'orders');
    await press('Delete');
    await closed(page);
    await admin.createTopics({ topics: [{ topic: 'orders' }] });
    await producer.send({ topic: 'orders', messages: [{ value: 'of the second topic' }] });
    await admin.deleteTopics({ topics: ['orders'], timeout: 60_000 });

    // The older deletion of a name brings the older topic back.
    await press('Deleted topics');
    const older = page.getByRole('button', { name: 'Undelete orders' }).nth(1);
    await older.waitFor();
    await fitsAndIsText(page);
    await older.press('Enter');
    await type('Name of the new topic', 'first');
    await press('Show preview');
    await seePlan(user, '7 records in 1 partition');
    await press('Undelete');
    await see(/^7 records$/);

    await undoFromAudit(user, 'delete topic orders');
    await seePlan(user, 'orders, as it was when deleted at', '1 record in 1 partition');
    await press('Undelete');
    await see('of the second topic');
    await open('Audit');
    await user.row(/restore topic orders /);

    await page.goto(`/#group?${new URLSearchParams({ name: STRANGE })}`);
    await user.row(/^first 0 6 .*4 10 /);
}

// The group's topic of that time has been deleted since.
async function otherTopic(user, time) {
    const { page, see, row, press, type } = user;
    await press('Reset offsets');
    await page.getByLabel('Move to').selectOption('as-of');
    await type('Time', time);
    await press('Show preview');
    await see('If it was undeleted, specify it in the field Topic.');
    await type('Topic', 'orders');
    await press('Show preview');
    await seePlan(user, 'The offsets are valid only if it was undeleted or restored.');
    await row('orders 0 – 1');
    await press('Cancel');
    await closed(page);
}

// A broker is slow, and an entry is old, only in the answers that the page gets here.
async function slowAndOld({ page, see, row, open }) {
    const job = randomUUID();
    const parameters = { topic: 'first', as: 'once', at: Date.now(), job };
    const again = () => patiently(page, 'POST', 'restore', parameters);
    assert.deepEqual(await again(), await again(), 'a job runs once');

    let isDone = false;
    const jobs = [];
    await page.route('**/api/history?*', route => {
        jobs.push(new URL(route.request().url()).searchParams.get('job'));
        const answer = isDone ? { oldestMs: Date.now() } : { step: 'reading recovery data', job };
        return route.fulfill({ json: { ...answer, errors: [] } });
    });
    await open('Audit');
    await see(/Reading recovery data: .* so far/);
    await fitsAndIsText(page);
    isDone = true;
    await row(/delete topic orders Outside the recovery window/);
    assert.equal(await page.locator('tbody button').count(), 0);
    assert.deepEqual([jobs[0], jobs.at(-1)], [null, job]);
    await page.unrouteAll();
}

async function withoutHistory({ page, see, row, open, press, type }) {
    await open('Recovery');
    await press('Change the length');
    await type('Length', '0');
    await press('Show preview');
    await see('Without a recovery window, deletions cannot be undone.');
    await see('This permanently discards the recovery points from');
    await press('Save');
    await row(/^none /);
    await page.goto('/#settings?name=first');
    await press('Delete topic');
    await see('this cannot be undone');
}

exports.undo = async user => {
    const { page, kafka, see } = user;
    const [admin, producer] = [kafka('undo').admin(), kafka('undo').producer()];
    await Promise.all([admin.connect(), producer.connect(), see(/Accepting writes/)]);
    const configEntries = [{ name: 'retention.ms', value: '864000000' }];
    await admin.createTopics({ topics: [{ topic: 'orders', configEntries }] });
    await producer.send({ topic: 'orders', messages: numbers(0, 10, 1).map(value => ({ value })) });
    await page.setViewportSize({ width: 320, height: 640 });
    await history(user);
    // The test waits only so long for the next line.
    console.log('history');
    const time = await offsets(user, admin);
    await records(user, admin, time);
    console.log('records');
    await topics(user, producer);
    console.log('topics');
    await otherTopic(user, time);
    await slowAndOld(user);
    await withoutHistory(user);
};

// Part of the scene `login`, for a user without Alter on the cluster.
exports.refusesHistory = async ({ page, see, open, press, type }) => {
    const refusal = 'Point-in-time recovery needs an ACL for Alter on the cluster';
    await open('Recovery');
    await see(refusal);
    await page.goto('/#partitions?name=shown');
    await press('Restore as of…');
    await type('Time', '2026-01-01T00:00');
    await press('Show preview');
    await page.locator('dialog [role=alert]', { hasText: refusal }).waitFor();
    await press('Cancel');
    await closed(page);
};
