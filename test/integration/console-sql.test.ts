import { readFile } from 'node:fs/promises';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { kafkaName, type OwnKafka, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, openTransaction, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { ConfiguredNodes } from '../support/nodes/configured-nodes.ts';
import { exploreInProcess } from '../support/nodes/explored.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

const markup = '<img src=x onerror=alert(1)>';
const orders = Array.from({ length: 40 }, (_, i) => ({
  key: `${i % 2 === 0 ? 'a_' : 'ab'}${i}`,
  value: JSON.stringify({
    at: new Date(Date.UTC(2026, 2, 27) + i * 9_000_000).toISOString(),
    status: ['open', 'paid', "it's 100%", null, undefined][i % 5],
    price: i % 7 === 0 ? undefined : (i % 11) * 2.5 - 5,
    zip: String(41_000 + (i % 3)),
    order: i % 3 === 0,
    size: i * 10,
    grid: [1, [1], [[1]], [[2], 'x', 1]][i % 4],
    [markup]: i === 0 ? markup : 'Amélie',
    tags: [[], ['new'], ['new', 'sale'], 'sale', null, [null]][i % 7],
    ship: i % 6 === 0 ? undefined : { city: ['Cádiz', 'Vigo', null][i % 3], boxes: [{ kg: i % 4 }, { kg: 2 }] },
  }),
}));

/** This module calls the functions behind "Open in SQL" for the tab's address. */
const translator = `
  import { readAddress } from './base/address.ts';
  import { json } from './base/api.ts';
  import { DisplayZone } from './base/time.ts';
  import { readPage } from './rows/query.ts';
  import { readColumns } from './sql/requests.ts';
  import { translations } from './sql/translate.ts';

  const { place } = readAddress(location.hash);
  const table = (await json('/tables')).tables.find((each) => each.table === place.table);
  const context = { table, zone: new DisplayZone(decodeURIComponent(place.zone) || 'UTC') };
  const offers = translations(place, await readColumns(place.table), context);
  output = { keys: (await readPage(place, 100, context)).rows.map(({ key }) => key), offers };
`;

describe(`the console's SQL page, on ${kafkaName}`, function () {
  this.timeout(120_000);
  const errors: string[] = [];
  const requests: string[] = [];
  let kafka: OwnKafka;
  let access: AccessFile;
  let nodes: ConfiguredNodes<InProcessNode>;
  let node: InProcessNode;
  let browser: Browser;
  let page: Page;

  before(async function () {
    kafka = await ownKafka(this);
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    await createTopic(kafka, 'orders', { config: { 'cleanup.policy': 'compact' } });
    await createTopic(kafka, 'shop.events');
    for (const topic of ['orders', 'shop.events']) await produceRaw(kafka, topic, orders);
    access = new AccessFile({ ana: ['read', 'sql'], bo: ['read'] });
    nodes = new ConfiguredNodes(kafka, InProcessNode);
    const both = { valueFormat: 'json', types: { at: 'time' } };
    node = await nodes.start(
      { orders: both, 'shop.events': { ...both, rows: 'records' } },
      { ACCESS_FILE: access.path },
    );
    node.token = tokenOf('ana');
    await node.ready();
  });
  after(async () => {
    await browser?.close();
    await nodes?.stop();
    await kafka?.stop();
    access?.remove();
  });

  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const editor = () => page.getByRole('textbox', { name: 'Statement' });
  const cells = () => page.locator('#sql td').allTextContents();
  async function hasRows(text: string): Promise<void> {
    await page.locator('#result strong').getByText(text, { exact: true }).or(page.getByRole('alert')).waitFor();
    expect(await page.getByRole('alert').allTextContents()).to.deep.equal([]);
  }
  async function enter(hash: string): Promise<void> {
    const login = JSON.stringify({ name: 'ana', token: tokenOf('ana') });
    await page.addInitScript(`sessionStorage.setItem('bitacora-login', ${JSON.stringify(login)})`);
    await page.goto(`${node.url}/#/${hash}`);
  }
  async function run(sql: string): Promise<void> {
    await editor().fill(sql);
    await editor().press('Control+Enter');
  }
  async function rowsOf(sql: string, zone = 'UTC'): Promise<Record<string, unknown>[]> {
    const response = await node.fetch('/rpc/sql', { method: 'POST', body: JSON.stringify({ sql, zone }) });
    const { columns, rows, detail } = (await response.json()) as {
      columns: { name: string }[];
      rows: unknown[][];
      detail?: string;
    };
    expect(detail, sql).to.equal(undefined);
    return rows.map((row) => Object.fromEntries(columns.map(({ name }, at) => [name, row[at]])));
  }
  /**
   * Returns the keys that the page with rows finds for an address, and the statements that "Open in SQL" makes of it.
   */
  function translate(table: string, view: Record<string, string>) {
    const query = Object.entries(view).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    const url = `${node.url}/#/sql/${table}?${query.join('&')}`;
    const login = { name: 'ana', token: tokenOf('ana') };
    return new ConsoleTab().evaluate<{ keys: string[]; offers: { sql: string; notes: string[] }[] }>(
      translator,
      url,
      login,
    );
  }

  async function openTab(): Promise<void> {
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    page.on('pageerror', ({ message }) => errors.push(message));
    page.on('request', (request) => requests.push(`${request.method()} ${new URL(request.url()).pathname}`));
  }
  afterEach(() => {
    expect(errors.splice(0)).to.deep.equal([]);
  });

  // The first step loads the console, and the others go on in its tab.
  describe('on a journey in Chromium', () => {
    before(openTab);
    after(() => page?.close());

    it('loads its files only when it is opened', async () => {
      await enter('');
      await page.getByRole('link', { name: 'SQL' }).waitFor();
      await goTo(page, '#/keys/orders');
      await hasRows('40 rows');
      expect(requests.filter((request) => request.includes('sql'))).to.deep.equal([]);
    });

    it('runs a link only when asked, draws the result in the zone of the page, and marks an error', async () => {
      const sql =
        "select date_trunc('day', at) as day, sum(price) + 12345678901234567890 as sum from orders group by 1 order by 1";
      await goTo(page, `#/sql/?zone=Europe%2FMadrid&sql=${encodeURIComponent(sql)}`);
      await button('orders').waitFor();
      expect(await editor().inputValue()).to.equal(sql);
      expect(requests).not.to.include('POST /rpc/sql');
      await button('Run').click();
      await hasRows('5 rows');
      expect((await cells()).slice(0, 2)).to.deep.equal(['2026-03-27 00:00:00+01:00', '12345678901234567945.0']);
      await page.getByRole('img', { name: 'sum by day' }).waitFor();
      await button('Columns of orders').click();
      await button('status').waitFor();
      await expectAccessible(page);

      await run("values ('a', 20.1042128603), ('b', 0.00123456)");
      await page.locator('.bars').getByText('20.10', { exact: true }).waitFor();
      await page.locator('.bars').getByText('0.00123', { exact: true }).waitFor();

      await run(
        "select date '2026-03-01' + d::int as day, 'web-' || n as host, n * d as ms from generate_series(1, 3) a(d), generate_series(1, 8) b(n)",
      );
      await page.getByText('Showing 6 of 8 lines.').waitFor();
      await button('Choose lines').click();
      await page.getByRole('checkbox', { name: 'web-8' }).uncheck();
      await page.getByRole('checkbox', { name: 'web-1' }).check();
      expect(await page.locator('.legend .label').allTextContents()).to.deep.equal(
        [7, 6, 5, 4, 3, 1].map((n) => `web-${n}`),
      );
      await expectAccessible(page);
      await page.keyboard.press('Escape');

      await run("select '😀',\n  prize from orders");
      expect(await page.getByRole('alert').textContent())
        .to.include('Line 2:')
        .and.include('"orders.price"');
      expect(await page.getByRole('alert').locator('mark').textContent()).to.equal('prize');
      await page.keyboard.type('price');
      expect(await editor().inputValue()).to.equal("select '😀',\n  price from orders");
      await button('Share').click();
      expect(await page.getByRole('region', { name: 'Link' }).textContent()).to.include('price%20from%20orders');
      await page.keyboard.press('Escape');
    });

    it('inserts names with their quotes, keeps text as text, and downloads more rows than it shows', async () => {
      await button('Columns of orders').click();
      await button('Columns of shop.events').click();
      await editor().fill('select');
      await button(markup).click();
      await page.keyboard.type(',');
      await button('order').click();
      await page.keyboard.type(', n from generate_series(1, 30) n,');
      await button('shop.events').click();
      await page.keyboard.type(' order by 1, 3');
      await page.keyboard.press('Control+Enter');
      await hasRows('The first 1,000 rows');
      expect(await page.locator('#sql td').first().textContent()).to.equal(markup);
      expect(await page.locator('main img').count()).to.equal(0);
      const [download] = await Promise.all([page.waitForEvent('download'), button('Download CSV').click()]);
      const lines = (await readFile(await download.path(), 'utf8')).trimEnd().split('\n');
      expect([lines.length, lines[0], lines.at(-1)]).to.deep.equal([
        1_201,
        `\ufeff${markup},order,n`,
        'Amélie,true,30',
      ]);
      const body = '{"columns":[{"name":"n","type":"integer"}],"notices":["It lacks <b>rows</b>."],"rows":[\n[1]\n]}\n';
      await page.route('**/rpc/sql?*', (route) => route.fulfill({ body }));
      await page.locator('#run').click();
      await page.locator('#troubles').getByText('It lacks <b>rows</b>.').waitFor();
    });
  });

  describe('in Chromium, from other pages', () => {
    beforeEach(openTab);
    afterEach(() => page.close());

    it("opens the histogram's groups in SQL, and offers the rows too [release]", async () => {
      await enter('keys/orders?q=price%3E0&split=status&every=6h&zone=Europe%2FMadrid');
      await page.locator('#plot').waitFor();
      await button('Open in SQL').click();
      await button('Histogram').waitFor();
      const group = {
        by: [{ field: 'at', every: '6h', zone: 'Europe/Madrid' }, 'status'],
        values: { count: { $count: {} } },
      };
      const body = JSON.stringify({ where: { price: { $gt: 0 } }, group });
      const { groups } = (await (await node.fetch('/rpc/query?table=orders', { method: 'POST', body })).json()) as {
        groups: object[];
      };
      const rows = await rowsOf(await editor().inputValue(), 'Europe/Madrid');
      expect(rows.map((row) => ({ ...row, at: new Date(row.at as string).toISOString() }))).to.have.deep.members(
        groups,
      );
      await button('Rows').click();
      await page.keyboard.press('Control+Enter');
      await hasRows(`${orders.filter(({ value }) => JSON.parse(value).price > 0).length} rows`);
    });

    it('opens the topics that a statement names under explore [release]', async () => {
      const view = `#/sql/?sql=${encodeURIComponent('select count(*) from orders join "shop.events" using (at)')}`;
      const explored = await exploreInProcess([kafka.brokerList, '--port', '0', '--open', view]);
      try {
        await page.goto(explored.link);
        await button('shop.events').waitFor();
        expect(await explored.tables()).to.deep.equal([]);
        await button('Run').click();
        await hasRows('1 row');
        expect(await cells()).to.deep.equal(['40']);
        const transaction = await openTransaction(kafka, 'orders', orders.slice(0, 1));
        await until(async () => (await explored.ask('GET', '/tables')).text.includes('hiddenOffsets'));
        await createTopic(kafka, 'empty');
        await run('select from orders, empty');
        await page.getByText('An open transaction hides 1 record of "orders"').waitFor();
        await page.getByText('"empty": The topic has no records, so its formats are unknown').waitFor();
        await transaction.abort();
        await page.getByRole('link', { name: 'Topics' }).click();
        await page.getByRole('link', { name: 'orders' }).click();
        await button('Open in SQL').click();
        await page.waitForURL(/sql=select%20\*/);
        await button('Run').click();
        await hasRows('40 rows');
        const names = await page.locator('#schema > ul > li > .name').allTextContents();
        expect(names).to.include('orders').and.deep.equal(names.toSorted());
      } finally {
        await explored.stop();
      }
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    const cells = () => tab.texts('#sql td');
    async function run(sql: string): Promise<void> {
      await tab.fill('Statement', sql);
      await tab.click('Run');
    }

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());

    it('is offered only with the right', async () => {
      await tab.open(`${node.url}/#/keys/orders`, { name: 'bo', token: tokenOf('bo') });
      await tab.hasRows('40 rows');
      expect(tab.content).to.not.include('SQL');
      expect(tab.requests.filter((request) => request.includes('sql'))).to.deep.equal([]);
    });

    it('cancels a statement, and shows notices and an error after the first rows', async () => {
      let signal: RequestInit['signal'];
      tab.respond = (path, _body, _search, options) => {
        if (path === '/rpc/sql' && options.method === 'POST') ({ signal } = options);
        return undefined;
      };
      await tab.open(`${node.url}/#/sql`, { name: 'ana', token: tokenOf('ana') });
      await run(
        'select sum(a.price + f.price) from orders a, orders b, orders c, orders d, orders e, orders f, orders g where a.price + b.price + c.price + d.price + e.price <> f.price + g.price',
      );
      expect(signal?.aborted).to.equal(false);
      await tab.click('Cancel');
      expect(signal?.aborted).to.equal(true);
      await tab.shows('Cancelled.');
      const head = '{"columns":[{"name":"n","type":"integer"}],"notices":["It lacks rows."],"rows":[\n[1]\n';
      for (const [end, text] of [
        [']}\n', 'It lacks rows.'],
        ['],"error":{"detail":"division by zero"}}\n', 'division by zero'],
        ['', 'The connection broke'],
      ]) {
        tab.respond = (path) => (path === '/rpc/sql' ? new Response(head + end) : undefined);
        await run('select n');
        await tab.shows(text!);
        expect(cells()).to.deep.equal(end === ']}\n' ? ['1'] : []);
      }
    });

    it('turns a view into a statement that finds the same rows in the same order', async () => {
      const filters = [
        'status=open price>=2.5',
        'status!=open',
        'status=null or (order=true price<0)',
        'status=["paid",null]',
        'zip=41001',
        'zip>41000 or zip>"41001"',
        'price!=[0,2.5]',
        'status^="it\'s 100%"',
        'status^=% or order=false',
        'tags=sale',
        'tags!=new',
        'tags=null',
        'ship.city^=V',
        'at>now-1mo or at<2026-03-28',
        '{"price":{"$not":{"$gt":5}},"zip":"41000"}',
        'at<now-1d price=0',
        'at=2026-03-27 03:30',
        'size=[0,100,2,120]',
        'size!=[5,150]',
        'grid=1',
        'grid!=1',
        'grid>1 or size=0',
        'ship.city!=Vigo',
      ];
      const views: [string, Record<string, string>][] = [
        ...filters.map((q): (typeof views)[0] => ['orders', { q, zone: 'Europe/Madrid' }]),
        ['orders', { prefix: 'a_', sort: '-price', fields: 'price,ship.city' }],
        ['orders', { from: '2026-03-29', to: '2026-03-30', zone: 'Asia/Tokyo', sort: 'status,-at' }],
        ['shop.events', { q: '$record.key^=ab $record.offset>8', sort: '-$record.time,-$record.offset' }],
      ];
      for (const [table, view] of views) {
        const { keys, offers } = await translate(table, view);
        const { sql, notes } = offers[0]!;
        expect(keys.length, sql).to.be.within(1, 39);
        expect(notes, sql).to.deep.equal([]);
        expect(
          (await rowsOf(sql, view.zone)).map(({ _key }) => _key),
          sql,
        ).to.deep.equal(keys);
      }
    });

    it('says so where SQL means something else, also in the statement', async () => {
      for (const [view, note, isSame] of [
        [{ search: 'VIGO "s 100%"' }, 'ILIKE tells accents apart', true],
        [{ search: 'amelie' }, 'ILIKE tells accents apart', false],
        [{ q: 'status~=PAI' }, 'ILIKE tells accents apart', true],
        [{ q: '{"status":{"$exists":true}}' }, 'does not tell a missing “status”', false],
        [{ q: 'zip=41001 (tags.1=sale or order=true)' }, 'leaves out the condition {"$or"', false],
        [{ q: '"a\\nb"=1' }, 'the table has no column', false],
        [{ q: 'ship.boxes.kg>2' }, 'takes each dot in “ship.boxes.kg” as a step', true],
        [{ sort: '-ship.city' }, 'may come in another order', true],
        [{ q: 'ship.city=null' }, 'is null only if it has no value in any item', true],
        [{ sort: 'tags' }, 'may come in another order', false],
        [{ sort: 'ship.boxes.kg' }, 'may come in another order', false],
      ] as const) {
        const { keys, offers } = await translate('orders', view);
        const { sql, notes } = offers[0]!;
        expect(notes.join()).to.include(note);
        expect(sql.split('\nselect')[0]).to.include(note);
        expect((await rowsOf(sql)).map(({ _key }) => _key).join() === keys.join(), sql).to.equal(isSame);
      }
    });

    it('changes the types that a notice names with one click, under explore', async () => {
      await createTopic(kafka, 'flights');
      await produceRaw(
        kafka,
        'flights',
        ['997', 'NA', '4983'].map((distance) => ({ value: JSON.stringify({ distance, n: '1' }) })),
      );
      const view = `#/sql/?sql=${encodeURIComponent('select max(distance) + 0 * max(n) from flights')}`;
      const explored = await exploreInProcess([kafka.brokerList, '--port', '0', '--open', view, '--types', 'n=number']);
      try {
        await tab.open(explored.link);
        await tab.click('Run');
        await tab.click('Change the types and run again');
        await tab.shows('The column _unfit has them');
        expect(cells()).to.deep.equal(['4983']);
      } finally {
        await explored.stop();
      }
    });

    it('offers the fixed types in the dialog of types, and keeps the size of a decimal', async () => {
      const flags = ['--open', '#/keys/orders', '--types', 'price=decimal(8,2)'];
      const explored = await exploreInProcess([kafka.brokerList, '--port', '0', ...flags]);
      try {
        await tab.open(explored.link);
        (await tab.one('#choice-types button')).fire('click');
        for (const [field, type] of Object.entries({
          zip: 'integer',
          status: 'text',
          order: 'boolean',
          grid: 'uuid',
        })) {
          await tab.fill(`Type of ${field}`, type);
        }
        await tab.click('Apply', 'dialog button');
        await tab.shows('zip: integer', '#choice-types');
        await tab.one('#rows');
        const sql = 'select price, zip, status, "order", grid from orders';
        const columns = (await explored.ask('POST', '/rpc/sql', { sql })).json().columns as { type: string }[];
        expect(columns.map(({ type }) => type)).to.deep.equal(['numeric(8,2)', 'bigint', 'text', 'boolean', 'uuid']);
      } finally {
        await explored.stop();
      }
    });

    it('shows the progress of a read of the log, and the error or the result that follows it', async () => {
      await createTopic(kafka, 'logs');
      const records = Array.from({ length: 50 }, (_, n) => ({ value: JSON.stringify({ n, pad: 'x'.repeat(10_000) }) }));
      for (let i = 0; i < 12; i += 1) await produceRaw(kafka, 'logs', records);
      const view = `#/sql/?sql=${encodeURIComponent('select sum(1 / n) from logs')}`;
      const limits = ['--memory-max', '4MiB', '--log-bytes-per-second', '2MiB'];
      const explored = await exploreInProcess([kafka.brokerList, '--port', '0', '--open', view, ...limits]);
      try {
        await tab.open(explored.link);
        await tab.click('Run');
        await until(() => /[1-9]\d* of 600 offsets/.test(tab.texts('.reading').join()));
        await tab.shows('division by zero');
        await produceRaw(kafka, 'logs', records.slice(0, 1));
        await run('select sum(n) from logs');
        await tab.hasRows('1 row');
        expect(tab.texts('[role=alert]')).to.deep.equal([]);
        expect([cells(), tab.all('.reading').length]).to.deep.equal([['14700'], 0]);
      } finally {
        await explored.stop();
      }
    });
  });
});
