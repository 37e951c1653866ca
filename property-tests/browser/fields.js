// Filters by fields, shows them as columns, downloads CSV and edits records. SCREENSHOTS names a folder for pictures.
const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const { check, STRANGE } = require('./checks');

const FORMULA = '=HYPERLINK("http://x","<b>y</b>")';
const cells = page =>
    page.locator('.record .cells > span').evaluateAll(all => all.map(one => one.lastChild.textContent));
const closed = page => page.locator('dialog[open]').waitFor({ state: 'detached' });

async function stored({ page }, topic, partition = 0) {
    const answer = await page.request.get('/api/records', { params: { topic, partition, from: 0, stored: true } });
    return (await answer.json()).records;
}

async function copied({ page, press }, button) {
    await page.evaluate(() => navigator.clipboard.writeText(''));
    await press(button);
    let text = '';
    while (!text) text = await page.evaluate(() => navigator.clipboard.readText());
    return text;
}

async function openFirst({ page, see }) {
    await page.locator('.record > summary').first().press('Enter');
    await see('Link to this record');
}

async function filtering(user, producer) {
    const { page, see, open, press, type } = user;
    const order = n => `{"id":900719925474099${n},"status":"${n % 3 ? 'PAID' : 'FAILED'}","item":{"count":${2 * n}},`
        + `"note":${JSON.stringify(n === 6 ? FORMULA : STRANGE)},${JSON.stringify(STRANGE)}:["a",${n}]}`;
    const messages = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
        .map(n => ({ key: `order-${n}`, value: order(n), headers: { source: n ? 'web' : 'app' } }));
    await producer.send({ topic: 'shop', messages });
    await page.goto('/#records?name=shop');
    await see(/^10 records$/);
    await openFirst(user);
    assert.equal(await page.getByRole('button', { name: 'Delete this key' }).count(), 0);
    const status = page.getByText('"FAILED"', { exact: true });
    await status.dblclick();
    assert.equal(await page.evaluate(() => getSelection().toString()), 'FAILED');
    await page.evaluate(() => new Promise(resolve => setTimeout(resolve, 400)));
    assert.equal(await page.locator('dialog[open]').count(), 0);
    await page.evaluate(() => getSelection().removeAllRanges());
    await status.click();
    await page.locator('dialog[open]').waitFor();
    await check(user, 'field');
    await press('Filter');
    await see('4 records · 100 % searched');
    for (const field of ['source', 'id: 9007199254740999', `note: ${JSON.stringify(STRANGE)}`, '9']) {
        await openFirst(user);
        await press(field);
        await press(field === 'source' ? 'Filter' : 'Add as a column');
        await see('3 records');
    }
    await openFirst(user);
    await press('count: 18');
    await type('Condition', 'item.count < 13');
    await press('Filter');
    await see('2 records');
    await page.reload();
    await see('2 records');
    assert.deepEqual(await cells(page), ['9007199254740996', FORMULA, '6', '9007199254740993', STRANGE, '3']);
    await openFirst(user);
    await check(user, 'columns');
    const flags = ` --where 'status="FAILED" and header.source="web" and item.count < 13' --fields 'id,note,"<img `;
    for (const button of ['Copy the list as a command', 'Copy as a command']) {
        assert.ok((await copied(user, button)).includes(flags));
    }

    await press('Download all…');
    await check(user, 'csv');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download')]);
    const quoted = text => `"${text.replaceAll('"', '""')}"`;
    assert.equal(download.suggestedFilename(), 'shop.csv');
    assert.deepEqual(readFileSync(await download.path(), 'utf8').split('\n'), [
        `\ufeffid,note,${quoted(`${JSON.stringify(STRANGE)}[1]`)}`, `9007199254740993,${quoted(STRANGE)},3`,
        `9007199254740996,${quoted(`'${FORMULA}`)},6`, '',
    ]);

    await open('Link to this record');
    await see('Partition 0, offset 6');
    await check(user, 'record');
    await open('Records from here');
    await see('1 record · 100 % searched');
    assert.equal((await cells(page)).length, 3);
    await press('Resend all…');
    await type('Target topic', 'shop');
    await press('Show preview');
    await user.row('shop 1');
    await press('Cancel');

    for (const [where, text] of [
        ['status: "PAID"', '2 records'], ['item.cuont>2', 'Did you mean item.count?'], ['status', 'expected a field'],
        ['status=PAID,FAILED', 'Lists and wildcards are not supported'], ['status=PAID and timestamp>-1h', '2 records'],
        ['img=1', 'They have id, status, item, item.count, note, "<img src=x'],
    ]) {
        await type('Where', where);
        await press('Show');
        await see(text);
    }
    await check(user, 'unknown-field');
}

