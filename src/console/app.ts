// Shows the page that the URL names, and polls the node's status.

import { addressOf, changedAddress, readAddress, spansTables } from './base/address.ts';
import { ApiError, json, keyText, type Member, request, type Table, type Trouble } from './base/api.ts';
import { button, h, part, show } from './base/dom.ts';
import type { Host } from './base/host.ts';
import { nodeUrl } from './base/node-url.ts';
import { may, mayReadLog, maySql, readablePrefix, showsRecords } from './base/rights.ts';
import { viewButtons, zoneStorageName } from './base/share.ts';
import type { Login } from './base/stored-login.ts';
import { login, setLogin } from './base/stored-login.ts';
import { DisplayZone, utc } from './base/time.ts';
import { ChangesPage, changesView } from './changes/changes.ts';
import type { Tour } from './demo/tour.ts';
import type { Explore } from './explore/explore.ts';
import type { SearchPage } from './log/search.ts';
import type { LoginPage } from './login/login.ts';
import { addSample, Traffic } from './overview/charts.ts';
import { lacksKafka, overview, stateOf } from './overview/overview.ts';
import { Queries, refreshQueries } from './overview/slow-queries.ts';
import { KeysPage } from './rows/keys.ts';
import { keysView } from './rows/keys-view.ts';
import { newestFirst } from './rows/query.ts';
import type { SqlPage } from './sql/sql.ts';
import { Welcome } from './welcome/welcome.ts';

const pollEveryMs = 2_000;
const progressEveryMs = 250;
/** A poll needs a timeout, because a hung node keeps its connections open. */
const pollTimeoutMs = 10_000;
const withoutKafka =
  'Kafka does not respond to this node, so writes fail and reads may be out of date. Run "bitacora status" to find the cause.';
const withoutRights = 'You are logged in, but have no right to any table. Ask whoever runs this node for one.';

/** The response of `GET /tables`. `status` is false if the login lacks the right of that name. */
interface TableList {
  tables: Table[];
  troubles?: Trouble[];
  mode?: string;
  status?: boolean;
  demo?: Tour;
}

/** The state of one login. */
class Session {
  /** `members` is empty for a JWT without the right `status`. */
  status: { tables: Table[]; members: Member[]; troubles: Trouble[] } | undefined;
  /** The name of the page in the URL. */
  name = '';
  /** The table that the Keys or Changes page shows. */
  shown = '';
  /** The state of the open Keys or Changes page. */
  page: KeysPage | ChangesPage | undefined;
  /** The table and prefix of the last Keys or Changes page, for the navigation links. */
  last = { table: '', prefix: '' };
  /** The last URL of the Rows page, to return to from other pages. */
  lastKeys = { table: '', prefix: '', hash: '' };
  /**
   * The tables seen so far. If one closes, the page must not switch to the default table, which may have the same keys.
   */
  seen: Set<string> = new Set();
  queries = new Queries();
  welcome = new Welcome();
  sql: SqlPage | undefined;
  search: SearchPage | undefined;
}

function createHost(): Host {
  const host: Host = {
    isLive: true,
    zone: DisplayZone.named(localStorage.getItem(zoneStorageName) ?? 'UTC') ?? utc,
    soughtField: '',
    render: () => render(),
    table: shownTable,
    place: () => route().place,
    explore: () => app.explore,
    tables: () => app.session.status?.tables ?? [],
    context: () => ({ table: host.table(), zone: host.zone }),
    options: (signal) => ({ ...host.context(), signal }),
  };
  return host;
}

interface App {
  session: Session;
  host: Host;
  traffic: Traffic;
  /** Why there is no status. */
  problem?: Error | undefined;
  /** The pages of `bitacora explore`; a node has none. */
  explore?: Explore;
  /** The questions of `bitacora demo`, and the code that shows them. */
  demo?: { tour: Tour | undefined } & typeof import('./demo/tour.ts');
  loginPage?: LoginPage;
  pollSoon: () => void;
}

const app: App = { session: new Session(), host: createHost(), traffic: new Traffic(), pollSoon: () => {} };

/** Returns the URL's page name and parameters, with defaults filled in. */
function route() {
  const { status, seen } = app.session;
  const { page: name, place } = readAddress(location.hash);
  const { table } = place;
  const readable = status?.tables.filter((each) => may(each, 'read')) ?? [];
  const firstView = readable[0]?.keys === 0 ? readable.find(({ view }) => view) : undefined;
  const first = firstView ?? readable[0] ?? status?.tables[0];
  const known = app.explore || spansTables(name) || seen.has(table) ? table : (first?.table ?? '');
  const isList = app.explore && !spansTables(name) && (table === '' || !['keys', 'changes'].includes(name));
  const about = status?.tables.find((each) => each.table === known);
  const sort = place.sort || (showsRecords(about) ? newestFirst(place) : '');
  const zone = encodeURIComponent(app.host.zone.name);
  return {
    name: isList ? 'topics' : name,
    place: { ...place, table: known, prefix: readablePrefix(about, place), sort, zone },
  };
}

