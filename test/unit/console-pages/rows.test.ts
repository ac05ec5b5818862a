import { expect } from 'chai';
import { ConsoleTab } from '../../support/clients/console-tab.ts';
import { ask } from '../../support/clients/http-client.ts';
import { AccessFile, basic, tokenOf } from '../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../support/nodes/http-node.ts';
import { nodeOver } from '../../support/nodes/schema-node.ts';
import { batchOf, products } from '../../support/samples/products.ts';
import { eventually, until } from '../../support/until.ts';

describe("the console's page Rows, without a browser,", () => {
  const catalog = products(1_000);
  let tab: ConsoleTab;
  let node: TestNode;

  before(async () => {
    node = await startReadyNode({ valueBytesMax: 1_000_000 });
    const headers = { 'Content-Type': 'application/json' };
    const { status } = await ask(node, 'POST', '/rpc/batch', { headers, body: batchOf(catalog) });
    expect(status).to.equal(200);
    await put('x:1', '{"id":9007199254740993,"text":"<b>bold</b>"}');
    await put('x:2', '{"id":9007199254740992,"text":"=1+1"}');
    await put('x:3', 'plain text');
  });
  beforeEach(() => {
    tab = new ConsoleTab();
  });
  afterEach(() => tab.close());
  after(() => node?.stop());

  const put = (key: string, body: string) => ask(node, 'PUT', `/rpc?key=${key}`, { body });
  const open = (hash: string) => tab.open(`http://127.0.0.1:${node.port}/#/${hash}`);
  const shows = (text: string) => tab.find(text, 'strong, span, .empty p');
  const filter = async (text: string) => {
    await tab.fill('Filter', text);
    await tab.click('Filter');
  };
  const expectKeys = (expected: readonly { key: string }[]) =>
    eventually(() => expect(tab.texts('tbody a')).to.deep.equal(expected.map(({ key }) => key)));

  it('says what is wrong with a filter, in its own words or in those of the node', async () => {
    await open('keys/test?filter=name=City bike');
    await tab.shows('“bike” is not a condition.', '[role=alert]');
    await filter('{"name":{"$regex":"^City"}}');
    await tab.shows('$regex', '[role=alert]');
    await filter('category=boats');
    await shows('No row matches.');
    await filter('"Category"=bikes');
    await tab.shows('Did you mean "category"?');
    tab.go('#/keys/test?prefix=x:&filter=id==1');
    await tab.click('Show all rows', 'a');
    await shows('3 rows');
    expect((await tab.find('Filter', 'input')).value).to.equal('');
  });

  it('searches and counts only the rows of a token with a prefix', async () => {
    const access = new AccessFile({ eu: ['read:test/eu:', 'write'] });
    const guarded = await startReadyNode({ accessFile: access.path });
    try {
      const headers = basic('eu');
      for (const key of ['eu:1', 'us:1']) {
        await ask(guarded, 'PUT', `/rpc?key=${key}`, { headers, body: '{"name":"Café","price":25}' });
      }
      await tab.open(`http://127.0.0.1:${guarded.port}/#/keys/test?search=cafe&columns=name`, {
        name: 'eu',
        token: tokenOf('eu'),
      });
      await tab.find('Café 1 row', '#card-name button');
      await expectKeys([{ key: 'eu:1' }]);
      await tab.fill('Search text', 'us:1');
      await shows('No row matches.');
      await tab.fill('Search text', '25');
      await expectKeys([{ key: 'eu:1' }]);
    } finally {
      await guarded.stop();
      access.remove();
    }
  });

  it('counts long integers exactly, beside values of other kinds', async () => {
    const longs = Array.from({ length: 12 }, (_, i) => String(9_007_199_254_740_993n + BigInt(i)));
    const values = [...longs, '"<b>n/a</b>"', '"<b>n/a</b>"', 'null', 'true', '"true"'];
    await Promise.all(values.map((value, i) => put(`mixed:${i}`, `{"value":${value}}`)));
    await open('keys/test?prefix=mixed:&columns=value');
    await tab.find('<b>n/a</b> 2 rows', '#card-value button');
    await tab.click('true 1 row', '#card-value button');
    await expectKeys([{ key: 'mixed:15' }]);
    await tab.click('true 1 row', '#card-value button');
    await shows('17 rows');
    await tab.click('9007199254740995 to under 9007199254740996: 1 row', '#card-value button');
    await expectKeys([{ key: 'mixed:2' }]);
  });

  it('waits while the node builds columns, and says when a column has too many values', async () => {
    let refusal: object = {
      code: 'query_too_slow',
      detail: 'Its columns are being built, and that goes on.',
      buildingColumns: true,
    };
    tab.respond = (path, body) =>
      path === '/rpc/query' && body.includes('"by"') ? Response.json(refusal, { status: 422 }) : undefined;
    await open('keys/test?prefix=sku:&columns=name,stock');
    await tab.shows('Trying again', '#card-name');
    refusal = { code: 'too_many_groups' };
    await tab.shows('too many different values', '#card-name');
    await tab.find(
      `0 to under 10: ${catalog.filter(({ value }) => value.stock < 10).length} rows`,
      '#card-stock button',
    );
  });

  it('says that it updates seldom if the rows take long to load', async () => {
    const hasPace = () => tab.texts('span').some((text) => /^Rows update at most every \d+ s$/.test(text));
    await open('keys/test?prefix=sku:');
    await shows('1,000 rows');
    expect(hasPace()).to.equal(false);
    tab.msPerCall = 1_000;
    await filter('category=bikes');
    await until(hasPace, { timeoutMs: 30_000 });
    await tab.click('Live');
    expect(hasPace()).to.equal(false);
  });

  it('offers no edit of a row whose bytes are the text of another key', async () => {
    const keys = [Buffer.of(0, 0, 0, 42), '42'];
    const own = await nodeOver(
      keys.map((key, at) => [key, `{"n":1,"at":${at}}`]),
      'json',
      { key: 'int' },
    );
    try {
      await tab.open(`http://127.0.0.1:${own.port}/#/keys/test`);
      await tab.click('Edit cells');
      await tab.shows('Click a cell to edit it.');
      expect(tab.all('tbody tr')).to.have.length(2);
      expect(tab.named('Edit at of 42').map(({ textContent }) => textContent)).to.deep.equal(['0']);
    } finally {
      await own.stop();
    }
  });

  it('counts one key in the singular', async () => {
    await open('keys/test?prefix=x:3');
    await shows('1 key');
  });
});
