// The console lists, saves, sends and compares exactly what its forms say.
const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const { check, values } = require('./checks');

const AGES = [120, 30, 180, 20, 170, 10, 100, 5];

const closed = page => page.locator('dialog[open]').waitFor({ state: 'detached' });

async function stored({ page }, topic, from = 0) {
    const answer = await page.request.get('/api/records', { params: { topic, partition: 0, from, stored: true } });
    return (await answer.json()).records;
}

async function downloaded({ page, press }) {
    await press('Download all…');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download')]);
    await closed(page);
    return readFileSync(await download.path(), 'utf8').trimEnd().split('\n').map(line => JSON.parse(line).value);
}

async function resent(user, target) {
    const { page, press, type } = user;
    await press('Resend all…');
    await type('Target topic', target);
    for (const action of ['Show preview', 'Resend', 'Close']) await press(action);
    await closed(page);
    return (await stored(user, target)).map(record => record.value);
}

async function copied({ page, press }) {
    await page.evaluate(() => navigator.clipboard.writeText(''));
    await press('Copy the list as a command');
    let command = '';
    while (!command) command = await page.evaluate(() => navigator.clipboard.readText());
    return command;
}

// The value's own `timestamp` must not count. The test runs each printed command, and compares the records.
async function times(user, producer) {
    const { page, see, press, type } = user;
    const valueOf = age => `{"age":${age},"timestamp":0}`;
    const messages = AGES.map(age => ({ value: valueOf(age), timestamp: Date.now() - age * 60_000 }));
    await producer.send({ topic: 'aged', messages });
    await page.goto('/#records?name=aged');
    await see(/^8 records$/);
    await page.getByLabel('From', { exact: true }).selectOption('time');
    for (const [since, until, target, ages] of [
        ['-1h', '', 'recent', [30, 20, 10, 5]],
        ['-175m', '-15m', 'between', [120, 30, 20, 170, 100]],
    ]) {
        await type('Since', since);
        await type('Until', until);
        await press('Show');
        await see(new RegExp(`^${ages.length} records$`));
        const expected = ages.map(valueOf);
        assert.deepEqual(await values(page), expected);
        assert.deepEqual(await downloaded(user), expected);
        assert.deepEqual(await resent(user, target), expected);
        console.log(`${await copied(user)} prints ${expected.join(' ')}`);
    }
}

async function unshown(user) {
    const { page, see, press, type } = user;
    const where = async text => {
        await page.goto('/#topics');
        await page.goto('/#records?name=aged');
        await see(/^8 records$/);
        await type('Where', text);
    };
    await where('age=5');
    assert.deepEqual(await downloaded(user), ['{"age":5,"timestamp":0}']);
    await where('age=10');
    assert.deepEqual(await resent(user, 'chosen'), ['{"age":10,"timestamp":0}']);
    await where('age=20');
    assert.match(await copied(user), / --where 'age=20' /);
    await see(/^1 record · 100 % searched$/);

    await press('Produce a record');
    await type(/^Value/, 'new');
    await press('Produce');
    await see('Produced offset 8 of partition 0.');
    await check(user, 'produced');
}

async function edit({ page, press }, offset, change) {
    await page.goto(`/#record?name=edited&partition=0&offset=${offset}`);
    await page.getByRole('heading', { name: `Partition 0, offset ${offset}` }).waitFor();
    await press('Edit and produce');
    for (const [name, [before, after]] of Object.entries(change)) {
        const area = page.locator(`dialog [name=${name}]`);
        await area.fill((await area.inputValue()).replaceAll(before, after));
    }
    await press('Produce');
}

