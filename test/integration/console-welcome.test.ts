import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { kafkaName, type OwnKafka, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { ConfiguredNodes, type TablesInFile } from '../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

describe(`a newcomer's first steps in the console, on ${kafkaName}`, function () {
  this.timeout(240_000);
  const errors: string[] = [];
  let kafka: OwnKafka;
  let nodes: ConfiguredNodes<InProcessNode>;
  let browser: Browser;
  let page: Page;
  let tab: ConsoleTab;

  before(async function () {
    kafka = await ownKafka(this);
    browser = await orSkip(this, startBrowser({ hosts: [] }));
  });
  beforeEach(() => {
    nodes = new ConfiguredNodes(kafka, InProcessNode);
    tab = new ConsoleTab();
  });
  afterEach(async () => {
    tab.close();
    await page?.close();
    await nodes.stop();
    expect(errors.splice(0)).to.deep.equal([]);
  });
  after(async () => {
    await browser?.close();
    await kafka?.stop();
  });

  const start = async (tables: TablesInFile, environment = {}) => (await nodes.start(tables, environment)).ready();
  const visit = async (url: string) => {
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    page.on('pageerror', ({ message }) => errors.push(message));
    await page.goto(url);
  };
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const link = (name: string) => page.getByRole('link', { name, exact: true });
  const welcome = () => page.getByRole('region', { name: 'Welcome to bitacora' });

  it('gives a command that loads the chosen table of this node, also on the empty page Rows', async () => {
    const node = await start({ one: {}, two: {} });
    const command = () => page.locator('pre', { hasText: 'bitacora load' }).textContent();
    await visit(node.url);
    await welcome().getByText('npx bitacora demo').waitFor();
    await expectAccessible(page);
    await page.getByLabel('Table to fill').selectOption('two');
    const shown = await command();
    await link('two').click();
    await button('Write the first key').click();
    await page.getByRole('heading', { name: 'New key' }).waitFor();
    await button('Cancel').click();
    expect(await command()).to.equal(shown);
    await expectAccessible(page);
    expect(await outputOf(kafka, shown!.split(' ').slice(2))).to.include('Wrote 4 rows to table "two"');
    await page.getByText('Brass compass').waitFor();
  });

  it('writes a first key from the welcome, which then gives way to the charts', async () => {
    const node = await start({ first: { valueFormat: 'json' } });
    await tab.open(node.url);
    await tab.shows('npx bitacora demo', '#welcome');
    expect(tab.all('.chart').length).to.equal(0);
    expect(tab.content).to.not.match(/the only node/i);
    await tab.fill('Key', 'a & b');
    await tab.fill('Value', '{');
    await tab.click('Write');
    await tab.one('#welcome [role=alert]');
    await tab.fill('Value', '{"name":"Cádiz"}');
    await tab.click('Write');
    await tab.shows('"Cádiz"', '#detail');
    await tab.click('Overview', 'a');
    await until(() => tab.all('[role=img]').some((each) => each.getAttribute('aria-label')?.includes('Reads: ')));
    expect(tab.all('#welcome').length).to.equal(0);
  });

  it('offers no write to a token that may only read', async () => {
    const access = new AccessFile({ bo: ['read'] });
    try {
      const node = await start({ guarded: {} }, { ACCESS_FILE: access.path });
      await tab.open(node.url, { name: 'bo', token: tokenOf('bo') });
      await tab.shows('Your token may not write', '#welcome');
      expect(tab.texts('#welcome .way h2')).to.deep.equal(['Start the demo', 'Explore your Kafka']);
    } finally {
      access.remove();
    }
  });

  describe('with a week of rows', () => {
    const tables = { blank: {}, 'shop.orders': { valueFormat: 'json', types: { placedAt: 'time' } } };

    before(async () => {
      const rows = Array.from({ length: 168 }, (_, i) => ({
        placedAt: new Date(Date.UTC(2026, 11, 20, 23 + i)).toISOString(),
        status: i % 3 === 0 ? 'open' : 'paid',
        order: i - 45,
      }));
      await createTopic(kafka, 'shop.orders', { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(
        kafka,
        'shop.orders',
        rows.map((row, i) => ({ key: `k${i}`, value: JSON.stringify(row) })),
      );
    });

    it("suggests statements that run, but runs none unasked, and keeps the user's text", async () => {
      const node = await start({ ...tables, 'shop.orders': {} });
      const costly: string[] = [];
      tab.respond = (path, _body, search, { method }) => {
        if (method === 'POST' || (path + search).includes('/rpc/sql?')) costly.push(path);
        return undefined;
      };
      await tab.open(`${node.url}/#/sql`);
      await tab.find('First rows');
      expect((await tab.one('#statement')).value).to.equal(
        'select _key, "placedAt", status, "order"\nfrom "shop.orders"\nlimit 100',
      );
      expect([costly, tab.url.includes('select')]).to.deep.equal([[], false]);
      for (const [title, rows] of Object.entries({ 'First rows': 100, 'Count by status': 2, 'Count per hour': 168 })) {
        await tab.click(title);
        await tab.click('Run');
        await tab.hasRows(`${rows} rows`);
      }
      await tab.fill('Statement', 'select 1');
      await tab.click('Overview', 'a');
      await tab.click('SQL', 'a');
      await until(() => tab.url.includes('sql=select%201'));
      await tab.click('Run');
      await tab.hasRows('1 row');
      expect((await tab.one('#statement')).value).to.equal('select 1');
    });

    /** Resizes the page. Click before this, because a click waits for animation frames, which may stall afterwards. */
    const expectDays = async () => {
      await page.locator('.ticks span:visible').first().waitFor();
      for (const [width, daysMin] of [
        [1280, 7],
        [700, 7],
        [360, 3],
      ] as const) {
        await page.setViewportSize({ width, height: 800 });
        const labels = await page.locator('.ticks span:visible').evaluateAll((all) =>
          all.map((each) => {
            const { left, right } = each.getBoundingClientRect();
            return { text: String(each.textContent), left, right };
          }),
        );
        expect(labels.filter(({ text }) => /^Dec \d\d$/.test(text)).length).to.be.at.least(daysMin);
        expect(labels.filter(({ left }, at) => left < (labels[at - 1]?.right ?? 0))).to.deep.equal([]);
      }
    };

    it('names the days in a chart of SQL and in the histogram, without overlaps at any width', async () => {
      const node = await start(tables);
      const scale = () => page.locator('.scale span').allTextContents();
      await visit(`${node.url}/#/sql/?sql=${encodeURIComponent('select "placedAt", "order" from "shop.orders"')}`);
      await button('Run').click();
      await expectDays();
      expect(await scale()).to.deep.equal(['-50', '0', '50', '100', '150']);
      await goTo(page, '#/keys/shop.orders?zone=Europe%2FMadrid&every=1h');
      await page.locator('#plot').waitFor();
      await expectDays();
      expect(await scale()).to.deep.equal(['0', '1']);
    });
  });
});
