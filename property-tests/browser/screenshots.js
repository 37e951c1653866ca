// Runs a small shop for a minute, and writes the pictures in docs/images.
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');

const CUSTOMERS = ['anna', 'bert', 'cora', 'dilan', 'emi', 'femi', 'gus'];
const ARTICLES = ['teapot', 'sencha', 'cup', 'tray', 'whisk'];

async function sell(producer) {
    for (let round = 0, id = 1000; ; round++) {
        const messages = Array.from({ length: 60 + 25 * Math.sin(round / 20) + round / 8 }, () => ({
            key: CUSTOMERS[++id % CUSTOMERS.length],
            value: JSON.stringify({ order: id, item: { name: ARTICLES[id % ARTICLES.length], count: 1 + id % 3 }, paid: id % 4 > 0 }),
            headers: { source: 'web' },
        }));
        await producer.send({ topic: 'orders', messages });
        await sleep(200);
    }
}

exports.screenshots = async ({ page, kafka, see, open }) => {
    const shoot = name => page.screenshot({ path: path.join(__dirname, `../../docs/images/console-${name}.png`) });
    await kafka('shop').admin().createTopics({ topics: [{ topic: 'orders', numPartitions: 3 }] });
    const producer = kafka('shop').producer();
    await producer.connect();
    sell(producer);
    for (const [groupId, delayMs] of [['billing', 900], ['shipping', 100]]) {
        const consumer = kafka(groupId).consumer({ groupId });
        await consumer.subscribe({ topic: 'orders', fromBeginning: true });
        await consumer.run({ eachBatch: () => sleep(delayMs) });
    }
    await open('Groups');
    await open('billing');
    await page.setViewportSize({ width: 390, height: 760 });
    await sleep(60_000);
    await shoot('phone');
    await page.setViewportSize({ width: 1100, height: 844 });
    await open('Overview');
    await see(/Accepting writes/);
    await shoot('overview');
    await page.setViewportSize({ width: 1100, height: 900 });
    await page.emulateMedia({ colorScheme: 'dark' });
    await open('Topics');
    await open('orders');
    await page.locator('.record > summary').nth(2).click();
    await see('Copy as a command');
    await shoot('records');
};
