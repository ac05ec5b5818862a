import { expect } from 'chai';
import { recordsFormat } from '../../src/formats/records/record-format.ts';
import { deferred } from '../../src/runtime/promises.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { ask } from '../support/clients/http-client.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { HeldLog, startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { nodeOver } from '../support/nodes/schema-node.ts';
import { idle, until } from '../support/until.ts';

describe('the console, with odd rows and late responses,', function () {
  this.timeout(240_000);
  let tab: ConsoleTab;
  let node: TestNode;
  const { timeout } = AbortSignal;
  let access: AccessFile;

  before(() => {
    access = new AccessFile({ ana: ['read'], bruno: ['read'] });
  });
  beforeEach(() => {
    tab = new ConsoleTab();
  });
  afterEach(async () => {
    tab.close();
    AbortSignal.timeout = timeout;
    await node.stop();
  });
  after(() => access?.remove());

  const open = () => tab.open(`http://127.0.0.1:${node.port}/#/keys/test`);
  const logIn = (name: string) => tab.logIn({ name, token: tokenOf(name) });

  it('keeps the login form when the status of the last user arrives late', async () => {
    node = await nodeOver([['a', '{"n":1}']], 'json', { accessFile: access.path });
    await open();
    await logIn('ana');
    await tab.find('Columns');
    // The poll that the test holds must not time out.
    AbortSignal.timeout = () => new AbortController().signal;
    const released = deferred<void>();
    let held: Promise<Response> | undefined;
    tab.respond = (path, _body, _search, { headers }) => {
      if (path !== '/tables') return undefined;
      tab.respond = undefined;
      held = released.promise.then(() => fetch(new URL(path, tab.url), { headers: headers ?? {} }));
      return held;
    };
    await until(() => held !== undefined);
    await tab.click('Log out ana');
    await tab.fill('Name', 'bruno');
    tab.requests.length = 0;
    released.resolve();
    expect((await held!).status).to.equal(200);
    // The page asks for the nodes when it has read the tables, and has ended its poll after the node's refusal.
    await until(() => tab.requests.includes('GET /explore/enter'));
    await ask(node, 'GET', '/health/live');
    await idle();
    expect((await tab.find('Name', 'input')).value).to.equal('bruno');
  });

  it('stays on the page that the user opens right after typing a prefix', async () => {
    node = await nodeOver([['a', '{"n":1}']], 'json');
    await open();
    await tab.find('Edit cells');
    tab.holdTimers();
    await tab.fill('Prefix of keys', 'a');
    await tab.click('Overview', 'a');
    await tab.find('Tables', 'h2');
    tab.runHeldTimers();
    expect(new URL(tab.url).hash).to.equal('#/');
  });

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
