import { expect } from 'chai';
import type { Browser, BrowserContext, Page } from 'playwright-core';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { kafkaName, type OwnKafka, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, deleteTopic, produceRaw } from '../support/kafka/topics.ts';
import { exploreInProcess, type RunningExplorer } from '../support/nodes/explored.ts';
import { until } from '../support/until.ts';

describe(`the console under bitacora explore, on ${kafkaName}`, function () {
  this.timeout(120_000);
  const compacted = { config: { 'cleanup.policy': 'compact' } };
  const errors: string[] = [];
  let kafka: OwnKafka;
  let browser: Browser;
  let explored: RunningExplorer;
  let context: BrowserContext;
  let page: Page;

  const shows = (text: string, on = page) => on.getByText(text).first().waitFor();
  const link = (name: string) => page.getByRole('link', { name, exact: true });
  const hasRows = (text: string) => page.locator('#result strong').getByText(text, { exact: true }).waitFor();

  before(async function () {
    kafka = await ownKafka(this);
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    for (const topic of ['products', 'doomed', 'huge', '_schemas']) await createTopic(kafka, topic, compacted);
    const products = [1, 2, 1].map((id, at) => ({ key: `p${id}`, value: JSON.stringify({ name: `<b>${at}</b>` }) }));
    await produceRaw(kafka, 'products', products);
    const value = JSON.stringify({ text: 'x'.repeat(8_180) });
    for (let batch = 0; batch < 32; batch += 1) {
      const records = Array.from({ length: 64 }, (_, i) => ({ key: `${batch}-${i}`, value }));
      await produceRaw(kafka, 'huge', records);
    }
    explored = await exploreInProcess([kafka.brokerList, '--port', '0', '--memory-max', '12MiB']);
  });
  after(async () => {
    await explored?.stop();
    await Promise.all([browser?.close(), kafka?.stop()]);
  });

  // The first step loads the console, and the others go on in its tab.
  describe('on a journey in Chromium', () => {
    before(async () => {
      context = await browser.newContext();
      context.setDefaultTimeout(60_000);
      page = await context.newPage();
      page.on('pageerror', ({ message }) => errors.push(message));
    });
    afterEach(async () => {
      await page?.unrouteAll({ behavior: 'ignoreErrors' });
      expect(errors.splice(0)).to.deep.equal([]);
    });
    after(() => context?.close());

    it('asks for the link, takes its token out of the address, and lends it to a waiting tab and a new one', async () => {
      const origin = `http://127.0.0.1:${explored.port}`;
      await page.goto(origin);
      await shows('Open the link from your terminal');
      const shared = await context.newPage();
      shared.on('pageerror', ({ message }) => errors.push(message));
      await shared.goto(`${origin}/#/keys/products`);
      await shows('Open that link in another tab', shared);
      await page.goto(explored.link);
      await link('products').waitFor();
      expect(page.url()).to.equal(`${origin}/#/`);
      await shared.bringToFront();
      await shared.getByRole('heading', { name: 'products' }).waitFor();
      await shared.close();
      const other = await context.newPage();
      await other.goto(origin);
      await shows('products', other);
      await other.close();
    });

    it('lists internal topics only on request', async () => {
      expect(await link('_schemas').count()).to.equal(0);
      await page.getByRole('button', { name: /^Internal/ }).click();
      await link('_schemas').waitFor();
      await expectAccessible(page);
    });

    it('shows the newest rows with progress, then the table, and keeps a choice when it was closed', async () => {
      let isHeld = true;
      await page.route('**/tables', async (route) => {
        const json = await (await route.fetch()).json();
        const reading = {
          ready: false,
          state: 'catching-up',
          progress: { percent: 33, offsetsDone: 1, offsetsTotal: 3 },
        };
        if (isHeld) for (const table of json.tables) Object.assign(table, reading);
        await route.fulfill({ json });
      });
      await link('products').click();
      await shows('1 of 3 records');
      expect(await page.locator('#preview td').allTextContents()).to.deep.equal(['<b>2</b>', '<b>1</b>']);
      isHeld = false;
      await hasRows('2 rows');
      await page.getByRole('combobox', { name: 'Rows' }).selectOption('records');
      await hasRows('3 rows');
      await expectAccessible(page);
      await explored.ask('DELETE', '/explore/table?topic=products');
      await page.getByRole('button', { name: 'Open it again' }).click();
      await hasRows('3 rows');
      await page.getByRole('combobox', { name: 'Value format' }).selectOption('registry');
      await shows('The table was not changed.');
      await page.getByRole('button', { name: 'Get YAML' }).click();
      const yaml = await page.getByRole('region', { name: 'YAML' }).textContent();
      expect(yaml).to.match(/valueFormat: json\n +rows: records/);
    });

    it('draws few of 5,000 topics, and searches and sorts all', async () => {
      const topics = Array.from({ length: 5_000 }, (_, i) => ({
        name: `t-${i}`,
        partitions: 1,
        records: i,
        kind: 'log',
      }));
      await page.route('**/explore/topics', (route) => route.fulfill({ json: { kafka: 'k:9092', topics } }));
      await goTo(page, '#/');
      await shows('The first 100 of 5,000.');
      const names = () => page.locator('#topics tbody a').allTextContents();
      await page.getByRole('button', { name: 'Records' }).click();
      expect((await names()).slice(0, 2)).to.deep.equal(['t-4999', 't-4998']);
      await page.getByLabel('Search topics').fill('T 1234');
      expect(await names()).to.deep.equal(['t-1234']);
      await page.keyboard.press('Enter');
      await shows('The topic "t-1234" does not exist.');
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    const enter = () => tab.open(explored.link);

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());

    it('says if the chosen format does not fit the values', async () => {
      await createTopic(kafka, 'misread', compacted);
      await produceRaw(kafka, 'misread', [{ key: 'a', value: '{"n":1}' }]);
      await enter();
      await tab.click('misread', 'a');
      await tab.hasRows('1 row');
      const notes = () =>
        tab.texts('p').filter((text) => text.includes('double cannot decode 1 of the newest 1 values.'));
      await tab.fill('Value format', 'double');
      await until(() => notes().length === 1);
      await tab.fill('Rows', 'records');
      await tab.hasRows('1 row');
      expect(notes().length).to.equal(1);
      await tab.click('Guess again');
      await until(() => notes().length === 0);
    });

    it('follows the settings that another tab has chosen', async () => {
      await createTopic(kafka, 'shared', compacted);
      await produceRaw(
        kafka,
        'shared',
        ['{"n":1}', '{"n":2}'].map((value) => ({ key: 'a', value })),
      );
      await enter();
      await tab.click('shared', 'a');
      await tab.hasRows('1 row');
      const other = new ConsoleTab();
      try {
        await other.open(tab.url, { name: 'explore', token: explored.token });
        await other.fill('Rows', 'records');
        await tab.hasRows('2 rows');
      } finally {
        other.close();
      }
    });

    it('says that an open transaction hides records, and shows them when it ends', async () => {
      const topic = 'held';
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'delete' } });
      const producer = kafkajsClient(kafka).producer({ transactionalId: topic, maxInFlightRequests: 1 });
      await producer.connect();
      try {
        const transaction = await producer.transaction();
        await transaction.send({ topic, messages: [{ value: '{"n":1}' }, { value: '{"n":2}' }] });
        await enter();
        await tab.click(topic, 'a');
        const empty = await tab.one('#list .empty');
        expect(empty.textContent).to.include('An open transaction hides up to 2 records');
        await transaction.commit();
        await tab.shows('guessed from 2 records');
        await tab.hasRows('2 rows');
        await tab.shows('Complete since the beginning');
      } finally {
        await producer.disconnect();
      }
    });

    it('says that a topic was deleted, and offers the newest records of one that is too large', async () => {
      await enter();
      await tab.click('doomed', 'a');
      await tab.shows('has no keys');
      await deleteTopic(kafka, 'doomed');
      await tab.shows('This topic was deleted');
      await tab.click('All topics', 'a');
      await tab.click('huge', 'a');
      await tab.click('Show the newest records');
      await tab.shows('31-63', '#rows');
    });
  });
});
