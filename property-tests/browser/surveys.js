// The pages that ask all brokers. Questions.fs has three brokers, a failing table, and the group `late`.
const assert = require('node:assert/strict');
const { fitsAndIsText, STRANGE } = require('./checks');

async function look(page, name) {
    for (const width of [390, 1100]) {
        await page.setViewportSize({ width, height: 800 });
        await fitsAndIsText(page);
        if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png` });
    }
}

exports.surveys = async ({ page, kafka, see, row, open, press, type }) => {
    await row(/1 table is failing, lagging or incomplete. .* ago Run tansu lake status to see the cause/);
    await see('The charts cover all 3 brokers');
    assert.equal(await page.locator('.banner.good').count(), 0);
    await look(page, 'overview');

    const producer = kafka(STRANGE).producer();
    await producer.connect();
    const messages = [{ value: 'x'.repeat(5000) }];
    const sending = setInterval(() => producer.send({ topic: 'orders', messages }).catch(() => {}), 100);
    await open('Clients');
    await see('Rates per second on 3 brokers');
    await row(STRANGE);
    await row(/^orders .* KiB/);
    await look(page, 'top');

    await open('Groups');
    await open('late');
    await see(/unread records, of which the oldest has waited .*. The group has fallen behind by/);
    await see('Partitions without a committed offset');
    await look(page, 'group');

    await open('Cost');
    await see('Too early for an estimate');
    await press('Estimate anyway');
    await row(/PUT and LIST requests AWS S3 Standard.* [\d,]+ requests \$0.005 per 1,000 requests /);
    await press('Change prices');
    await type('put:', '10');
    await press('Apply');
    await row(/PUT and LIST requests given.* \$10 /);
    await see('saves up to $');
    await look(page, 'cost');
    clearInterval(sending);

    await open('Clients');
    await open('Connections');
    await row(STRANGE);
    await look(page, 'connections');
    await kafka('unwanted').admin().connect();
    await type('Filter', 'unwanted');
    await see('1 of 1 connection on 3 brokers');
    await page.getByRole('button', { name: /^Close 127/ }).press('Enter');
    await press('Close');
    await see('No connections.');
};
