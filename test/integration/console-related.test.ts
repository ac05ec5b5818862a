import { expect } from 'chai';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { kafkaName, type OwnKafka, ownKafka } from '../support/kafka/kafka.ts';
import { produceRaw } from '../support/kafka/topics.ts';
import { adaId, startRelatedTables } from '../support/samples/related-tables.ts';
import { messagesOf } from '../support/samples/twelve-topics.ts';
import { until } from '../support/until.ts';

describe(`related rows and kept rows in the console, on ${kafkaName}`, function () {
  this.timeout(60_000);
  let tab: ConsoleTab;
  let kafka: OwnKafka;
  let tables: Awaited<ReturnType<typeof startRelatedTables>>;

  before(async function () {
    kafka = await ownKafka(this);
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
  after(async () => {
    await tables?.stop();
    await kafka?.stop();
  });

  beforeEach(() => {
    tab = new ConsoleTab();
  });
  afterEach(() => tab.close());

  const open = (hash: string) => tab.open(`${tables.node.url}/#/${hash}`);
  const related = (name: string) => `[aria-label="Related: ${name}"]`;
  const put = (table: string, key: string, body: string) =>
    tables.node.fetch(`/rpc?table=${table}&key=${key}`, { method: 'PUT', body });

  it('shows a related row with all its digits, opens it, and goes back', async () => {
    const followLinkOf = async (name: string) => {
      const link = await tab.one(`${related(name)} a`);
      await tab.click(link.getAttribute('aria-label') ?? link.textContent, `${related(name)} a`);
    };
    await open('keys/orders?key=1');
    await tab.one(related('customer'));
    expect(tab.texts(`${related('customer')} td`)).to.deep.equal([adaId, 'Ada <b>']);
    await tab.click('Open in customers →', `${related('customer')} a`);
    await tab.find(adaId, '#detail h2');
    await tab.shows('"Ada <b>"', '#detail');
    expect(tab.all(related('customer')).length).to.equal(0);
    tab.back();
    await followLinkOf('shelf');
    await tab.shows('"Bikes"', '#detail');
    tab.back();
    await followLinkOf('shop');
    await tab.shows('"All of the shop"', '#detail');
  });

  it('says that a list is cut, and leads to all of its rows in their order', async () => {
    await open('keys/orders?key=1');
    expect(await until(() => tab.texts(related('lines'))[0]))
      .to.include('More than 12 rows')
      .and.include('Showing the first 10.')
      .and.include('14.50');
    await tab.click('Open in lines →', `${related('lines')} a`);
    await tab.find('14 rows', 'strong');
    expect(tab.texts('tbody th').slice(0, 2)).to.deep.equal(['l14', 'l13']);
    tab.go('#/keys/orders?key=1');
    await tab.click('Open in lines →', `${related('special')} a`);
    await tab.find('1 row', 'strong');
    await tab.click('l3', 'a');
    await tab.shows(adaId, `${related('order')} td`);
  });

  it('tells a null key from a missing row and from one that cannot be decoded, and follows changes', async () => {
    await open('keys/orders?key=2');
    await tab.shows('this row has no value to look for', related('customer'));
    await tab.shows('No row of lines matches.', related('lines'));
    await put('orders', '2', '{"id":2,"customer_id":9}');
    await tab.shows('not decoded', related('customer'));
    tab.go('#/keys/orders?key=3');
    await tab.shows('No row of customers matches.', related('customer'));
    await put('customers', '7', '{"name":"Cy"}');
    await tab.find('Cy', `${related('customer')} td`);
  });

  it('shows why a relation fails beside the others, and tries it again', async () => {
    const json = { title: 'Not caught up', detail: 'Try again later.', code: 'not_caught_up' };
    tab.respond = (_path, _body, search) =>
      search.endsWith('include=customer') ? Response.json(json, { status: 503 }) : undefined;
    await open('keys/orders?key=1');
    await tab.shows('Not caught up. Try again later.', related('customer'));
    await tab.shows('Bikes', related('shelf'));
    tab.respond = undefined;
    await tab.shows('Ada', related('customer'));
  });

  it('shows a table that keeps only rows as read-only, with its rows as JSON', async () => {
    await open('');
    await tab.shows('Keeps only rows, read-only.');
    await tab.click('items', 'a');
    await tab.shows('Read-only: the node keeps only the rows.');
    await tab.click(await until(() => tab.texts('tbody th a')[0]), 'tbody th a');
    const value = await tab.find('Value', '#detail [role=region]');
    expect(JSON.parse(value.textContent)).to.include.keys('id').and.not.to.include.keys('payload');
    expect((await tab.find('JSON', '#detail button')).getAttribute('aria-pressed')).to.equal('true');
    expect(['New key', 'Edit', 'Edit cells', 'Delete'].flatMap((name) => tab.named(name))).to.have.length(0);
  });

  it('does not take the bytes 42, which are no long, for the key 42', async () => {
    await open('keys/customers');
    const openRow = async (text: string) => {
      const row = await until(() => tab.all('tbody tr').find(({ textContent }) => textContent.includes(text)));
      tab.go(row.querySelector('a')!.getAttribute('href')!);
    };
    await openRow('the bytes');
    await tab.shows('the bytes"', '#detail');
    await tab.shows('do not fit the format long', '#detail');
    expect(tab.texts('#detail button').join()).not.to.match(/Edit|Delete|History/);
    await openRow('the number');
    await tab.shows('the number', '#detail');
    await tab.find('Edit', '#detail button');
  });
});
