// Finds topics and groups by their last use, and deletes several at once.
const assert = require('node:assert/strict');
const { fitsAndIsText, STRANGE } = require('./checks');

const names = page => page.locator('tbody td:first-child a').allTextContents();

async function topics({ page, see, row, open, press, type }) {
    await open('Topics');
    await press('Clean up');
    await row(/ads\.read .* in use$/);
    assert.deepEqual(await names(page), ['ads.never', 'shop.orders', 'ads.written', 'ads.read', 'ads.emptied']);
    await row(/ads\.emptied .* unknown$/);
    await page.getByLabel('Unused for').selectOption('1 hour');
    await see('Nothing matches the filter.');
    await page.getByLabel('Unused for').selectOption('');

    // The filter hides the selected topic of the shop, so it stays.
    for (const name of ['shop.orders', 'ads.never', 'ads.emptied']) await page.getByLabel(`Select ${name}`).check();
    assert.ok(await page.getByLabel('Select ads.read').isDisabled());
    await type('Filter', 'ads.');
    await press('Delete 2 topics…');
    await see('ads.emptied, ads.never');
    await see('Last use unknown: 1 topic.');
    await type('Type the number', '3');
    await press('Delete');
    await see('The number does not match');
    await type('Type the number', '2');
    await press('Delete');
    await see('Deleted 2 topics.');
    await page.locator('dialog[open]').waitFor({ state: 'detached' });
    await type('Filter', '');
    assert.deepEqual(await names(page), ['shop.orders', 'ads.written', 'ads.read']);
}

async function groups({ page, see, row, open, press, type }) {
    await page.setViewportSize({ width: 320, height: 640 });
    await open('Groups');
    await press('Clean up');
    await row(/running .* in use$/);
    assert.deepEqual(await names(page), ['*', STRANGE, 'kept', 'running']);
    for (const name of ['*', STRANGE]) await page.getByLabel(`Select ${name}`).press('Space');
    await fitsAndIsText(page);
    await press('Delete 2 groups…');
    await type('Type the number', '2');
    await fitsAndIsText(page);
    await press('Delete');
    await see('Deleted 2 groups.');
    await page.locator('dialog[open]').waitFor({ state: 'detached' });
    assert.deepEqual(await names(page), ['kept', 'running']);
}

// A broker with little memory returns short pages.
async function pages({ page, row, open }) {
    await page.route(/api\/(topics|lags)/, route =>
        route.continue({ url: route.request().url().replace(/count=\d+/, 'count=1') }));
    await open('Topics');
    await row(/^shop\.orders 1 0 .* 7 d delete$/);
    assert.deepEqual(await names(page), ['ads.read', 'ads.written', 'shop.orders', '__consumer_offsets']);
    await open('Groups');
    await row(/^running/);
    assert.deepEqual(await names(page), ['kept', 'running']);
}

exports.cleanup = async user => {
    const kafka = user.kafka('cleanup');
    const [admin, producer] = [kafka.admin(), kafka.producer()];
    await producer.connect();
    const create = topic => admin.createTopics({ topics: [{ topic, numPartitions: 1 }] });
    for (const topic of ['ads.written', 'ads.never', 'ads.emptied', 'ads.read', 'shop.orders']) await create(topic);
    const { token } = await (await user.page.request.get('/api/session')).json();
    const post = (path, params) =>
        user.page.request.post(`/api/${path}`, { params, headers: { 'X-Tansu-Token': token } });
    for (const group of ['*', STRANGE, 'kept']) await post('reset', { group, topic: 'shop.orders', to: 'earliest' });
    for (const topic of ['ads.emptied', 'ads.written']) await producer.send({ topic, messages: [{ value: 'x' }] });
    await post('empty', { topic: 'ads.emptied' });
    const consumer = kafka.consumer({ groupId: 'running', maxWaitTimeInMs: 100 });
    await consumer.subscribe({ topic: 'ads.read' });
    await consumer.run({ eachMessage: async () => {} });
    for (const part of [topics, groups, pages]) await part(user);
};
