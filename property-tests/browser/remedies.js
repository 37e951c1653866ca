// Resends, deletes, searches and downloads records. SCREENSHOTS names a folder for pictures.
const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const { gzipSync } = require('node:zlib');
const { check, START_MS, values } = require('./checks');

const PARTITIONS = 6;
const COMPACT = [{ name: 'cleanup.policy', value: 'compact' }];

const indexes = length => Array.from({ length }, (_, index) => index);
// The trailer of gzip begins with the CRC-32 of the content.
const byLibrdkafka = key => gzipSync(key).subarray(-8).readUInt32LE() % PARTITIONS;

async function stored({ page }, topic) {
    const all = [];
    for (const partition of indexes(PARTITIONS)) {
        const answer = await page.request.get('/api/records', { params: { topic, partition, from: 0, stored: true } });
        all.push(...(await answer.json()).records);
    }
    return all;
}

async function resendAll({ press, type }, target) {
    await press('Resend all…');
    await type('Target topic', target);
    await press('Show preview');
}

// A compacted topic rejects the record without a key.
async function rejected(user, producer) {
    const { page, see, press } = user;
    const messages = indexes(60).map(n => ({ partition: 0, key: n === 17 ? null : `k${n % 20}`, value: `${n}` }));
    await producer.send({ topic: 'dead', messages });
    await page.goto('/#records?name=dead');
    await resendAll(user, 'orders');
    await press('Resend');
    await see(/^Offset 17 of partition 0: topic orders rejected it/);
    await check(user, 'rejected');
    await page.getByLabel('Skip 1 rejected record').check();
    await press('Continue');
    await see(/^59 of 60 records resent.$/);
    await press('Close');
    const byKey = numbers => numbers.toSorted((one, other) => one % 20 - other % 20);
    assert.deepEqual(byKey((await stored(user, 'orders')).map(record => +record.value)),
        byKey(indexes(60).filter(n => n !== 17)));
}

async function onlyHeaders(user, producer) {
    const { page, see, row, press } = user;
    const headers = { '__dlq.errors.topic': 'jobs', '__dlq.errors.partition': '2', '__dlq.errors.offset': '7' };
    const messages = ['a', null, 'b'].map(value => ({ partition: 0, value, headers }));
    await producer.send({ topic: 'dlq.jobs', messages });
    await page.goto('/#records?name=dlq.jobs');
    await see('3 records');
    await resendAll(user, '');
    await row('jobs 2');
    await see(/^Offset 1 of partition 0: the dead letter has only headers.* jobs, partition 2, at offset 7/);
    await check(user, 'headers');
    await press('Resend');
    await see(/^2 of 2 records resent.$/);
    await press('Close');
    assert.deepEqual((await stored(user, 'jobs')).map(one => [one.partition, one.value]), [[2, 'a'], [2, 'b']]);
}

async function typeTombstone({ page, press, type }, topic, key) {
    await page.goto(`/#records?name=${topic}`);
    await page.getByRole('heading', { name: topic }).waitFor();
    await press('Produce a record');
    await type('Key', key);
    await page.getByLabel('Tombstone').check();
    await press('Produce');
    await press('Send');
}

const lastValues = async (user, topic) => [...new Map((await stored(user, topic))
    .map(one => [`${one.partition}:${one.key ?? one.keyBase64}`, one.value])).values()];

async function otherHash(user, producer) {
    const { page, see, press } = user;
    const keys = indexes(30).map(n => `k${n}`);
    const messages = keys.map(key => ({ key, value: 'v', partition: byLibrdkafka(key) }));
    await producer.send({ topic: 'customers', messages });
    await typeTombstone(user, 'customers', keys[0]);
    await see(/specify the partitioner crc32, which fits/);
    await press('Cancel');
    await page.getByLabel('Partitioner').selectOption('crc32');
    await check(user, 'partitioner');
    await press('Produce');
    await press('Send');
    await page.locator('.record', { hasText: new RegExp(`ago${byLibrdkafka(keys[0])}:\\d+k0null$`) }).waitFor();

    await page.goto('/#records?name=orders');
    await see('50 records');
    await resendAll(user, 'customers');
    await see(/specify the partitioner crc32, which fits/);
    assert.equal((await stored(user, 'customers')).length, 31);
    await page.getByLabel('Partitioner').selectOption('crc32');
    await press('Show preview');
    await press('Resend');
    await see(/^59 of 59 records resent.$/);
    await press('Close');
    assert.equal((await lastValues(user, 'customers')).length, 30);
}

