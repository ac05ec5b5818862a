// Chooses the page that the address names, and asks the node every two seconds how it is.
import { ApiError, json, login, request, setLogin } from './api.js';
import { changesPage, closeChanges, openChanges } from './changes.js';
import { addSample } from './charts.js';
import { button, h, show } from './dom.js';
import { closeKeys, keysPage, openKeys, reloadKeys } from './keys.js';
import { lacksKafka, overview, stateOf } from './overview.js';
import { newestFirst } from './query.js';
import { may, readablePrefix } from './rights.js';
import { refreshQueries } from './slow-queries.js';

const pollEveryMs = 2_000;
const progressEveryMs = 250;
/** A node that hangs keeps its connections open. */
const pollTimeoutMs = 10_000;
const withoutKafka =
  'Kafka does not respond to this node, so writes fail and reads may be out of date. Run "bitacora status" to find the cause.';

/** @type {{ tables: import('./api.js').Table[], members: import('./api.js').Member[] } | undefined} */
let status;
/** Why there is none. @type {Error | undefined} */
let problem;
let page = '';
/** The table that the page with keys or changes shows. */
let shown = '';
/** The address of the last page with keys or changes. The links at the top lead to its table. */
let last = { table: '', prefix: '' };
/** The last address of the page with keys, to which the user returns from the changes. */
let lastKeys = { table: '', prefix: '', hash: '' };
/** A table that is closed must not give way to another one, which may have the same keys. @type {Set<string>} */
const seen = new Set();
/** The pages of `bitacora explore`. undefined: this is a node. @type {typeof import('./explore.js') | undefined} */
let explore;
/** How often the login has changed. The responses to an earlier one do not count. */
let logins = 0;
/** Ends the pause before the next poll. */
let pollSoon = () => {};

