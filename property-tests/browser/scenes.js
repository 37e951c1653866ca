// Uses the console as people do, by keyboard. EndToEnd/Console/ConsolePages.fs starts the broker of each scene.
const assert = require('node:assert/strict');
const { editsAccess, endsWithPassword, staysLoggedIn, warnsOfFirstAcl } = require('./access');
const { fitsAndIsText, numbers, START_MS, STRANGE, values } = require('./checks');

async function browsing({ page, see, open, press, type }, producer) {
    await open('Topics');
    await press('New topic');
    await type('Name', 'numbers');
    await type('Partitions', '2');
    await press('Create');
    await see(/^0 records$/);
    const messages = numbers(0, 3000, 1).map((value, index) => ({ value, partition: index % 2, timestamp: START_MS + index * 1000 }));
    await producer.send({ topic: 'numbers', messages, compression: 1 });
    async function show(from, fields, status) {
        await page.getByLabel('From').selectOption(from === 'newest' ? '' : from);
        for (const [label, text] of Object.entries(fields)) await type(label, text);
        await press('Show');
        await see(status);
        return values(page);
    }
    assert.deepEqual(await show('newest', {}, '50 records'), numbers(2999, 50, -1));
    for (const count of [100, 150]) {
        await press('More');
        await see(`${count} records`);
    }
    assert.deepEqual(await values(page), numbers(2999, 150, -1));
    assert.deepEqual(await show('oldest', {}, '50 records'), numbers(0, 50, 1));
    assert.deepEqual(await show('offset', { 'First offset': '10', 'Last offset': '11' }, '4 records'), numbers(20, 4, 1));
    const at = seconds => new Date(START_MS + seconds * 1000).toISOString().slice(0, 19);
    assert.deepEqual(await show('time', { Since: at(61), Until: at(64) }, '3 records'), numbers(61, 3, 1));
    assert.deepEqual((await show('newest', { 'Search in': 'r 77' }, '100 % searched')).sort(), ['number 77', ...numbers(770, 10, 1)]);

    await press('Follow');
    await see('Following');
    await press('Produce a record');
    await type('Value', 'letter 77');
    await press('Produce');
    await page.locator('dialog[open]').waitFor({ state: 'detached' });
    await page.locator('.record', { hasText: 'letter 77' }).waitFor();
}

async function changing({ see, row, open, press, type }) {
    await open('Partitions');
    await press('Add partitions');
    await type('Total partitions', '3');
    await press('Add');
    await row(/^2 0 0/);
    await open('Settings');
    await press('Change retention.ms');
    await type('Value', 'soon');
    await press('Save');
    await see('Enter a duration such as');
    await type('Value', '2h');
    await press('Save');
    await see('Keeps records for 2 h.');
    await row('retention.ms 2 h (7200000) this topic');
    await press('Delete topic');
    await see('This deletes 3,001 records.');
    await press('Delete');
    await see('The name does not match');
    await type("Type the topic's name", 'numbers');
    await press('Delete');
    await see('No topics.');
}

