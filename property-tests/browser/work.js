// Does a day's work in the console. The parts share one browser and one broker, since both take long to start.
const assert = require('node:assert/strict');
const { readFile } = require('node:fs/promises');
const { fitsAndIsText, numbers, START_MS, STRANGE, values } = require('./checks');
const large = require('./large');

const closed = page => page.locator('dialog[open]').waitFor({ state: 'detached' });

async function heldBack({ page, kafka, see, row, open, press }, producer) {
    await producer.send({ topic: 'held', messages: [{ value: 'before' }] });
    const slow = kafka('slow').producer({ transactionalId: STRANGE, transactionTimeout: 600_000 });
    await slow.connect();
    const transaction = await slow.transaction();
    await transaction.send({ topic: 'held', messages: [{ value: 'inside' }] });
    await producer.send({ topic: 'held', messages: [{ value: 'behind' }, { value: 'last' }] });
    const banner = `The open transaction of ${STRANGE} blocks 3 records`;
    await page.goto('/#records?name=held');
    await see(banner);
    await see(/^1 record$/);
    await open(STRANGE);
    await row(`${STRANGE} Ongoing held: 0`);
    await page.goto('/#partitions?name=held');
    await see(banner);
    await row(/^0 0 4 3/);
    await open('Records');
    await see(/^1 record$/);
    await press('Follow');
    await see('Following');
    await see(banner);
    await transaction.commit();
    await page.locator('.record').nth(2).waitFor();
    assert.deepEqual((await values(page)).sort(), ['behind', 'inside', 'last']);
    assert.equal(await page.getByText(/blocks \d/).count(), 0);
}

async function settings({ page, see, row, open, press, type }, producer) {
    const stored = async name => (await (await page.request.get('/api/configs?topic=aging')).json())
        .configs.find(config => config.name === name).value;
    async function set(name, value) {
        await closed(page);
        await press(`Change ${name}`);
        await page.locator('dialog[open]').waitFor();
        if (name === 'cleanup.policy') await page.getByLabel('Value', { exact: true }).selectOption(value);
        else await type('Value', value);
        await press('Save');
    }
    async function cancel(warning) {
        await see(warning);
        await page.locator('dialog[open]', { hasText: 'Value' }).waitFor({ state: 'detached' });
        // The focus is on Cancel.
        await page.keyboard.press('Enter');
        await closed(page);
    }
    await open('Topics');
    await press('New topic');
    await type('Name', 'aging');
    await type('Settings', 'retention.ms=30');
    await press('Create');
    await see('30 has no unit, so retention.ms becomes 30 ms');
    await page.keyboard.press('Enter');
    await page.getByText('has no unit').waitFor({ state: 'detached' });
    await type('Settings', 'retention.ms=2w');
    await press('Create');
    await see(/^0 records$/);
    for (const days of [10, 6, 5, 1, 0.5]) {
        const record = { key: 'k', value: 'v', timestamp: START_MS - days * 86_400_000 };
        await producer.send({ topic: 'aging', messages: [record, record] });
    }
    await open('Settings');
    await row('retention.ms 14 d (1209600000) this topic');
    const names = await page.locator('tbody td:first-child').allTextContents();
    assert.deepEqual(names.slice(0, 3), ['retention.ms', 'retention.bytes', 'cleanup.policy']);
    await set('retention.ms', '30');
    await see('30 has no unit');
    await cancel("This deletes 10 of the topic's 10 records.");
    await set('retention.ms', '');
    await cancel("This deletes 2 of the topic's 10 records.");
    await set('retention.bytes', '0');
    await cancel("This deletes 10 of the topic's 10 records.");
    await set('cleanup.policy', 'compact');
    await cancel("Of the topic's 10 records, this deletes each one whose key has a newer record.");
    assert.deepEqual(await Promise.all(['retention.ms', 'retention.bytes', 'cleanup.policy'].map(stored)),
        ['1209600000', '-1', 'delete']);
    await set('retention.bytes', '1.5GiB');
    await row('retention.bytes 1.5 GiB (1610612736)');
    await set('retention.ms', '3d');
    await see("This deletes 6 of the topic's 10 records.");
    await press('Save and delete');
    await see('Keeps records for 3 d, up to 1.5 GiB');
    assert.equal(await stored('retention.ms'), '259200000');
    await closed(page);
    await type('Filter', 'SEGMENT.MS');
    assert.deepEqual(await page.locator('tbody td:first-child').allTextContents(), ['segment.ms']);
}

async function addresses({ page, see, open, press, type }, producer) {
    const messages = numbers(0, 200, 1).map((value, index) => ({ value, timestamp: START_MS + index * 1000 }));
    await producer.send({ topic: 'urls', messages });
    await page.goto('/#records?name=urls');
    await see('50 records');
    await page.getByLabel('From').selectOption('time');
    await type('Since', new Date(START_MS + 61_000).toISOString().slice(0, 19));
    await type('Search in', 'NUMBER 7');
    await press('Show');
    await see('10 records · 100 % searched');
    assert.match(page.url(), new RegExp(`since=${START_MS + 61_000}`));
    await page.reload();
    await see('10 records · 100 % searched');
    assert.deepEqual(await values(page), numbers(70, 10, 1));
    await page.getByLabel('Match case').check();
    await see(/^0 records · 100 % searched/);
    await page.goBack();
    await see('10 records · 100 % searched');
    await page.locator('.record > summary').nth(3).press('Enter');
    await open('Link to this record');
    await page.reload();
    await see('Partition 0, offset 73');
    await see('number 73');
    await open('Records from here');
    await see('50 records');
    assert.deepEqual(await values(page), numbers(73, 50, 1));
    await page.goto('/#record?name=urls&partition=0&offset=200');
    await see('There is no committed record at this offset');
}

