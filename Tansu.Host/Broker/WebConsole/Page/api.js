// Calls the broker's JSON API, which docs/console.md describes.

// The password or the console's token stays in this variable, and so ends with the page.
let login = {};

// Whether the broker has asked for the console's token in place of a user.
export let wantsToken = false;

// A header takes no other characters, and no token has them.
export function useToken(token) {
    login = { Authorization: `Bearer ${token.trim().replace(/[^!-~]/g, ' ')}` };
}

export function logIn(user, password) {
    const bytes = new TextEncoder().encode(`${user}:${password}`);
    login = { Authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` };
}

export const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));

// Waits, and then waits on while the page is hidden: a forgotten tab asks the broker nothing.
export async function pause(ms) {
    await sleep(ms);
    while (document.hidden) await sleep(500);
}

async function send(path, parameters, options) {
    const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== undefined));
    for (let attempt = 1; ; attempt++) {
        const response = await fetch(`api/${path}?${query}`, options).catch(() => {
            throw new Error('the broker does not answer');
        });
        const answer = await response.json().catch(() => ({ errors: [`the broker answers ${response.status}`] }));
        if (answer.errors.length === 0) return answer;
        if (response.status === 401) wantsToken = /^Bearer/.test(response.headers.get('WWW-Authenticate'));
        if (response.status !== 429 || attempt === 3) {
            throw Object.assign(new Error(answer.errors.join('; ')), { status: response.status });
        }
        await sleep(attempt * 500);
    }
}

export const get = (path, parameters = {}, signal) => send(path, parameters, { headers: login, signal });

// Asks for the token each time, because a restarted broker has a new one.
export async function change(method, path, parameters, body) {
    const { token } = await get('session');
    return send(path, parameters, { method, headers: { ...login, 'X-Tansu-Token': token }, body: JSON.stringify(body) });
}