async function strangeRecords({ page, see, press }, producer, topic) {
    const strange = ['['.repeat(5000) + ']'.repeat(5000), `${'箪'.repeat(9000)}end`, null, Buffer.from([255, 0]), 'a\0\u202eb', STRANGE, '{"id":9007199254740993,"__proto__":["<img>"]}'];
    await producer.send({ topic, messages: strange.map(value => ({ key: STRANGE, value, headers: { [STRANGE]: STRANGE } })) });
    await page.goto(`/#records?name=${topic}`);
    await see('7 records');
    assert.deepEqual((await values(page)).slice(1, 5), [STRANGE, 'a\\u0000\\u202eb', 'bytes ff 00', 'null']);
    const [first, ...others] = await page.locator('.record > summary').all();
    await first.press('Enter');
    await see('id: 9007199254740993');
    await press('Copy as a command');
    // The page writes to the clipboard some time after the key.
    for (let tries = 0; tries < 300 && !await page.evaluate(() => navigator.clipboard.readText()); tries++) {
      await page.waitForTimeout(100);
    }
    assert.match(await page.evaluate(() => navigator.clipboard.readText()), /^tansu cat consume \S+ --partition 0 --from 6 --count 1 /);
    const [name, dashed] = await page.evaluate(async () => [
        (await import('/console/elements.js')).link('group', 'a\x1b\x9b\u2028\u202e\u061cb').textContent,
        (await import('/console/format.js')).readCommand({ protocol: 'tcp', address: "it's:1" }, '--follow', 0, 0),
    ]);
    assert.equal(name, 'a\\u001b\\u009b\\u2028\\u202e\\u061cb');
    assert.match(dashed, /^tansu cat consume --topic --follow --partition 0 .* --bootstrap-server 'it'\\''s:1'$/);
    for (const line of others) await line.press('Enter');
    for (const count of ['7,503', '8,500']) await press(`Show ${count} more characters`);
    await see('箪end');
    await see('[[]]');
    await fitsAndIsText(page);
}

async function strangeClients({ page, kafka, row, see, open, press }, topic) {
    const consumer = kafka(STRANGE).consumer({ groupId: STRANGE, maxWaitTimeInMs: 100 });
    await consumer.subscribe({ topic });
    await consumer.run({ autoCommit: false, eachMessage: async () => {} });
    await consumer.commitOffsets([{ topic, partition: 0, offset: '5' }]);
    await open('Groups');
    await row(/Stable classic, consumer 2 (–|[\d.]+ \w+)$/);
    await open(STRANGE);
    await row(STRANGE);
    await fitsAndIsText(page);
    await press('Reset offsets');
    await press('Show preview');
    await see('The group is running, with 1 member.');
    await consumer.disconnect();
    await row(/ 0 5 0$/);
    const planned = await page.request.get('/api/group', { params: { group: STRANGE } });
    assert.equal((await planned.json()).groups[0].totalLag, 2);
    await press('Reset');
    await row(/ 0 7 0 7 /);

    const producer = kafka(STRANGE).producer({ transactionalId: STRANGE });
    await producer.connect();
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: [{ value: 'never committed' }] });
    await open('Transactions');
    await row(`${STRANGE} Ongoing`);
    await fitsAndIsText(page);
    await open('Topics');
    await open(topic);
    await see('7 records');
    await transaction.abort();
    await press('Show');
    await see('7 records');
}

exports.tour = async user => {
    const producer = user.kafka('tour').producer();
    await producer.connect();
    await user.see(/Accepting writes; storage latency is [\d.]+ m?s/);
    await user.row('this broker');
    await user.see('No backup recorded.');
    await browsing(user, producer);
    await changing(user);
    await user.page.setViewportSize({ width: 375, height: 700 });
    const topic = '__proto__.'.padEnd(249, 'W');
    await strangeRecords(user, producer, topic);
    await strangeClients(user, topic);
    await user.open('Tables');
    await user.see(/No tables|or there is none/);
    await user.open('Audit');
    await user.row(`create topic ${topic}`);
    await fitsAndIsText(user.page);
    await user.page.setViewportSize({ width: 900, height: 700 });
    // A refresh can replace the element while it is measured.
    let box;
    while (!box) box = await user.page.getByText(/^User:(ANONYMOUS|root)/).last().boundingBox();
    assert.ok(box.height < 30, 'a user name stays on one line beside a long topic name');
};

exports.login = async user => {
    const { page, see, row, open, press, type } = user;
    await type('User', 'root');
    await type('Password', 'mistyped');
    await press('Log in');
    await see('Invalid username or password');
    await type('Password', 'sécret');
    await press('Log in');
    await see(/Accepting writes/);
    await open('Access');
    await row('anna SCRAM');
    await row('User:anna may Read Topic shown');
    await open('Warnings');
    await row("wrong password for user 'root'");
    await staysLoggedIn(user, 'sécret');
    await editsAccess(user);
    await press('Log out root');
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    assert.deepEqual(await page.context().cookies(), []);
    await endsWithPassword(user);
};

exports.token = async user => {
    const { page, see, open, press, type } = user;
    const token = 'a-token-for-the-console';
    const addresses = [];
    page.on('request', request => addresses.push(request.url(), request.headers().referer));
    await type('Token', 'mistyped €');
    await press('Log in');
    await see('Invalid token');
    await type('Token', ` ${token} `);
    await press('Log in');
    await see(/Accepting writes/);
    await open('Warnings');
    await see('invalid token');
    await staysLoggedIn(user, token);
    assert.ok(!JSON.stringify(addresses).includes(token));
    await warnsOfFirstAcl(user);
    await press('Log out');
    await see('WEB_CONSOLE_TOKEN');
};