function hasSearch() {
  return app.explore !== undefined || app.host.tables().some(mayReadLog);
}

function hasOverview() {
  return app.session.status?.members.length !== 0;
}

/** A view has no Changes page, because it has no watches. */
function hasChanges(name: string) {
  return !app.host.tables().some(({ table, view }) => view && table === name);
}

/** Redirects to the Rows page if the URL's page is not available. */
function leaveClosedPage() {
  const { name, place } = route();
  if (name === 'search' && !hasSearch()) {
    history.replaceState(null, '', '#/keys');
    return;
  }
  const isOpen = name === 'keys' || spansTables(name) || (name === 'changes' ? hasChanges(place.table) : hasOverview());
  if (!isOpen && place.table !== '') history.replaceState(null, '', addressOf('keys', place));
}

/** Adopts the time zone in the URL. If the URL has none, adds the current one. */
function followZone() {
  const { host } = app;
  const { page, place } = readAddress(location.hash);
  const name = keyText(place.zone);
  if (name !== '' && name !== host.zone.name) host.zone = DisplayZone.named(name) ?? utc;
  if (name === '' && host.zone.name !== 'UTC' && ['keys', 'changes', 'search'].includes(page)) {
    history.replaceState(null, '', changedAddress({ zone: encodeURIComponent(host.zone.name) }));
  }
}

function zoneNotice() {
  const name = keyText(readAddress(location.hash).place.zone);
  if (name === '' || DisplayZone.named(name)) return undefined;
  return `The address names the time zone “${name}”, which does not exist. Times are in UTC.`;
}

function linkOf(name: string) {
  const { last, lastKeys, name: page } = app.session;
  const { table, prefix } = last;
  if (name === 'search') return app.session.search?.address({}) ?? '#/search/';
  if ((name !== 'keys' && name !== 'changes') || table === '') return `#/${name}`;
  if (name === 'keys' && page !== 'keys' && lastKeys.table === table && lastKeys.prefix === prefix) {
    return lastKeys.hash;
  }
  return addressOf(name, { table, prefix });
}

/** Removes the token of `bitacora explore` from the URL, and returns it as a login. */
function takeToken() {
  const [, token, view = '/'] = /^#token=([\w.~-]+)(?:&open=(\/.*))?$/.exec(location.hash) ?? [];
  if (token === undefined) return undefined;
  history.replaceState(null, '', `#${view}`);
  return { name: 'explore', token };
}

async function enterMode(mode: string | undefined) {
  if (mode !== 'explore' || app.explore !== undefined) return;
  const { Explore } = await import('./explore/explore.ts');
  const pages = new Explore({
    render: () => render(),
    zone: () => app.host.zone,
    open,
    begin,
    pollSoon: () => app.pollSoon(),
  });
  await pages.start();
  app.explore = pages;
}

/** Shows the questions of `bitacora demo`, and opens its first view. Each poll may reach another run, or a node. */
async function enterDemo(tour: Tour | undefined) {
  if (tour && location.hash === '') history.replaceState(null, '', tour.address);
  if (tour || app.demo) app.demo = { ...(await import('./demo/tour.ts')), tour };
}

function open() {
  const user = takeToken();
  if (user !== undefined) begin(user);
  const { session } = app;
  if (session.status === undefined) return;
  leaveClosedPage();
  followZone();
  const named = route();
  // Under `bitacora explore`, `visit` opens the topic as a table, returns false until it is ready, and may edit the
  // URL.
  const hasTable = app.explore?.visit(named.name, named.place.table) !== false;
  const { name, place } = route();
  if (name !== session.name) scrollTo(0, 0);
  // Cancel the debounce timer of the key-prefix input, which would navigate back to the old page.
  if (name !== session.name || place.table !== session.shown) clearTimeout(app.host.prefixTimer);
  session.name = name;
  session.shown = name === 'keys' || name === 'changes' ? place.table : '';
  if (session.shown !== '') session.last = place;
  if (name === 'keys') session.lastKeys = { ...place, hash: location.hash };
  const before = session.page instanceof KeysPage ? session.page.place : undefined;
  if (!hasTable || name !== 'keys' || before?.table !== place.table) {
    session.page?.close();
    session.page = undefined;
    if (hasTable && name === 'keys') session.page = new KeysPage(app.host, before ?? place);
    if (hasTable && name === 'changes') session.page = new ChangesPage(app.host, place);
  }
  if (session.page instanceof KeysPage) session.page.visit(place);
  if (name === 'sql') void openSql(session);
  else session.sql?.cancel();
  if (name === 'search') void openSearch(session);
  else session.search?.cancel();
  render();
}

