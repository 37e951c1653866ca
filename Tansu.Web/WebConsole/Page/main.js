// Logs the visitor in, and shows the page that the address names.
import { access } from './access.js';
import { get, hasLogin, logIn, logOut, onOtherLogin, pause, wantsToken } from './api.js';
import { forgetPointer } from './charts.js';
import { cleanupGroups, cleanupTopics } from './cleanup.js';
import { button, element, field, fill, form, note, problem, title } from './elements.js';
import { sentence, visible } from './format.js';
import { group, groups, readers } from './groups.js';
import { audit, deleted, past } from './history.js';
import { letters, tables, transactions, warnings } from './lists.js';
import { overview } from './overview.js';
import { place } from './place.js';
import { record } from './record.js';
import { records } from './records.js';
import { schemas, subject } from './schemas.js';
import { settings } from './settings.js';
import { busiest, connections, cost } from './surveys.js';
import { forgetTables } from './tables.js';
import { partitions, topics } from './topics.js';

// The pages, by the link in the header under which they stand.
const SECTIONS = {
    overview: { overview },
    topics: { topics, records, record, partitions, readers, settings, deleted, 'cleanup-topics': cleanupTopics },
    groups: { groups, group, 'cleanup-groups': cleanupGroups },
    top: { top: busiest, connections },
    schemas: { schemas, subject },
    tables: { tables, letters },
    transactions: { transactions },
    access: { access },
    audit: { audit },
    recovery: { recovery: past, history: past },
    cost: { cost },
    warnings: { warnings },
};
const TITLES = { history: 'recovery', 'cleanup-topics': 'clean up topics', 'cleanup-groups': 'clean up groups' };
const main = document.querySelector('main');
let visit;

// Makes a box that `load` fills every few seconds until the page is left. Slow answers are asked for less often.
function live(signal, load, repeats = true) {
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
            if (!repeats) return;
            await pause(Math.max(waitMs, 2 * (performance.now() - begun)));
        }
    })();
    return Object.assign(element('div.stack', failure, content), { refresh, show });
}

function showPage(session) {
    visit?.abort();
    const { signal } = visit = new AbortController();
    const { page: wanted, parameters } = place();
    const section = Object.keys(SECTIONS).find(one => Object.hasOwn(SECTIONS[one], wanted));
    const [page, make] = section ? [wanted, SECTIONS[section][wanted]] : ['overview', overview];
    const name = parameters.name ?? '';
    document.title = `${name ? visible(name) : sentence(TITLES[page] ?? page)} · Tansu`;
    for (const tab of document.querySelectorAll('header nav a')) {
        tab.ariaCurrent = tab.hash === `#${section ?? page}` ? 'page' : null;
    }
    forgetTables();
    forgetPointer();
    const boxes = { live: load => live(signal, load), once: load => live(signal, load, false) };
    main.replaceChildren(element('div.stack', make({ name, parameters, session, signal, ...boxes })));
}

function clear() {
    visit?.abort();
    window.onhashchange = null;
    fill(document.querySelector('#user'));
    main.replaceChildren();
}

function askForLogin(warning) {
    clear();
    const secret = wantsToken ? 'token' : 'password';
    main.replaceChildren(element('div.card.login', form([
        title('Log in'),
        warning && element('p.banner.warning', warning),
        wantsToken
            ? note('The token is in WEB_CONSOLE_TOKEN. If that is "random", the broker printed the token at startup.')
            : field('User', { name: 'user', required: true, autocomplete: 'username', autocapitalize: 'none' }),
        field(sentence(secret), { name: secret, type: 'password', required: true, autocomplete: 'current-password' }),
        !isSecureContext && note(`This connection is not encrypted: others on the network can read your ${secret}.`),
    ], 'Log in', values => logIn(values).then(() => start()))));
    main.querySelector('input').focus();
}

function showSession(session) {
    const user = session.principal === 'User:ANONYMOUS' ? '' : session.principal?.replace(/^User:/, ' ');
    const leave = button(`Log out${user}`, () => {
        clear();
        logOut().then(warning => (warning ? start(warning) : location.reload()));
    });
    fill(document.querySelector('#user'), hasLogin() && session.principal && leave);
    window.onhashchange = () => {
        showPage(session);
        main.focus({ preventScroll: true });
        scrollTo(0, 0);
    };
    showPage(session);
}

function start(warning) {
    clear();
    const { signal } = visit = new AbortController();
    get('session', {}, signal).then(showSession, error => {
        if (signal.aborted) return;
        if (error.status === 401) askForLogin(warning);
        else fill(main, element('p', { role: 'alert' }, warning ?? sentence(error.message)));
    });
}

onOtherLogin(start);
start();