async function decoders({ page, see, press, type }, producer) {
    const uuid = '123e4567-e89b-12d3-a456-426614174000';
    const fields = ['ff85', '0020000000000001', uuid.replaceAll('-', ''), '5b315d'].map(hex => Buffer.from(hex, 'hex'));
    const key = Buffer.from([0, 0, 1, 0]);
    await producer.send({ topic: 'binary', messages: fields.map(value => ({ key, value })) });
    await page.goto('/#records?name=binary&start=oldest');
    await see('4 records');
    const expected = {
        integer: [1, '9007199254740993'], uuid: [2, uuid], hex: [0, 'ff85'], base64: [3, 'WzFd'],
        text: [0, '\ufffd\ufffd'], schema: [3, 'not decoded: [1]'],
    };
    for (const [format, [index, text]] of Object.entries(expected)) {
        await page.getByLabel('Value as').selectOption(format);
        await see('4 records');
        assert.equal((await values(page))[index], text, format);
    }
    await page.getByLabel('Value as').selectOption('json');
    await see('4 records');
    for (const index of [0, 3]) await page.locator('.record > summary').nth(index).press('Enter');
    await see('Value, not decoded: it is not JSON');
    await page.locator('.tree').waitFor();
    await page.goto('/#records?name=binary&keyAs=integer&valueAs=integer');
    await see('not decoded: [1]');
    await type('Search in', '-123');
    await press('Show');
    await see('1 record · 100 % searched');
    assert.match(await page.locator('.record > summary').innerText(), /\s256\s+-123$/);
}

async function largeRecords({ page, see, press }, producer) {
    const huge = Buffer.from(Array.from({ length: 900_000 }, (_, index) => index % 251));
    const json = JSON.stringify({ id: 1, lines: numbers(0, 2000, 1) });
    for (const value of [huge, json, `${'x'.repeat(50_000)}end`]) {
        await producer.send({ topic: 'big', messages: [{ value }] });
    }
    const height = () => page.locator('main').evaluate(main => main.offsetHeight);
    const folded = [[1, 'lines: [2000]'], [2, 'Show 48,503 more characters'], [0, 'The record is truncated']];
    for (const [offset, text] of folded) {
        await page.goto(`/#record?name=big&partition=0&offset=${offset}`);
        await see(text);
        assert.ok(await height() < 1000, `record ${offset} is folded`);
        if (offset === 2) await press(text).then(() => see('xend'));
    }
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download the value')]);
    assert.equal(download.suggestedFilename(), 'big-0-0.value');
    assert.ok(huge.equals(await readFile(await download.path())));
}

async function charts({ page, see, open }) {
    await open('Overview');
    await see(/Accepting writes/);
    const plot = page.getByRole('group', { name: 'Bytes per second over time' });
    const tip = plot.getByRole('tooltip');
    await plot.hover();
    assert.match(await tip.textContent(), /^\d\d:\d\d:\d\dZin [\d.,]+ \w?i?Bout [\d.,]+ \w?i?B$/);
    const drawn = await plot.elementHandle();
    await page.waitForFunction(old => !old.isConnected, drawn);
    await tip.waitFor();
    // A plot that has just been drawn may not know yet that it has the pointer, and then misses that it leaves.
    do {
        await plot.hover();
        await page.mouse.move(0, 0);
    } while (await tip.count() > 0);
    await plot.press('ArrowLeft');
    await tip.waitFor();
}

async function phone({ page, see, row, press }) {
    await page.setViewportSize({ width: 320, height: 640 });
    const pages = {
        overview: 'this broker', topics: 'of 5,0', 'group?name=Group-1': 'No members', groups: 'of 5,0',
        'readers?name=wide': 'Group-2',
        'partitions?name=wide': 'of 500',
        'records?name=urls&start=time&since=1': '50 records',
        'record?name=big&partition=0&offset=2': 'more characters',
        transactions: 'CompleteCommit', 'settings?name=aging': 'Other settings',
    };
    for (const [address, text] of Object.entries(pages)) {
        await page.goto(`/#${address}`);
        await see(text);
        await fitsAndIsText(page);
    }
    await row('retention.ms 3 d');
    await press('Change retention.ms');
    await fitsAndIsText(page);
}

exports.work = async user => {
    const producer = user.kafka('work').producer();
    await producer.connect();
    const small = [heldBack, settings, addresses, decoders, largeRecords, charts];
    for (const part of [...small, large.fill, large.lists, large.partitions, phone]) {
        await part(user, producer);
        // The test waits only so long for the next line.
        console.log('done');
    }
};
