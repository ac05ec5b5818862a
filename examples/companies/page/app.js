import { connect } from 'bitacora-db/web';
import { currentToken, logIn, logOut } from './login.js';
import settings from './settings.js';

const user = await logIn();
const status = new URLSearchParams(location.search).get('status');
const dollars = new Intl.NumberFormat('en-US', { style: 'currency', currency: 'USD' });

fill(document, { '#company': user.company, '#user': user.name });
document.querySelector('#log-out').addEventListener('click', logOut);
for (const link of document.querySelectorAll('nav a')) link.ariaCurrent = link.href === location.href ? 'page' : null;

// No query names the company. The node takes it from the token.
const orders = connect({ url: settings.nodeUrl, currentToken }).table('my_orders');
const where = status === null ? {} : { status };

orders.live({ where, sort: ['-id'], limit: 50, include: ['lines'] }, showOrders, showError);
orders.live({ where, group: { values: { count: { $count: {} }, sum: { $sum: 'total' } } } }, showTotals, showError);

function showOrders({ entries }) {
  const cards = entries.map(({ value, included }) => {
    const card = copyOf('#order', { '.id': value.id, '.state': value.status, '.total': dollars.format(value.total) });
    const lines = included.lines.map(({ item, quantity, price }) =>
      copyOf('#line', { '.item': item, '.amount': `${quantity} × ${dollars.format(price)}` }),
    );
    card.querySelector('ul').append(...lines);
    return card;
  });
  document.querySelector('#orders').replaceChildren(...cards);
  fill(document, { '#status': 'Live' });
}

function showTotals({ groups: [totals] }) {
  fill(document, { '#count': totals?.count ?? 0, '#sum': dollars.format(totals?.sum ?? 0) });
}

function showError(error, willRetry) {
  fill(document, { '#status': willRetry ? `Reconnecting. ${error.detail}` : error.detail });
}

function copyOf(template, texts) {
  const copy = document.querySelector(template).content.cloneNode(true);
  fill(copy, texts);
  return copy;
}

/** Sets texts by selector. Rows never become HTML. */
function fill(parent, texts) {
  for (const [selector, text] of Object.entries(texts)) parent.querySelector(selector).textContent = text;
}
