// Shows what all brokers tell together: the busiest clients, the connections, and a month's bill.
import { change, get } from './api.js';
import { agree, ask, badge, button, card, element, field, link, note, rowButton, title, unbroken } from './elements.js';
import { bytes, counted, duration, number, sentence } from './format.js';
import { place, remember } from './place.js';
import { filterBox, forgetTables, table } from './tables.js';

// The rates by which the brokers choose the busiest rows, by the heading that the visitor sorts by.
const ORDERS = new Map(Object.entries({
    Requests: 'requests', In: 'bytes-in', Out: 'bytes-out', 'Records in': 'records-in', 'Records out': 'records-out',
    Errors: 'errors', Throttled: 'throttled',
}));
const BUSIEST_ROWS = 20;
const MONEY = new Intl.NumberFormat('en', { style: 'currency', currency: 'USD' });

const RATES = {
    '#Requests': [row => row.requests, number],
    '#In': [row => row.bytesIn, bytes],
    '#Out': [row => row.bytesOut, bytes],
    '#Records in': [row => row.recordsIn, number],
    '#Records out': [row => row.recordsOut, number],
    '#Errors': [row => row.errors, rate => (rate > 0 ? badge(number(rate), '.bad') : '0')],
    '#Throttled': [row => row.throttleMs, ms => (ms > 0 ? badge(duration(ms), '.warning') : '–')],
};

const notices = answer => (answer.notices ?? []).map(text => element('p.banner.warning', `${sentence(text)}.`));
const covered = answer => counted(answer.brokers.length, 'broker');
const userName = principal => unbroken(principal?.replace(/^User:/, '') ?? '–');

const sortedBy = () => place().parameters.sort?.replace(/^-/, '');

// Makes a page whose filter and order the brokers apply, since they send only the first rows.
function clientsPage(page, live, draw) {
    let typing, heading;
    const filter = filterBox(() => {
        clearTimeout(typing);
        typing = setTimeout(list.refresh, 300);
    });
    const list = live(async () => {
        let answer, asked;
        while (!answer || asked !== sortedBy()) {
            asked = heading = sortedBy();
            answer = await get(page, { words: filter.value, sort: ORDERS.get(asked) });
        }
        return [...notices(answer), ...draw(answer, () => list.refresh())];
    });
    // All tables follow a click on a heading, since one request chooses their rows.
    list.onclick = () => {
        if (heading === sortedBy()) return;
        forgetTables();
        list.refresh();
    };
    const tab = (to, text) => element('a', { href: `#${to}`, ariaCurrent: to === page ? 'page' : null }, text);
    const tabs = element('nav', { ariaLabel: 'Clients' }, tab('top', 'Busiest'), tab('connections', 'Connections'));
    return [title('Clients', filter), tabs, list];
}

export const busiest = ({ live }) => clientsPage('top', live, answer => [
    note(`Rates per second on ${covered(answer)}, over the last ${duration(answer.measuredMs)}.`),
    [answer.clients, answer.users, answer.topics].some(rows => rows.length >= BUSIEST_ROWS) && note(
        `Each table has only the ${BUSIEST_ROWS} highest by ${ORDERS.has(sortedBy()) ? sortedBy() : 'In plus Out'}.`),
    card('By client', table(answer.clients, 'No requests.', {
        Client: row => row.name || '–',
        User: row => [userName(row.user), ' ', element('div.muted', row.host)],
        ...RATES,
    })),
    card('By user', table(answer.users, 'No requests.', { User: row => userName(row.name), ...RATES })),
    card('By topic', table(answer.topics, 'No records.', {
        Topic: row => (row.name.startsWith('(') ? row.name : link('records', row.name)),
        ...RATES,
    })),
]);

const askToClose = (row, onDone) => agree(`Close the connection from ${row.address}`,
    [note('The client can reconnect. Use a quota to throttle it, or an ACL to deny it access.')],
    'Close', () => change('DELETE', 'connections', { id: row.id }).then(onDone));

export const connections = ({ live }) => clientsPage('connections', live, (answer, refresh) => [
    note(`${number(answer.connections.length)} of ${counted(answer.count, 'connection')} on ${covered(answer)}.`),
    // A row must not move away from under the pointer with each request of its client.
    card(null, table(answer.connections.toSorted((one, other) => one.id.localeCompare(other.id)), 'No connections.', {
        Client: row => [row.clientId || '–', ' ', element('div.muted', row.software)],
        User: row => userName(row.user),
        Address: row => unbroken(row.address),
        Broker: row => row.broker,
        'Last request': row => row.lastRequest ?? '–',
        '#Ago': [row => row.idleMs, duration],
        '#Age': [row => row.ageMs, duration],
        '': row => rowButton('Close', row.address, () => askToClose(row, refresh)),
    })),
]);

// Requests are priced by the thousand.
const per = unit => `per ${unit === 'thousand' ? '1,000 requests' : unit}`;
const usage = (quantity, { unit }) =>
    (unit === 'thousand' ? counted(Math.round(quantity * 1000), 'request') : `${number(quantity)} ${unit}`);

function askForPrices(items, onDone) {
    const byName = new Map(items.map(item => [item.priceName, item]));
    const fields = [...byName].map(([name, { unit, price, source }]) => field(`${name}: dollars ${per(unit)}`,
        { name, type: 'number', min: 0, step: 'any', [source === 'given' ? 'value' : 'placeholder']: price }));
    ask('Prices', [note('Leave a field empty to use the list price.'), ...fields], 'Apply', async values => {
        remember({ prices: Object.entries(values).filter(([, text]) => text).map(pair => pair.join('=')).join(' ') });
        await onDone();
    });
}

export function cost({ live }) {
    let items = [];
    let force;
    const insist = () => {
        force = true;
        return bill.refresh();
    };
    const bill = live(async () => {
        const answer = await get('cost', { prices: place().parameters.prices, force });
        if (answer.tooEarly) {
            return card('Too early for an estimate',
                note('A broker has just started, and its startup would count as load. Wait up to 7 minutes.'),
                element('p', button('Estimate anyway', insist)));
        }
        const { saving, savedDollars } = answer;
        items = answer.items;
        return [
            ...notices(answer),
            card(`${MONEY.format(answer.dollars)} per month`,
                table(items, 'This store costs nothing.', {
                    Item: item => sentence(item.item),
                    'Price source': item => item.source,
                    '#Monthly usage': [item => item.quantity, usage],
                    '#Price': [item => item.price, (price, item) => `$${price} ${per(item.unit)}`],
                    '#Cost': [item => item.dollars, MONEY.format],
                }),
                note(`Projected to 30 days from the last ${duration(answer.measuredMs)} on ${covered(answer)}, `,
                    'excluding compute, database servers and lake requests.')),
            card('Largest potential saving', saving
                ? element('p', element('code', saving.setting), ` saves up to ${MONEY.format(savedDollars)}. `, saving.drawback)
                : note('No setting would save a dollar or more.')),
        ];
    });
    return [title('Cost', button('Change prices', () => askForPrices(items, bill.refresh))), bill];
}
