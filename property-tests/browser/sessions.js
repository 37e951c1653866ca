// Logs in and out, in two tabs. The test has started two brokers, whose only user is root.
const assert = require('node:assert/strict');

const closed = page => page.locator('dialog[open]').waitFor({ state: 'detached' });
const refused = (page, hasText) => page.locator('[role=alert]', { hasText }).waitFor();
const asksForLogin = page => page.getByRole('heading', { name: 'Log in' }).waitFor();
const logOutButton = (page, user) => page.getByRole('button', { name: `Log out ${user}` });

async function submitLogin(page, user, password) {
    await page.getByLabel('User').fill(user);
    await page.getByLabel('Password').fill(password);
    await page.getByRole('button', { name: 'Log in' }).press('Enter');
}

async function logIn(page, user, password) {
    await submitLogin(page, user, password);
    await logOutButton(page, user).waitFor();
}

async function users({ page, see, row, open, press, type }) {
    await open('Access');
    await press('Delete user root');
    await press('Delete');
    await refused(page, 'You are the only administrator');
    await press('Cancel');
    await row('root SCRAM-SHA-256, SCRAM-SHA-512');

    await press('New user');
    await type('Name', 'team:anna ');
    await type(/^Password/, 'a:b');
    await type('Confirm password', 'a:b');
    await press('Create');
    await see('The name must not begin or end with a space');
    await type('Name', 'team:anna');
    await press('Create');
    await closed(page);

    await press('New ACL');
    await type('User', 'team:anna');
    await type(/^Name/, '*');
    await page.getByLabel('Read', { exact: true }).check();
    await press('Create');
    await row('User:team:anna may Read');
}

// Returns a function that gives the status of a request with a copy of the page's login.
async function copyLogin(page) {
    const [{ name, value }] = await page.context().cookies();
    const ticket = await page.evaluate(() => localStorage.getItem('tansu-ticket'));
    const headers = { 'X-Tansu-Login': ticket, Cookie: `${name}=${value}` };
    return async () => (await fetch(new URL('/api/users', page.url()), { headers })).status;
}

async function tabs({ page, see, open }) {
    const other = await page.context().newPage();
    await other.goto('/');
    await logOutButton(other, 'root').waitFor();
    const statusOfCopy = await copyLogin(page);
    assert.equal(await statusOfCopy(), 200);
    await logOutButton(other, 'root').press('Enter');
    await asksForLogin(other);
    assert.equal(await statusOfCopy(), 401);
    await asksForLogin(page);

    await logIn(other, 'team:anna', 'a:b');
    await logOutButton(page, 'team:anna').waitFor();
    await other.close();
    await open('Tables');
    await see('A table is listed only if you have the DescribeConfigs ACL');
    await see('You are not authorized to see any table');
}

// The test makes the store reject writes at the line, and then answers it.
async function withoutWrites({ page, see }) {
    console.log('will you reject writes?');
    await new Promise(resolve => process.stdin.once('data', resolve));
    await logOutButton(page, 'team:anna').press('Enter');
    await see('The logout is not in the store yet');
    await logIn(page, 'root', 'sécret');
}

exports.sessions = async user => {
    await submitLogin(user.page, 'root ', 'sécret');
    await refused(user.page, 'The name begins or ends with a space');
    await logIn(user.page, 'root', 'sécret');
    for (const job of [users, tabs, withoutWrites]) await job(user);
};
exports.sessions.logsIn = true;
exports.logIn = logIn;
