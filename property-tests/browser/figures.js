// Measures how long pages take in a large cluster, for docs/operations/console.md.
const { setTimeout: sleep } = require('node:timers/promises');
const large = require('./large');

const PAGES = {
    'records?name=wide': '50 records', topics: '1–100 of', groups: '1–100 of', 'readers?name=wide': 'Group-2',
};

// Runs in the page. Returns the milliseconds until a text is drawn, and the number of requests.
async function opening([hash, text]) {
    performance.clearResourceTimings();
    const begun = performance.now();
    location.hash = hash;
    do await new Promise(requestAnimationFrame); while (!document.querySelector('main').textContent.includes(text));
    await new Promise(requestAnimationFrame);
    const requests = performance.getEntriesByType('resource').filter(({ name }) => name.includes('/api/'));
    return [Math.round(performance.now() - begun), requests.length];
}

exports.figures = async user => {
    const producer = user.kafka('figures').producer();
    await producer.connect();
    await large.fill(user, producer);
    for (const wanted of Object.entries(PAGES)) {
        const runs = [];
        while (runs.length < 5) {
            await large.rest(user.page, user.see);
            await sleep(2000);
            runs.push(await user.page.evaluate(opening, wanted));
        }
        runs.sort(([one], [other]) => one - other);
        const [[least], , [median, requests], , [most]] = runs;
        console.log(`${wanted[0]}: ${requests} requests, median ${median} ms, from ${least} to ${most} ms`);
    }
};
