import { readFileSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { kafkaName, type OwnKafka, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { exploreInProcess, type RunningExplorer } from '../support/nodes/explored.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { eventually, idle, until } from '../support/until.ts';

const orders = 10_000;
const startMs = Date.UTC(2026, 2, 1);
const minuteMs = 60_000;
const config = `
tables:
  orders: { valueFormat: json, rows: records, memoryMax: 4MiB }
  payments: { valueFormat: json, rows: records }
  visits: { valueFormat: json, rows: records, types: { at: time } }
  calls: { valueFormat: json, rows: records }
  slim: { valueFormat: json, keep: rows, keepFields: [a] }
views:
  levels: { table: orders, fields: [level] }
  support: { table: orders, fields: [id, level], log: true }
`;

/** Each order takes 2 KB and comes a minute after the last, so the topic has 20 MB and spans a week. */
function order(n: number) {
  const value = { id: `ORD-${n}-x`, level: n % 40 === 0 ? 'error' : 'info', text: 'lorem '.repeat(330) };
  return { key: `k${n}`, value: JSON.stringify(value), partition: n % 2, timestamp: String(startMs + n * minuteMs) };
}

const cutGaps = [{ code: 'bytes_limit', message: 'The read was cut.' }];
const linesOf = (events: object[]) => events.map((each) => `${JSON.stringify(each)}\n`).join('');

describe(`the whole log in the console, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: OwnKafka;
  let explored: RunningExplorer;
  let file: AccessFile;
  let node: InProcessNode;

  before(async function () {
    kafka = await ownKafka(this);
    const kept = { 'cleanup.policy': 'delete', 'retention.ms': '-1' };
    await createTopic(kafka, 'orders', { partitions: 2, config: kept });
    for (const topic of ['payments', 'payments-dead', 'stock', 'visits', 'calls']) {
      await createTopic(kafka, topic, { config: kept });
    }
    for (let n = 0; n < orders; n += 500) {
      await produceRaw(
        kafka,
        'orders',
        Array.from({ length: 500 }, (_, i) => order(n + i)),
      );
    }
    const later = (ms: number) => String(startMs + 77 * minuteMs + ms);
    await produceRaw(kafka, 'payments', [
      { key: 'p1', value: '{"order":"ORD-77-x","state":"<b>paid</b>"}', timestamp: later(90_000) },
      { key: 'p1', value: '{"order":"ORD-77-x","state":"card asked"}', timestamp: later(250) },
    ]);
    const headers = { '__connect.errors.exception.message': 'No such account', '__connect.errors.topic': 'payments' };
    const value = '{"note":null,"order":"ORD-77-x","message":"refund"}';
    await produceRaw(kafka, 'payments-dead', [{ value, headers, timestamp: later(120 * minuteMs) }]);
    const stock = ['{"n":1,"note":null}', '{"n":2}', '{"n":3,"note":"a"}', null, null];
    await produceRaw(
      kafka,
      'stock',
      stock.map((value, n) => ({ key: `k${n}`, value })),
    );
    const visits = [10, 11, 12].map((hour) => ({ value: `{"at":"2026-03-01T${hour}:00:00Z"}` }));
    await produceRaw(kafka, 'visits', visits);
    await produceRaw(kafka, 'calls', [{ value: '{"at":"2026-03-01, at noon"}' }]);
    explored = await exploreInProcess([kafka.brokerList, '--port', '0', '--memory-max', '12MiB']);
    await explored.read('orders');
    file = new AccessFile({ root: ['admin'], reader: ['read'], oncall: ['read', 'history'] });
    const CONFIG_FILE = `${file.path}.yaml`;
    writeFileSync(CONFIG_FILE, config);
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, CONFIG_FILE, ACCESS_FILE: file.path });
    node.token = tokenOf('root');
    await node.until(async () => (await node.fetch('/rpc/query?table=orders&consistency=linearizable')).ok);
  });
  after(async () => {
    await explored?.stop();
    await node?.end();
    await kafka?.stop();
    file?.remove();
  });

  // The steps share one tab. It loads the console once from explore, and at last from a node that asks for a login.
  describe('on a journey in Chromium', () => {
    const errors: string[] = [];
    let browser: Browser;
    let page: Page;

    const shows = (text: string | RegExp) => page.getByText(text).first().waitFor();
    const button = (name: string) => page.getByRole('button', { name, exact: true });
    const hasRows = (text: string) => page.locator('#result strong').getByText(text, { exact: true }).waitFor();
    const saved = async () => {
      const [download] = await Promise.all([page.waitForEvent('download'), button('Download CSV').click()]);
      return { name: download.suggestedFilename(), text: readFileSync(await download.path(), 'utf8') };
    };
    /** Goes by way of the list of topics, so that no result of the last step stays on the page while the next loads. */
    const openRows = async (view: string) => {
      await goTo(page, '#/');
      await goTo(page, `#/keys/${view}`);
    };
    const logIn = async (name: string, view: string) => {
      await page.goto(`http://127.0.0.1:${node.port}/#${view}`);
      await page.locator('#login input').first().fill(name);
      await page.locator('#login input[type=password]').fill(tokenOf(name));
      await page.keyboard.press('Enter');
    };
    const respondWith = (...events: object[]) =>
      page.route('**/rpc/log', (route) => route.fulfill({ body: linesOf(events) }));

    before(async function () {
      browser = await orSkip(this, startBrowser({ hosts: [] }));
      page = await browser.newPage();
      page.setDefaultTimeout(20_000);
      page.on('pageerror', ({ message }) => errors.push(message));
      await page.goto(explored.link);
    });
    afterEach(async () => {
      await page?.unrouteAll();
      expect(errors.splice(0)).to.deep.equal([]);
    });
    after(() => browser?.close());

    it('follows an id through topics on the page Search, and opens none of them', async () => {
      await page.getByRole('link', { name: 'Search in all topics' }).click();
      await page.getByLabel('Topics', { exact: true }).fill('orders, pay*');
      await page.getByLabel('Words and conditions').fill('ord-77-x');
      await expectAccessible(page);
      await page.keyboard.press('Enter');
      await hasRows('4 records in 3 topics');
      await page.locator('#steps tbody th a').nth(2).click();
      await page.locator('#detail').getByText('"<b>paid</b>"').waitFor();
      await expectAccessible(page);
      expect((await explored.tables()).map(({ table }) => table)).to.deep.equal(['orders']);
    });

    it('sorts and counts on the page Search', async () => {
      await goTo(page, '#/search/?topics=orders&q=level%3Derror&sort=id&columns=level,$record.offset');
      await shows('Press Search');
      await button('Search').click();
      await shows('These are the first of 250 in this order.');
      await shows('Tallest bar');
      await expectAccessible(page);
    });

    it('says that memory has only a part, and finds and opens an old record after one click', async () => {
      await openRows('orders?search=ORD-77-x');
      await shows('No row in memory matches.');
      expect(await page.getByText('No row matches').count()).to.equal(0);
      await expectAccessible(page);
      await button('Search the whole log').click();
      await hasRows('1 row');
      expect(page.url()).to.include('log=1');
      await page.locator('#rows tbody th a').click();
      await page.locator('#detail').getByText('"ORD-77-x"').waitFor();
      await expectAccessible(page);
      await page.getByLabel('Search text').fill('ORD-none');
      await shows('No row matches.');
    });

    it('is accessible with bars, a card, surrounding records, a choice of values and a read in part', async () => {
      await openRows('orders?q=level%3Derror&split=level&columns=level');
      await page.locator('#plot .shade').waitFor();
      await shows(/rows in memory/);
      await expectAccessible(page);
      await button('Search the whole log').click();
      for (const part of ['.legend', '#cards']) await page.locator(part).getByText('250').waitFor();
      await saved();
      await button('Find more').waitFor();
      expect(await page.locator('#rows').evaluate((rows) => rows.scrollHeight > rows.clientHeight)).to.equal(true);
      await expectAccessible(page);
      await button('Surrounding records').nth(1).click();
      await page.locator('#around tr').nth(21).waitFor();
      await expectAccessible(page);
      await button('Close').click();
      await page.getByLabel('Split by').selectOption('id');
      await shows('Showing 6 of more than 200 values.');
      await button('Choose values').click();
      await button('None').click();
      await shows('Showing 0 of');
      await page.locator('#series label').nth(8).click();
      await shows('Showing 1 of');
      await expectAccessible(page);
      await page.keyboard.press('Escape');

      await button('All time').first().click();
      await page.getByLabel('From', { exact: true }).fill('2026-03-02 10:00');
      await page.getByLabel('To', { exact: true }).fill('2026-03-02 11:00');
      await button('Apply').click();
      await button('Read to the end').waitFor();
      await expectAccessible(page);

      const value = { $record: { time: '2026-03-02T10:30:00Z' } };
      const entry = { table: 'orders', key: '0:0', value, partition: 0, offset: 0, timestamp: startMs };
      await respondWith(
        { entry },
        { result: { offsetsDone: 4, offsetsTotal: 9, matches: 1, gaps: cutGaps, after: 'next' } },
      );
      await button('Read to the end').click();
      await button('Go on').first().waitFor();
      await page.locator('#plot .shade[style*="100%"]').waitFor();
      await expectAccessible(page);
    });

    it("shows a message and a dead letter's reason before other columns, and empty ones last", async () => {
      await openRows('payments-dead');
      await shows('No such account');
      const names = await page.locator('#rows thead .sort').allTextContents();
      expect(names.slice(1, 4)).to.deep.equal([
        '$record.headers.__connect.errors.exception.message',
        'message',
        'order',
      ]);
      await expectAccessible(page);
    });

    it('shows progress, ends the request on Stop and on another filter, and goes on', async () => {
      // The page gets one line of progress, and the response stays open until the page aborts it.
      await page.evaluate(`{
      const real = fetch;
      Object.assign(window, { held: 0, isHeld: true });
      window.fetch = async (url, options) => {
        if (!isHeld || !url.endsWith('/rpc/log')) return real(url, options);
        const progress = { offsetsDone: 25, offsetsTotal: 100, matches: 0, bytes: 2 ** 20, bytesEstimate: 2 ** 22 };
        held += 1;
        return new Response(new ReadableStream({ start(stream) {
          stream.enqueue(new TextEncoder().encode(JSON.stringify({ progress }) + '\\n'));
          options.signal.addEventListener('abort', () => { held -= 1; stream.error(options.signal.reason); });
        } }));
      };
    }`);
      await openRows('orders?search=ORD-78-x');
      await button('Search the whole log').click();
      await shows('1.0 MiB of about 4.0 MiB');
      await expectAccessible(page, { isLoading: true });
      await page.getByLabel('Search text').fill('ORD-77-x');
      await page.waitForURL(/ORD-77/);
      await button('Stop').click();
      await shows('No match in the part that was read.');
      expect(await page.evaluate('held')).to.equal(0);
      await expectAccessible(page);
      await page.evaluate('isHeld = false');
      await button('Go on').click();
      await hasRows('1 row');
    });

    it('shows the gaps of a result, and then does not say that nothing matches', async () => {
      const gaps = [{ code: 'hidden', message: 'An open transaction hides up to 2 records.' }];
      await respondWith({ result: { offsetsDone: 9, offsetsTotal: 9, matches: 0, complete: false, gaps } });
      await openRows('orders?search=ORD-77-x&columns=level');
      await button('Search the whole log').click();
      await shows('An open transaction hides up to 2 records.');
      await shows('This card may lack rows. An open transaction');
      expect((await saved()).name).to.equal('orders-incomplete.csv');
      await shows('The file has 0 rows, and may lack others.');
      await expectAccessible(page);
      await shows('No match in the part that was read.');
    });

    it('reads the log on a node with the right history, also through a view', async () => {
      await logIn('oncall', '/keys/orders?search=ORD-77-x');
      await button('Search the whole log').click();
      await hasRows('1 row');
      await page.getByRole('link', { name: 'Search', exact: true }).click();
      await page.getByLabel('Words and conditions').fill('ORD-77-x');
      await page.keyboard.press('Enter');
      await hasRows('3 records in 2 topics');
      expect(await page.locator('.problem').allTextContents()).to.deep.equal([]);
      await expectAccessible(page);
      await goTo(page, '#/keys/support?q=level%3Derror&columns=level');
      await button('Search the whole log').click();
      await page.locator('#cards').getByText('250').waitFor();
      await expectAccessible(page);
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    const rowIds = () => tab.texts('#rows tbody')[0]?.match(/ORD-\d+/g) ?? [];
    /** Returns the requests that have read the log or opened a table. */
    const sent = () => tab.requests.filter((request) => /^PUT|\/rpc\/log/.test(request));
    const openAround = async () => {
      await tab.one('#rows');
      tab.named('Surrounding records')[0]!.fire('click');
    };
    const explore = (view: string) =>
      tab.open(`http://127.0.0.1:${explored.port}/#token=${explored.token}&open=${view}`);
    const logIn = (name: string, view: string) => tab.open(`${node.url}/#${view}`, { name, token: tokenOf(name) });
    const respondWith = (...events: object[]) => {
      tab.respond = (path) => (path === '/rpc/log' ? new Response(linesOf(events)) : undefined);
    };

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());

    it('puts the records of an id on one time line, keeps them in its address, and opens no topic', async () => {
      const openTopics = async () => (await explored.tables()).map(({ table }) => table);
      const search = async (words: string) => {
        await tab.fill('Words and conditions', words);
        await tab.click('Search');
      };
      const before = await openTopics();
      expect(before).to.not.include('payments');
      await explore('/search/');
      await tab.fill('Topics', 'orders, pay*');
      await search('ord-77-x');
      await tab.hasRows('4 records in 3 topics');
      const column = (at: number) => tab.all('#steps tbody tr').map(({ children }) => children[at]!.textContent);
      expect(column(1)).to.deep.equal(['', '+250 ms', '+1 min 29 s', '+1 h 58 min']);
      expect(column(2)).to.deep.equal(['orders', 'payments', 'payments', 'payments-dead']);
      await tab.click(tab.texts('#steps tbody th a')[2]!, '#steps tbody th a');
      await tab.shows('"<b>paid</b>"', '#detail');

      const { hash } = new URL(tab.url);
      tab.close();
      tab = new ConsoleTab();
      await explore(hash.slice(1));
      await tab.click('Search');
      await tab.shows('"<b>paid</b>"', '#detail');
      await search('"<B>pa"');
      await tab.find('<b>pa', '#steps mark');
      await search('"card asked" order^=ORD');
      await tab.hasRows('1 record in 1 topic');
      await tab.click('All time');
      await tab.click('Last hour');
      await tab.shows('No record matches.');
      expect(await openTopics()).to.deep.equal(before);
    });

    it("finds the newest records although the browser's clock is slow", async () => {
      tab.clockOffsetMs = -60 * minuteMs;
      await explore('/search/?topics=stock&from=now-1d&to=now');
      await tab.click('Search');
      await tab.hasRows('5 records in 1 topic');
    });

    it('shades what memory lacks, and then counts, draws, pages and downloads the log with each row once', async () => {
      await explore('/keys/orders?q=level%3Derror&split=level&columns=level');
      await tab.one('#plot .shade');
      await tab.hasRows(`${rowIds().length} rows in memory`);
      await tab.click('Search the whole log');
      await tab.hasRows('250 rows');
      await tab.shows('250', '.legend');
      expect(tab.all('#plot .shade').length).to.equal(0);
      await tab.shows('250', '#cards');
      expect((await tab.one('#cards')).textContent).to.not.include('memory');
      expect((await tab.download()).text.match(/ORD-/g)).to.have.length(250);
      expect(tab.texts('#rows mark')).to.deep.equal(Array(100).fill('error'));
      for (const shown of [200, 250]) {
        await tab.click('Find more');
        await eventually(() => expect(rowIds()).to.have.length(shown));
      }
      expect(rowIds()).to.deep.equal(Array.from({ length: 250 }, (_, i) => `ORD-${40 * (249 - i)}`));
      await eventually(() => expect(tab.named('Find more').length).to.equal(0));

      // Another order needs neither the bars nor the card again.
      tab.requests.length = 0;
      await tab.click('id');
      await eventually(() => expect(rowIds().slice(0, 2)).to.deep.equal(['ORD-0', 'ORD-1000']));
      await tab.shows('This result is from the log');
      expect(sent()).to.have.length(1);

      tab.named('Surrounding records')[1]!.fire('click');
      const hasAround = (first: number, length: number) =>
        eventually(async () =>
          expect((await tab.one('#around')).textContent.match(/ORD-\d+/g)).to.deep.equal(
            Array.from({ length }, (_, i) => `ORD-${first + 2 * i}`),
          ),
        );
      await hasAround(980, 21);
      await tab.click('Earlier records');
      await tab.click('Later records');
      await hasAround(960, 41);
      await tab.click('Close');

      await tab.fill('Split by', 'id');
      await tab.shows('Showing 6 of more than 200 values.');
      await tab.shows('This result is from the log');
      tab.requests.length = 0;
      await tab.click('Choose values');
      await tab.click('None');
      await tab.shows('Showing 0 of');
      const choice = tab.texts('#series label code')[8];
      tab.all('#series input')[8]!.fire('change');
      await tab.shows('Showing 1 of');
      expect(tab.texts('.legend .label')).to.deep.equal([choice, 'other']);
      expect(sent()).to.deep.equal([]);
    });

    it('reads the log for a link only after a click', async () => {
      await explore('/keys/orders?search=ORD-77-x&log=1&key=1%3A38');
      await tab.shows('Memory does not hold this record');
      const { hash } = new URL(tab.url);
      tab.go('#/search/?q=ORD-77-x&topics=*');
      await tab.shows('Press Search');
      expect(sent()).to.deep.equal([]);
      tab.go(hash);
      await tab.click('Search the whole log');
      await tab.shows('"ORD-77-x"', '#detail');
    });

    it('opens an old range from the log, and leaves the shared table as it is', async () => {
      const completeSince = async () => (await explored.settled('orders')).completeSince;
      const before = await completeSince();
      await explore('/keys/orders');
      await tab.shows('All tabs and SQL clients share these settings');
      await tab.click('All time');
      await tab.fill('From', '2026-03-02 10:00');
      await tab.fill('To', '2026-03-02 11:00');
      await tab.click('Apply');
      await tab.shows('The read stopped where the records stay');
      await tab.hasRows('60 rows found');
      await tab.click('Read to the end');
      await tab.hasRows('60 rows');
      expect(sent()).to.not.include('PUT /explore/table');
      expect(await completeSince()).to.equal(before);
      expect(tab.named('Since', 'select').length).to.equal(0);
    });

    it('claims no span of time for a read that the limit on bytes has cut, and goes on from there', async () => {
      const limited = await exploreInProcess([kafka.brokerList, '--port', '0', '--memory-max', '12MiB'], {
        BITACORA_LOG_BYTES_MAX: '12MiB',
      });
      try {
        await tab.open(`${limited.link}&open=/keys/orders?search=77-x`);
        await tab.click('Search the whole log');
        await tab.shows('The read reached its limit on bytes');
        await eventually(() => expect(tab.all('#plot .shade')[0]?.style.cssText).to.equal('width:100%'));
        expect(rowIds().length).to.be.within(1, 99);
        await tab.click('Go on');
        await tab.hasRows('100 rows');
        expect(new Set(rowIds()).size).to.equal(100);
      } finally {
        await limited.stop();
      }
    });

    it('goes on with a count and a card that the limit on bytes has cut, until they are whole', async () => {
      const limited = await exploreInProcess([kafka.brokerList, '--port', '0', '--memory-max', '12MiB'], {
        BITACORA_LOG_BYTES_MAX: '5MiB',
      });
      try {
        // The newest records fill the page of rows, so the limit does not cut that.
        const filter = encodeURIComponent('level=error or id^=ORD-99');
        await tab.open(`${limited.link}&open=/keys/orders?q=${filter}&columns=level`);
        await tab.click('Search the whole log');
        const isWhole = () => tab.texts('#coverage').join().includes('This result is from the log');
        for (let clicks = 0; clicks < 10; clicks += 1) {
          await until(() => tab.named('Go on').length > 0 || isWhole(), { timeoutMs: 20_000 });
          if (isWhole()) break;
          await tab.click('Go on');
        }
        await tab.hasRows('359 rows');
        await tab.shows('250', '#cards');
        expect((await tab.one('main')).textContent).to.not.include('limit on bytes');
      } finally {
        await limited.stop();
      }
    });

    it('begins each surrounding record with the fields of the filter, whether it matches or not', async () => {
      await explore('/keys/orders?q=level%3Derror');
      await openAround();
      await until(() => tab.all('#around tr')[21], { timeoutMs: 20_000 });
      const names = tab.all('#around .content').map(({ children }) => children[0]!.textContent);
      expect([...new Set(names)]).to.deep.equal(['level ']);
    });

    it('shows the surrounding records with the same time field as the rows', async () => {
      await logIn('oncall', '/keys/visits?time=at&zone=UTC');
      await openAround();
      await tab.shows('There is no later record.', '#around');
      const times = tab.all('#around tr').map(({ children }) => children[1]!.textContent);
      expect(times).to.deep.equal(['at', ...[10, 11, 12].map((hour) => `2026-03-01 ${hour}:00:00Z`)]);
    });

    it('searches words that "or" joins, names its topics, and goes on after a page has failed', async () => {
      await explore('/search/?topics=orders,stock&q=ORD-77-x%20or%20level%3Derror');
      await tab.click('Search');
      await tab.hasRows('100 records in 1 topic');
      await tab.shows('Searched in orders, stock.');
      tab.respond = (path) => (path === '/rpc/log' ? Promise.reject(new TypeError('Failed to fetch')) : undefined);
      await tab.click('Find more');
      await tab.find('Go on');
      tab.respond = undefined;
      await tab.click('Go on');
      await tab.hasRows('200 records in 1 topic');
      await tab.click('Find more');
      await tab.hasRows('251 records in 1 topic');

      await tab.fill('Sort by', 'id');
      await tab.shows('These are the first of 251 in this order.');
      await tab.fill('Count the values of a field', 'level');
      await tab.shows('250', '#cards');
      const ids = ['ORD-77-x', ...Array.from({ length: 250 }, (_, i) => `ORD-${40 * i}-x`)].sort();
      const { text } = await tab.download();
      expect(text).to.match(/^_topic,.*\norders,/);
      expect(text.match(/ORD-\d+-x/g)).to.deep.equal(ids);
      await tab.fill('Count the values of a field', '$record.offset');
      await tab.shows('Tallest bar');
      await tab.click('Find more');
      await tab.hasRows('200 records in 1 topic');
      expect((await tab.one('#steps')).textContent.match(/ORD-\d+-x/g)).to.deep.equal(ids.slice(0, 200));
      await tab.click('info', '#cards .label');
      await tab.hasRows('1 record in 1 topic');
    });

    it('filters for a clicked null, and not for the rows that lack the field', async () => {
      await explore('/keys/stock');
      for (const [at, action, rows] of [
        [0, 'Filter for this value', '2 rows'],
        [0, 'Leave this value out', '3 rows'],
        [2, 'Filter for this value', '1 row'],
      ] as const) {
        await tab.hasRows('5 rows');
        tab.named('null', '#rows tbody .pick')[at]!.fire('click');
        await tab.click(action);
        await tab.hasRows(rows);
        tab.go('#/keys/stock');
      }
    });

    it('reads the log through a view that opts in, and names no hidden field', async () => {
      await logIn('oncall', '/keys/support?q=level%3Derror&columns=level');
      await tab.click('Search the whole log');
      await tab.hasRows('250 rows');
      await tab.shows('250', '#cards');
      expect((await tab.download()).text.match(/ORD-/g)).to.have.length(250);
      expect(tab.all('.problem, .around').length).to.equal(0);
      tab.go('#/search/?topics=support&q=level%3Derror&from=2026-03-07');
      await tab.click('Search');
      await tab.hasRows('34 records in 1 topic');
    });

    it('counts the bars and all cards in one read', async () => {
      await explore('/keys/orders?columns=level,id,$record.offset');
      await tab.click('Search the whole log');
      await tab.shows('9,750', '#cards');
      await tab.shows('This result is from the log');
      await tab.shows('24,995,000', '#cards');
      // The other requests read the first page and the two ends of the topic.
      expect(tab.requests.filter((request) => request.includes('/rpc/log'))).to.have.length(4);
    });

    it('goes on with a card of the page Search whose read was cut', async () => {
      await explore('/search/?topics=orders&q=level%3Derror');
      await tab.click('Search');
      await tab.find('Find more');
      respondWith({ result: { offsetsDone: 4, gaps: cutGaps, facets: [{ groups: [], gaps: cutGaps }] } });
      await tab.fill('Count the values of a field', 'level');
      await tab.shows('This card may lack rows. The read was cut.');
      tab.respond = undefined;
      await tab.click('Go on counting level');
      await tab.shows('250', '#cards');
      expect(tab.texts('#cards')[0]).to.not.match(/Go on|may lack/);
    });

    for (const [view, start] of [
      ['/keys/orders?sort=id', 'Search the whole log'],
      ['/search/?topics=orders&sort=id', 'Search'],
    ] as const) {
      it(`replaces a sorted page that was cut, until that gets no further, at ${view}`, async () => {
        const respondWithRow = (offset: number, result: object) =>
          respondWith(
            {
              entry: {
                table: 'orders',
                key: `0:${offset}`,
                value: { id: `ORD-${offset}` },
                partition: 0,
                offset,
                timestamp: 0,
              },
            },
            { result: { offsetsTotal: 9, matches: 9, ...result } },
          );
        respondWithRow(1, { offsetsDone: 9, complete: true, gaps: [], after: 'next' });
        await explore(view);
        await tab.click(start);
        await tab.find('Find more');
        respondWithRow(3, { offsetsDone: 4, gaps: cutGaps });
        await tab.click('Find more');
        await tab.shows('ORD-3');
        respondWithRow(2, { offsetsDone: 4, gaps: cutGaps });
        await tab.click('Go on');
        await tab.shows('Going on has read no further');
        expect(
          tab
            .texts('#data td')
            .join()
            .match(/ORD-\d+/g),
        ).to.deep.equal(['ORD-1', 'ORD-2']);
        expect(tab.named('Go on').length + tab.named('Find more').length).to.equal(0);
      });
    }

    it('shows on Stop the rows that have arrived since the last redraw', async () => {
      let stream: ReadableStreamDefaultController<Uint8Array> | undefined;
      const start = (controller: typeof stream) => {
        stream = controller;
      };
      tab.respond = (path, body) =>
        path === '/rpc/log' && body.includes('"limit":100') ? new Response(new ReadableStream({ start })) : undefined;
      await explore('/keys/orders');
      await tab.click('Search the whole log');
      await tab.shows('Reading the log');
      await until(() => sent().length >= 3 && tab.all('#plot').length > 0);
      tab.holdTimers();
      const entry = { table: 'orders', key: '0:7', value: { id: 'ORD-7' }, partition: 0, offset: 7, timestamp: 0 };
      stream!.enqueue(Buffer.from(linesOf([{ entry }])));
      await idle();
      await tab.click('Stop');
      expect(rowIds()).to.deep.equal(['ORD-7']);
    });

    it('cancels a download on Stop', async () => {
      tab.respond = (path) => (path === '/rpc/log' ? new Promise(() => {}) : undefined);
      await explore('/keys/orders');
      await tab.click('Search the whole log');
      await tab.find('Stop');
      await tab.click('Download CSV');
      await tab.find('Cancel the download');
      await tab.click('Stop');
      await tab.find('Go on');
      expect(tab.named('Cancel the download').length).to.equal(0);
    });

    for (const where of ['in explore', 'on a node']) {
      it(`reads a typed time in the zone of the page Search, ${where}`, async () => {
        const view = '/search/?topics=vis*&q=at%3E2026-03-01%2011:30&zone=Europe%2FMadrid';
        await (where === 'in explore' ? explore(view) : logIn('oncall', view));
        await tab.click('Search');
        await tab.hasRows('2 records in 1 topic');
        await tab.click('Time zone: Europe/Madrid');
        await tab.click('UTC');
        await tab.shows('Press Search to read the log.');
        await tab.click('Search');
        await tab.hasRows('1 record in 1 topic');
      });

      it(`refuses a typed time for a field that is text in another topic, ${where}`, async () => {
        const view = '/search/?topics=visits,calls&q=at%3E2026-03-01&zone=Europe%2FMadrid';
        await (where === 'in explore' ? explore(view) : logIn('oncall', view));
        await tab.click('Search');
        await tab.shows('Search them separately, or choose UTC.');
        await tab.fill('Topics', 'visits,payments');
        await tab.click('Search');
        await tab.hasRows('3 records in 1 topic');
      });
    }

    for (const [name, table] of [
      ['reader', 'orders'],
      ['root', 'levels'],
    ] as const) {
      it(`says what memory lacks, and does not offer the log, to ${name} in ${table}`, async () => {
        await logIn(name, `/keys/${table}?search=ORD-77-x&log=1`);
        await tab.shows('No row in memory matches.');
        expect(tab.named('Search the whole log').length).to.equal(0);
        expect(tab.named('Search', 'a').length).to.equal(name === 'root' ? 1 : 0);
        expect(sent()).to.deep.equal([]);
      });
    }

    // This test comes last, because it adds orders.
    it('finds new records if the same filter or range is applied again', async () => {
      const write = () => produceRaw(kafka, 'orders', [{ value: '{"level":"fatal"}' }]);
      await write();
      await explore('/keys/orders?q=level%3Dfatal');
      await tab.click('Search the whole log');
      await tab.shows('This result is from the log');
      await write();
      await tab.click('Filter');
      await tab.hasRows('2 rows');
      // The first choice adds the time field to the address, and the second leaves the address as it is.
      for (const rows of ['3 rows', '4 rows']) {
        // The page does not ask again while a read still runs.
        await tab.shows('This result is from the log');
        await write();
        await tab.click('All time');
        await tab.click('All time', '#range button');
        await tab.hasRows(rows);
      }
    });
  });
});
