import { expect } from 'chai';
import type { Browser, Locator, Page } from 'playwright-core';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { kafkaName, orSkip, ownKafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { HeldLog, startNode } from '../support/nodes/http-node.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { patiently, until } from '../support/until.ts';

describe(`the console, on ${kafkaName}`, function () {
  // Each action in the browser has its own deadline, and a test has many.
  this.timeout(240_000);
  const users = freshTopicName('console-users');
  const many = freshTopicName('console-many');
  const clubs = freshTopicName('console-clubs');
  const manyKeys = 20_000;
  let brokerList: string;
  const nodes: InProcessNode[] = [];

  before(async function () {
    const kafka = await sharedKafka(this);
    ({ brokerList } = kafka);
    await createTopic(kafka, `${clubs}-members`);
    const environment = { BROKER_LIST: brokerList, KAFKA_TOPIC: `${users},${many},${clubs}` };
    for (let i = 0; i < 2; i += 1) nodes.push(await InProcessNode.start(environment));
    for (const node of nodes) await node.ready();
    for (let from = 0; from < manyKeys; from += 1_000) {
      const writes = Array.from({ length: 1_000 }, (_, i) => ({ key: `key:${from + i + 100_000}`, value: `${i}` }));
      const headers = { 'Content-Type': 'application/json' };
      await nodes[0]!.fetch(`/rpc/batch?table=${many}`, { method: 'POST', headers, body: JSON.stringify({ writes }) });
    }
  });
  after(() => Promise.all(nodes.map((node) => node.end())));

  const put = async (key: string, value: string, more = ''): Promise<void> => {
    const response = await nodes[1]!.fetch(`/rpc?key=${key}${more}`, { method: 'PUT', body: value });
    expect(response.status).to.equal(200);
  };
  const stored = async (key: string) =>
    (await (await nodes[0]!.fetch(`/rpc?key=${key}&consistency=linearizable`)).json()) as Record<string, unknown>;

  describe('in Chromium', () => {
    /** The browser's complaints: errors in scripts, and what the content security policy forbids. */
    const complaints: string[] = [];
    let browser: Browser;
    let page: Page;

    before(async function () {
      browser = await orSkip(this, startBrowser({ hosts: [] }));
      page = await browser.newPage();
      page.on('pageerror', ({ message }) => complaints.push(message));
      page.on('console', (line) => {
        // A status such as 412 is what some tests are about.
        if (line.type() === 'error' && !line.text().startsWith('Failed to load resource')) complaints.push(line.text());
      });
    });
    afterEach(async () => {
      await page?.setViewportSize({ width: 1_280, height: 720 });
      expect(complaints.splice(0)).to.deep.equal([]);
    });
    after(() => browser?.close());

    const open = (hash: string) => goTo(page, hash);
    const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
    const detail = () => page.getByRole('region', { name: 'Chosen key' });
    const shows = (text: string | RegExp, within: Page | Locator = page) => within.getByText(text).first().waitFor();

    // The first step loads the console, and the others go on in its tab.
    describe('on a journey through Overview, Rows and Changes', () => {
      it('shows tables, nodes and traffic, and keeps the focus while it updates', async () => {
        await put('user:1', '{}');
        await page.goto(nodes[0]!.url);
        const link = page.getByRole('link', { name: many });
        await link.focus();
        await shows('20,000', page.getByRole('row', { name: many }));
        await shows('Ready', page.getByRole('row', { name: nodes[1]!.url.slice(7) }));
        const shownCharts = page.getByRole('img', { name: /: .+ now, at most [\d.,]*[1-9]/ });
        const pause = async (): Promise<void> => {
          for (let i = 0; i < 5; i += 1) await nodes[0]!.fetch('/rpc?key=user:1');
          await nodes[0]!.fetch('/rpc?key=user:1&value=2', { method: 'PUT' });
        };
        await until(async () => (await shownCharts.count()) >= 4, { ...patiently, pause });
        await page.getByRole('img', { name: 'Reads: ' }).hover({ position: { x: 5, y: 30 } });
        await page.getByRole('img', { name: /^Reads: .+ ago, at most/ }).waitFor();
        expect(await link.evaluate((element) => element === element.ownerDocument.activeElement)).to.equal(true);
        await expectAccessible(page);
      });

      it('pages through a table, and never asks for all of it', async () => {
        const scans: string[] = [];
        page.on('request', (request) => {
          if (request.url().includes('/rpc/scan')) scans.push(request.url());
        });
        await open(`#/keys/${many}`);
        await shows('100 of 20,000 keys');
        await page.getByRole('link', { name: 'Next' }).click();
        await shows('key:100100');
        await page.getByRole('link', { name: 'Previous' }).click();
        await shows('key:100000');
        await page.getByRole('searchbox').fill('key:11999');
        await shows(/^10 keys$/);
        await page.getByRole('link', { name: 'key:119990' }).focus();
        await page.keyboard.press('ArrowDown');
        await page.keyboard.press('Enter');
        await shows('key:119991', detail());
        await page.getByRole('searchbox').fill('none');
        await shows('No key begins with “none”.');
        expect(scans.every((url) => url.includes('limit=100&'))).to.equal(true);
        await expectAccessible(page);
      });

      it('shows either the keys or one of them on a phone, and keeps the focus where the user is', async () => {
        await page.setViewportSize({ width: 360, height: 740 });
        await open(`#/keys/${users}`);
        const key = page.getByRole('link', { name: 'user:1', exact: true });
        const hasFocus = (element: Locator) => element.evaluate((node) => node === node.ownerDocument.activeElement);
        await key.press('Enter');
        await detail().waitFor();
        expect([await key.isVisible(), await hasFocus(detail())]).to.deep.equal([false, true]);
        await page.getByRole('link', { name: '← Rows' }).press('Enter');
        await key.waitFor();
        expect([await detail().isVisible(), await hasFocus(key)]).to.deep.equal([false, true]);
      });

      it('shows a value as JSON, text and bytes, exactly as it is stored', async () => {
        await put('exact', '{"id":12345678901234567890,"html":"<img src=x onerror=alert(1)>"}');
        await open(`#/keys/${users}?key=exact`);
        const value = detail().getByRole('region', { name: 'Value' });
        await shows('12345678901234567890', value);
        expect(await value.textContent()).to.equal(
          '{\n  "id": 12345678901234567890,\n  "html": "<img src=x onerror=alert(1)>"\n}',
        );
        await click('Text');
        await shows('{"id":12345678901234567890', value);
        await click('Hex');
        await shows('7b 22 69 64 22 3a', value);
        await put('%FF%00', 'bytes');
        await open(`#/keys/${users}`);
        await page.getByRole('link', { name: '\\xff\\x00' }).click();
        await shows('bytes', value);
        await expectAccessible(page);
      });

      it('creates a key, but not over one that exists', async () => {
        await put('taken', 'theirs');
        await open(`#/keys/${users}`);
        await click('New key');
        await page.getByLabel('Key', { exact: true }).fill('taken');
        await page.getByRole('textbox', { name: 'Value' }).fill('{"mine": true}');
        await expectAccessible(page);
        await click('Save');
        await shows('This key exists already.');
        await expectAccessible(page);
        await click('Keep the stored one');
        await shows('theirs', detail());
        await click('New key');
        await page.getByLabel('Key', { exact: true }).fill('free & new');
        await page.getByRole('textbox', { name: 'Value' }).fill('{"mine": true}');
        await click('Save');
        await shows('Saved.');
        const entry = await stored('free%20%26%20new');
        expect(entry).to.include({ value: '{"mine": true}', contentType: 'application/json' });
        expect(await stored('taken')).to.include({ value: 'theirs' });
      });

      it('shows both versions when somebody else was faster, and lets the user choose', async () => {
        await put('stock', '{"count":1}', `&ttlMs=${3_600_000}`);
        await open(`#/keys/${users}?key=stock`);
        await shows('"count": 1', detail());
        await click('Edit');
        await page.getByRole('textbox', { name: 'Value' }).fill('{"count": 2}');
        await put('stock', '{"count":3}');
        await shows('This value has changed since you opened it.');
        await click('Save');
        await shows('Somebody has changed this key since you opened it.');
        expect(await page.locator('mark').allTextContents()).to.deep.equal(['  "count": 3\n', '  "count": 2\n']);
        expect(await stored('stock')).to.include({ value: '{"count":3}' });
        await expectAccessible(page);
        await click('Save mine');
        await shows('Saved.');
        const entry = await stored('stock');
        expect(entry.value).to.equal('{"count":2}');
        // The expiry that the user saw stays.
        expect(Number(entry.expiresAt) - Date.now()).to.be.within(1, 3_600_000);
      });

      it('names the topic that a deletion needs and the node cannot use', async () => {
        await nodes[0]!.fetch(`/rpc?table=${clubs}&key=chess&value=12`, { method: 'PUT' });
        await open(`#/keys/${clubs}?key=chess`);
        await click('Delete');
        await page.locator('#task').getByRole('button', { name: 'Delete' }).click();
        await shows(new RegExp(`${clubs}-members`), detail());
        await expectAccessible(page);
        await click('Cancel');
      });

      it('shows changes as they happen', async () => {
        await open(`#/changes/${users}?prefix=live:`);
        await shows('Waiting for changes.');
        // The page is connected from some moment on.
        const first = page.getByRole('link', { name: 'live:1' }).first();
        await until(() => first.isVisible(), { pause: () => put('live:1', 'a') });
        await nodes[1]!.fetch('/rpc?key=live:1', { method: 'DELETE' });
        await shows('deleted', page.getByRole('table'));
        await expectAccessible(page);
        await first.click();
        await shows('This key has no value.');
        await put('live:1', 'b');
        await shows('b', detail().getByRole('region', { name: 'Value' }));
      });
    });

    // Each of these states needs a node of its own, from which the tab loads the console again.
    describe('on other nodes', () => {
      it('asks for a name and a token, and says what a user may not do', async () => {
        const file = new AccessFile({ ana: ['read', `write:${users}/s`], guest: [] });
        const environment = { BROKER_LIST: brokerList, KAFKA_TOPIC: users, ACCESS_FILE: file.path };
        const guarded = await InProcessNode.start(environment);
        try {
          await guarded.ready();
          const logIn = async (name: string, token = tokenOf(name)) => {
            await page.getByLabel('Name').fill(name);
            await page.getByLabel('Token').fill(token);
            await click('Log in');
          };
          await put('secret', 'treasure');
          await page.goto(`${guarded.url}/#/keys/${users}?key=secret`);
          await logIn('ana', 'wrong');
          await shows('The name or the token is wrong.');
          await expectAccessible(page);
          await logIn('ana');
          await shows('treasure', detail());
          await click('Edit');
          // The stream of changes is open, too.
          await put('secret', 'gold');
          await shows('This value has changed since you opened it.');
          await click('Cancel');
          await click('New key');
          await page.getByLabel('Key', { exact: true }).fill('other');
          await click('Save');
          await shows(`In table "${users}", "ana" may write only keys that begin with "s".`);
          await click('Log out ana');
          await logIn('guest');
          await shows(`In table "${users}", "guest" may read nothing.`);
          await expectAccessible(page);
        } finally {
          await guarded.end();
          file.remove();
        }
      });

      it('shows nothing as ready while Kafka or the node is down', async function () {
        const kafka = await ownKafka(this);
        const environment = { BROKER_LIST: kafka.brokerList };
        const own = await Promise.all([NodeProcess.start(environment), InProcessNode.start(environment)]);
        /** The header, the table and the two nodes each have a state. */
        const allShow = async (text: string) => {
          await page.locator('.state').getByText(text, { exact: true }).nth(3).waitFor({ timeout: 90_000 });
          expect(await page.locator('.state').count()).to.equal(4);
        };
        try {
          for (const node of own) await node.ready();
          await page.goto(own[0].url);
          await allShow('Ready');
          await kafka.kill();
          await allShow('Kafka not reachable');
          await shows('writes fail and reads may be out of date', page.getByRole('status'));
          await expectAccessible(page);
          await kafka.start();
          await allShow('Ready');
          expect(await page.locator('#notice').textContent()).to.equal('');
          own[0].pause();
          await shows('The node does not respond.');
          expect(await page.locator('.state').allTextContents()).to.deep.equal(['Unknown', 'Unknown', 'Unknown']);
        } finally {
          await Promise.all(own.map((node) => node.end()));
          await kafka.stop();
        }
      });

      it('shows how far a node is that catches up', async () => {
        const log = new HeldLog('test');
        await log.create({ partitions: 1, maxMessageBytes: 10_000 });
        for (const key of ['a', 'b', 'c']) log.appendForeign(0, Buffer.from(key), Buffer.from(key), 1);
        log.holdAfter(1);
        const node = await startNode({ log });
        try {
          await page.goto(`http://127.0.0.1:${node.port}/`);
          await shows('Catching up');
          await page.getByRole('progressbar', { name: 'Catching up' }).waitFor();
          await expectAccessible(page);
          log.release();
          await shows('Ready', page.getByRole('row', { name: 'test' }));
        } finally {
          await node.stop();
        }
      });
    });
  });

  describe('without a browser', () => {
    // This test comes last, because its conditional writes give the table an owner. The first node may then forward its
    // writes, and its chart of writes on the overview would stay at zero.
    it('deletes the version that the user has seen', async () => {
      const tab = new ConsoleTab();
      const confirmDeletion = () => tab.click('Delete', '#task button');
      try {
        await put('old', '1');
        await tab.open(`${nodes[0]!.url}/#/keys/${users}?key=old`);
        await tab.click('Delete');
        await tab.find('Delete this key?', '[role=group]');
        await put('old', '2');
        await confirmDeletion();
        await tab.click('Keep the stored one');
        await tab.shows('2', '#detail [aria-label=Value]');
        await tab.click('Delete');
        await confirmDeletion();
        await tab.shows('This key has no value.');
        expect(await stored('old')).to.include({ code: 'key_not_found' });
      } finally {
        tab.close();
      }
    });
  });
});
