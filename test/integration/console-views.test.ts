import { writeFileSync } from 'node:fs';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { startBrowser } from '../support/clients/browser.ts';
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
  let browser: Browser;
  let page: Page;
  let issuer: TestIssuer;
  let file: AccessFile;
  let node: InProcessNode;
  /** Holds the errors of scripts, and the requests that the node has refused after the login. */
  let faults: string[];

  before(async function () {
    kafka = await ownKafka(this);
    browser = await orSkip(this, startBrowser({ hosts: [] }));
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
  afterEach(async () => {
    await page.close();
    expect(faults).to.deep.equal([]);
  });
  after(async () => {
    await browser?.close();
    await Promise.all([node?.end(), issuer?.stop()]);
    await kafka?.stop();
    file?.remove();
  });

  const shows = (text: string) => page.getByText(text, { exact: true }).first().waitFor();
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const put = (key: string, body: string) => node.fetch(`/rpc?table=orders&key=${key}`, { method: 'PUT', body });

  async function open(hash: string, claims: object): Promise<void> {
    faults = [];
    page = await browser.newPage();
    page.on('pageerror', ({ message }) => faults.push(message));
    page.on('response', (response) => {
      // A row that has left the view gets 404.
      if (response.status() >= 400 && response.status() !== 404) faults.push(`${response.status()} ${response.url()}`);
    });
    const login = JSON.stringify({ name: 'ana', token: issuer.token(claims) });
    await page.addInitScript(`sessionStorage['bitacora-login'] = ${JSON.stringify(login)}`);
    await page.goto(`${node.url}/${hash}`);
  }

  it('shows the rows of a view and what they include, follows them, and asks nothing that a view refuses', async () => {
    await open('#/changes/mine?q=status%3Dlate&key=o110', { company: 'a' });
    await shows('12 rows');
    await page.getByRole('region', { name: 'Related: lines' }).getByText('Bell').waitFor();
    expect(await page.locator('#nav a, .problem').allTextContents()).to.deep.equal(['Rows']);
    expect(await page.getByRole('button', { name: /Edit|Delete|New key|History|Hex|SQL/ }).count()).to.equal(0);
    await put('o110', order(110, 'b'));
    await shows('11 rows');
    await shows('The view has no row with this key.');
    await put('o110', order(110));
    await shows('12 rows');
  });

  it('[nightly] opens on a view if the first table has no row for the user', async () => {
    await open('', { sub: 'nils', company: 'a' });
    await shows('120 rows');
  });

  it('[nightly] pages, searches, sorts and groups a view, and counts a change on another page', async () => {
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

  it('[nightly] lists views for an admin, offers SQL only without claims, and shows records whose times are hidden', async () => {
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
