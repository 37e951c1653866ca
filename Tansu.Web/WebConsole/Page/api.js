// Calls the broker's JSON API, which docs/operations/console.md describes.

// The ticket is one half of a login, and opens nothing without a cookie that no script can read.
const TICKET = 'tansu-ticket';

// Browsers that forbid a site's storage throw at each access.
function storage() {
    try {
        return localStorage;
    } catch {
        return undefined;
    }
}

// Whether the broker has asked for the console's token in place of a user.
export let wantsToken = false;

// All tabs share the storage. Each keeps the ticket of the user that it shows, and so never acts as another.
let ticket = storage()?.getItem(TICKET);

function keep(fresh) {
    ticket = fresh;
    if (fresh) storage()?.setItem(TICKET, fresh);
    else storage()?.removeItem(TICKET);
}

// Follows the logins and logouts of other tabs.
export const onOtherLogin = restart => addEventListener('storage', () => {
    if (storage().getItem(TICKET) === ticket) return;
    ticket = storage().getItem(TICKET);
    restart();
});

export const hasLogin = () => Boolean(ticket);
const loginHeaders = () => (ticket ? { 'X-Tansu-Login': ticket } : {});

// An editor starts with at most half of the broker's limit for a record or schema, which leaves room for the edit.
export const isEditable = content => new Blob([JSON.stringify(content)]).size <= 512 * 1024;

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
            throw new Error('the broker is unreachable');
        });
        if (response.headers.has('Content-Disposition')) return response.blob();
        const answer = await response.json().catch(() => ({ errors: [`the broker returned HTTP ${response.status}`] }));
        if (answer.errors.length === 0) return answer;
        if (response.status === 401) wantsToken = /^Bearer/.test(response.headers.get('WWW-Authenticate'));
        if (response.status !== 429 || attempt === 3) {
            const details = { status: response.status, answer };
            throw Object.assign(new Error(answer.errors.join('; ')), details);
        }
        await sleep(attempt * 500);
    }
}

export const get = (path, parameters = {}, signal) => send(path, parameters, { headers: loginHeaders(), signal });

// Gets all pages of a list. A page that is too large for the broker is requested again with fewer rows.
export async function getPages(path, parameters = {}, count = 32_768) {
    const pages = [];
    for (let after; after !== null;) {
        try {
            pages.push(await get(path, { ...parameters, after, count }));
            after = pages.at(-1).next ?? null;
        } catch (error) {
            if (count === 1 || !error.message.includes('too large')) throw error;
            count = Math.ceil(count / 4);
        }
    }
    return pages;
}

// Gets all rows of a list that has the name of its path.
export const getAll = async (path, parameters) => (await getPages(path, parameters)).flatMap(page => page[path]);

// Asks for the token each time, because a restarted broker has a new one.
export async function change(method, path, parameters, body, headers = loginHeaders()) {
    const { token } = await send('session', {}, { headers });
    const options = { method, headers: { ...headers, 'X-Tansu-Token': token }, body: JSON.stringify(body) };
    return send(path, parameters, options);
}

// Trades a password or the console's token for a login. The page keeps neither.
export async function logIn({ user, password, token }) {
    // A header takes only printable ASCII, and no token has other characters.
    const Authorization = token
        ? `Bearer ${token.trim().replace(/[^!-~]/g, ' ')}`
        : `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
    const headers = { Authorization, 'X-Tansu-User': encodeURIComponent(user ?? '') };
    const login = await change('POST', 'login', {}, undefined, headers).catch(error => {
        if (error.status === 401 && user !== user?.trim()) error.message += '. The name begins or ends with a space';
        throw error;
    });
    keep(login.ticket);
    await get('session').catch(error => {
        throw error.status === 401
            ? new Error('logging in requires cookies and site data: allow them for this address')
            : error;
    });
}

// Returns a warning if a copy of the login may still work.
export async function logOut() {
    const ending = change('DELETE', 'login', {}).then(
        ({ stored }) => !stored && 'The logout is not in the store yet, so a broker that starts now would miss it.',
        error => error.status !== 401 && `The logout failed (${error.message}), and only this browser is logged out.`);
    // Without its ticket the cookie opens nothing, so a broker that does not answer is no reason to stay logged in.
    keep(null);
    const problem = await ending;
    return problem && `${problem} If somebody may have copied the login, change the password or token.`;
}
