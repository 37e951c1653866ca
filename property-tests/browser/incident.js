// Follows the runbook for a consumer that is stuck on a bad record. SCREENSHOTS names a folder for pictures.
const assert = require('node:assert/strict');
const { setTimeout: sleep } = require('node:timers/promises');
const { fitsAndIsText, START_MS, values } = require('./checks');

const BAD = '{"name":"M\\u00fcller","amount":"12,50"}';
const TRACE = 'java.lang.NumberFormatException: <img src=x>\r\n'
    + '\tat shop.Billing.read(Billing.java:42)\r\n\tat shop.Main.run';

const bigEndian = (number, length) => Buffer.from(number.toString(16).padStart(2 * length, '0'), 'hex');

async function check({ page }, name) {
    for (const width of [360, 1100]) {
        await page.setViewportSize({ width, height: 800 });
        await fitsAndIsText(page);
        if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png` });
    }
}

// Starts a consumer that commits each record. Until it is fixed, the bad one blocks its partition.
async function billing({ kafka }) {
    const consumer = kafka('billing-app').consumer({ groupId: 'billing', maxWaitTimeInMs: 200 });
    const processed = [];
    let isFixed = false;
    await consumer.subscribe({ topic: 'orders', fromBeginning: true });
    await consumer.run({
        autoCommit: false,
        async eachMessage({ topic, partition, message, pause }) {
            if (!isFixed && `${message.value}` === BAD) return pause();
            await consumer.commitOffsets([{ topic, partition, offset: `${+message.offset + 1}` }]);
            processed.push({ partition, ...message });
        },
    });
    consumer.on(consumer.events.GROUP_JOIN, () => consumer.resume([{ topic: 'orders' }]));
    async function next() {
        while (processed.length === 0) await sleep(50);
        return processed.shift();
    }
    return { consumer, next, fix: () => (isFixed = true) };
}

async function times(user, producer) {
    const { page, see, press, type } = user;
    const messages = Array.from({ length: 300 },
        (_, n) => ({ partition: n % 2, value: `${n}`, timestamp: START_MS + n * 1000 }));
    messages.push({ partition: 1, value: 'late', timestamp: START_MS - 864e5 });
    await producer.send({ topic: 'clicks', messages });
    await page.goto('/#records?name=clicks');
    await see('50 records');
    assert.deepEqual(await values(page), ['late', ...Array.from({ length: 49 }, (_, n) => `${299 - n}`)]);
    const shown = await page.locator('.record > summary time').nth(1).getAttribute('title');
    assert.match(shown, /^\S+\+0[12]:00$/);
    assert.equal(Date.parse(shown), START_MS + 299_000);
    await page.getByLabel('From', { exact: true }).selectOption('time');
    for (const [text, expected] of [
        [shown.slice(0, 19), `Add a time zone: ${shown}`],
        [shown, /^1 record/],
        [new Date(START_MS + 298_000).toISOString(), /^2 records/],
        [`${START_MS / 1000 + 297}`, /^3 records/],
    ]) {
        await type('Since', text);
        await press('Show');
        await see(expected);
    }
    assert.deepEqual(await values(page), ['297', '298', '299']);
    await check(user, 'times');
}

async function decimals({ page, see }) {
    const headers = { 'X-Tansu-Token': (await (await page.request.get('/api/session')).json()).token };
    const schema = JSON.stringify({ type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 });
    await page.request.post('/api/subject?subject=amount', { headers, data: { schema } });
    await page.request.post('/api/records?topic=clicks&valueSubject=amount', { headers, data: { value: '99.95' } });
    await page.goto('/#records?name=clicks&search=99.95');
    await see('"99.95"');
}

// Stops a resend during its first request, and continues it. A record that arrives after the preview is left out.
async function interruption(user, producer) {
    const { page, see, row, press, type } = user;
    const send = length => producer.send({ topic: 'bulk', messages: Array(length).fill({ partition: 0, value: 'x' }) });
    await send(2500);
    await page.goto('/#records?name=bulk');
    await see('50 records');
    await press('Resend all…');
    await press('Show preview');
    await see(/specify the target topic$/);
    await type('Target topic', 'bulk');
    await press('Show preview');
    await row('bulk 2,500');
    await send(1);
    await page.route('**/api/resend?*', async route => {
        await press('Cancel');
        await page.locator('dialog').waitFor({ state: 'detached' });
        await route.continue();
    }, { times: 1 });
    await press('Resend');
    await see('1,000 of 2,500 records resent');
    await row('0 1000 2499');
    await check(user, 'interrupted');
    await press('Continue');
    await see(/^2,500 of 2,500 records resent.$/);
    await press('Close');
}

async function deletions(user) {
    const { page, see, open, press, type } = user;
    await press('Produce a record');
    await type('Key', 'anna');
    await page.getByLabel('Tombstone').check();
    await page.locator('dialog').getByLabel('Partition', { exact: true }).fill('0');
    await check(user, 'tombstone');
    await press('Produce');
    await press('Send');
    await page.locator('.record', { hasText: /annanull$/ }).waitFor();
    await open('Settings');
    await press('Empty topic');
    await see('This deletes 5,002 records');
    await type("Type the topic's name", 'bulk');
    await check(user, 'empty');
    await press('Empty');
    await see(/^0 records/);
}

async function skip(user) {
    const { page, see, row, open, press } = user;
    await open('Overview');
    await page.getByText('1 group is stalled or delayed.').waitFor({ timeout: 120_000 });
    await row(/^billing stalled in 1 partition [\d.]+ min$/);
    await check(user, 'overview');
    await open('Groups');
    await row(/^billing Stable stalled .* min$/);
    await check(user, 'groups');
    await open('billing');
    await see('Partition 1 of orders is stalled at offset 1');
    await check(user, 'group');
    await open('Show the record');
    await see('Partition 1, offset 2');
    await see('"Müller"');
    await page.goBack();
    await page.locator('.banner').getByRole('button').press('Enter');
    await press('Show preview');
    await see('The group is running, with 1 member.');
    await row('orders 1 1 3');
    await check(user, 'members');
    assert.equal(await page.locator('dialog tbody tr').count(), 1);
    await press('Skip');
    await page.locator('dialog[open]').waitFor({ state: 'detached' });
    await page.locator('.banner').waitFor({ state: 'detached' });
}

async function deadLetters(user, producer, fixed) {
    const { page, see, row, press } = user;
    const headers = {
        'kafka_dlt-original-topic': Buffer.from('orders'),
        'kafka_dlt-original-partition': bigEndian(1, 4),
        'kafka_dlt-original-offset': bigEndian(2, 8),
        'kafka_dlt-original-timestamp': bigEndian(START_MS, 8),
        'kafka_dlt-exception-stacktrace': Buffer.from(TRACE),
    };
    const key = Buffer.from([0xff, 0]);
    await producer.send(
        { topic: 'orders-dlt', messages: ['other', BAD].map(value => ({ key, value, headers, timestamp: START_MS })) });
    await page.goto('/#records?name=orders-dlt&search=müller');
    await see('1 record · 100 % searched');
    await page.locator('.record > summary').press('Enter');
    await row(/original-offset 2$/);
    assert.equal(await page.locator('td pre').last().innerText(), TRACE.replaceAll('\r', ''));
    await page.locator('td pre').last().scrollIntoViewIfNeeded();
    await check(user, 'letter');
    for (const action of ['Resend…', 'Resend all…']) {
        const begunMs = Date.now();
        await press(action);
        await press('Show preview');
        await row('orders 1');
        await check(user, 'preview');
        await press('Resend');
        await press('Close');
        const again = await fixed.next();
        assert.deepEqual([again.partition, again.key, `${again.value}`, again.headers], [1, key, BAD, headers]);
        assert.ok(again.timestamp >= begunMs);
    }
}

async function rewindAndDelete(user) {
    const { page, see, row, open, press, type } = user;
    await page.goto('/#group?name=billing');
    await press('Reset offsets');
    await page.getByLabel('Move to').selectOption('time');
    for (const [label, text] of [['Topic', 'orders'], ['Partition', '1'], [/^Time/, '-10m']]) await type(label, text);
    await check(user, 'reset');
    await press('Show preview');
    await row(/^orders 1 6 [14]$/);
    await press('Cancel');
    await press('Delete group');
    await press('Delete');
    await see('No groups.');
    await open('Audit');
    for (const text of ['orders:1 from 1 to 3', 'resend records', 'tombstone', 'delete records', 'delete group']) {
        await row(text);
    }
    await check(user, 'audit');
}

exports.incident = async user => {
    const shop = user.kafka('shop');
    const [producer, transactional] = [shop.producer(), shop.producer({ transactionalId: 'shop' })];
    await shop.admin().createTopics(
        { topics: ['orders', 'orders-dlt', 'clicks', 'bulk'].map(topic => ({ topic, numPartitions: 2 })) });
    await Promise.all([producer.connect(), transactional.connect()]);
    const orders = (partition, ...texts) =>
        ({ topic: 'orders', messages: texts.map(value => ({ partition, value, timestamp: START_MS })) });
    // A transaction marker lies between the committed offset and the bad record.
    const transaction = await transactional.transaction();
    await transaction.send(orders(1, 'first'));
    await transaction.commit();
    const stuck = await billing(user);
    await stuck.next();
    await producer.send(orders(1, BAD, 'last'));
    await producer.send(orders(0, 'unaffected'));
    await stuck.next();

    await user.page.goto('/#group?name=billing');
    await user.see(/of which the oldest has waited/);
    assert.equal(await user.page.getByText('Skip…').count(), 0);

    // A partition counts as stalled after 90 s, which leaves time for other jobs.
    for (const job of [times, decimals, interruption, deletions]) await job(user, producer);
    await skip(user);
    assert.equal(`${(await stuck.next()).value}`, 'last');
    stuck.fix();
    await deadLetters(user, producer, stuck);
    await stuck.consumer.disconnect();
    await rewindAndDelete(user);
};
exports.incident.zone = 'Europe/Berlin';
