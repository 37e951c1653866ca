// The parts of the scenes `login` and `token` about logins, users, ACLs and quotas.
const assert = require('node:assert/strict');
const { fitsAndIsText, kept, STRANGE } = require('./checks');
const { refusesHistory } = require('./undo');

const base64 = text => Buffer.from(text).toString('base64');
const basic = (user, password) => ({ Authorization: `Basic ${base64(`${user}:${password}`)}` });
const statusOf = (page, user, password, path) =>
    page.request.get(`/api/${path}`, { headers: basic(user, password) }).then(answer => answer.status());

exports.staysLoggedIn = async ({ page, see, open }, secret) => {
    await open('Overview');
    await page.reload();
    await see(/Accepting writes/);
    const all = await kept(page);
    for (const form of [secret, encodeURIComponent(secret), base64(`root:${secret}`)]) {
        assert.ok(!all.includes(form), all);
    }
    const [cookie] = await page.context().cookies();
    assert.deepEqual([cookie.httpOnly, cookie.sameSite, cookie.expires, cookie.path], [true, 'Strict', -1, '/api']);
    assert.equal((await page.request.get('/api/topics')).status(), 401, 'the cookie alone');
};

exports.editsAccess = async ({ page, see, row, open, press, type }) => {
    const gone = name => page.getByRole('row', { name }).waitFor({ state: 'detached' });
    const closed = () => page.locator('dialog[open]').waitFor({ state: 'detached' });
    async function password(text, again, action) {
        await type(/^Password/, text);
        await type('Confirm password', again);
        await press(action);
    }
    async function acl(permission, operations) {
        await press('New ACL');
        await type('User', 'bert');
        await page.getByLabel('Permission').selectOption(permission);
        await page.getByLabel('Resource').selectOption('Group');
        await page.getByLabel('Match').selectOption('Prefixed');
        await type(/^Name/, STRANGE);
        for (const operation of operations) await page.getByLabel(operation, { exact: true }).check();
        await fitsAndIsText(page);
        await press('Create');
        await closed();
    }
    await page.setViewportSize({ width: 320, height: 640 });
    await open('Access');
    await press('New user');
    await type('Name', 'anna');
    await password('first', 'firts', 'Create');
    await see('The passwords do not match');
    await password('first', 'first', 'Create');
    await see('This user already exists');
    await type('Name', 'bert');
    await press('Create');
    await closed();
    assert.equal(await statusOf(page, 'bert', 'first', 'topics'), 200);
    await press('Password of bert');
    await password('sécond', 'sécond', 'Save');
    await closed();
    assert.equal(await statusOf(page, 'bert', 'sécond', 'topics'), 200);

    await acl('Allow', ['Read', 'Describe']);
    await acl('Deny', ['Read']);
    await press(`Delete User:bert may Read Group ${STRANGE}…`);
    await press('Delete');
    await closed();
    await gone('User:bert may Read');
    await row('User:bert may not Read');
    await row('User:bert may Describe');

    await press('New quota');
    await type(/^User/, 'bert');
    await type('Bytes produced', 'fast');
    await press('Save');
    await see('a size such as 10MB');
    await type('Bytes produced', '2MiB');
    await type('Request time', '50');
    await fitsAndIsText(page);
    await press('Save');
    await closed();
    await row(/User bert .*produced per second: 2 MiB/);
    await press('Change quotas of User bert');
    assert.equal(await page.getByLabel('Bytes produced').inputValue(), '2MiB');
    await type('Bytes produced', '');
    await press('Save');
    await closed();
    await row(/^User bert Request time \(% of a thread\): 50 Change/);
    await fitsAndIsText(page);
    await type('Filter', 'BERT');
    await gone(/^anna/);
    for (const name of ['quotas of User bert', 'user bert']) {
        await press(`Delete ${name}`);
        await press('Delete');
        await closed();
    }
    await see('No quotas.');
    await gone('bert SCRAM');
    await open('Audit');
    await row(/User:root .*bert/);
    assert.doesNotMatch(await page.locator('main').innerText(), /sécond/);
};

// A user without the ACLs changes nothing, and a new password ends the user's login.
exports.endsWithPassword = async ({ page, see, open, press, type }) => {
    await type('User', 'anna');
    await type('Password', 'hers');
    await press('Log in');
    await see('Log out anna');
    await refusesHistory({ page, see, open, press, type });
    await open('Access');
    await press('New quota');
    await type('Bytes produced', '1');
    await press('Save');
    await page.locator('dialog [role=alert]', { hasText: 'AUTHORIZATION_FAILED' }).waitFor();
    const headers = basic('root', 'sécret');
    headers['X-Tansu-Token'] = (await (await page.request.get('/api/session', { headers })).json()).token;
    assert.ok((await page.request.post('/api/users?user=anna', { headers, data: { password: 'new' } })).ok());
    await page.reload();
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
};

exports.warnsOfFirstAcl = async ({ page, see, open, press, type }) => {
    await open('Access');
    await press('New ACL');
    await type('User', 'anna');
    await type(/^Name/, 'orders');
    await page.getByLabel('Read', { exact: true }).check();
    await press('Create');
    await see(/first ACL of an open cluster.*The console will become inaccessible/);
    await page.locator('dialog[open]', { hasText: 'New ACL' }).waitFor({ state: 'detached' });
    await press('Cancel');
    await page.reload();
    await see('No ACLs.');
};
