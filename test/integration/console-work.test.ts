import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import avsc from 'avsc';
import { expect } from 'chai';
import type { Browser, Locator, Page } from 'playwright-core';
import { recordsFormat } from '../../src/formats/records/record-format.ts';
import { framingOf } from '../../src/formats/schema-id.ts';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { ask } from '../support/clients/http-client.ts';
import { registered, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { AccessFile, basic, tokenOf } from '../support/nodes/access-file.ts';
import { HeldLog, startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { nodeOver, type Recorded } from '../support/nodes/schema-node.ts';
import { eventually, until } from '../support/until.ts';

const ana = '{"zip":"004","id":9007199254740993,"price":1.50,"home":{"city":"Porto","geo":{"lat":41.15}},"ok":true}';
const people: Recorded[] = [
  ['eu:1', ana],
  ['eu:2', '{"zip":"41001","id":2,"price":7,"home":null,"ok":false}'],
  ["us:o'hare", '{"zip":"60666","id":3,"price":9,"home":{"city":"Chicago"},"ok":true}'],
];

describe('work in the console', function () {
  // Each action in the browser has its own deadline, and a test has many.
  this.timeout(240_000);
  const errors: string[] = [];
  let browser: Browser;
  let page: Page;
  let node: TestNode;
  let access: AccessFile;

  before(async function () {
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    access = new AccessFile({
      part: ['read:test/eu:', 'read:test/us:', 'write:test/eu:2'],
      reader: ['read'],
      all: ['admin'],
    });
  });
  after(async () => {
    await browser?.close();
    access?.remove();
  });

  const open = (hash: string) => page.goto(`http://127.0.0.1:${node.port}/#/${hash}`);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const link = (name: string) => page.getByRole('link', { name, exact: true });
  const shows = (text: string) => page.getByText(text).first().waitFor();
  const put = (key: string, body: string) => ask(node, 'PUT', `/rpc?key=${key}`, { body, headers: basic('all') });
  const stored = async (key: string) =>
    (await ask(node, 'GET', `/rpc?key=${key}`, { headers: { Accept: 'text/plain' } })).text;
  const becomes = (read: () => Promise<unknown>, expected: unknown) =>
    eventually(async () => expect(await read()).to.deep.equal(expected));
  const expectTexts = (parts: Locator, expected: string[]) => becomes(() => parts.allTextContents(), expected);
  const expectKeys = (...keys: string[]) => expectTexts(page.locator('tbody a'), keys);
  const heads = () =>
    page.locator('thead th').evaluateAll((all) => all.map((each) => `${each.textContent} ${each.dataset.type}`.trim()));
  const edit = async (cell: string, text: string) => {
    await button(`Edit ${cell}`).click();
    await page.getByRole('textbox', { name: 'New value' }).fill(text);
  };
  const save = async () => {
    await page.keyboard.press('Enter');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  };
  const logIn = async (name: string) => {
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Token').fill(tokenOf(name));
    await button('Log in').click();
  };

  describe('in Chromium', () => {
    before(async () => {
      page = await browser.newPage();
      page.on('pageerror', ({ message }) => errors.push(message));
    });
    afterEach(() => {
      expect(errors.splice(0)).to.deep.equal([]);
    });
    after(() => page?.close());

    // The first step loads the console, and the others go on in its tab.
    describe('on a journey through a table of people', () => {
      before(async () => {
        node = await nodeOver(people, 'json', { indexes: [['home.city']] });
      });
      after(() => node.stop());

      it('completes names, and tells of indexes and examined rows', async () => {
        await open('keys/test?filter=price>100');
        await shows('Examined 3 rows for this page, without an index.');
        const bar = page.getByRole('searchbox', { name: 'Filter' });
        // No row matches, so the page has to read others for their fields.
        await becomes(
          () => bar.fill('id>0 ho').then(() => page.getByRole('option').allTextContents()),
          ['home.city', 'home.geo.lat', 'home'],
        );
        await bar.press('ArrowDown');
        await expectAccessible(page);
        await bar.press('Enter');
        await bar.pressSequentially('=Porto');
        expect(await bar.inputValue()).to.equal('id>0 home.city=Porto');
        await bar.fill('cit');
        await page.getByRole('option', { name: 'home.city' }).click();
        await page.keyboard.type('=Porto\n');
        await shows('Examined 1 row for this page, with the index on home.city.');
        await button('Indexes').click();
        await page
          .getByRole('listitem')
          .filter({ hasText: /^home\.city.*B.*ready$/ })
          .waitFor();
        await page.keyboard.press('Escape');
      });

      it('has nested fields as typed columns, and keeps the chosen ones in its address and its file', async () => {
        await goTo(page, '#/keys/test');
        await expectKeys('eu:1', 'eu:2', "us:o'hare");
        const all = ['zip text', 'id number', 'price number', 'home.city text', 'home.geo.lat number', 'ok boolean'];
        await becomes(heads, ['Key', ...all]);
        await expectTexts(page.locator('tbody tr:first-child .number'), ['9007199254740993', '1.50', '41.15']);
        await button('home.city').click();
        await expectKeys('eu:2', "us:o'hare", 'eu:1');
        await button('Columns').click();
        await button('None').click();
        await becomes(heads, ['Key', 'No column is chosen undefined']);
        await page.getByRole('checkbox', { name: 'home.city' }).click();
        await becomes(heads, ['Key', 'home.city text']);
        await page.getByRole('checkbox', { name: 'zip' }).click();
        await shows('Columns: 2 of 6');
        await expectAccessible(page);
        await page.reload();
        await becomes(heads, ['Key', 'zip text', 'home.city text']);
        const [file] = await Promise.all([page.waitForEvent('download'), button('Download CSV').click()]);
        expect(await readFile(await file.path(), 'utf8')).to.equal(
          "_key,zip,home.city\neu:2,41001,\nus:o'hare,60666,Chicago\neu:1,004,Porto\n",
        );
      });

      it('edits a cell without rounding a number or losing the write of another', async () => {
        await goTo(page, '#/keys/test');
        await expectKeys('eu:1', 'eu:2', "us:o'hare");
        await button('Edit cells').click();
        await edit('id of eu:1', '12,5');
        await page.keyboard.press('Enter');
        await shows('Write a number such as 12.50');
        await page.getByRole('textbox', { name: 'New value' }).fill('9007199254740995');
        await put('eu:1', ana.replace('Porto', 'Braga'));
        await save();
        const merged = ana.replace('Porto', 'Braga').replace('993', '995');
        expect(await stored('eu:1')).to.equal(merged);

        await shows('Braga');
        await edit('home.city of eu:1', '007');
        await put('eu:1', merged.replace('Braga', 'Faro'));
        await page.keyboard.press('Enter');
        await shows('Somebody has changed this field to "Faro". Nothing was written.');
        expect(await stored('eu:1')).to.include('Faro');
        await expectAccessible(page);
        await button('Save mine').focus();
        await save();
        expect(await stored('eu:1')).to.equal(merged.replace('Braga', '007'));

        await page.route(/\/rpc\?/, async (route) => void (await route.fetch().then(() => route.abort())), {
          times: 1,
        });
        await edit('home.geo.lat of eu:2', '1.10');
        await page.keyboard.press('Enter');
        await shows('The change may or may not have been saved.');
        await save();
        expect(await stored('eu:2')).to.include('"home":{"geo":{"lat":1.10}}');
      });
    });

    // Each of these tables needs a node of its own, from which the tab loads the console again.
    describe('on other nodes', () => {
      afterEach(() => node.stop());

      it('shows records newest first, says from when they are complete, and offers no edits', async () => {
        const log = new HeldLog('test');
        await log.create({ partitions: 1, maxMessageBytes: 10_000 });
        const produce = (key: string | null, value: string, ms: number) =>
          log.appendForeign(0, key === null ? null : Buffer.from(key), Buffer.from(value), 1_700_000_000_000 + ms);
        produce('eu:1', '{"page":"/a"}', 5);
        produce(null, '{"page":"/b"}', 5);
        produce('us:1', 'plain', 1);
        const format = recordsFormat({ topic: 'test', key: 'auto', value: 'auto', registry: undefined });
        node = await startReadyNode({ log, format, accessFile: access.path });
        await open('keys');
        await logIn('all');
        const ownKeys = page.locator('tbody td:nth-child(2)');
        await expectTexts(ownKeys, ['null', 'eu:1', 'us:1']);
        expect((await heads()).slice(0, 3)).to.deep.equal(['$record.time time', '$record.key text', 'page text']);
        await shows('Complete since the beginning of the topic.');
        await button('$record.time').click();
        await expectTexts(ownKeys, ['us:1', 'eu:1', 'null']);
        await page.getByRole('searchbox', { name: 'Search text' }).fill('PLAIN');
        await expectTexts(ownKeys, ['us:1']);
        await page.locator('tbody a').click();
        await page.getByRole('region', { name: 'Value', exact: true }).getByText('plain').waitFor();
        expect(await page.getByRole('button', { name: /^(Edit|Delete|New key)/ }).count()).to.equal(0);
        await expectAccessible(page);

        await button('Log out all').click();
        await open('keys/test?filter=$record.key^=eu');
        await logIn('part');
        await expectTexts(ownKeys, ['eu:1']);
        await Promise.all([page.waitForResponse(/rpc\/watch\?table=test&prefix=&parts=all$/), link('Changes').click()]);
        produce('asia:1', '{"page":"/x"}', 8);
        produce('eu:2', '{"page":"/c","n":1.10}', 9);
        await expectTexts(page.locator('tbody td'), [
          '2023-11-14 22:13:20.009Z',
          'eu:2',
          '{"page":"/c","n":1.10}',
          '0:4',
        ]);
      });

      it('shows composite keys whole on a phone', async () => {
        const shop = 'the-north-eastern-warehouse';
        const keys = [1, 2, '2'].map((item): Recorded => [JSON.stringify({ shop, item }), '{"stock":1}']);
        node = await nodeOver(keys, 'json', { key: 'json' });
        await page.setViewportSize({ width: 360, height: 740 });
        await open('keys/test');
        await expectKeys(`${shop} · 1`, `${shop} · 2`, `${shop} · "2"`);
        expect(await heads()).to.deep.equal(['Key shop · item', 'stock number']);
        const isWhole = (all: { scrollWidth: number; clientWidth: number }[]) =>
          all.every((each) => each.scrollWidth <= each.clientWidth && each.clientWidth < 180);
        expect(await page.locator('tbody th').evaluateAll(isWhole)).to.equal(true);
      });
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    const open = (hash: string) => tab.open(`http://127.0.0.1:${node.port}/#/${hash}`);
    const expectKeys = (...keys: string[]) => becomes(async () => tab.texts('tbody a'), keys);
    const logIn = (name: string) => tab.logIn({ name, token: tokenOf(name) });

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(async () => {
      tab.close();
      await node.stop();
    });

    it("tells a schema's decimals from text that looks like a number, and edits them", async () => {
      const price = { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 };
      const schema = {
        type: 'record',
        name: 'Item',
        fields: [
          { name: 'zip', type: 'string' },
          { name: 'price', type: price },
        ],
      };
      const server = await scriptedRegistry({ 'schemas/ids/1': registered(schema) });
      try {
        const item = avsc.Type.forSchema(schema as avsc.Schema).toBuffer({ zip: '41001', price: Buffer.of(125) });
        node = await nodeOver([['a', Buffer.concat([framingOf({ id: 1 }), item])]], 'registry', { server });
        await open('keys/test');
        const heads = async () =>
          tab.all('thead th').map((each) => `${each.textContent} ${each.getAttribute('data-type')}`.trim());
        await becomes(heads, ['Key', 'zip text', 'price number']);
        await tab.click('Edit cells');
        await tab.click('Edit price of a');
        await tab.fill('New value', '19.90');
        await tab.click('Save');
        await until(() => tab.all('dialog').length === 0, { timeoutMs: 30_000 });
        expect((await ask(node, 'GET', '/rpc?key=a')).json().value).to.deep.equal({ zip: '41001', price: '19.90' });
      } finally {
        await server.stop();
      }
    });

    it('offers a token only what it may do, and curl lines that log in', async () => {
      node = await nodeOver(people, 'json', { accessFile: access.path });
      await open('keys');
      await logIn('part');
      await expectKeys('eu:1', 'eu:2');
      await tab.click('Edit cells');
      await tab.find('Edit zip of eu:2');
      expect(tab.named('Edit zip of eu:1').length).to.equal(0);
      await put('eu:3', '{"zip":"1"}');
      await expectKeys('eu:1', 'eu:2', 'eu:3');
      await tab.click('us:', 'a');
      await expectKeys("us:o'hare");
      await tab.click('Changes', 'a');
      await tab.shows('Waiting for changes.');
      expect(tab.url).to.match(/#\/changes\/test\?prefix=us%3A$/);
      expect(node.complaints.filter((line) => line.includes('lacks the right'))).to.deep.equal([]);

      await tab.click('Log out part');
      await logIn('reader');
      await tab.click('Rows', 'a');
      await tab.click("us:o'hare", 'a');
      await tab.shows(`curl -u 'reader' `, '#detail');
      const names = tab.all('button').map((each) => each.getAttribute('aria-label') ?? each.textContent);
      expect(names.filter((name) => /^(Edit|Delete|New key)/.test(name))).to.deep.equal([]);
      await tab.click('Put it in the line', '#detail button');
      const lines = (await tab.one('main')).querySelectorAll('.curl pre').map(({ textContent }) => textContent);
      expect(lines).to.have.length(2);
      for (const line of lines) {
        const { stdout } = await promisify(execFile)('sh', ['-c', line], { env: { PATH: process.env.PATH } });
        expect(stdout).to.include('"city":"Chicago"');
      }
    });

    it('says beside rows and in a card that records could not be decoded', async () => {
      const format = recordsFormat({ topic: 'test', key: 'auto', value: 'json', registry: undefined });
      const records: Recorded[] = [
        ['a', '{"n":1}'],
        ['b', '{"n":NaN}'],
      ];
      node = await nodeOver(records, 'json', { format });
      await open('keys/test?filter=n>0&columns=n');
      for (const place of ['#result', '#cards']) await tab.shows('cannot be decoded', place);
    });
  });
});
