// Opens the console in Chromium and plays a scene: `node visit.js SCENE URL BOOTSTRAP`.
// Fails for any script error, any breach of the content security policy, and any request to another address.
// With CONSOLE_LOGIN=USER:PASSWORD, the page, its API requests and the Kafka clients log in first.
const assert = require('node:assert/strict');
const { execSync } = require('node:child_process');
const { chromium } = require('playwright-core');
const { Kafka, logLevel } = require('../clients/node_modules/kafkajs');
const { undo } = require('./undo');
const { logIn, sessions } = require('./sessions');
const scenes = {
    ...require('./plans'),
    sessions, ...require('./selection'),
    ...require('./letters'), ...require('./fields'),
    undo, ...require('./scenes'), ...require('./work'), ...require('./figures'), ...require('./screenshots'),
    ...require('./surveys'), ...require('./incident'), ...require('./remedies'), ...require('./cleanup'),
};

async function visit(scene, url, bootstrap) {
    const browser = await chromium.launch({
        executablePath: execSync('command -v chromium').toString().trim(),
        args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync', '--disable-lcd-text'],
    });
    const context = await browser.newContext({
        baseURL: url,
        viewport: { width: 1100, height: 800 },
        timezoneId: scenes[scene].zone ?? 'UTC',
        permissions: ['clipboard-read', 'clipboard-write'],
    });
    context.setDefaultTimeout(90_000);
    const page = await context.newPage();
    const login = !scenes[scene].logsIn && process.env.CONSOLE_LOGIN;
    const [username, password] = login ? login.split(':') : [];
    const basic = login && { Authorization: `Basic ${Buffer.from(login).toString('base64')}` };
    const sasl = login ? { mechanism: 'plain', username, password } : undefined;
    // The console refuses a request that has waited for its turn for too long. The page asks again, and so do scenes.
    for (const method of ['get', 'post', 'fetch']) {
        const send = page.request[method].bind(page.request);
        page.request[method] = async (address, options) => {
            const request = [address, { ...options, headers: { ...basic, ...options?.headers } }];
            let answer = await send(...request);
            while (answer.status() === 429) answer = await send(...request);
            return answer;
        };
    }
    const faults = [];
    page.on('pageerror', error => faults.push(error.stack));
    page.on('console', line => line.type() === 'error' && !line.text().startsWith('Failed to load resource') && faults.push(line.text()));
    page.on('request', request => request.url().startsWith(url) || faults.push(request.url()));
    // An open dialog hides the rest of the page from its user.
    const front = page.locator('body:not(:has(dialog[open])), dialog[open]').last();
    try {
        await page.goto('/');
        if (login) await logIn(page, username, password);
        await scenes[scene]({
            page,
            bootstrap,
            kafka: clientId => new Kafka(
                { clientId, sasl, brokers: [bootstrap], connectionTimeout: 30000, logLevel: logLevel.NOTHING }),
            see: text => page.getByText(text).first().waitFor(),
            row: name => front.getByRole('row', { name }).first().waitFor(),
            open: name => page.getByRole('link', { name, exact: true }).press('Enter'),
            press: name => front.getByRole('button', { name, exact: true, disabled: false }).press('Enter'),
            type: (label, text) => front.getByLabel(label).fill(text),
        });
        assert.deepEqual(faults, []);
    } catch (error) {
        console.error(error, faults, (await page.locator('body').innerText()).slice(0, 2000));
        process.exitCode = 1;
    }
    await browser.close();
    process.exit();
}

visit(...process.argv.slice(2));