exports.schemas = async ({ page, see, row, open, press, type }) => {
    await open('Schemas');
    await row('orders-value 2 2 2');
    await type('Filter', 'none');
    await see('No matching subjects.');
    await type('Filter', 'ORDERS');
    await open('orders-value');
    await see('Compared with version 1: 5 lines added, 0 removed.');
    assert.match((await page.locator('ins').allTextContents()).join(), /^\+ +"name": "count",$/m);
    await page.getByLabel('Version', { exact: true }).selectOption('1');
    await page.getByLabel('Compared with').selectOption('2');
    await see('Compared with version 2: 0 lines added, 5 removed.');
    await page.reload();
    await see('Compared with version 2: 0 lines added, 5 removed.');
    await page.setViewportSize({ width: 360, height: 700 });
    await fitsAndIsText(page);

    await open('Topics');
    await press('New topic');
    await type('Name', 'orders');
    await press('Create');
    await see(/^0 records$/);
    await press('Produce a record');
    await page.getByLabel('Schema of the value').waitFor();
    await type(/^Value/, '{"city":7}');
    await press('Produce');
    await page.locator('dialog [role=alert]', { hasText: /city/i }).waitFor();
    await type(/^Value/, JSON.stringify({ city: STRANGE, count: 4711 }));
    await press('Produce');
    await page.locator('dialog[open]').waitFor({ state: 'detached' });
    await type('Search in', '4711');
    await press('Show');
    await see('1 record · 100 % searched');
    // The line begins 24 characters before the hit.
    const decoded = JSON.stringify({ city: STRANGE, count: 4711 });
    assert.deepEqual(await values(page), [`…${decoded.slice(decoded.indexOf('4711') - 24)}`]);
    await page.locator('.record > summary').press('Enter');
    await see('Value, decoded by schema 2');
    await open('Link to this record');
    await page.getByLabel('Value as').selectOption('hex');
    await see(/^0000000002/);
    await page.getByLabel('Value as').selectOption('schema');
    await see('count: 4711');
    await fitsAndIsText(page);
};

exports.subjects = async ({ page, see, row, open, press, type }) => {
    const refused = hasText => page.locator('dialog [role=alert]', { hasText }).waitFor();
    async function register(schema) {
        await type(/^Schema/, schema);
        await press('Register');
    }
    async function set(label, value) {
        await press('Settings');
        await page.getByLabel(label, { exact: true }).selectOption(value);
        if (value === 'IMPORT') await page.getByLabel('Import even if').check();
        await press('Save');
        await page.locator('.badge', { hasText: value }).waitFor();
    }
    await open('Schemas');
    await press('New subject');
    await type(/^Subject/, 'shop/id');
    await register('{');
    await refused(/Invalid schema/);
    await register('{"type":"fixed","name":"Id","size":4}');
    await see('id 1');
    await press('New version');
    assert.equal(JSON.parse(await page.getByLabel(/^Schema/).inputValue()).size, 4);
    await register('"int"');
    await refused(/incompatible/);
    await press('Cancel');
    await set('Compatibility level', 'NONE');
    await press('New version');
    await type('References', 'Id');
    await register('["null","Id"]');
    await refused(/name=subject:version/);
    await type('References', 'Id = shop/id:1\n');
    await press('Register');
    await see('Compared with version 1');
    await row('Id shop/id 1');
    await set('Mode', 'IMPORT');
    await set('Mode', 'READONLY');
    await page.setViewportSize({ width: 360, height: 700 });
    await press('New version');
    await register('"long"');
    await refused(/read-only/);
    await fitsAndIsText(page);
};

// The test kills the broker in the south at the first line.
exports.brokers = async ({ page, kafka, see, row }) => {
    const producer = kafka('shop,az=south').producer();
    await producer.connect();
    const selling = setInterval(() => producer.send({ topic: 't', messages: [{ value: 'x'.repeat(20_000) }] }), 500);
    await row(/^2 \S+ south .*[\d.]+ KiB 0 B [\d.]+$/);
    clearInterval(selling);
    await row(/^1 \S+ this broker north .*0 B 0 B [\d.]+$/);
    for (const role of ['writes the metadata log', 'writes shard 0', 'merges shard 0']) await see(role);
    await page.setViewportSize({ width: 390, height: 760 });
    await fitsAndIsText(page);
    await producer.disconnect();
    console.log('seen');
    await page.getByRole('row', { name: 'south' }).waitFor({ state: 'detached' });
};

// The test takes the store away at the first line, and gives it back at the second.
exports.outage = async ({ page, see, row, open }) => {
    await see(/Accepting writes/);
    console.log('well');
    await see(/No writes since \d\d:\d\d:\d\dZ: the store is unavailable/);
    await open('Warnings');
    await row('cannot');
    assert.doesNotMatch(await page.locator('main').innerText(), /terminating connection|accepting connections/, "the store's own words");
    console.log('unwell');
    await open('Overview');
    await see(/Accepting writes/);
};