async function openSql(session: Session) {
  const { SqlPage } = await import('./sql/sql.ts');
  if (session !== app.session || session.name !== 'sql') return;
  session.sql ??= new SqlPage(app.host);
  session.sql.visit(route().place);
  // The demo's own statement is the only one that a link runs.
  if (app.demo?.openQuestion(app.demo.tour)) void session.sql.run();
  render();
}

async function openSearch(session: Session) {
  const { SearchPage } = await import('./log/search.ts');
  if (session !== app.session || session.name !== 'search') return;
  session.search ??= new SearchPage(app.host);
  session.search.visit(route().place);
  render();
}

function needsLogin() {
  return app.problem instanceof ApiError && app.problem.status === 401;
}

/** Redraws the page. Polls may skip the main part, because the Keys and Changes pages redraw themselves on new data. */
function render(withMain = true) {
  const { status, name: page, queries, welcome } = app.session;
  const { explore, problem } = app;
  show(part('view'), status && (app.session.shown !== '' || spansTables(page)) && viewButtons(app.host, explore));
  app.demo?.showTour(app.demo.tour);
  const message = problem?.message ?? zoneNotice();
  if (explore) return explore.render(app.session, { message, needsLogin: needsLogin(), withMain, pageView });
  const hasSql = status?.tables.some(maySql);
  const titles = Object.entries({
    ...(hasOverview() && { '': 'Overview' }),
    keys: 'Rows',
    ...(hasChanges(app.session.last.table || route().place.table) && { changes: 'Changes' }),
    ...(hasSearch() && { search: 'Search' }),
    ...(hasSql && { sql: 'SQL' }),
  });
  const title = titles.find(([name]) => name === page)?.[1] ?? (hasOverview() && 'Overview');
  const self = status?.members.find((member) => member.self);
  document.title = [status && title, self?.id, 'bitacora'].filter(Boolean).join(' · ');
  show(
    part('nav'),
    Boolean(status?.tables.length || self) &&
      !needsLogin() &&
      titles.map(([name, text]) =>
        h('a', { href: linkOf(name), 'aria-current': name === page ? 'page' : undefined }, text),
      ),
  );
  const user = login();
  show(
    part('node'),
    self !== undefined && !needsLogin() && [h('span.id', self.id), problem === undefined && stateOf(self)],
    user?.grant && !needsLogin() && button('Your token', async () => (await loadLoginPage()).showToken(app.host.zone)),
    user !== undefined && (user.grant || !needsLogin()) && button(`Log out ${user.name}`, logOut),
  );
  const notice = message ?? (self !== undefined && lacksKafka(self) ? withoutKafka : tableNotice());
  show(part('notice'), notice !== undefined && !needsLogin() && h('p.problem', notice));
  if (!withMain) return;
  if (needsLogin()) {
    show(part('main'), app.loginPage?.view(problem) ?? h('p.problem', 'Load this page again to log in.'));
  } else if (status === undefined) {
    show(part('main'), h('p.hint', 'Loading …'));
  } else if (!self && status.tables.length === 0) {
    show(part('main'), h('h1.hidden', 'No tables'), h('p.empty', withoutRights));
  } else {
    const parts = { traffic: app.traffic, queries, welcome, host: app.host, isDemo: app.demo?.tour !== undefined };
    show(part('main'), pageView() ?? overview(status, parts));
  }
}

function pageView() {
  const { page, name, sql, search } = app.session;
  if (spansTables(name)) return (name === 'sql' ? sql : search)?.view() ?? [h('p.hint', 'Loading …')];
  return page instanceof KeysPage ? keysView(page) : page && changesView(page);
}

function tableNotice() {
  const { status, shown } = app.session;
  if (status === undefined || shown === '') return undefined;
  const table = shownTable();
  if (table === undefined) return `This node no longer serves the table “${shown}”.`;
  if (table.swap === undefined) return undefined;
  if (table.swap.state === 'failed') {
    return `The table “${shown}” cannot switch to topic “${table.swap.topic}”. The overview says why.`;
  }
  return `The table “${shown}” is switching to topic “${table.swap.topic}”. Writes are refused until all nodes have switched.`;
}

function shownTable(): Table | undefined {
  return app.host.tables().find((each) => each.table === app.session.shown);
}

/** Returns a fingerprint of the table. When it changes, the shown keys are outdated. */
function shownSource() {
  const table = shownTable();
  if (table === undefined) return undefined;
  const { topic, rows, format, keep, keepFields, rights, types, fields } = table;
  return JSON.stringify([topic, rows, format, keep, keepFields, rights, types, fields]);
}

