// Uses the console of a cluster with 5,000 topics and groups. Counts requests and rows, and never times.
const assert = require('node:assert/strict');
const net = require('node:net');
const { fitsAndIsText, numbers, START_MS, values } = require('./checks');

const COUNT = 5000;
const range = length => Array.from({ length }, (_, index) => index);

// Commits an offset in partition 0 for each group, by OffsetCommit 2. kafkajs would join each group first.
async function commit(bootstrap, commits) {
    const integer = (bytes, value) =>
        Buffer.from(BigInt.asUintN(8 * bytes, BigInt(value)).toString(16).padStart(2 * bytes, '0'), 'hex');
    const text = value => [integer(2, value.length), Buffer.from(value)];
    const [host, port] = bootstrap.split(':');
    const socket = net.connect(+port, host);
    let left = 0;
    for (const [group, topic, offset] of commits) {
        const header = [integer(2, 8), integer(2, 2), integer(4, 0), ...text('scene')];
        const partition = [integer(4, 1), ...text(topic), integer(4, 1), integer(4, 0), integer(8, offset),
            ...text('')];
        const request = Buffer.concat([...header, ...text(group), integer(4, -1), ...text(''), integer(8, -1),
            ...partition]);
        socket.write(Buffer.concat([integer(4, request.length), request]));
        left += 24 + topic.length;
    }
    for await (const replies of socket) if ((left -= replies.length) <= 0) break;
}

// The topic `wide` has ten records in each of 500 partitions. Three groups read it, and each other group its own topic.
exports.fill = async ({ kafka, bootstrap }, producer) => {
    const admin = kafka('large').admin();
    const topics = range(COUNT - 1).map(index => ({ topic: `Topic-${index + 1}`, numPartitions: 1 }));
    topics.push({ topic: 'wide', numPartitions: 500 });
    await admin.createTopics({ waitForLeaders: false, timeout: 30_000, topics });
    await admin.disconnect();
    const messages = numbers(0, 5000, 1).map((value, index) =>
        ({ value, partition: index % 500, timestamp: START_MS + index }));
    await producer.send({ topic: 'wide', messages });
    await producer.send({ topic: 'Topic-4321', messages: numbers(0, 20, 1).map(value => ({ value })) });
    await commit(bootstrap, range(COUNT).map(index =>
        [`Group-${index}`, ...(index < 3 ? ['wide', index] : [`Topic-${index}`, index === 4321 ? 1 : 0])]));
};

// Returns the URLs of the API that the page asks for during a step.
async function requestsOf(page, step) {
    const paths = [];
    const note = request => paths.push(request.url());
    page.on('request', note);
    await step();
    page.off('request', note);
    return paths.filter(path => path.includes('/api/'));
}

// Goes to a page that does not renew itself.
const rest = exports.rest = (page, see) =>
    page.goto('/#record?name=wide&partition=0&offset=0').then(() => see('Partition 0, offset 0'));

const firstCells = page =>
    page.locator('tbody td:first-child').allTextContents().then(texts => texts.map(text => text.trim()));

exports.lists = async ({ page, see, row, open, press, type }) => {
    // A page renews itself with the same URL, so count the different ones.
    async function urlsOf(tab, firstRow) {
        const urls = await requestsOf(page, () => open(tab).then(() => see('1–100 of 5,00')).then(() => row(firstRow)));
        return new Set(urls).size;
    }
    await rest(page, see);
    assert.equal(await urlsOf('Topics', 'Topic-1 1 0'), 1);
    assert.equal((await firstCells(page)).length, 100);
    await press('Records');
    await row(/^wide 500 5,000 .* 7 d delete$/);
    assert.deepEqual((await firstCells(page)).slice(0, 3), ['wide', 'urls', 'Topic-4321']);
    await type('Filter', 'tOPIC-432');
    await press('Topic');
    assert.deepEqual(await firstCells(page), ['Topic-432', ...range(10).map(digit => `Topic-432${digit}`)]);
    await press('Topic');
    await page.reload();
    await row('Topic-4321 1 20');
    assert.deepEqual((await firstCells(page)).slice(-2), ['Topic-4320', 'Topic-432']);

    await rest(page, see);
    assert.equal(await urlsOf('Groups', /^Group-0 Empty .* 10 (–|[\d.]+ \w+)$/), 1);
    const all = await (await page.request.get('/api/lags')).json();
    assert.deepEqual([all.groups.filter(group => group.totalLag !== null).length, all.next], [COUNT, null]);
    await press('Lag');
    assert.deepEqual((await firstCells(page)).slice(0, 4), ['Group-4321', 'Group-0', 'Group-1', 'Group-2']);
    await row(/^Group-4321 Empty .* 19 (–|[\d.]+ \w+)$/);
    await press('Group');
    await press('Next');
    await see('101–200 of 5,000');
    assert.deepEqual(await firstCells(page), range(100).map(index => `Group-${100 + index}`));

    // A broker with little memory refuses all lags at once.
    const tooLarge = route => route.fulfill({ status: 422, json: { errors: ['this is too large'] } });
    await page.route(/lags.*count=8192/, tooLarge);
    await page.goto('/#readers?name=wide');
    await row(/^Group-2 Empty .* 8 (–|[\d.]+ \w+)$/);
    assert.deepEqual(await firstCells(page), ['Group-0', 'Group-1', 'Group-2']);
    await page.goto('/#groups');
    await see('1–100 of 5,000');
    await page.unrouteAll();
};

exports.partitions = async ({ page, kafka, see, press, open }, producer) => {
    async function shows(address, status, expected, mostRequests) {
        await rest(page, see);
        const paths = await requestsOf(page, () => page.goto(`/#records?${address}`).then(() => see(status)));
        assert.deepEqual(await values(page).then(texts => texts.map(text => text.trim())), expected, address);
        assert.ok(paths.length <= mostRequests, `${address}: ${paths}`);
    }
    await shows('name=wide&start=oldest', '50 records', numbers(0, 50, 1), 2);
    await shows('name=wide&search=4999', '1 record · 100 % searched', ['number 4999'], 2);
    await shows('name=wide', '50 records', numbers(4999, 50, -1), 2);
    await press('More');
    await see('100 records');
    assert.deepEqual(await values(page), numbers(4999, 100, -1));

    // The newest records are in few partitions, and each partition's batch is larger than its share of a fetch.
    const later = range(2500).map(index =>
        ({ value: `number ${index}`, partition: Math.floor(index / 5), timestamp: START_MS + 10_000 + index }));
    const messages = later.map(record => ({ ...record, value: record.value.padEnd(2000) }));
    await producer.send({ topic: 'wide', messages });
    await shows('name=wide', '50 records', numbers(2499, 50, -1), 12);

    await press('Follow');
    await see('Following');
    const writer = kafka('large').producer();
    await writer.connect();
    const paths = await requestsOf(page, async () => {
        await writer.send({ topic: 'wide', messages: range(500).map(partition => ({ value: 'new', partition })) });
        await page.locator('.record').nth(499).waitFor();
    });
    assert.ok(paths.filter(path => path.includes('/api/pieces')).length <= 10, `${paths}`);
    await open('Partitions');
    await see('1–100 of 500');
    await fitsAndIsText(page);
};
