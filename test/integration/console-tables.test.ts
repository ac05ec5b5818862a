import { mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { kafkaName, type OwnKafka, ownKafka } from '../support/kafka/kafka.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

describe(`the console and bitacora status while tables change, on ${kafkaName}`, function () {
  this.timeout(90_000);
  const nodes: InProcessNode[] = [];
  const tabs: ConsoleTab[] = [];
  const first = { main: {}, next: { topic: 'prices-2' } };
  let kafka: OwnKafka;
  let folder: string;

  async function setTables(tables: object, at = [0, 1]): Promise<void> {
    for (const i of at) {
      await writeFile(join(folder, 'new'), JSON.stringify({ tables }));
      await rename(join(folder, 'new'), join(folder, `${i}.json`));
    }
  }

  async function open(hash: string): Promise<ConsoleTab> {
    const tab = new ConsoleTab();
    tabs.push(tab);
    await tab.open(`${nodes[0]!.url}/${hash}`);
    return tab;
  }

  const shows = (tab: ConsoleTab, text: string) => tab.shows(text, 'main, #notice');
  const put = (table: string, key: string, value: string) =>
    nodes[0]!.until(
      async () => (await nodes[0]!.fetch(`/rpc?table=${table}&key=${key}&value=${value}`, { method: 'PUT' })).ok,
    );

  before(async function () {
    kafka = await ownKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-console-tables-'));
    await setTables({ ...first, prices: { topic: 'prices-1' } });
    for (const i of [0, 1]) {
      nodes.push(await InProcessNode.start({ BROKER_LIST: kafka.brokerList, CONFIG_FILE: join(folder, `${i}.json`) }));
    }
    for (const node of nodes) await node.ready();
    await put('main', 'k', 'of-main');
    await put('prices', 'k', 'before-swap');
    await put('next', 'k', 'after-swap');
    await put('next', 'only-new', 'v');
  });
  afterEach(() => {
    for (const tab of tabs.splice(0)) tab.close();
  });
  after(async () => {
    await Promise.all(nodes.map((node) => node.end()));
    await kafka?.stop();
    if (folder) await rm(folder, { recursive: true, force: true });
  });

  it('says that a table was closed, and shows it again when it is back', async () => {
    const keys = await open('#/keys/next?key=k');
    const changes = await open('#/changes/next');
    await shows(keys, 'after-swap');
    await shows(changes, 'Waiting for changes');
    await setTables({ main: {}, prices: { topic: 'prices-1' } });
    for (const tab of [keys, changes]) await shows(tab, 'This node no longer serves the table “next”.');
    expect(keys.content).to.not.include('of-main');
    await setTables({ ...first, prices: { topic: 'prices-1' } });
    await keys.find('only-new', 'a');
    await shows(changes, 'The list began again');
    await put('next', 'later', 'written-later');
    await shows(changes, 'written-later');
  });

  it('lists a trouble of the node with its advice, until it is gone', async () => {
    const overview = await open('#/');
    await setTables({ main: { raedOnly: true } }, [0]);
    const troubles = await until(() => overview.texts('#Troubles')[0]);
    expect(troubles).to.include('config_file_ignored').and.include('Correct the file.');
    await setTables({ ...first, prices: { topic: 'prices-1' } }, [0]);
    await until(() => overview.all('#Troubles').length === 0);
  });

  it('shows which nodes have switched, and then the keys of the new topic', async () => {
    await setTables({ main: {}, prices: { topic: 'prices-1' } });
    for (const node of nodes) await node.until(async () => (await node.tables()).length === 2);
    const overview = await open('#/');
    const keys = await open('#/keys/prices?key=k');
    await keys.shows('before-swap', '#detail');
    await shows(overview, `127.0.0.1:${nodes[1]!.port}`);
    const swapped = { main: {}, prices: { topic: 'prices-2' } };
    await setTables(swapped, [0]);
    await shows(overview, 'To topic prices-2. Nodes that have switched: 1 of 2.');
    const rows = overview.texts('[aria-label="Swap of prices"] tr');
    expect(rows.join('\n'))
      .to.match(new RegExp(`:${nodes[0]!.port} this nodeSwitched.*prices-2$`, 'm'))
      .and.match(new RegExp(`:${nodes[1]!.port}Not yetprices-1$`, 'm'));
    await shows(keys, 'Writes are refused until all nodes have switched.');
    await keys.shows('after-swap', '#detail');
    await keys.find('only-new', 'a');

    const status = (await runCli(kafka, ['status'])).stdout.toString();
    expect(status).to.include('Table "prices" is switching to topic "prices-2". Nodes that have switched: 1 of 2.');
    expect(status).to.match(new RegExp(`:${nodes[1]!.port} +prices-1 +waiting`));

    await overview.find('Swap of prices', 'h2');
    await setTables(swapped, [1]);
    await until(() => overview.named('Swap of prices', 'h2').length === 0);
  });
});
