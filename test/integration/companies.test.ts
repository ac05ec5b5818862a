import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import type { Browser, BrowserContext, Locator, Page } from 'playwright-core';
import { connect } from '../../src/web/web.ts';
import { startBrowser } from '../support/clients/browser.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { eventually, until } from '../support/until.ts';

const script = fileURLToPath(new URL('../../examples/companies/start.js', import.meta.url));
const ordersOf = { acme: ['1005', '1003', '1001'], globex: ['1004', '1002'] };
const ordersAfterMove = { acme: ['1005', '1003'], globex: ['1004', '1002', '1001'] };

/**
 * Playwright cannot look into a page that comes back from the back/forward cache, so such a page reports its orders to
 * the other tabs.
 */
const reportsAfterReturn = `addEventListener('pageshow', ({ persisted }) => {
  if (!persisted) return;
  const report = () => { localStorage.returned = [...document.querySelectorAll('.id')].map((each) => each.textContent); };
  new MutationObserver(report).observe(document.body, { childList: true, subtree: true });
  report();
})`;

/** With SCREENSHOTS=FOLDER, the test saves pictures of the page there. */
describe('examples/companies in Chromium, with its back/forward cache', function () {
  this.timeout(120_000);
  const ports: Record<string, string> = {};
  const pageErrors: Error[] = [];
  let example: ChildProcess;
  let output = '';
  let browser: Browser;
  let origin: string;
  let ana: Page;
  let bo: Page;
  let isMoved = false;
  let socketMessages = 0;

  before(async function () {
    browser = await orSkip(this, startBrowser({ hosts: [], hasBackForwardCache: true }));
    for (const name of ['PORT', 'LOGIN_PORT', 'API_PORT', 'AVRO_PORT', 'BROKER_PORT']) {
      ports[name] = String(await freePort());
    }
    origin = `http://localhost:${ports.PORT}`;
    example = spawn(process.execPath, [script], { env: ports });
    for (const stream of [example.stdout!, example.stderr!]) {
      stream.on('data', (text) => {
        output += text;
      });
    }
    await until(() => output.includes(`Open ${origin}`), { what: () => `the example to start: ${output}` });
    ana = await logIn('Ana');
    bo = await logIn('Bo');
  });
  afterEach(async () => {
    if (isMoved) await moveOrder();
    expect(pageErrors.splice(0)).to.deep.equal([]);
  });
  after(async () => {
    await browser?.close();
    if (example?.kill()) await once(example, 'exit');
  });

  async function openTab(context: BrowserContext, url = origin): Promise<Page> {
    const page = await context.newPage();
    page.on('pageerror', (error) => pageErrors.push(error));
    page.on('websocket', (socket) => socket.on('framereceived', () => (socketMessages += 1)));
    await page.goto(url, { waitUntil: 'commit' });
    return page;
  }

  /** Each user has a browser of their own. */
  async function logIn(name: string): Promise<Page> {
    const context = await browser.newContext({ viewport: { width: 900, height: 700 } });
    context.setDefaultTimeout(60_000);
    const page = await openTab(context);
    const button = page.getByRole('button', { name });
    await button.waitFor();
    await photograph(page, 'login');
    await button.click();
    await shows(page, '#user', [name]);
    return page;
  }

  function shows(page: Page, selector: string, texts: readonly string[]): Promise<void> {
    return eventually(async () =>
      expect(await page.locator(selector).allTextContents(), selector).to.deep.equal(texts),
    );
  }

  async function moveOrder(): Promise<void> {
    output = '';
    example.stdin!.write('1001\n');
    await until(() => output.includes('Order 1001 now belongs to'));
    isMoved = !isMoved;
  }

  async function photograph(page: Page, name: string): Promise<void> {
    const folder = process.env.SCREENSHOTS;
    if (folder === undefined) return;
    await page.emulateMedia({ colorScheme: 'dark' });
    await page.screenshot({ path: join(folder, `${name}-dark.png`) });
    await page.emulateMedia({ colorScheme: 'light' });
    await page.screenshot({ path: join(folder, `${name}.png`) });
    await page.setViewportSize({ width: 360, height: 740 });
    await page.screenshot({ path: join(folder, `${name}-phone.png`) });
    await page.setViewportSize({ width: 900, height: 700 });
  }

  const tokenOf = (page: Page) => page.evaluate<string>('JSON.parse(sessionStorage.tokens).access_token');
  const card = (orderId: number) => `article:has(.id:text-is("${orderId}"))`;
  const click = (parent: Page | Locator, name: string) => parent.getByRole('button', { name }).click();

  /** Returns a table with the token of the page's user, for requests that the page does not offer. */
  function tableOf(page: Page, name: string) {
    return connect({ url: `http://127.0.0.1:${ports.API_PORT}`, currentToken: () => tokenOf(page) }).table(name);
  }

  async function saveNote(page: Page, text: string): Promise<void> {
    await page.getByRole('textbox', { name: 'Note' }).fill(text);
    await photograph(page, 'editor');
    await click(page, 'Save');
  }

  async function switchUser(page: Page, name: string): Promise<void> {
    const [popup] = await Promise.all([page.waitForEvent('popup'), click(page, 'Switch user')]);
    await click(popup, name);
    await shows(page, '#user', [name]);
  }

  it('shows each company its orders, lines and totals, and moves an order between them', async () => {
    await shows(ana, '.id', ordersOf.acme);
    await shows(ana, '.item', ['Office chair', 'Desk lamp', 'Standing desk', 'Monitor arm']);
    await shows(ana, 'dd', ['3', '$2,262.80']);
    await shows(bo, '.id', ordersOf.globex);
    await shows(bo, 'dd', ['2', '$2,346.50']);
    await photograph(ana, 'acme');

    await moveOrder();
    await shows(ana, '.id', ordersAfterMove.acme);
    await shows(ana, 'dd', ['2', '$985.80']);
    await shows(bo, '.id', ordersAfterMove.globex);
    await shows(bo, 'article:last-child .amount', ['2 × $549.00', '2 × $89.50']);
    await shows(bo, 'dd', ['3', '$3,623.50']);
    await until(() => socketMessages > 0);
    await photograph(bo, 'globex');
  });

  it("gives a user's token nothing but the views", async () => {
    const headers = { Authorization: `Bearer ${await tokenOf(ana)}` };
    const get = (path: string) => fetch(`http://127.0.0.1:${ports.API_PORT}${path}`, { headers });
    const own = (await (await get('/rpc?table=my_orders&key=1003')).json()) as { value: object };
    expect(own.value).to.deep.equal({ id: 1003, status: 'shipped', total: '238.80' });
    const others = [
      '/rpc?table=my_orders&key=1002',
      '/rpc?table=orders&key=1003',
      '/rpc/query?table=lines',
      '/rpc/query?table=notes',
      '/rpc/query?table=requests',
      '/metrics',
    ];
    const statuses = await Promise.all(others.map(async (path) => (await get(path)).status));
    expect(statuses).to.deep.equal([404, 403, 403, 403, 403, 403]);
  });

  it('lets only its author edit and delete a note, while users change without a reload', async () => {
    const page = await logIn('Ana');
    await page.evaluate('window.isFirstLoad = true');
    await click(page.locator(card(1003)), 'Add note');
    await saveNote(page, 'Ring twice.');
    await shows(page, `${card(1003)} .notes p`, ['Ana Ring twice.']);
    await click(page, 'Edit');
    await saveNote(page, 'Ring once.');
    await shows(page, '.notes p', ['Ana Ring once.']);
    const { key } = (await tableOf(page, 'my_notes').query({})).entries[0]!;

    await switchUser(page, 'Cy');
    const refusals = [];
    const notes = tableOf(page, 'my_notes');
    refusals.push(await notes.patch(key, { text: 'Do not ring.' }).catch((error) => error.code));
    refusals.push(await notes.delete(key).catch((error) => error.code));
    expect(refusals, "Cy's writes to Ana's note").to.deep.equal(['rule_failed', 'rule_failed']);
    await click(page.locator(card(1005)), 'Add note');
    await saveNote(page, 'The chairs go to the second floor.');
    await shows(page, '.notes p', ['Cy The chairs go to the second floor.', 'Ana Ring once.']);
    await shows(page, '.notes li:has(button:visible) .author', ['Cy']);
    await photograph(page, 'notes');

    await switchUser(page, 'Bo');
    expect(await page.locator('main').textContent(), "Bo's first page").not.to.match(/1003|Ring|2,262/);
    await shows(page, '.id', ordersOf.globex);
    expect((await tableOf(page, 'my_notes').query({})).entries, "Bo's notes").to.deep.equal([]);

    await switchUser(page, 'Ana');
    await click(page, 'Delete');
    await shows(page, '.notes .author', ['Cy']);
    expect(await page.evaluate('window.isFirstLoad'), 'the first load').to.equal(true);
    await page.context().close();
  });

  it('cancels an order by a request to the shop', async () => {
    await click(ana.locator(card(1005)), 'Cancel order');
    await shows(ana, '.state', ['cancelled', 'shipped', 'open']);
    await shows(ana, 'article:has(.cancel:visible) .id', ['1001']);
    await photograph(ana, 'cancelled');
  });

  it("changes nothing on a request for another company's order, or for a shipped one", async () => {
    const requests = tableOf(ana, 'my_requests');
    const outcomes = [];
    for (const orderId of [1004, 1003]) {
      const { key } = await requests.insert({ order_id: orderId });
      const outcome = async () => (await requests.get(key))?.value.outcome;
      await until(async () => (await outcome()) !== 'pending', { what: `the shop's answer for order ${orderId}` });
      outcomes.push(await outcome());
    }
    expect(outcomes, 'the outcomes').to.deep.equal(['refused', 'refused']);
    // The shop writes an order before it answers, so this read would see a change.
    const order = await tableOf(bo, 'my_orders').get(1004, { include: ['requests'], consistency: 'linearizable' });
    expect([order?.value.status, order?.included], "Bo's order").to.deep.equal(['open', { requests: [] }]);
    await shows(ana, `${card(1003)} .request`, ['The shop has refused to cancel.']);
  });

  // The browser keeps the connections of left pages open, unless the client closes them.
  for (const [way, preparation] of Object.entries({ streams: 'delete window.WebSocket', sockets: '' })) {
    it(`shows ten pages in one tab, and goes on in a page that the user returns to, with ${way} [release]`, async () => {
      const tab = await openTab(ana.context());
      await shows(tab, '.id', ordersOf.acme);
      await tab.addInitScript(`${preparation}; localStorage.clear(); ${reportsAfterReturn}`);
      for (let visit = 1; visit <= 10; visit += 1) {
        await tab.goto(`${origin}/?visit=${visit}`);
        await shows(tab, '.id', ordersOf.acme);
      }
      await moveOrder();
      await tab.evaluate('setTimeout(() => history.back())');
      await eventually(async () =>
        expect(await ana.evaluate('localStorage.returned')).to.equal(ordersAfterMove.acme.join()),
      );
      await tab.close();
    });
  }

  it('keeps ten tabs live, nine of them hidden [release]', async () => {
    // A browser without a screen takes all tabs for visible.
    const hide = `Object.defineProperties(document, { hidden: { value: true }, visibilityState: { value: 'hidden' } });
      document.dispatchEvent(new Event('visibilitychange'))`;
    const tabs = [bo];
    while (tabs.length < 10) {
      await tabs.at(-1)!.evaluate(hide);
      tabs.push(await openTab(bo.context()));
      await shows(tabs.at(-1)!, '.id', ordersOf.globex);
    }
    await moveOrder();
    for (const tab of tabs) await shows(tab, '.id', ordersAfterMove.globex);
    for (const tab of tabs.slice(1)) await tab.close();
  });

  it('goes on with a new token when the old one expires, and shows no error [release]', async () => {
    await ana.evaluate(`statuses = new Set();
      const line = document.querySelector('#status');
      new MutationObserver(() => statuses.add(line.textContent)).observe(line, { childList: true })`);
    const old = await tokenOf(ana);
    await until(async () => (await tokenOf(ana)) !== old, { timeoutMs: 100_000 });
    await moveOrder();
    await shows(ana, '.id', ordersAfterMove.acme);
    expect(await ana.evaluate('[...statuses]')).to.deep.equal(['Live']);
  });

  it('filters, is accessible, and lets another user log in [release]', async () => {
    const page = await logIn('Ana');
    await page.getByRole('link', { name: 'Shipped' }).click();
    await shows(page, '.id', ['1003']);
    await shows(page, 'dd', ['1', '$238.80']);
    await expectAccessible(page);
    await page.click('#log-out');
    await page.click('[name=logout]');
    await page.getByRole('button', { name: 'Bo' }).click();
    await shows(page, '.id', ordersOf.globex);
  });

  it('loads a page again if its user has logged out since the page was left [release]', async () => {
    const tab = await openTab(bo.context());
    await shows(tab, '.id', ordersOf.globex);
    await tab.addInitScript("localStorage[performance.getEntriesByType('navigation')[0].type] = location.search");
    for (const visit of [1, 2]) {
      await tab.goto(`${origin}/?visit=${visit}`);
      await shows(tab, '.id', ordersOf.globex);
    }
    await tab.evaluate('sessionStorage.clear(); setTimeout(() => history.back())');
    await until(() => bo.evaluate<boolean>("localStorage.reload === '?visit=1'"));
    await tab.close();
  });

  it('says why it reconnects [release]', async () => {
    const tab = await openTab(ana.context());
    await shows(tab, '.id', ordersOf.acme);
    await tab.addInitScript('delete window.WebSocket');
    await tab.route(/\/rpc\/live/, (route) => route.abort());
    await tab.reload();
    await tab.getByText(/^Reconnecting\. .*ALLOWED_ORIGINS/).waitFor();
    await tab.close();
  });

  it('shows the same rows in the console [release]', async () => {
    const tab = await openTab(ana.context(), `http://localhost:${ports.API_PORT}/`);
    await tab.getByRole('button', { name: 'Log in with shop' }).click();
    await tab.getByText('238.80').first().waitFor();
    await photograph(tab, 'console');
    expect(await tab.locator('main').textContent()).not.to.match(/1002|1004|margin/);
    await tab.close();
  });
});
