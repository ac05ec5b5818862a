import { expect } from 'chai';
import type { Trouble } from '../../../src/runtime/troubles.ts';
import { seededBytes } from '../../support/generators/seeds.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { produceRaw } from '../../support/kafka/topics.ts';
import { ConfiguredNodes, filledTopic, settledOn, tableAt } from '../../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import type { RunningNode } from '../../support/nodes/running-node.ts';
import { until } from '../../support/until.ts';

describe(`a node whose index takes a fifth of its memory, on ${kafkaName}`, function () {
  this.timeout(120_000);
  const environment = { MEMORY_MAX: String(4 * 2 ** 20) };
  const indexed = { valueFormat: 'json', indexes: ['label'] };
  const indexOf = async (node: RunningNode): Promise<string> =>
    ((await tableAt(node, 'products')) as unknown as { indexes: { state: string }[] }).indexes[0]!.state;

  async function labelledTopic(rows: number): Promise<string> {
    const topic = await filledTopic(kafka, '', 0);
    const labels = seededBytes(rows * 150)
      .toString('base64')
      .match(/.{200}/g)!;
    const records = labels.map((label, i) => ({ key: `k${i}`, value: JSON.stringify({ label }) }));
    for (let at = 0; at < rows; at += 1_000) await produceRaw(kafka, topic, records.slice(at, at + 1_000));
    return topic;
  }

  let kafka: Kafka;
  let nodes: ConfiguredNodes;
  let node: RunningNode;
  let products: { readonly topic: string };
  afterEach(() => nodes?.stop());
  beforeEach(async function () {
    kafka = await sharedKafka(this);
    nodes = new ConfiguredNodes(kafka, InProcessNode);
    products = { ...indexed, topic: await labelledTopic(4_000) };
    node = await (await nodes.start({ products }, environment)).ready();
    await until(async () => (await indexOf(node)) === 'ready');
  });

  it('gives up a new table that would take the index’s room, also when that is opened again', async () => {
    const topic = await filledTopic(kafka, 'x'.repeat(1_000), 2_200);
    const failures = (): number => node.output.split('does not fit into memory beside').length - 1;
    for (const [before, valueFormat] of ['string', 'bytes'].entries()) {
      nodes.configure({ products, added: { topic, valueFormat } });
      await until(() => failures() > before, { what: 'the new table to be given up' });
    }
    expect(node.output).not.to.include('was given up');
    expect(await indexOf(node)).to.equal('ready');
  });

  it('keeps the old topic while the index of the new one does not fit, and says what helps', async () => {
    const topic = await labelledTopic(4_000);
    nodes.configure({ products: { ...products, topic } });
    await until(async () => (await tableAt(node, 'products'))?.swap?.state === 'failed');
    const { troubles } = (await (await node.fetch('/health/troubles')).json()) as { troubles: Trouble[] };
    expect(troubles.filter(({ severity }) => severity === 'error').map(({ code }) => code)).to.deep.equal([
      'swap_failed',
    ]);
    expect(troubles[0]!.problem).to.include('Remove an index');
    expect([(await tableAt(node, 'products'))!.topic, await indexOf(node)]).to.deep.equal([products.topic, 'ready']);
    nodes.configure({ products: { topic, valueFormat: 'json' } });
    await settledOn([node], 'products', topic);
  });
});
