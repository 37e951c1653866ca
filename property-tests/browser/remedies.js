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

// The first key of `regions` lies in two partitions, so the console must ask for one.
async function tombstones(user, producer) {
    const { page, see, press, type } = user;
    const keys = indexes(2000).map(n => `customer-${n}`);
    const placed = partitionOf => keys.map(key => ({ key, value: 'v', partition: partitionOf(key) }));
    await producer.send({ topic: 'customers', messages: placed(byLibrdkafka) });
    for (const key of keys.slice(0, 3)) {
        await typeTombstone(user, 'customers', key);
        await page.locator('.record', { hasText: new RegExp(`ago${byLibrdkafka(key)}:\\d+${key}null$`) }).waitFor();
    }
    await see(/^Keys are partitioned by CRC-32/);

    const binary = { key: Buffer.from([0xff, 0, 1]), value: 'binary', partition: 4 };
    const elsewhere = { key: keys[0], value: 'v', partition: 3 };
    await producer.send({ topic: 'regions', messages: [...placed(() => 4), binary, elsewhere] });
    await typeTombstone(user, 'regions', keys[0]);
    await see(/^The key's partition is unknown/);
    await check(user, 'unknown');
    await press('Cancel');
    await type('Partition', '4');
    await press('Produce');
    await press('Send');
    await page.locator('.record', { hasText: /4:2001customer-0null$/ }).waitFor();
    await page.locator('.record > summary', { hasText: 'binary' }).press('Enter');
    await press('Delete this key');
    await check(user, 'delete');
    await press('Send tombstone');
    await page.locator('.record', { hasText: /4:2002bytes ff 00 01null$/ }).waitFor();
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
    for (const job of [rejected, onlyHeaders, tombstones, hits, missing]) await job(user, producer, admin);
};
exports.remedies.zone = 'Europe/Berlin';