/** Returns the parts of the table's status that the page shows. */
function shownFacts() {
  const table = shownTable();
  return JSON.stringify([table?.keys, table?.indexes, table?.columns, table?.hiddenOffsets, table?.timeFields]);
}

function tableNames() {
  return app.session.status?.tables.map(({ table }) => table).join();
}

async function loadLoginPage() {
  const { LoginPage } = await import('./login/login.ts');
  app.loginPage ??= new LoginPage({ render: () => render(), begin });
  return app.loginPage;
}

async function logOut() {
  const grant = login()?.grant;
  begin();
  if (grant) await (await loadLoginPage()).logOut(grant);
}

/** Finishes a login after an identity provider has redirected back to this page. */
async function takeCode() {
  const answer = new URLSearchParams(location.search);
  if (!answer.has('state')) return;
  history.replaceState(null, '', nodeUrl('/'));
  render();
  await (await loadLoginPage()).run(({ finishLogin }) => finishLogin(answer));
}

/** Starts a new session as another user. */
function begin(user?: Login) {
  setLogin(user);
  app.session.page?.close();
  app.session.sql?.cancel();
  app.session.search?.cancel();
  clearTimeout(app.host.prefixTimer);
  app.session = new Session();
  app.host = createHost();
  void poll();
}

/** Loads the page that asks for a login. */
async function prepareLogin(signal: AbortSignal) {
  // After a 401, test for `bitacora explore`, which alone redirects /explore/enter to the console. Omit credentials to
  // avoid a password prompt.
  const response = await fetch(nodeUrl('/explore/enter'), { signal, credentials: 'omit' }).catch(() => undefined);
  if (response?.url === nodeUrl('/')) await enterMode('explore');
  else await (await loadLoginPage()).readClients();
}

async function poll() {
  // Responses for an earlier session are ignored.
  const { session } = app;
  const isFirst = session.status === undefined;
  const namesBefore = tableNames();
  const factsBefore = shownFacts();
  const options = { signal: AbortSignal.timeout(pollTimeoutMs) };
  const askedAtMs = performance.now();
  try {
    const { tables, troubles = [], mode, demo, status: seesStatus = true } = await json<TableList>('/tables', options);
    const [{ members }, metrics] = await Promise.all([
      seesStatus ? json<{ members: Member[] }>('/cluster', options) : { members: [] },
      seesStatus && session.name === '' ? request('/metrics', options).then((response) => response.text()) : undefined,
    ]);
    await enterMode(mode);
    await enterDemo(demo);
    if (session !== app.session) return;
    const sourceBefore = shownSource();
    const tableBefore = shownTable();
    session.status = { tables, members, troubles };
    for (const each of session.status.tables) {
      each.troubles = session.status.troubles.filter(({ table }) => table === each.table);
    }
    for (const { table } of tables) session.seen.add(table);
    if (app.explore) app.explore.observe(tables, askedAtMs);
    else if (!isFirst && session.page instanceof KeysPage && shownSource() !== sourceBefore) {
      open();
      if (session.page instanceof KeysPage) session.page.reload();
    }
    if (tableBefore && session.page instanceof KeysPage) session.page.observe(tableBefore);
    app.problem = undefined;
    if (metrics !== undefined) {
      addSample(app.traffic, metrics);
      await refreshQueries(session.queries, metrics, options);
    }
  } catch (error) {
    const silence = new Error(app.explore?.silence ?? 'The node does not respond. Trying again every two seconds.');
    if (error instanceof ApiError && error.status === 401) await prepareLogin(options.signal).catch(() => {});
    if (session !== app.session) return;
    app.problem = error instanceof ApiError ? error : silence;
    if (needsLogin()) session.status = undefined;
    if (needsLogin() && app.explore?.borrowToken()) return;
    // The poll failed, so stop showing the tables and nodes as healthy.
    for (const each of [...(session.status?.tables ?? []), ...(session.status?.members ?? [])]) each.state = 'outdated';
    if (session.status !== undefined) session.status.troubles = [];
  }
  const lacksPage = !hasOverview() && session.shown === '' && !spansTables(session.name);
  if ((isFirst || lacksPage) && session.status !== undefined) open();
  else if (app.explore?.showsStatus()) render();
  else render(session.name === '' || needsLogin() || tableNames() !== namesBefore || shownFacts() !== factsBefore);
}

addEventListener('hashchange', () => {
  document.getElementById('dialog')?.remove();
  open();
});
await takeCode();
setLogin(takeToken() ?? login());
for (;;) {
  if (!document.hidden && !needsLogin()) await poll();
  await new Promise((resolve) => {
    app.pollSoon = () => resolve(undefined);
    setTimeout(resolve, app.explore?.isLoading() && app.problem === undefined ? progressEveryMs : pollEveryMs);
  });
}