/** @param {string} id */
function part(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** `#/keys/TABLE?prefix=P&search=T&filter=F&sort=S&columns=C&fields=F&key=K`. Keys may have any bytes, so they stay percent-encoded. */
function route() {
  const [path = '', query = ''] = location.hash.slice(1).split('?');
  const [, name = '', table = ''] = path.split('/');
  const values = new Map(query.split('&').map((each) => /** @type {[string, string]} */ (each.split(/=(.*)/s))));
  const value = (/** @type {string} */ key) => canonical(values.get(key) ?? '');
  const first = status?.tables.find((each) => may(each, 'read')) ?? status?.tables[0];
  const known = explore ? canonical(table) : seen.has(table) ? table : (first?.table ?? '');
  const isList = explore && (table === '' || !['keys', 'changes'].includes(name));
  const about = status?.tables.find((each) => each.table === known);
  const prefix = readablePrefix(about, { prefix: value('prefix'), key: value('key') });
  const sort = value('sort') || (about?.rows === 'records' ? newestFirst : '');
  const rows = { prefix, search: value('search'), filter: value('filter'), sort, fields: value('fields') };
  return {
    name: isList ? 'topics' : name,
    place: { table: known, ...rows, columns: value('columns'), after: value('after'), key: value('key') },
  };
}

/** The address of a link at the top. @param {string} name */
function addressOf(name) {
  const { table, prefix } = last;
  if ((name !== 'keys' && name !== 'changes') || table === '') return `#/${name}`;
  if (name === 'keys' && page !== 'keys' && lastKeys.table === table && lastKeys.prefix === prefix)
    return lastKeys.hash;
  return `#/${name}/${table}${prefix && `?prefix=${prefix}`}`;
}

/** As links have it, however somebody has typed it. @param {string} parameter */
function canonical(parameter) {
  try {
    return encodeURIComponent(decodeURIComponent(parameter));
  } catch {
    return parameter;
  }
}

/** The link of `bitacora explore` has a token, which must not stay in the address. Returns it as a login. */
function takeToken() {
  const token = /^#token=([\w.~-]+)$/.exec(location.hash)?.[1];
  if (token === undefined) return undefined;
  history.replaceState(null, '', '#/');
  return { name: 'explore', token };
}

/** @param {string | undefined} mode */
async function enterMode(mode) {
  if (mode !== 'explore' || explore !== undefined) return;
  const pages = await import('./explore.js');
  await pages.start({ render: () => render(), open, begin, pollSoon: () => pollSoon() });
  explore = pages;
}

function open() {
  const user = takeToken();
  if (user !== undefined) begin(user);
  if (status === undefined) return;
  const { name, place } = route();
  if (name !== page) {
    if (page === 'keys') closeKeys();
    if (page === 'changes') closeChanges();
    page = name;
    scrollTo(0, 0);
  }
  shown = name === 'keys' || name === 'changes' ? place.table : '';
  if (shown !== '') last = place;
  if (name === 'keys') lastKeys = { ...place, hash: location.hash };
  if (explore?.visit(name, place.table) === false) {
    closeKeys();
    closeChanges();
  } else if (name === 'keys') openKeys(place, () => render(), shownTable);
  else if (name === 'changes') openChanges(place, () => render(), shownTable);
  render();
}

function needsLogin() {
  return problem instanceof ApiError && problem.status === 401;
}

/** The pages with keys and with changes know themselves when they have something new. */
function render(withMain = true) {
  if (explore !== undefined) return renderExplore(explore, withMain);
  const titles = /** @type {const} */ ([
    ['', 'Overview'],
    ['keys', 'Keys'],
    ['changes', 'Changes'],
  ]);
  const title = titles.find(([name]) => name === page)?.[1] ?? 'Overview';
  const self = status?.members.find((member) => member.self);
  document.title = self === undefined ? 'bitacora' : `${title} · ${self.id} · bitacora`;
  show(
    part('nav'),
    status !== undefined &&
      !needsLogin() &&
      titles.map(([name, text]) =>
        h('a', { href: addressOf(name), 'aria-current': name === page ? 'page' : undefined }, text),
      ),
  );
  const user = login();
  show(
    part('node'),
    self !== undefined && !needsLogin() && [h('span.id', self.id), problem === undefined && stateOf(self)],
    user !== undefined && !needsLogin() && button(`Log out ${user.name}`, () => begin()),
  );
  const notice = problem?.message ?? (self !== undefined && lacksKafka(self) ? withoutKafka : tableNotice());
  show(part('notice'), notice !== undefined && !needsLogin() && h('p.problem', notice));
  if (!withMain) return;
  if (needsLogin()) show(part('main'), loginForm());
  else if (status === undefined) show(part('main'), h('p.hint', 'Loading …'));
  else if (page === 'keys') show(part('main'), keysPage(status.tables));
  else if (page === 'changes') show(part('main'), changesPage(status.tables));
  else show(part('main'), overview(status));
}

/** @param {NonNullable<typeof explore>} pages @param {boolean} withMain */
function renderExplore(pages, withMain) {
  const tables = status?.tables;
  document.title = tables ? `${pages.title()} · bitacora` : 'bitacora';
  show(part('nav'), tables && pages.navigation(lastKeys));
  show(part('node'), tables && pages.corner());
  const notice = problem?.message ?? pages.notice();
  show(part('notice'), notice !== undefined && !needsLogin() && h('p.problem', notice));
  if (!withMain) return;
  if (tables)
    show(
      part('main'),
      pages.main(() => (page === 'keys' ? keysPage(tables) : changesPage(tables))),
    );
  else show(part('main'), needsLogin() ? pages.withoutToken() : h('p.hint', 'Loading …'));
}

function tableNotice() {
  if (status === undefined || shown === '') return undefined;
  const table = shownTable();
  if (table === undefined) return `This node no longer serves the table “${shown}”.`;
  if (table.swap === undefined) return undefined;
  if (table.swap.state === 'failed')
    return `The table “${shown}” cannot switch to topic “${table.swap.topic}”. The overview says why.`;
  return `The table “${shown}” is switching to topic “${table.swap.topic}”. Writes are refused until all nodes have switched.`;
}

/** undefined if the table that the page shows is closed. */
function shownTable() {
  return status?.tables.find((each) => each.table === shown);
}

/** When this changes, the keys on the screen are outdated. */
function shownSource() {
  const table = shownTable();
  return table && JSON.stringify([table.topic, table.rows, table.format, table.keep, table.keepFields, table.rights]);
}

/** What the page with keys shows of the table's status. */
function shownFacts() {
  const table = shownTable();
  return JSON.stringify([table?.keys, table?.indexes, table?.columns]);
}

function tableNames() {
  return status?.tables.map(({ table }) => table).join();
}

function loginForm() {
  /** @param {SubmitEvent} event */
  const logIn = (event) => {
    event.preventDefault();
    const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
    begin({ name: String(data.get('name')), token: String(data.get('token')) });
  };
  return h(
    'form',
    { id: 'login', onsubmit: logIn },
    h('h1', 'Log in'),
    h('p', 'Use a name and a token from the access file of this node.'),
    login() !== undefined && h('p', { class: 'problem', role: 'alert' }, 'The name or the token is wrong.'),
    h(
      'label',
      'Name',
      h('input', {
        name: 'name',
        required: true,
        autofocus: true,
        autocomplete: 'username',
        autocapitalize: 'none',
        spellcheck: 'false',
      }),
    ),
    h(
      'label',
      'Token',
      h('input', { name: 'token', type: 'password', required: true, autocomplete: 'current-password' }),
    ),
    !isSecureContext && h('p.hint', 'This connection has no TLS: others on the network can read the token.'),
    h('button.primary', 'Log in'),
  );
}

/** Asks everything again, as another user. @param {Parameters<typeof setLogin>[0]} [user] */
function begin(user) {
  setLogin(user);
  logins += 1;
  closeKeys();
  closeChanges();
  status = undefined;
  page = shown = '';
  last = { table: '', prefix: '' };
  lastKeys = { ...last, hash: '' };
  seen.clear();
  void poll();
}

async function poll() {
  const isFirst = status === undefined;
  const loginsBefore = logins;
  const namesBefore = tableNames();
  const factsBefore = shownFacts();
  const options = { signal: AbortSignal.timeout(pollTimeoutMs) };
  const askedAtMs = performance.now();
  try {
    const [{ tables, mode }, { members }, metrics] = await Promise.all([
      json('/tables', options),
      json('/cluster', options),
      page === '' ? request('/metrics', options).then((response) => response.text()) : undefined,
    ]);
    await enterMode(mode);
    if (logins !== loginsBefore) return;
    const sourceBefore = shownSource();
    status = { tables, members };
    for (const { table } of tables) seen.add(table);
    if (explore) explore.observe(tables, askedAtMs);
    else if (!isFirst && page === 'keys' && shownSource() !== sourceBefore) {
      open();
      reloadKeys();
    }
    problem = undefined;
    if (metrics !== undefined) addSample(metrics);
    if (metrics !== undefined) await refreshQueries(metrics, options);
  } catch (error) {
    const silence = new Error(explore?.silence ?? 'The node does not respond. Trying again every two seconds.');
    // Without a login, only this path tells the mode: it leads to the console, and a node does not have it.
    if (error instanceof ApiError && error.status === 401)
      await fetch('/explore/enter', options)
        .then(({ url }) => enterMode(url === `${location.origin}/` ? 'explore' : undefined))
        .catch(() => {});
    if (logins !== loginsBefore) return;
    problem = error instanceof ApiError ? error : silence;
    if (needsLogin()) status = undefined;
    if (needsLogin() && explore?.borrowToken()) return;
    // The last response may have said that all is well.
    for (const each of [...(status?.tables ?? []), ...(status?.members ?? [])]) each.state = 'outdated';
  }
  if (isFirst && status !== undefined) open();
  else if (explore?.showsStatus()) render();
  else render(page === '' || needsLogin() || tableNames() !== namesBefore || shownFacts() !== factsBefore);
}

addEventListener('hashchange', open);
setLogin(takeToken() ?? login());
for (;;) {
  // While the login form is open, there is nothing to ask.
  if (!document.hidden && !needsLogin()) await poll();
  await new Promise((resolve) => {
    pollSoon = () => resolve(undefined);
    setTimeout(resolve, explore?.isLoading() && problem === undefined ? progressEveryMs : pollEveryMs);
  });
}
