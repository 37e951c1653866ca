// Checks and texts that scenes share.
const assert = require('node:assert/strict');

exports.STRANGE = '<img src=x onerror=alert(1)> "\'&?#%+/../箪笥';
exports.START_MS = Math.floor(Date.now() / 60_000) * 60_000 - 3_600_000;

exports.values = page => page.locator('.record > summary > :last-child').allTextContents();
exports.numbers = (first, count, step) => Array.from({ length: count }, (_, index) => `number ${first + index * step}`);

// Checks that no client's text has become HTML, and that no page or control reaches beyond the screen.
exports.fitsAndIsText = async page => {
    assert.equal(await page.locator('main img').count(), 0);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
        `${page.url()} is too wide`);
    const outside = await page.locator('button, a, input, select, textarea').evaluateAll(controls => controls
        .filter(one => one.getBoundingClientRect().left < 0 || one.getBoundingClientRect().right > innerWidth)
        .map(control => control.outerHTML));
    assert.deepEqual(outside, [], page.url());
};

// Checks a page at the widths of a phone and a desktop. SCREENSHOTS names a folder for pictures of both.
exports.check = async ({ page }, name) => {
    for (const width of [360, 1100]) {
        await page.setViewportSize({ width, height: 800 });
        await exports.fitsAndIsText(page);
        if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png` });
    }
};

// Lists all that scripts of the page can read, and the cookies that they cannot.
exports.kept = async page => JSON.stringify([
    await page.evaluate(() => [location, document.cookie, { ...localStorage }, { ...sessionStorage }]),
    await page.context().cookies(),
]);