async function editing(user, producer) {
    const { page, see, press, type } = user;
    const headers = { by: ' <b>a=b</b> ', trace: Buffer.from([0xff, 0]), stack: 'one\r\ntwo' };
    const value = `{"id":9007199254740993,"note":${JSON.stringify(FORMULA)}}`;
    await producer.send({ topic: 'people', messages: [{ key: Buffer.from([0xff, 1]), value, headers, partition: 2 }] });
    await page.goto('/#records?name=people&valueAs=hex');
    await openFirst(user);
    await see('Delete this key');
    await press('Edit and produce');
    await page.getByLabel('Schema of the key').waitFor();
    assert.equal(await page.locator('dialog [name=value]').inputValue(), value);
    await check(user, 'edit');
    await type(/^Value/, STRANGE);
    await page.getByLabel('Headers, one').evaluate(area => (area.value += '\nfixed=yes'));
    await press('Produce');
    await closed(page);
    const [before, after] = await stored(user, 'people', 2);
    assert.deepEqual([after.keyBase64, after.value, after.headers],
        [before.keyBase64, STRANGE, [...before.headers, { key: 'fixed', value: 'yes' }]]);
    await editingKey(user);
}

async function editingKey({ page, press, type }) {
    const partition = page.locator('dialog [name=partition]');
    await page.goto('/#record?name=people&partition=2&offset=0');
    await press('Edit and produce');
    await page.getByLabel('Schema of the key').waitFor();
    for (const [key, expected] of [['YQ==', ''], ['/wE=', '2']]) {
        await type(/^Key/, key);
        assert.equal(await partition.inputValue(), expected);
    }
    await partition.fill('1');
    await type(/^Key/, 'YQ==');
    assert.equal(await partition.inputValue(), '1');
    await press('Cancel');
    await closed(page);
}

// The test has registered two versions of `orders-value`. The record has the first.
async function withSchema(user, producer) {
    const { page, see, press, type } = user;
    await producer.send({ topic: 'orders', messages: [{ value: Buffer.from('\0\0\0\0\x01\x08Bonn') }] });
    await page.goto('/#records?name=orders&where=city%3DBonn');
    await openFirst(user);
    await press('Edit and produce');
    await page.getByLabel('Schema of the value').waitFor();
    await check(user, 'edit-schema');
    await type(/^Value/, '{"city":"Ulm"}');
    await press('Produce');
    await closed(page);
    await see('1 record · 100 % searched');
    const { key, value } = (await stored(user, 'orders'))[1];
    assert.deepEqual([key, value], [null, '\0\0\0\0\x01\x06Ulm']);
}

// A member that has made no progress since the broker first saw it may yet prove to be stalled.
async function overview(user) {
    const { page, see } = user;
    const consumer = user.kafka('billing').consumer({ groupId: 'billing', maxWaitTimeInMs: 200 });
    const commit = offset => consumer.commitOffsets([{ topic: 'shop', partition: 0, offset }]);
    await consumer.subscribe({ topic: 'shop', fromBeginning: true });
    await consumer.run({ autoCommit: false, eachMessage: async () => {} });
    await commit('1');
    await page.goto('/#overview');
    await see('Still checking whether groups are stalled or delayed');
    await check(user, 'checking');
    await commit('10');
    await page.reload();
    await see('No problems on 1 broker');
}

exports.fields = async user => {
    const shop = user.kafka('shop');
    const configEntries = [{ name: 'cleanup.policy', value: 'compact' }];
    await shop.admin().createTopics({ topics: [{ topic: 'people', numPartitions: 3, configEntries }] });
    const producer = shop.producer();
    await producer.connect();
    for (const job of [filtering, editing, withSchema, overview]) await job(user, producer);
};
