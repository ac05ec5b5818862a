import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { kafkaName, type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

describe(`the name of a cluster, on ${kafkaName}`, function () {
  this.timeout(90_000);
  let kafka: OwnKafka;
  let folder: string;
  const nodes: InProcessNode[] = [];

  before(async function () {
    kafka = await ownKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-cluster-name-'));
  });
  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.stop())));
  after(async () => {
    await kafka?.stop();
    if (folder) await rm(folder, { recursive: true, force: true });
  });

  async function start(environment: Record<string, string>): Promise<InProcessNode> {
    const node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, ...environment });
    nodes.push(node);
    return node;
  }

  async function withFile(content: object, environment: Record<string, string> = {}): Promise<InProcessNode> {
    const path = join(folder, `${nodes.length}.json`);
    await writeFile(path, JSON.stringify(content));
    return start({ CONFIG_FILE: path, ...environment });
  }

  function meet(...group: InProcessNode[]): Promise<unknown> {
    const hasAll = async (node: InProcessNode): Promise<boolean> => {
      const { members } = (await (await node.fetch('/cluster')).json()) as {
        members: { url: string; ready: boolean }[];
      };
      return group.every(({ url }) => members.some((member) => member.url === url && member.ready));
    };
    return Promise.all(group.map((node) => node.until(() => hasAll(node))));
  }

  async function cli<T>(command: string): Promise<T> {
    return JSON.parse((await runCli(kafka, [command, '--json'])).stdout.toString()) as T;
  }

  async function clusterNames(): Promise<string[]> {
    return (await cli<{ nodes: { firstTopic: string }[] }>('status')).nodes.map(({ firstTopic }) => firstTopic);
  }

  it('stays while nodes move one by one from KAFKA_TOPIC to a file with another order', async () => {
    const old = [await start({ KAFKA_TOPIC: 'b,a' }), await start({ KAFKA_TOPIC: 'b,a', DEFAULT_TABLE: 'a' })] as const;
    await meet(...old);
    const file = { clusterName: 'b', tables: { a: {}, b: {} } };
    await old[0].stop();
    const first = await withFile(file);
    await meet(first, old[1]);
    await old[1].stop();
    const second = await withFile(file);
    await meet(first, second);
    expect(await clusterNames()).to.deep.equal(['b', 'b']);
  });

  it('is bitacora for a new cluster in any order, and doctor checks tables whose topics have other names', async () => {
    const c = { topic: 'c-1' };
    const d = { topic: 'd-1' };
    const group = [await withFile({ tables: { c, d } }), await withFile({ defaultTable: 'c', tables: { d, c } })];
    await meet(...group);
    expect(await clusterNames()).to.deep.equal(['bitacora', 'bitacora']);
    const { problems } = await cli<{ problems: { problem: string }[] }>('doctor');
    expect(problems.map(({ problem }) => problem.split(':')[0])).to.deep.equal([
      'Topic "c-1" has only one copy',
      'Topic "d-1" has only one copy',
    ]);
  });

  it('must be in the file while a cluster that is named after one of its tables runs', async () => {
    const old = await start({ KAFKA_TOPIC: 'h' });
    await old.until(async () => (await clusterNames()).includes('h'));
    const file = { tables: { h: {} } };
    const unnamed = await withFile(file);
    await old.until(async () => unnamed.output.includes('clusterName: h'));
    expect(await unnamed.stop()).to.equal(1);
    const writesAnother = await withFile({ tables: { h: { readOnly: true }, i: {} } });
    await old.until(async () => writesAnother.output.includes('clusterName: h'));
    expect(await writesAnother.stop()).to.equal(1);
    const reader = await (await withFile({ ...file, readOnly: true })).ready();
    const named = await withFile({ ...file, clusterName: 'h' });
    await meet(old, named);
    expect(await reader.stop()).to.equal(0);

    await Promise.all([old.stop(), named.stop()]);
    const renamed = await withFile(file);
    await renamed.until(async () => (await clusterNames()).includes('bitacora'));
    expect(await renamed.stop()).to.equal(0);
  });

  it('is CLUSTER_NAME, whatever the tables are', async () => {
    const named = await start({ KAFKA_TOPIC: 'e,f', CLUSTER_NAME: 'shop' });
    await meet(named, await withFile({ clusterName: 'shop', tables: { f: {}, e: {} } }));
    expect(await clusterNames()).to.deep.equal(['shop', 'shop']);
  });

  it('limits status and doctor to the nodes of that cluster, and to those that the user names', async () => {
    const own = await withFile({ clusterName: 'ours', tables: { flights: {} } });
    const other = await withFile({ clusterName: 'theirs', tables: { sales: {} } });
    await Promise.all([own.ready(), other.ready()]);
    await own.until(async () => (await clusterNames()).length === 2);
    const textOf = async (...argv: string[]) => (await runCli(kafka, argv)).stdout.toString();
    // This file has no tables, so that doctor checks the topics of the nodes that it finds.
    const file = join(folder, 'only-name.json');
    await writeFile(file, JSON.stringify({ clusterName: 'ours' }));
    for (const command of ['status', 'doctor']) {
      const ofFile = [command, '--config-file', file];
      expect(await textOf(...ofFile), command)
        .to.include('flights')
        .and.not.include('sales');
      expect(await textOf(...ofFile, other.url), command)
        .to.include('flights')
        .and.include('sales');
      // Other programs use the variable CLUSTER_NAME too, and such a name must not hide the nodes.
      expect(await textOf(command, '--cluster-name', 'none'), command)
        .to.include('No node of the cluster "none" announces itself')
        .and.include('flights')
        .and.include('sales');
    }
    const statusOf = (CLUSTER_NAME: string) => runCli(kafka, ['status'], '', { CLUSTER_NAME });
    await own.end();
    const { code, stdout } = await statusOf('ours');
    expect([code, `${stdout}`.split('\n')[0]]).to.deep.equal([1, ' ✗ The cluster "ours" has no running node.']);
    expect((await statusOf('none')).code).to.equal(0);
  });

  it('does not keep a node from starting or stopping while Kafka is away', async () => {
    const node = await withFile({ tables: { g: {} } }, { BROKER_LIST: `127.0.0.1:${await freePort()}` });
    await node.until(async () => node.output.includes('Kafka is not available'));
    expect(await node.status()).to.include({ state: 'connecting' });
    expect(await node.stop()).to.equal(0);
  });
});
