// Logs the visitor in, and shows the page that the address names.
import { get, logIn, pause } from './api.js';
import { button, element, field, fill, form, note, problem, title } from './elements.js';
import { sentence, visible } from './format.js';
import { group, groups } from './groups.js';
import { access, transactions, warnings } from './lists.js';
import { overview } from './overview.js';
import { records } from './records.js';
import { partitions, settings, topics } from './topics.js';

const PAGES = { overview, topics, records, partitions, settings, groups, group, transactions, access, warnings };
const SECTIONS = { records: 'topics', partitions: 'topics', settings: 'topics', group: 'groups' };
const main = document.querySelector('main');
let visit;

// Makes a box that `load` fills every few seconds until the page is left. Slow answers are asked for less often.
function live(signal, load) {
    const failure = problem();
    const content = element('div.stack', note('Loading…'));
    const show = (...children) => fill(content, ...children);
    async function refresh() {
        try {
            show(await load());
            failure.textContent = '';
        } catch (error) {
            if (signal.aborted) return;
            if (error.status === 401) return askForLogin();
            failure.textContent = sentence(error.message);
            show();
        }
    }
    (async () => {
        for (let waitMs = 2000; !signal.aborted; waitMs = 5000) {
            const begun = performance.now();
            await refresh();
            await pause(Math.max(waitMs, 2 * (performance.now() - begun)));
        }
    })();
    return Object.assign(element('div.stack', failure, content), { refresh, show });
}

function showPage(session) {
    visit?.abort();
    const { signal } = visit = new AbortController();
    const [wanted, query] = location.hash.slice(1).split('?');
    const page = Object.hasOwn(PAGES, wanted) ? wanted : 'overview';
    const name = new URLSearchParams(query).get('name') ?? '';
    document.title = `${name ? visible(name) : sentence(page)} · Tansu`;
    for (const tab of document.querySelectorAll('header nav a')) {
        tab.ariaCurrent = tab.hash === `#${SECTIONS[page] ?? page}` ? 'page' : null;
    }
    main.replaceChildren(element('div.stack', PAGES[page]({ name, session, signal, live: load => live(signal, load) })));
}

function askForLogin() {
    visit?.abort();
    window.onhashchange = null;
    main.replaceChildren(element('div.card.login', form([
        title('Log in'),
        field('User', { name: 'user', required: true, autocomplete: 'username', autocapitalize: 'none' }),
        field('Password', { name: 'password', type: 'password', required: true, autocomplete: 'current-password' }),
        !isSecureContext && note('This connection is not encrypted: others on the network can read your password.'),
    ], 'Log in', ({ user, password }) => {
        logIn(user, password);
        return start(user);
    })));
    main.querySelector('input').focus();
}

async function start(user) {
    const session = await get('session');
    fill(document.querySelector('#user'), user && button(`Log out ${user}`, () => location.reload()));
    window.onhashchange = () => {
        showPage(session);
        main.focus({ preventScroll: true });
        scrollTo(0, 0);
    };
    showPage(session);
}

start().catch(error => (error.status === 401 ? askForLogin() : fill(main, element('p', { role: 'alert' }, sentence(error.message)))));
