import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { JsonNumber, json, type TopicTable } from '../../../src/embed/embed.ts';
import { Fold } from '../../../src/embed/streams/work.ts';

const topic = 'spent';
const partition = 2;

/** A table that lags behind until somebody waits for it. */
function lateTable(before: number, after: number): TopicTable<unknown> {
  let value = before;
  const reach = async () => {
    await turn();
    value = after;
  };
  return { topic, fresh: () => ({ value }), reach } as unknown as TopicTable<unknown>;
}

describe('the results of a stream', () => {
  const order = (key: string, offset: number) => ({
    record: { key, topic: 'between', partition, offset, timestampMs: 0 },
    keyBytes: Buffer.from(key),
    valueBytes: Buffer.alloc(0),
    headers: undefined,
  });
  const foldInto = (table: TopicTable<unknown>) =>
    new Fold({
      format: json<unknown>(),
      resultFormat: json<unknown>(),
      table,
      partition,
      keepsFailedResults: false,
      plan: {
        keyOf: () => '',
        fold: (sum, amount) => (sum as number) + (amount as number),
        initial: 0,
        format: json<unknown>(),
      },
    });

  it('continue from all that the table will have, and are written once for each key', async () => {
    const fold = foldInto(lateTable(5, 8));
    await fold.begin();
    fold.take(1, order('ana', 0));
    fold.take(2, order('ana', 1));
    const [written, ...others] = await fold.written();
    expect([written!.topic, written!.partition, others]).to.deep.equal([topic, partition, []]);
    expect(written!.records.map(({ key, value }) => [`${key}`, `${value}`])).to.deep.equal([['ana', '11']]);
  });

  it('keep a JsonNumber of the initial value a number', async () => {
    const format = json<unknown>();
    const table = { topic, fresh: () => undefined } as unknown as TopicTable<unknown>;
    const initial = { rates: [new JsonNumber('0.1234567890123456789')] };
    const plan = { keyOf: () => '', fold: (result: unknown) => result, initial, format };
    const fold = new Fold({ format, resultFormat: format, table, partition, keepsFailedResults: false, plan });
    fold.take(1, order('ana', 0));
    expect(`${(await fold.written())[0]!.records[0]!.value}`).to.equal('{"rates":[0.1234567890123456789]}');
  });

  it('forget what was not written', async () => {
    const fold = foldInto(lateTable(5, 8));
    await fold.begin();
    fold.take(1, order('ana', 0));
    await fold.begin();
    expect(await fold.written()).to.deep.equal([]);
    fold.take(1, order('ana', 0));
    expect(`${(await fold.written())[0]!.records[0]!.value}`).to.equal('9');
  });
});
