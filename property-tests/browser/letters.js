// Gives topics tables and a share group settings, and finds the dead letters of both.
const assert = require('node:assert/strict');
const { fitsAndIsText } = require('./checks');

async function set({ page, press }, name, value) {
    await press(`Change ${name}`);
    const input = page.locator('dialog [name=value]');
    await (await page.locator('dialog select').count() ? input.selectOption(value) : input.fill(value));
    await press('Save');
    await input.waitFor({ state: 'detached' });
}

async function ofTable(user, producer, topic) {
    const { page, see, row, open } = user;
    const values = [null, ...Array(60).fill('<img src=x>')];
    await producer.send({ topic, messages: values.map(value => ({ value })) });
    await page.goto(`/#settings?name=${topic}`);
    for (const [name, value] of [['tansu.lake.schema', 'id'], ['tansu.lake', topic]]) {
        await set(user, name, value);
        await row(`${name} ${value} this topic`);
    }
    await open('Tables');
    await user.type('Filter', topic);
    await see(`Query ${topic} in Python`);
    await page.getByRole('row', { name: `${topic}, append` }).getByRole('link', { name: '60' }).press('Enter');
    await row(/^0 60 .*(schema|magic)/i);
    assert.equal(await page.locator('tbody tr').count(), 50);
    await fitsAndIsText(page);
    await open('60');
    await see('<img src=x>');
}

// The test has made the share group "workers".
async function ofShareGroup(user, producer) {
    const { page, see, row, open } = user;
    await producer.send({ topic: 'dlq.jobs', messages: [{ value: 'given up' }] });
    await open('Groups');
    await row(/^workers Empty share(?!,)/);
    await open('workers');
    await see('Unprocessable records are dropped');
    await set(user, 'share.record.lock.duration.ms', '20s');
    await row(/20000\) this group/);
    await set(user, 'errors.deadletterqueue.topic.name', 'dlq.jobs');
    await see('They are dropped until');
    await open('dlq.jobs');
    await set(user, 'errors.deadletterqueue.group.enable', 'true');
    await row('group.enable true');
    await page.goBack();
    await see('dlq.jobs has 1 record');
    await page.setViewportSize({ width: 360, height: 700 });
    await fitsAndIsText(page);
}

exports.letters = async user => {
    const producer = user.kafka('shop').producer();
    await producer.connect();
    for (const format of ['iceberg', 'delta', 'parquet']) await ofTable(user, producer, format);
    await user.page.goto('/#settings?name=delta');
    await set(user, 'confluent.value.schema.validation', 'true');
    await user.row('value.schema.validation true');
    await assert.rejects(producer.send({ topic: 'delta', messages: [{ value: 'no schema' }] }), { code: 87 });
    await set(user, 'tansu.lake.retention.ms', '1d');
    await user.see("This deletes the table's older rows");
    await user.press('Cancel');
    await ofShareGroup(user, producer);
};
