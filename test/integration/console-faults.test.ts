import { expect } from 'chai';
import type { Browser, Page, Route } from 'playwright-core';
import { recordsFormat } from '../../src/formats/records/record-format.ts';
import { startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { ask } from '../support/clients/http-client.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { HeldLog, startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { nodeOver } from '../support/nodes/schema-node.ts';
import { until } from '../support/until.ts';

describe('the console, with odd rows and late responses,', function () {
  this.timeout(240_000);
  let browser: Browser;
  let page: Page;
  let node: TestNode;
  let access: AccessFile;

  before(async function () {
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    access = new AccessFile({ ana: ['read'], bruno: ['read'] });
  });
  afterEach(() => node.stop());
  after(async () => {
    await browser?.close();
    access?.remove();
  });

  const open = () => page.goto(`http://127.0.0.1:${node.port}/#/keys/test`);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const logIn = async (name: string): Promise<void> => {
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Token').fill(tokenOf(name));
    await button('Log in').click();
    await button(`Log out ${name}`).waitFor();
  };

  describe('in Chromium', () => {
    beforeEach(async () => {
      page = await browser.newPage();
      page.setDefaultTimeout(60_000);
    });
    afterEach(async () => {
      await page.close();
    });

    it('keeps the login form when the status of the last user arrives late', async () => {
      node = await nodeOver([['a', '{"n":1}']], 'json', { accessFile: access.path });
      // On a slow machine, the page would give up on the held request.
      await page.addInitScript('AbortSignal.timeout = () => new AbortController().signal');
      await open();
      await logIn('ana');
      const held = await new Promise<Route>((resolve) => void page.route('**/tables', resolve, { times: 1 }));
      await button('Log out ana').click();
      await page.getByLabel('Name').fill('bruno');
      await Promise.all([page.waitForEvent('requestfinished', (each) => each === held.request()), held.continue()]);
      // The page has read that response by the time it has read a later one.
      await page.evaluate("fetch('/health/live').then((response) => response.text())");
      expect(await page.getByLabel('Name').inputValue()).to.equal('bruno');
    });

    it('stays on the page that the user opens right after typing a prefix', async () => {
      node = await nodeOver([['a', '{"n":1}']], 'json');
      await page.clock.install({ time: 0 });
      await open();
      await button('Edit cells').waitFor();
      await page.clock.pauseAt(3_600_000);
      await page.getByLabel('Prefix of keys').fill('a');
      await page.getByRole('link', { name: 'Overview' }).click();
      await page.getByRole('heading', { name: 'Tables' }).waitFor();
      await page.clock.runFor(1_000);
      expect(await page.evaluate('location.hash')).to.equal('#/');
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    const open = () => tab.open(`http://127.0.0.1:${node.port}/#/keys/test`);
    const logIn = (name: string) => tab.logIn({ name, token: tokenOf(name) });

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());

    it('writes the old value of a cell back after a write that got no response', async () => {
      node = await nodeOver([['a', '{"n":1}']], 'json');
      await open();
      await tab.click('Edit cells');
      await tab.click('Edit n of a');
      tab.respond = (path, _body, search, options) => {
        if (path !== '/rpc') return undefined;
        tab.respond = undefined;
        return fetch(new URL(path + search, tab.url), options).then(() => Promise.reject(new TypeError('No response')));
      };
      await tab.fill('New value', '2');
      await tab.click('Save');
      await tab.shows('may or may not have been saved', 'dialog');
      await tab.fill('New value', '1');
      await tab.click('Save');
      await tab.shows('changed this field to 2', 'dialog');
      await tab.click('Save mine');
      await until(() => tab.all('dialog').length === 0, { timeoutMs: 30_000 });
      expect((await ask(node, 'GET', '/rpc?key=a')).json().value).to.deep.equal({ n: 1 });
    });

    it('downloads the fields that only records of later pages have', async () => {
      const log = new HeldLog('test');
      await log.create({ partitions: 1, maxMessageBytes: 10_000 });
      for (let i = 0; i <= 100; i += 1) {
        log.appendForeign(0, null, Buffer.from(i === 0 ? '{"refund":1.10}' : '{"n":1}'), i);
      }
      const format = recordsFormat({ topic: 'test', key: 'auto', value: 'auto', registry: undefined });
      node = await startReadyNode({ log, format });
      await open();
      const lines = (await tab.download()).text.trim().split('\n');
      const names = lines[0]!.split(',');
      const oldest = lines.at(-1)!.split(',');
      expect(names.slice(0, 3)).to.deep.equal(['_key', '$record.time', '$record.key']);
      expect(oldest[names.indexOf('refund')]).to.equal('1.10');
    });

    it('does not show the next user what the last one has typed', async () => {
      node = await nodeOver([['a', '{"n":1}']], 'json', { accessFile: access.path });
      await open();
      await logIn('ana');
      await tab.click('Columns');
      await tab.fill('Find a field', 'salary');
      await tab.click('Log out ana');
      await logIn('bruno');
      await tab.click('Columns');
      expect((await tab.find('Find a field', 'input')).value).to.equal('');
    });
  });
});
