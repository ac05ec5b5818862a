import { expect } from 'chai';
import { addOperation, runOperationOf } from '../../../../src/doors/redis/operations.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { KeyRun, keyStates } from '../../../../src/store/key-run.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { topicName } from '../../../../src/table/peers.ts';
import type { Condition } from '../../../../src/table/table.ts';
import type { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { RedisRig } from '../../../support/redis/redis-rig.ts';
import { type OwnerNode, ownerNodes } from '../../../support/rigs/owner-rig.ts';
import { idle, until } from '../../../support/until.ts';

const linearizable = { level: 'linearizable' } as const;
const format = () => tableFormat({ topic: 'topic', key: 'json', value: 'auto', registry: undefined });
const bytes = (text: string) => Buffer.from(text);
const outcomeOf = (write: Promise<unknown>) =>
  write.then(
    () => 'written',
    ({ code }: BitacoraError) => code,
  );

describe('a condition on a row with several spellings', () => {
  let topic: MemoryLog;
  let nodes: OwnerNode[];
  /** The first node owns all partitions, and the second forwards to it. */
  let owner: TableApi;
  let sender: TableApi;
  let partitions: number;
  /** Two spellings of a row. With several partitions they have different homes, and nodes agree on the first. */
  let agreed: string;
  let other: string;
  const homeOf = (key: string) => partitioners.murmur2(bytes(key), partitions);

  async function start(count = 1): Promise<void> {
    partitions = count;
    ({ topic, nodes } = await ownerNodes(2, partitions, format));
    [owner, sender] = nodes.map(({ table }) => new TableApi(table)) as [TableApi, TableApi];
    for (let item = 1; item === 1 || (partitions > 1 && homeOf(agreed) === homeOf(other)); item += 1) {
      agreed = `{"shop":"s","item":${item}}`;
      other = `{"item":${item},"shop":"s"}`;
    }
    await put(owner, '{"shop":"first","item":0}', 'v', 'absent');
    await nodes[1]!.table.writes.agreement.refresh();
    await catchUp();
  }

  afterEach(() => {
    for (const { log } of nodes) log.releaseReader();
    return Promise.all(nodes.map(({ table }) => table.stop()));
  });

  const catchUp = () => Promise.all(nodes.map(({ table }) => table.reads.reach(linearizable)));
  const put = (api: TableApi, key: string, value: string | null, onlyIf?: Condition) =>
    api.writes.one({ key: bytes(key), value: value === null ? null : bytes(value), onlyIf }, 'logged');
  const add = async (api: TableApi, key: string) =>
    (await api.writes.execute(addOperation, { key: bytes(key), amount: 1n })).result;
  const read = async (key: string) => (await owner.reads.read(bytes(key), linearizable)).found?.latin1;
  const produce = (key: string, value: string | null, aheadMs = 0) =>
    topic.appendForeign(
      homeOf(key),
      bytes(key),
      value === null ? null : bytes(value),
      nodes[0]!.table.clock.nowMs() + aheadMs,
    );
  const stored = async () => {
    await catchUp();
    return [...nodes[0]!.table.store.entries(0)].map(([key]) => String(key)).filter((key) => key.includes('"s"'));
  };
  const tokenAt = (node: OwnerNode) => {
    const grants = (['read', 'write'] as const).map((right) => ({ right, table: undefined, prefix: '{"shop":"s"' }));
    const entry = { name: 'shop', key: '', grants };
    return new TableApi(node.table, { entry, latestEntry: () => entry, audit: () => {} });
  };

  for (const count of [1, 4]) {
    describe(`in ${count} partition(s)`, () => {
      beforeEach(() => start(count));

      it('lets only one of two nodes create the row, under the bytes that its client gave', async () => {
        const outcomes = [put(sender, other, '1', 'absent'), put(owner, agreed, '2', 'absent')].map(outcomeOf);
        const winner = (await Promise.all(outcomes)).indexOf('written');
        expect(await Promise.all(outcomes)).to.have.members(['written', 'condition_failed']);
        expect(await stored()).to.deep.equal([[other, agreed][winner]]);
        expect([await read(agreed), await read(other)]).to.deep.equal(Array(2).fill(String(winner + 1)));
      });

      it('is read at its latest spelling when the same request has an empty key', async () => {
        produce(agreed, 'old');
        produce(other, 'new', 1000);
        await catchUp();
        const readings = await owner.reads.readMany([bytes(''), bytes(agreed)], linearizable, 1024);
        expect(readings.map((reading) => ('found' in reading ? reading.found?.latin1 : undefined))).to.deep.equal([
          undefined,
          'new',
        ]);
      });

      it('sees a plain write that the sender has not read, and keeps its bytes', async () => {
        await nodes[1]!.log.holdReader();
        await put(owner, other, '41');
        const counted = add(sender, agreed);
        await until(async () => (await read(other)) === '42');
        nodes[1]!.log.releaseReader();
        expect([await counted, await stored()]).to.deep.equal([42n, [other]]);
      });

      it('is not refused for a row whose deletion the sender has not read', async () => {
        await put(owner, other, 'old');
        await catchUp();
        await nodes[1]!.log.holdReader();
        await put(owner, other, null);
        expect(await outcomeOf(put(sender, agreed, 'new', 'absent'))).to.equal('written');
        expect(await read(other)).to.equal('new');
      });

      it('deletes every spelling if the owner knows a later one than the sender', async () => {
        await put(owner, agreed, 'old');
        await catchUp();
        await nodes[1]!.log.holdReader();
        await put(owner, other, 'new');
        const deleting = put(sender, agreed, null, 'present');
        await until(async () => (await read(agreed)) === undefined);
        nodes[1]!.log.releaseReader();
        await deleting;
        expect(await stored()).to.deep.equal([]);
      });

      it('finds no value by any bytes after a tombstone in one spelling', async () => {
        produce(agreed, 'old');
        produce(other, null, 1);
        await catchUp();
        const run = new KeyRun();
        run.beginWith([bytes(agreed)]);
        owner.reads.find(run);
        expect([run.states[0], await read(agreed)]).to.deep.equal([keyStates.unusual, undefined]);
        expect(await owner.reads.readMany([bytes(agreed)], { level: 'local' }, 100)).to.have.nested.property(
          '[0].found',
          undefined,
        );
        expect(await outcomeOf(put(sender, agreed, null, 'present'))).to.equal('condition_failed');
        expect(await stored()).to.deep.equal([]);
      });

      it('keeps a token from a row outside its prefix, also if its node has not read that row', async () => {
        const token = tokenAt(nodes[1]!);
        const getset = { commands: [['getset', [bytes(agreed), bytes('mine')]]], watched: [], version: 2 } as const;
        const attempts = async () => [
          await outcomeOf(put(token, agreed, 'mine')),
          await outcomeOf(put(token, agreed, 'mine', 'absent')),
          await outcomeOf(token.writes.one({ key: { text: bytes(agreed) }, value: null }, 'logged')),
          await outcomeOf(token.writes.execute(runOperationOf(), getset)),
        ];
        await nodes[1]!.log.holdReader();
        await put(owner, other, 'secret');
        await read(other);
        expect(await attempts()).to.deep.equal(Array(4).fill('access_denied'));
        nodes[1]!.log.releaseReader();
        await catchUp();
        expect(await attempts()).to.deep.equal(Array(4).fill('access_denied'));
        expect((await token.reads.read(bytes(agreed))).found).to.equal(undefined);
        expect(await read(agreed)).to.equal('secret');
      });
    });
  }

  it('is unconfirmed if another producer has written another spelling just before', async () => {
    await start();
    const { offset } = await put(owner, agreed, '{"n":0}');
    await catchUp();
    await nodes[0]!.log.holdReader();
    produce(other, '{"n":1}');
    const writing = outcomeOf(put(owner, agreed, '{"n":2}', { partition: 0, offset }));
    await idle();
    nodes[0]!.log.releaseReader();
    expect(await writing).to.equal('condition_unconfirmed');
  });

  it('applies the prefixes of a token that sends a call as nodes do, whatever terms it names', async () => {
    await start();
    await put(owner, other, 'secret');
    await catchUp();
    const args = [{ key: bytes(agreed), value: bytes('mine') }];
    const calls = [undefined, {}].map((rows) => ({ name: 'write', args, rows }));
    const request = { topic: topicName(nodes[0]!.replica.topic!), partition: 0, calls, timeoutMs: 10_000 };
    const outcomes = await tokenAt(nodes[0]!).peers.writeAsOwner(request);
    expect(outcomes.map((each) => (each as BitacoraError).code)).to.deep.equal(['access_denied', 'access_denied']);
  });

  it("leaves a producer's row in its partition, and creates it again in the home of the agreed spelling", async () => {
    await start(4);
    produce(other, '1');
    await catchUp();
    expect(await add(sender, other)).to.equal(2n);
    expect((await owner.reads.read(bytes(agreed), linearizable)).partition).to.equal(homeOf(other));
    await nodes[1]!.log.holdReader();
    await put(owner, other, null);
    const counted = [add(sender, other), add(sender, other)];
    await idle();
    nodes[1]!.log.releaseReader();
    expect(await Promise.all(counted)).to.deep.equal([1n, 2n]);
    expect((await owner.reads.read(bytes(other), linearizable)).partition).to.equal(homeOf(agreed));
  });

  describe('that moves to the home of the agreed spelling', () => {
    beforeEach(async () => {
      await start(4);
      expect(await outcomeOf(put(owner, agreed, null, 'present'))).to.equal('condition_failed');
      produce(other, '41');
      await catchUp();
    });

    /** Deletes the row where it lies. Only the sender reads that. */
    async function deleteUnseen(aheadMs: number): Promise<void> {
      await nodes[0]!.log.holdReader();
      produce(other, null, aheadMs);
      await nodes[1]!.table.reads.reach(linearizable);
    }

    it('has no value for an owner that has not read its deletion', async () => {
      await deleteUnseen(0);
      expect(await add(sender, other)).to.equal(1n);
    });

    it('is not hidden by a deletion from a clock that is ahead', async () => {
      await deleteUnseen(30_000);
      await put(sender, other, 'new');
      nodes[0]!.log.releaseReader();
      expect(await read(other)).to.equal('new');
    });

    for (const [name, change] of [
      ['counter', () => add(sender, other)],
      ['new expiry', () => sender.writes.amend({ key: bytes(other), ttlMs: 1e9, onlyIf: undefined }, 'logged')],
    ] as const) {
      it(`gets a ${name} there from a sender that has not read the move`, async () => {
        await nodes[1]!.log.holdReader();
        await put(owner, other, null);
        await add(owner, other);
        const changing = change();
        await idle();
        nodes[1]!.log.releaseReader();
        await changing;
        expect((await owner.reads.read(bytes(other), linearizable)).partition).to.equal(homeOf(agreed));
      });
    }
  });

  it('refuses an atomic batch whose bytes share a partition, if its rows do not', async () => {
    await start(4);
    const items = Array.from({ length: 200 }, (_, item) => 1_000 + item);
    const inAgreed = (item: number) => `{"shop":"s","item":${item}}`;
    const inOther = (item: number) => `{"item":${item},"shop":"s"}`;
    const item = items.find(
      (each) => homeOf(inOther(each)) === homeOf(other) && homeOf(inAgreed(each)) !== homeOf(agreed),
    )!;
    const writes = [other, inOther(item)].map((key) => ({ key: bytes(key), value: bytes('v') }));
    expect([await outcomeOf(sender.writes.all(writes, 'applied')), await stored()]).to.deep.equal([
      'partitions_differ',
      [],
    ]);
  });

  for (const mode of [[], ['BCAST']]) {
    it(`tells a Redis client with TRACKING ON ${mode} that a row has changed under other bytes`, async () => {
      await start();
      await put(owner, other, '1');
      await put(owner, agreed, '2');
      await until(async () => (await read(other)) === '2');
      const rig = await RedisRig.start({ served: nodes[0]!.table });
      try {
        const client = await rig.client();
        await client.ask('HELLO', 3);
        await client.ask('CLIENT', 'TRACKING', 'ON', ...mode);
        expect(await client.ask('GET', other)).to.equal('$1\r\n2');
        produce(agreed, '3');
        await until(() => client.received.includes(other), { what: 'the invalidation' });
      } finally {
        await rig.stop();
      }
    });
  }
});
