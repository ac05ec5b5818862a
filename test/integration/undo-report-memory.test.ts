import { expect } from 'chai';
import { deferred } from '../../src/runtime/promises.ts';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

describe(`the report of an undo whose client does not read, on ${kafkaName}`, () => {
  const fieldBytes = 100_000;
  let node: InProcessNode;

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    node = await InProcessNode.start({
      BROKER_LIST: brokerList,
      KAFKA_TOPIC: freshTopicName('report'),
      VALUE_FORMAT: 'json',
    });
    await node.ready();
  });
  after(() => node?.end());

  async function put(key: string, letter: string) {
    await node.fetch(`/rpc?key=${key}`, { method: 'PUT', body: JSON.stringify({ text: letter.repeat(fieldBytes) }) });
    const ends = await node.openTables.first.log.ends();
    return { positions: new Map(ends.map(({ partition, end }) => [partition, end])) };
  }

  /** Undoes a change of one row, and returns the memory that was counted when only the report was left. */
  async function heldBytes(key: string, limit: number): Promise<number> {
    const { openTables } = node;
    const range = { since: await put(key, 'a'), until: await put(key, 'b') };
    const request = {
      ...range,
      fields: ['text'],
      limit,
      bars: 1,
      positionText: String,
      writes: true,
      deletesAdded: false,
    };
    const held = deferred<number>();
    const send = async (): Promise<void> => void (await held.promise);
    const isAwaited = (): boolean => {
      held.resolve(openTables.memory.bytesOf('log'));
      return true;
    };
    const listener = { signal: new AbortController().signal, isAwaited, onWrites: send, onRow: send };
    await openTables.named(undefined).past(openTables.logLimits!).undo(request, listener);
    return held.promise;
  }

  it('counts in working memory', async () => {
    const unlisted = await heldBytes('one', 0);
    expect((await heldBytes('two', 1)) - unlisted).to.be.within(3 * fieldBytes, 4 * fieldBytes);
    expect(node.openTables.memory.bytesOf('log')).to.equal(0);
  });
});
