import { readFile } from 'node:fs/promises';
import { expect } from 'chai';
import type { Browser, Page, Request } from 'playwright-core';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { ask } from '../support/clients/http-client.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { batchOf, products } from '../support/samples/products.ts';
import { eventually } from '../support/until.ts';

describe('rows in the console', function () {
  // Each action in the browser has its own deadline, and a test has many.
  this.timeout(240_000);
  const catalog = products(1_000);
  const cheapBikes = catalog.filter(({ value }) => value.category === 'bikes' && value.price < 2_000);
  const errors: string[] = [];
  let browser: Browser;
  let page: Page;
  let node: TestNode;

  before(async function () {
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    node = await startReadyNode({ valueBytesMax: 1_000_000 });
    const headers = { 'Content-Type': 'application/json' };
    const { status } = await ask(node, 'POST', '/rpc/batch', { headers, body: batchOf(catalog) });
    expect(status).to.equal(200);
    await put('x:1', '{"id":9007199254740993,"text":"<b>bold</b>"}');
    await put('x:2', '{"id":9007199254740992,"text":"=1+1"}');
    await put('x:3', 'plain text');
  });
  after(async () => {
    await browser?.close();
    await node?.stop();
  });

  const put = (key: string, body: string) => ask(node, 'PUT', `/rpc?key=${key}`, { body });
  const open = (hash: string) => goTo(page, `#/${hash}`);
  const shows = (text: string) => page.getByText(text, { exact: true }).first().waitFor();
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const bar = () => page.getByRole('searchbox', { name: 'Filter' });
  const lines = async () =>
    (await page.locator('tbody tr').allInnerTexts()).map((text) => text.trim().split('\t').join('|'));
  const filter = async (text: string) => {
    await bar().fill(text);
    await bar().press('Enter');
  };
  const expectKeys = async (expected: readonly { key: string }[]) => {
    const keys = expected.map(({ key }) => key);
    const shown = () => page.locator('tbody a').allTextContents();
    await eventually(async () => expect(await shown()).to.deep.equal(keys));
  };
  const box = () => page.getByRole('searchbox', { name: 'Search text' });
  const card = (field: string) => page.getByRole('region', { name: `Values of ${field}` });
  const barOf = (field: string, name: string) => card(field).getByRole('button', { name, exact: true });
  const download = async () => {
    const [file] = await Promise.all([page.waitForEvent('download'), button('Download CSV').click()]);
    return readFile(await file.path(), 'utf8');
  };

  // The steps share one tab.
  describe('on a journey in Chromium', () => {
    before(async () => {
      page = await browser.newPage();
      page.on('pageerror', ({ message }) => errors.push(message));
      await page.goto(`http://127.0.0.1:${node.port}/#/keys/test?prefix=x:`);
    });
    afterEach(async () => {
      await page.unrouteAll();
      expect(errors.splice(0)).to.deep.equal([]);
    });
    after(() => page?.close());

    it('keeps digits and text as they are, in cells, filters and files', async () => {
      await shows('3 rows');
      expect(await lines()).to.deep.equal([
        'x:1|9007199254740993|<b>bold</b>',
        'x:2|9007199254740992|=1+1',
        'x:3|plain text',
      ]);
      expect(await download()).to.equal(
        "_key,id,text,_value\nx:1,9007199254740993,<b>bold</b>,\nx:2,9007199254740992,'=1+1,\nx:3,,,plain text\n",
      );
      await button('id').press('Enter');
      await expectKeys([{ key: 'x:2' }, { key: 'x:1' }]);
      await page.keyboard.press('Enter');
      await expectKeys([{ key: 'x:1' }, { key: 'x:2' }]);
      await expectAccessible(page);
      await filter('id=9007199254740993');
      await expectKeys([{ key: 'x:1' }]);
    });

    it('searches within the filter as the user types, and cancels a search that is outdated', async () => {
      const isSlow = (request: Request) => request.postData()?.includes('"$search":"slow"') ?? false;
      await page.route(/rpc\/query/, (route) => (isSlow(route.request()) ? undefined : route.continue()));
      await open('keys/test?prefix=sku:&filter=category=bikes price<2000');
      await Promise.all([page.waitForRequest(isSlow), box().fill('slow')]);
      await Promise.all([page.waitForEvent('requestfailed', isSlow), box().fill('DONANA porto')]);
      const found = cheapBikes.filter(({ value }) => value.name.includes('Doñana') && value.warehouse === 'Porto');
      await expectKeys(found);
      await page.reload();
      await shows(`${found.length} rows`);
      expect(await box().inputValue()).to.equal('DONANA porto');
      await box().focus();
      await page.goBack();
      await shows(`${cheapBikes.length} rows`);
      expect(await box().inputValue()).to.equal('');
    });

    it('shows frequent values and a histogram, whose bars filter', async () => {
      await open('keys/test?prefix=sku:&search=porto&columns=price');
      await button('Values of category').press('Enter');
      const bikes = catalog.filter(({ value }) => value.warehouse === 'Porto' && value.category === 'bikes');
      await barOf('category', `bikes ${bikes.length} rows`).press('Enter');
      const some = bikes.filter(({ value }) => value.price >= 400 && value.price < 600);
      await expectKeys(bikes);
      await card('price')
        .getByText(String(Math.min(...bikes.map(({ value }) => value.price))))
        .waitFor();
      expect(await page.locator('.bars [aria-pressed=true]:focus').count()).to.equal(1);
      await expectAccessible(page);
      await barOf('price', `400 to under 600: ${some.length} rows`).click();
      await expectKeys(some);
      expect(await bar().inputValue()).to.equal('category=bikes price>=400 price<600');
      await barOf('price', 'Clear the filter on price').click();
      await expectKeys(bikes);
      await barOf('category', 'Close the values of category').press('Enter');
      await page.locator('th [aria-label="Values of category"]:focus').waitFor();
    });

    it('shows in Changes which fields have changed', async () => {
      await put('diff:1', '{"same":1,"id":9007199254740992,"gone":true}');
      const read = page.waitForResponse(/rpc\/scan.*limit=10000/);
      await open('changes/test?prefix=diff:');
      await read;
      await put('diff:1', '{"same":1,"id":9007199254740993,"new":"1"}');
      await page.locator('.difference').waitFor();
      expect(await page.locator('.difference div').allTextContents()).to.deep.equal([
        'id 9007199254740992 → 9007199254740993',
        'new none → "1"',
        'gone true → none',
      ]);
      await expectAccessible(page);
    });

    it('opens, edits and deletes a row on a phone, and keeps the filter', async () => {
      await page.setViewportSize({ width: 360, height: 740 });
      await put('edit:1', '{"state":"open","note":"first"}');
      await open('keys/test?filter=state=open');
      await page.getByRole('cell', { name: 'first' }).click({ position: { x: 2, y: 2 } });
      await button('Edit').click();
      await page.getByRole('textbox', { name: 'Value' }).fill('{"state":"open","note":"second"}');
      await button('Save').click();
      await shows('Saved.');
      await page.getByRole('link', { name: '← Rows' }).click();
      await page.getByRole('cell', { name: 'second' }).getByText('second').click();
      await button('Open the row').click();
      await button('Delete').click();
      await page.getByRole('group', { name: 'Delete this key?' }).getByRole('button', { name: 'Delete' }).click();
      await shows('Deleted.');
      await page.getByRole('link', { name: '← Rows' }).click();
      await shows('No row matches.');
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    const open = (hash: string) => tab.open(`http://127.0.0.1:${node.port}/#/${hash}`);
    const openInNewTab = (url: string) => {
      tab.close();
      tab = new ConsoleTab();
      return tab.open(url);
    };
    const expectKeys = (expected: readonly { key: string }[]) =>
      eventually(() => expect(tab.texts('tbody a')).to.deep.equal(expected.map(({ key }) => key)));

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());

    it('filters, counts, sorts and pages, and a link keeps all of it', async () => {
      await open('keys/test?prefix=sku:');
      await tab.hasRows('1,000 rows');
      expect(tab.texts('thead th')).to.deep.equal(['Key', ...Object.keys(catalog[0]!.value)]);
      await tab.fill('Filter', 'category=bikes and price<2000');
      await tab.click('Filter');
      await tab.hasRows(`${cheapBikes.length} rows`);
      await tab.click('price');
      await expectKeys(cheapBikes.toSorted((a, b) => a.value.price - b.value.price).slice(0, 100));
      await tab.click('price');
      const dearestFirst = cheapBikes.toSorted((a, b) => b.value.price - a.value.price);
      await expectKeys(dearestFirst.slice(0, 100));
      await tab.click('Next →', 'a');
      await expectKeys(dearestFirst.slice(100));
      await openInNewTab(tab.url);
      await expectKeys(dearestFirst.slice(100));
      expect((await tab.find('Filter', 'input')).value).to.equal('category=bikes and price<2000');
      expect((await tab.one('[aria-sort=descending]')).textContent).to.equal('price');
      const keys = (await tab.download()).text.split('\n').map((line) => line.split(',')[0]);
      expect(keys.slice(1, -1)).to.deep.equal(dearestFirst.map(({ key }) => key));
    });

    it('says why a table of records without keys is empty', async () => {
      const keyless = await startReadyNode();
      try {
        await keyless.log.append({ partition: 0, timestampMs: 1, key: Buffer.alloc(0), value: Buffer.from('{}') });
        for (const hash of ['', 'keys/test']) {
          await openInNewTab(`http://127.0.0.1:${keyless.port}/#/${hash}`);
          await tab.shows(hash ? 'The node has skipped 1 record without a key.' : 'skipped 1 record');
        }
      } finally {
        await keyless.stop();
      }
    });

    it('follows changes until the user turns that off', async () => {
      await put('live:1', '{"stock":1}');
      let watch: RequestInit | undefined;
      tab.respond = (path, _body, search, options) => {
        if ((path + search).startsWith('/rpc/watch?table=test&prefix=live%3A&where=')) watch = options;
        return undefined;
      };
      await open('keys/test?prefix=live:&filter=stock>0&sort=-stock');
      await tab.hasRows('1 row');
      await put('live:2', '{"stock":5}');
      await expectKeys([{ key: 'live:2' }, { key: 'live:1' }]);
      await put('live:1', '{"stock":0}');
      await expectKeys([{ key: 'live:2' }]);
      expect(watch?.signal?.aborted).to.equal(false);
      await tab.click('Live');
      expect(watch?.signal?.aborted).to.equal(true);
      await put('live:2', '{"stock":77}');
      await tab.click('Live');
      await tab.find('77', 'td');
    });
  });
});
