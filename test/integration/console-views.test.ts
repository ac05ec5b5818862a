import { writeFileSync } from 'node:fs';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { TestIssuer } from '../support/fakes/issuer.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { kafkaName, type OwnKafka, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

const config = `
tables:
  orders:
    valueFormat: json
    types: { at: time }
    relations: { lines: { table: lines, on: { order: id }, fields: [item] } }
  lines: { valueFormat: json, indexes: [order] }
  events: { valueFormat: json, rows: records }
views:
  mine: { table: orders, where: { company: { $claim: company } }, fields: [id, status, at], relations: [lines] }
  statuses: { table: orders, fields: [status] }
  kinds: { table: events, fields: [kind] }
`;

function order(id: number, company = 'a'): string {
  const at = new Date(Date.UTC(2026, 0, 1, id)).toISOString();
  return JSON.stringify({ id, company, status: id % 10 === 0 ? 'late' : 'sent', at, margin: 'secret' });
}

describe(`views in the console, on ${kafkaName}`, function () {
  this.timeout(90_000);
  let kafka: OwnKafka;
  let issuer: TestIssuer;
  let file: AccessFile;
  let node: InProcessNode;

  before(async function () {
    kafka = await ownKafka(this);
    await createTopic(kafka, 'events');
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    file.write(
      `${linesOf({ root: ['admin'] })}users jwt:acme/company read:mine\nops jwt:acme/sub=olga admin\nown jwt:acme/sub=nils read:lines/{sub}:`,
    );
    const CONFIG_FILE = `${file.path}.yaml`;
    writeFileSync(CONFIG_FILE, config + issuer.yaml());
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, CONFIG_FILE, ACCESS_FILE: file.path });
    node.token = tokenOf('root');
    const catchUp = async () => {
      for (const table of ['orders', 'lines', 'events']) {
        await node.until(async () => (await node.fetch(`/rpc/query?table=${table}&consistency=linearizable`)).ok);
      }
    };
    await catchUp();
    const orders = Array.from({ length: 120 }, (_, i) => ({ key: `o${i + 100}`, value: order(i + 100) }));
    await produceRaw(kafka, 'orders', [...orders, { key: 'theirs', value: order(10, 'b') }]);
    await produceRaw(kafka, 'lines', [{ key: 'l1', value: '{"order":110,"item":"Bell","cost":"secret"}' }]);
    await produceRaw(kafka, 'events', [{ key: 'e1', value: '{"kind":"click","user":"secret"}' }]);
    await catchUp();
  });
  after(async () => {
    await Promise.all([node?.end(), issuer?.stop()]);
    await kafka?.stop();
    file?.remove();
  });

  const put = (key: string, body: string) => node.fetch(`/rpc?table=orders&key=${key}`, { method: 'PUT', body });

  it('shows the rows of a view and what they include, follows them, and asks nothing that a view refuses', async () => {
    const tab = new ConsoleTab();
    try {
      const login = { name: 'ana', token: issuer.token({ company: 'a' }) };
      await tab.open(`${node.url}/#/changes/mine?q=status%3Dlate&key=o110`, login);
      await tab.hasRows('12 rows');
      await tab.shows('Bell', '[aria-label="Related: lines"]');
      expect(tab.texts('#nav a, .problem')).to.deep.equal(['Rows']);
      const names = tab.all('button').map((each) => each.getAttribute('aria-label') ?? each.textContent);
      expect(names.filter((name) => /Edit|Delete|New key|History|Hex|SQL/.test(name))).to.deep.equal([]);
      await put('o110', order(110, 'b'));
      await tab.hasRows('11 rows');
      await tab.find('The view has no row with this key.', 'p');
      await put('o110', order(110));
      await tab.hasRows('12 rows');
      // A row that has left the view gets 404.
      expect(tab.refusals.filter((refusal) => !refusal.startsWith('404'))).to.deep.equal([]);
    } finally {
      tab.close();
    }
  });

  describe('in Chromium', () => {
    let browser: Browser;
    let page: Page;
    /** Holds the errors of scripts, and the requests that the node has refused after the login. */
    let faults: string[];

    before(async function () {
      browser = await orSkip(this, startBrowser({ hosts: [] }));
    });
    afterEach(async () => {
      await page.close();
      expect(faults).to.deep.equal([]);
    });
    after(() => browser?.close());

    const shows = (text: string) => page.getByText(text, { exact: true }).first().waitFor();
    const button = (name: string) => page.getByRole('button', { name, exact: true });

    async function open(hash: string, claims: object): Promise<void> {
      faults = [];
      page = await browser.newPage();
      page.on('pageerror', ({ message }) => faults.push(message));
      page.on('response', (response) => {
        // A row that has left the view gets 404.
        if (response.status() >= 400 && response.status() !== 404) {
          faults.push(`${response.status()} ${response.url()}`);
        }
      });
      const login = JSON.stringify({ name: 'ana', token: issuer.token(claims) });
      await page.addInitScript(`sessionStorage['bitacora-login'] = ${JSON.stringify(login)}`);
      await page.goto(`${node.url}/${hash}`);
    }

    it('[release] opens on a view if the first table has no row for the user', async () => {
      await open('', { sub: 'nils', company: 'a' });
      await shows('120 rows');
    });

    it('[release] pages, searches, sorts and groups a view, and counts a change on another page', async () => {
      await open('', { company: 'a' });
      await shows('120 rows');
      await page.locator('#timeline rect[fill]').first().waitFor();
      await button('Values of status').click();
      await page.locator('#data').getByText('108').first().waitFor();
      await expectAccessible(page);
      await page.getByRole('link', { name: 'Next' }).click();
      await shows('20 rows on this page');
      await put('o100', order(100, 'b'));
      await shows('119 rows');
      await put('o100', order(100));
      await button('id').click();
      await page.getByRole('searchbox', { name: /^Search/ }).fill('late');
      await shows('12 rows');
      await page.getByLabel('Prefix of keys').fill('o21');
      await shows('1 row');
      await put('o211', order(210));
      await shows('2 rows');
      expect(await page.locator('.problem').allTextContents()).to.deep.equal([]);
    });

    it('[release] lists views for an admin, offers SQL only without claims, and shows records whose times are hidden', async () => {
      await open('', { sub: 'olga', company: 'b' });
      const link = (name: string) => page.getByRole('region', { name: 'Views' }).getByRole('link', { name });
      await link('statuses').click();
      await button('Open in SQL').waitFor();
      await page.goBack();
      await link('mine').click();
      await page.getByRole('link', { name: 'theirs' }).click();
      await page.getByRole('region', { name: 'Value' }).waitFor();
      expect(await page.getByRole('button', { name: /Edit|Delete|New key|History|SQL/ }).count()).to.equal(0);
      await page.getByLabel('Table', { exact: true }).selectOption('kinds');
      await page.getByRole('cell', { name: 'click' }).waitFor();
      await page.getByRole('rowheader').getByRole('link').click();
      await page.getByRole('region', { name: 'Value' }).getByText('click').waitFor();
    });
  });
});
