import { readFile } from 'node:fs/promises';
import { expect } from 'chai';
import type { Browser, Page, Route } from 'playwright-core';
import { recordsFormat } from '../../src/formats/records/record-format.ts';
import { startBrowser } from '../support/clients/browser.ts';
import { ask } from '../support/clients/http-client.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { HeldLog, startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { nodeOver } from '../support/nodes/schema-node.ts';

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
  beforeEach(async () => {
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
  });
  afterEach(async () => {
    await page.close();
    await node.stop();
  });
  after(async () => {
    await browser?.close();
    access?.remove();
  });

  const open = () => page.goto(`http://127.0.0.1:${node.port}/#/keys/test`);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const shows = (text: string) => page.getByText(text).first().waitFor();
  const logIn = async (name: string): Promise<void> => {
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Token').fill(tokenOf(name));
    await button('Log in').click();
    await button(`Log out ${name}`).waitFor();
  };

  it('writes the old value of a cell back after a write that got no response', async () => {
    node = await nodeOver([['a', '{"n":1}']], 'json');
    await open();
    await button('Edit cells').click();
    await button('Edit n of a').click();
    await page.route(/\/rpc\?/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await page.getByRole('textbox', { name: 'New value' }).fill('2');
    await button('Save').click();
    await shows('may or may not have been saved');
    await page.getByRole('textbox', { name: 'New value' }).fill('1');
    await button('Save').click();
    await shows('changed this field to 2');
    await button('Save mine').click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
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
    const [file] = await Promise.all([page.waitForEvent('download'), button('Download CSV').click()]);
    const lines = (await readFile(await file.path(), 'utf8')).trim().split('\n');
    const names = lines[0]!.split(',');
    const oldest = lines.at(-1)!.split(',');
    expect(names.slice(0, 3)).to.deep.equal(['_key', '$record.time', '$record.key']);
    expect(oldest[names.indexOf('refund')]).to.equal('1.10');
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

  it('does not show the next user what the last one has typed', async () => {
    node = await nodeOver([['a', '{"n":1}']], 'json', { accessFile: access.path });
    await open();
    await logIn('ana');
    await button('Columns').click();
    await page.getByLabel('Find a field').fill('salary');
    await page.keyboard.press('Escape');
    await button('Log out ana').click();
    await logIn('bruno');
    expect(await page.getByLabel('Find a field').inputValue()).to.equal('');
  });
});
