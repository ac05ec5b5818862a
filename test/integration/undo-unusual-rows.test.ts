import { expect } from 'chai';
import { JsonReader } from '../../src/formats/json/text.ts';
import { turnMs } from '../../src/runtime/turns.ts';
import { NamedFields } from '../../src/table/past/named-fields.ts';
import { TurnCounter } from '../support/judges/turn-counter.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { Cluster } from '../support/model/cluster.ts';
import { pastAt } from '../support/model/pasts.ts';
import { Topic } from '../support/model/topic.ts';

describe('an undo by field of one unusual row', () => {
  let topic: Topic;
  let cluster: Cluster;

  before(async function () {
    const broker = await sharedKafka(this);
    topic = await Topic.create({ broker }, freshTopicName('unusual'), 1);
    const environment = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic.name, SNAPSHOT_INTERVAL_MS: '0' };
    cluster = new Cluster({ size: 1, shard: false, environment });
    await cluster.start([0]);
  });

  after(async () => {
    await cluster?.remove();
    await topic?.remove();
  });

  /** Writes two values of a row, undoes the second, and returns the action and the row's value. */
  async function undo(old: object, damaged: object, fields: string[]): Promise<unknown[]> {
    await topic.produce([old, damaged].map((value) => ({ key: 'row', value: JSON.stringify(value) })));
    const [end] = await topic.read();
    const { rows } = await pastAt(cluster.doors(0), 'undo', {
      since: `0:${end! - 1}`,
      until: `0:${end}`,
      fields,
      write: true,
    });
    await topic.read();
    return [rows[0]?.action, JSON.parse(String(topic.records.at(-1)!.value))];
  }

  it('keeps a member with a dot in its name apart from the nested field of that name', async () => {
    const both = { tax: { rate: 1 }, 'tax.rate': 7 };
    const flat = { tax: {}, 'tax.rate': 7 };
    expect(await undo(both, flat, ['tax.rate'])).to.deep.equal(['restore', both]);
    expect(await undo(flat, both, ['tax.rate'])).to.deep.equal(['restore', flat]);
  }).timeout(60_000);

  it('reads several records of a busy row in one turn, although other work fills each turn', async () => {
    const [start] = await topic.read();
    for (let n = 0; n < 60; n += 1) await topic.produce([{ key: 'row', value: `{"n":${n}}` }]);
    const counter = new TurnCounter(0);
    counter.count(NamedFields.prototype, 'valuesOf');
    let otherWork = setImmediate(function fillTurn() {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, turnMs + 1);
      otherWork = setImmediate(fillTurn);
    });
    const range = { since: `0:${start}`, until: `0:${start! + 1}` };
    await pastAt(cluster.doors(0), 'undo', { ...range, fields: ['n'], only: ['deleted'] }).finally(() => {
      clearImmediate(otherWork);
      counter.stop();
    });
    expect(counter.most).to.be.above(3);
  });

  // The counter moves the node's clock, so this test comes last.
  it('parses a wide row only a few times in one turn, although one of 100 fields is unfit', async () => {
    const names = Array.from({ length: 99 }, (_, i) => `field${i}`);
    const rowOf = (n: number) => Object.fromEntries(names.map((name) => [name, n]));
    const counter = new TurnCounter(0.01);
    counter.count(JsonReader.prototype, 'name');
    const undoing = undo({ ...rowOf(1), tax: { rate: 1 } }, { ...rowOf(2), tax: null }, [...names, 'tax.rate']);
    expect(await undoing.finally(() => counter.stop())).to.deep.equal(['partial', { ...rowOf(1), tax: null }]);
    expect(counter.most / names.length).to.be.below(30);
  }).timeout(60_000);
});