// The key lies in three partitions, by two versions of its schema. One partition needs several pieces.
async function deletion(user, producer) {
    const { page, see, row, press } = user;
    const headers = { 'X-Tansu-Token': (await (await page.request.get('/api/session')).json()).token };
    const post = (path, data) => page.request.post(`/api/${path}`, { headers, data });
    const produce = record => post('records?topic=regions&keySubject=regions-key', { key: '{"id":"a"}', ...record });
    const filler = indexes(30).map(n => ({ key: `${n}`, value: 'x'.repeat(20_000), partition: 1 }));
    for (const [doc, partitions] of [['first', [1, 3]], ['second', [3, 4]]]) {
        const schema = JSON.stringify({ type: 'record', name: 'K', doc, fields: [{ name: 'id', type: 'string' }] });
        assert.ok((await post('subject?subject=regions-key', { schema })).ok());
        for (const message of filler) await producer.send({ topic: 'regions', messages: [message] });
        for (const partition of partitions) assert.ok((await produce({ value: doc, partition })).ok());
    }
    assert.ok((await produce({ key: '{"id":"b"}', value: 'kept', partition: 3 })).ok());
    assert.equal((await produce({ value: null, partition: 3 })).status(), 409);
    await producer.send({ topic: 'regions', messages: [{ key: Buffer.from([0xff, 0]), value: 'raw', partition: 0 }] });

    for (const [partition, last] of [[4, '1 30'], [0, '0 0']]) {
        await page.goto(`/#record?name=regions&partition=${partition}&offset=0`);
        await see(`Partition ${partition}, offset 0`);
        await press('Delete this key');
        await press('Find the key');
        await row(last);
        await check(user, 'delete');
        await press('Send');
        await see(`Partition ${partition}, offset 1`);
    }
    const params = { topic: 'regions', partition: 1, from: 61 };
    assert.equal((await (await page.request.get('/api/records', { params })).json()).records[0].value, null);
    assert.deepEqual((await lastValues(user, 'regions')).filter(value => value?.length < 10), ['kept']);
    await page.goto('/#record?name=regions&partition=3&offset=0');
    await see('Partition 3, offset 0');
    await press('Delete this key');
    await press('Find the key');
    await see('The key is already deleted');
    await press('Cancel');
}

async function hits(user, producer) {
    const { page, see, press } = user;
    const long = JSON.stringify({ note: 'x'.repeat(200), name: 'Müller (<b>)', rest: 'y'.repeat(3000) });
    const found = [
        ...indexes(70).map(n => ({ key: `${n}`, value: `müller (${n})` })),
        { key: Buffer.from([0xff]), value: long, headers: { by: 'MÜLLER (web)' } },
    ];
    const messages = [{ value: 'Meier' }, ...found].map(one => ({ ...one, partition: 1, timestamp: START_MS }));
    await producer.send({ topic: 'names', messages });
    await page.goto(`/#records?name=names&search=${encodeURIComponent('müller (')}`);
    await see(/^50 records/);
    assert.match((await values(page))[0], /^….{24}Müller/);
    const first = page.locator('.record').first();
    await first.locator('summary').press('Enter');
    await see('Copy as a command');
    assert.deepEqual(await first.locator('mark').allTextContents(), ['Müller (', 'Müller (', 'MÜLLER (']);
    await check(user, 'hits');

    const time = first.locator('time');
    assert.equal(await time.textContent(), '1 h ago');
    await time.selectText();
    await page.keyboard.press('Control+C');
    const copied = await page.evaluate(() => navigator.clipboard.readText());
    assert.deepEqual([copied.trim(), Date.parse(copied.trim())], [await time.getAttribute('title'), START_MS]);
    await first.getByText('1 h ago').waitFor();

    await press('Download all…');
    await check(user, 'download');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download')]);
    const lines = readFileSync(await download.path(), 'utf8').trimEnd().split('\n').map(line => JSON.parse(line));
    assert.deepEqual(lines.map(line => line.value), found.map(one => one.value));
    assert.deepEqual(lines.at(-1), {
        topic: 'names', partition: 1, offset: 71, timestamp: START_MS, keyBase64: '/w==', value: long,
        headers: [{ key: 'by', value: 'MÜLLER (web)' }],
    });
}

async function missing(user, producer, admin) {
    const { page, see } = user;
    // KafkaJS deletes records only after it has loaded the topic's metadata.
    await admin.fetchTopicOffsets('names');
    await admin.deleteTopicRecords({ topic: 'names', partitions: [{ partition: 1, offset: '60' }] });
    for (const address of ['record?offset=42', 'record?from=42', 'records?start=offset&first=42']) {
        await page.goto('/#audit');
        await page.getByRole('row', { name: /^\d+ (s|min) ago .*delete records names/ }).waitFor();
        if (address.startsWith('records')) await check(user, 'ago');
        await page.goto(`/#${address}&name=names&partition=1`);
        await see('Offset 42 was deleted, and partition 1 now starts at offset 60.');
    }
    await check(user, 'deleted');

    const transactional = user.kafka('shop').producer({ transactionalId: 'shop' });
    await transactional.connect();
    const transaction = await transactional.transaction();
    await transaction.send({ topic: 'names', messages: [{ partition: 1, value: 'aborted' }] });
    await transaction.abort();
    await producer.send({ topic: 'names', messages: [{ partition: 1, value: 'later' }] });
    for (const address of ['records?start=offset&first=72', 'record?from=72']) {
        await page.goto(`/#${address}&name=names&partition=1`);
        await see(/ffset 72 .*was deleted by compaction, or is an aborted record/);
        await see('later');
    }
    await check(user, 'gap');
}

exports.remedies = async user => {
    const shop = user.kafka('shop');
    const [admin, producer] = [shop.admin(), shop.producer()];
    const topics = [
        ...['dead', 'dlq.jobs', 'jobs', 'names'].map(topic => ({ topic })),
        ...['orders', 'customers', 'regions'].map(topic => ({ topic, configEntries: COMPACT })),
    ];
    await admin.createTopics({ topics: topics.map(topic => ({ ...topic, numPartitions: PARTITIONS })) });
    await producer.connect();
    for (const job of [rejected, onlyHeaders, otherHash, deletion, hits, missing]) await job(user, producer, admin);
};
exports.remedies.zone = 'Europe/Berlin';
