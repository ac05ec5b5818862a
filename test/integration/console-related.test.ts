import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { startBrowser } from '../support/clients/browser.ts';
import { kafkaName, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { produceRaw } from '../support/kafka/topics.ts';
import { adaId, startRelatedTables } from '../support/samples/related-tables.ts';
import { messagesOf } from '../support/samples/twelve-topics.ts';

describe(`related rows and kept rows in the console, on ${kafkaName}`, function () {
  this.timeout(60_000);
  const errors: string[] = [];
  let tables: Awaited<ReturnType<typeof startRelatedTables>>;
  let browser: Browser;
  let page: Page;

  before(async function () {
    const kafka = await ownKafka(this);
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    tables = await startRelatedTables(kafka.brokerList);
    await produceRaw(kafka, 'items', messagesOf('debezium'));
    await produceRaw(kafka, 'customers', [
      { key: Buffer.from('0000000000000009', 'hex'), value: 'no JSON' },
      { key: Buffer.from('000000000000002a', 'hex'), value: '{"name":"the number"}' },
      { key: '42', value: '{"name":"the bytes"}' },
    ]);
    for (const table of ['items', 'customers']) {
      await tables.node.fetch(`/rpc/scan?table=${table}&consistency=linearizable`);
    }
  });
  beforeEach(async () => {
    page = await browser.newPage();
    page.setDefaultTimeout(15_000);
    page.on('pageerror', ({ message }) => errors.push(message));
  });
  afterEach(async () => {
    await page.close();
    expect(errors.splice(0)).to.deep.equal([]);
  });
  after(async () => {
    await browser?.close();
    await tables?.stop();
  });

  const open = (hash: string) => page.goto(`${tables.node.url}/#/${hash}`);
  const detail = () => page.getByRole('region', { name: 'Chosen key' });
  const related = (name: string) => page.getByRole('region', { name: `Related: ${name}` });
  const put = (table: string, key: string, body: string) =>
    tables.node.fetch(`/rpc?table=${table}&key=${key}`, { method: 'PUT', body });

  it('shows a related row with all its digits, opens it, and goes back', async () => {
    await open('keys/orders?key=1');
    await related('customer').waitFor();
    expect(await related('customer').getByRole('cell').allTextContents()).to.deep.equal([adaId, 'Ada <b>']);
    await related('customer').getByRole('link', { name: 'Open in customers' }).click();
    await detail().getByRole('heading', { name: adaId }).waitFor();
    await detail().getByText('"Ada <b>"').waitFor();
    expect(await related('customer').count()).to.equal(0);
    await page.goBack();
    await related('shelf').getByRole('link').click();
    await detail().getByText('"Bikes"').waitFor();
    await page.goBack();
    await related('shop').getByRole('link').click();
    await detail().getByText('"All of the shop"').waitFor();
  });

  it('says that a list is cut, and leads to all of its rows in their order', async () => {
    await open('keys/orders?key=1');
    expect(await related('lines').textContent())
      .to.include('More than 12 rows')
      .and.include('Showing the first 10.')
      .and.include('14.50');
    await related('lines').getByRole('link').click();
    await page.getByText('14 rows', { exact: true }).waitFor();
    expect((await page.getByRole('rowheader').allTextContents()).slice(0, 2)).to.deep.equal(['l14', 'l13']);
    await page.goBack();
    await related('special').getByRole('link').click();
    await page.getByText('1 row', { exact: true }).waitFor();
    await page.getByRole('link', { name: 'l3' }).click();
    await related('order').getByRole('cell', { name: adaId }).waitFor();
  });

  it('tells a null key from a missing row and from one that cannot be decoded, and follows changes', async () => {
    await open('keys/orders?key=2');
    await related('customer').getByText('this row has no value to look for').waitFor();
    await related('lines').getByText('No row of lines matches.').waitFor();
    await put('orders', '2', '{"id":2,"customer_id":9}');
    await related('customer').getByText('not decoded').waitFor();
    await open('keys/orders?key=3');
    await related('customer').getByText('No row of customers matches.').waitFor();
    await put('customers', '7', '{"name":"Cy"}');
    await related('customer').getByRole('cell', { name: 'Cy' }).waitFor();
  });

  it('shows why a relation fails beside the others, and tries it again', async () => {
    const json = { title: 'Not caught up', detail: 'Try again later.', code: 'not_caught_up' };
    await page.route(/include=customer$/, (route) => route.fulfill({ status: 503, json }));
    await open('keys/orders?key=1');
    await related('customer').getByText('Not caught up. Try again later.').waitFor();
    await related('shelf').getByText('Bikes').waitFor();
    await page.unrouteAll();
    await related('customer').getByText('Ada').waitFor();
  });

  it('shows a table that keeps only rows as read-only, with its rows as JSON', async () => {
    await open('');
    await page.getByText('Keeps only rows, read-only.').waitFor();
    await page.getByRole('link', { name: 'items' }).click();
    await page.getByText('Read-only: the node keeps only the rows.').waitFor();
    await page.getByRole('rowheader').getByRole('link').first().click();
    const value = await detail().getByRole('region', { name: 'Value' }).textContent();
    expect(JSON.parse(value!)).to.include.keys('id').and.not.to.include.keys('payload');
    expect(await detail().getByRole('button', { name: 'JSON' }).getAttribute('aria-pressed')).to.equal('true');
    expect(await page.getByRole('button', { name: /^(New key|Edit|Edit cells|Delete)$/ }).count()).to.equal(0);
  });

  it('does not take the bytes 42, which are no long, for the key 42', async () => {
    await open('keys/customers');
    const linkOf = (name: string) => page.getByRole('row').filter({ hasText: name }).getByRole('link');
    await linkOf('the bytes').click();
    await detail().getByText('the bytes"').waitFor();
    await detail().getByText('do not fit the format long').waitFor();
    expect(
      await detail()
        .getByRole('button', { name: /Edit|Delete|History/ })
        .count(),
    ).to.equal(0);
    await linkOf('the number').click();
    await detail().getByText('the number').waitFor();
    await detail().getByRole('button', { name: 'Edit' }).waitFor();
  });
});
