import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { GroupCommit } from '../../../../src/kafka/write/group-commit.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { startReadyNode } from '../../../support/nodes/http-node.ts';
import { commandOf, RedisRig } from '../../../support/redis/redis-rig.ts';
import { ownerNodes, writeTimeoutMs } from '../../../support/rigs/owner-rig.ts';
import { until } from '../../../support/until.ts';

const bytes = (text: string) => Buffer.from(text);
const put = (key: string, value: string) => ({ key: bytes(key), value: bytes(value) });
const local = { level: 'local' } as const;
const read = async (api: TableApi, key: string) => (await api.reads.get(bytes(key), local)).reading.found?.latin1;
const stops: (() => Promise<unknown>)[] = [];

async function stopAll(): Promise<void> {
  for (const stop of stops.splice(0).reverse()) await stop();
}

describe('a batch of writes to a table with owners', () => {
  afterEach(stopAll);

  /** The first node owns the one partition. Its queue takes 10,000 bytes, and sends three records at a time. */
  async function start(writer: number) {
    const { topic, nodes, clock } = await ownerNodes(2);
    stops.push(
      ...nodes.map(
        ({ table }) =>
          () =>
            table.stop(),
      ),
    );
    const sender = { send: () => Promise.reject(new Error('not an owner')), forget: () => {}, probe: async () => {} };
    const limits = { writeTimeoutMs, batchBytesMax: 1e6, batchRecordsMax: 3, budget: { bytes: 0, bytesMax: 10_000 } };
    const queue = new GroupCommit(sender, { clock, ...limits });
    nodes[0]!.log.submit = (_partition, write) => queue.submit(write);
    const api = new TableApi(nodes[writer]!.table);
    await api.writes.one({ ...put('first', '1'), onlyIf: 'absent' }, 'applied');
    return { topic, api };
  }

  for (const [writer, where] of ['at the owner', 'at another node'].entries()) {
    it(`refuses only the write for which the queue has no room, ${where}`, async () => {
      const { api } = await start(writer);
      const outcomes = await api.writes.each([put('a', '1'), put('b', 'x'.repeat(10_000)), put('a', '2')], 'applied');
      expect(outcomes.map((each) => ('error' in each ? each.error.code : each.applied))).to.deep.equal([
        true,
        'overloaded',
        true,
      ]);
      expect([await read(api, 'a'), await read(api, 'b')]).to.deep.equal(['2', undefined]);
    });

    it(`makes each write once and in its order if the owner is fenced in the middle, ${where}`, async () => {
      const { topic, api } = await start(writer);
      const append = topic.append.bind(topic);
      const logged: string[] = [];
      topic.append = (record) => {
        logged.push(String(record.value));
        return append(record);
      };
      topic.beforeAppend = () => {
        if (logged.length === 0) return;
        topic.beforeAppend = undefined;
        void topic.takeOver(0);
      };
      const values = Array.from({ length: 12 }, (_, i) => String(i));
      const outcomes = await api.writes.each(
        values.map((value) => put('a', value)),
        'applied',
      );
      expect(outcomes.filter((each) => 'error' in each)).to.deep.equal([]);
      expect(topic.epochs.get(0), 'the owner has taken over again').to.be.at.least(3);
      expect([logged, await read(api, 'a')]).to.deep.equal([values, '11']);
    });
  }
});

describe('a batch of writes to a table with keys by value', () => {
  const partitions = 4;
  const homeOf = (key: string) => partitioners.murmur2(bytes(key), partitions);
  const spellingsOf = (row: number) => [`{"x":${row},"y":0}`, `{"y":0,"x":${row}}`] as const;
  const rows = Array.from({ length: 40 }, (_, row) => spellingsOf(row));
  afterEach(stopAll);

  async function start() {
    const format = tableFormat({ topic: 'test', key: 'json', value: 'auto', registry: undefined });
    const node = await startReadyNode({ format, partitions });
    stops.push(() => node.stop());
    return { node, api: new TableApi(node.table) };
  }

  it('beats another spelling that a clock has dated ahead', async () => {
    const { node, api } = await start();
    const [mine, theirs] = rows.find(([a, b]) => homeOf(a) !== homeOf(b))!;
    node.log.appendForeign(homeOf(theirs), bytes(theirs), bytes('ahead'), node.clock.wallMs + 3_600_000);
    await node.table.reads.reach({ level: 'linearizable' });
    await api.writes.each([put(mine, 'mine')], 'applied');
    expect(await read(api, theirs)).to.equal('mine');
  });

  it('keeps the order of the spellings in a pipeline of Redis that needs several runs', async () => {
    const { node, api } = await start();
    const rig = await RedisRig.start({ served: node.table });
    stops.push(() => rig.stop());
    const client = await rig.client();
    const sets = [0, 1].flatMap((i) => rows.map((spellings) => commandOf('SET', spellings[i]!, i)));
    client.socket.write(Buffer.concat(sets));
    const replies = '+OK\r\n'.repeat(sets.length);
    await until(() => client.received.length >= replies.length);
    expect(client.received).to.equal(replies);
    expect(await Promise.all(rows.map(([first]) => read(api, first)))).to.deep.equal(rows.map(() => '1'));
  });

  it('holds up no write to a row while the partition of another row is silent', async () => {
    const { node, api } = await start();
    const [first, second] = rows[0]!;
    const [other] = rows.find(([key]) => homeOf(key) !== homeOf(first) && homeOf(key) !== homeOf(second))!;
    const answer = deferred();
    const append = node.log.append.bind(node.log);
    node.log.append = async (record) => {
      if (record.partition === homeOf(other)) await answer.promise;
      return append(record);
    };
    const outcomes = api.writes.each([put(first, '1'), put(other, '1'), put(second, '2')], 'applied');
    await until(async () => (await read(api, first)) === '2');
    answer.resolve();
    expect((await outcomes).filter((each) => 'error' in each)).to.deep.equal([]);
  });
});