async function editing(user, producer) {
    const { page, see, press } = user;
    const headers = [
        { key: 'old-null', value: null }, { key: 'old-bytes', valueBase64: '/wA=' },
        { key: 'old-lines', value: ' one\r\ntwo\\n' }, { key: 'old-text', value: '(null)' },
        { key: 'old-a=b', value: '' },
    ];
    const { token } = await (await page.request.get('/api/session')).json();
    await page.request.post('/api/records?topic=edited',
        { headers: { 'X-Tansu-Token': token }, data: { value: 'one\r\ntwo\r\n', headers } });
    const quotes = '"'.repeat(60_000);
    const messages = [{ value: 'a\r\nb\nc' }, { value: `${quotes}a` }, { value: '', headers: { h: quotes.repeat(5) } }];
    await producer.send({ topic: 'edited', messages });
    const produced = async offset => {
        await page.getByRole('heading', { name: `Partition 0, offset ${offset}` }).waitFor();
        return (await stored(user, 'edited', offset))[0];
    };

    await edit(user, 0, { value: ['two', 'two\nthree'], headers: ['old-', 'new-'] });
    const copy = await produced(4);
    assert.equal(copy.value, 'one\r\ntwo\r\nthree\r\n');
    assert.deepEqual(copy.headers, headers.map(one => ({ ...one, key: one.key.replace('old', 'new') })));

    await edit(user, 1, { value: ['b', 'b\n'] });
    await page.locator('dialog [role=alert]', { hasText: 'several kinds of line breaks' }).waitFor();
    await press('Cancel');
    await edit(user, 1, { value: ['b', 'B'] });
    assert.equal((await produced(5)).value, 'a\r\nB\nc');

    await edit(user, 2, { value: ['a', 'b'] });
    assert.equal((await produced(6)).value, `${quotes}b`);
    await page.goto('/#record?name=edited&partition=0&offset=3');
    await see('Partition 0, offset 3');
    await press('Edit and produce');
    await see('The console edits records of up to 64 KiB');
}

async function schemas(user) {
    const { page, see, press } = user;
    const { token } = await (await page.request.get('/api/session')).json();
    const fieldOf = (_, n) => ({ name: `f${n}`, type: ['null', 'int'], default: null });
    for (const length of [1, 2, 800]) {
        const schema = JSON.stringify({ type: 'record', name: 'R', fields: Array.from({ length }, fieldOf) });
        await page.request.post('/api/subject?subject=wide', { headers: { 'X-Tansu-Token': token }, data: { schema } });
    }
    await page.goto('/#subject?name=wide&version=2');
    await see('Compared with version 1:');
    const [shown, older] = [page.getByLabel('Version', { exact: true }), page.getByLabel('Compared with')];
    for (const [version, expected] of [['1', ''], ['3', '2'], ['2', '1']]) {
        await shown.selectOption(version);
        await page.getByRole('heading', { name: `Version ${version}` }).waitFor();
        assert.equal(await older.inputValue(), expected);
    }

    await press('New version');
    const area = page.getByLabel(/^Schema/);
    assert.ok((await area.inputValue()).length > 64 * 1024);
    // Chromium needs minutes to insert thousands of lines as typed text.
    await area.evaluate(one => (one.value = one.value.replace('"f799"', '"g799"')));
    await press('Register');
    await page.getByRole('heading', { name: 'Version 4' }).waitFor();
}

// Twenty producers each write more than the only reader reads.
async function clients(user) {
    const { page, see } = user;
    const producers = Array.from({ length: 20 }, (_, n) => user.kafka(`writer-${n}`).producer());
    await Promise.all(producers.map(producer => producer.connect()));
    const consumer = user.kafka('reader').consumer({ groupId: 'reader', maxWaitTimeInMs: 1000 });
    await consumer.subscribe({ topic: 'quiet', fromBeginning: true });
    await consumer.run({ eachMessage: async () => {} });
    const send = (producer, topic, length) => producer.send({ topic, messages: [{ value: 'x'.repeat(length) }] });
    const sending = setInterval(() => Promise.allSettled(
        [send(producers[0], 'quiet', 20_000), ...producers.map(producer => send(producer, 'busy', 100_000))]), 1000);
    await page.goto('/#top');
    await see('Each table has only the 20 highest by In plus Out.');
    const table = page.locator('.card', { hasText: 'By client' });
    await table.getByRole('row', { name: /^reader/ }).waitFor({ state: 'detached' });
    await table.getByRole('button', { name: 'Out', exact: true }).press('Enter');
    await see('Each table has only the 20 highest by Out.');
    await table.locator('tbody tr').first().filter({ hasText: /^reader/ }).waitFor();
    clearInterval(sending);
}

exports.selection = async user => {
    const shop = user.kafka('shop');
    const topics = ['aged', 'recent', 'between', 'chosen', 'edited', 'quiet', 'busy'];
    await shop.admin().createTopics({ topics: topics.map(topic => ({ topic, numPartitions: 1 })) });
    const producer = shop.producer();
    await producer.connect();
    for (const job of [times, unshown, editing, schemas, clients]) await job(user, producer);
};
