import { expect } from 'chai';
import { addOperation } from '../../../../src/doors/redis/operations.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { type NodeOptions, startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { until } from '../../../support/until.ts';

const linearizable = { level: 'linearizable' } as const;
const a = '{"x":1,"y":2}';
const b = '{"y":2,"x":1}';
const c = '{"x": 1, "y": 2}';
const bytes = (text: string) => Buffer.from(text);

for (const partitions of [1, 4]) {
  describe(`a row with several spellings in ${partitions} partition(s)`, () => {
    let node: TestNode;
    let api: TableApi;

    async function start(options: NodeOptions = {}): Promise<void> {
      const format = tableFormat({ topic: 'test', key: 'json', value: 'auto', registry: undefined });
      node = await startReadyNode({ partitions, format, ...options });
      api = new TableApi(node.table);
    }

    afterEach(() => node.stop());

    /** As another producer, whose clock is ahead by so much. */
    function produce(key: string, value: string | null, aheadMs = 0): void {
      node.clock.wallMs += 1;
      const partition = partitioners.murmur2(bytes(key), partitions);
      node.log.appendForeign(partition, bytes(key), value === null ? null : bytes(value), node.clock.wallMs + aheadMs);
    }

    const read = async (text = a) => (await api.reads.get(bytes(text), linearizable)).reading.found?.latin1;

    /** The keys that Kafka would keep for good. */
    async function kept(): Promise<string[]> {
      await node.table.reads.reach({ level: 'linearizable' });
      return [...node.table.store.entries(0)].map(([key]) => key.toString());
    }

    /** Writes a value that has expired, and returns a function that does what a sweep does with it. */
    async function expired(key: string): Promise<() => Promise<void>> {
      const expiresAtMs = node.clock.nowMs() + 10;
      const { partition, offset } = await api.writes.one(
        { key: bytes(key), value: bytes('brief'), expiresAtMs },
        'applied',
      );
      node.clock.wallMs += 5_000;
      return () => node.table.keys.expire({ key: bytes(key), value: null, expiresAtMs, onlyIf: { partition, offset } });
    }

    it('leaves no value under any of them when it expires', async () => {
      await start();
      produce(b, 'ancient');
      await read();
      await (await expired(a))();
      expect([await read(), await kept()]).to.deep.equal([undefined, []]);
    });

    it('keeps a later value when an older spelling expires', async () => {
      await start();
      const sweep = await expired(a);
      produce(b, 'later');
      await read();
      await sweep();
      expect(await read()).to.equal('later');
    });

    it('keeps a value that another producer writes under a new spelling just before the tombstone', async () => {
      await start();
      const sweep = await expired(a);
      const submit = node.log.submit.bind(node.log);
      node.log.submit = (...parts) => {
        node.log.submit = submit;
        produce(b, 'just in time');
        node.clock.wallMs += 1;
        return submit(...parts);
      };
      await sweep();
      expect(await read()).to.equal('just in time');
    });

    it('is written by bytes past a clock that is ahead, and deleted in all of them', async () => {
      await start();
      produce(a, 'old');
      produce(b, 'ahead', 3_600_000);
      await read();
      await api.writes.one({ key: bytes(c), value: bytes('mine') }, 'applied');
      expect(await read()).to.equal('mine');
      await api.writes.amend({ key: { text: bytes(a) }, ttlMs: 60_000, onlyIf: undefined }, 'applied');
      expect(await read()).to.equal('mine');
      await api.writes.one({ key: bytes(a), value: null }, 'applied');
      expect([await read(), await kept()]).to.deep.equal([undefined, []]);
    });

    it('is deleted from a full table by one new spelling, and not by further ones', async () => {
      await start();
      produce(a, 'old');
      await read();
      node.table.sizeLimit.bytesMax = 10;
      const deletions = [b, c].map((key) => api.writes.one({ key: bytes(key), value: null }, 'applied'));
      const codes = (await Promise.allSettled(deletions)).map((each) => ('reason' in each ? each.reason.code : 'ok'));
      expect([codes, await kept()]).to.deep.equal([['ok', 'memory_full'], []]);
    });

    it('is not deleted from a full table by many new spellings in one atomic batch', async () => {
      await start();
      produce(a, 'old');
      await read();
      node.table.sizeLimit.bytesMax = 10;
      const homeOf = (key: Buffer): number => partitioners.murmur2(key, partitions);
      const keys = Array.from({ length: 30 }, (_, i) => bytes(b + ' '.repeat(i)));
      const deletions = keys.filter((key) => homeOf(key) === homeOf(bytes(a))).map((key) => ({ key, value: null }));
      expect(await api.writes.all(deletions, 'applied').catch(({ code }) => code)).to.equal('memory_full');
      await api.writes.all(deletions.slice(0, 1), 'applied');
      expect(await kept()).to.deep.equal([]);
    });

    it('keeps the order of writes that follow each other without a wait', async () => {
      await start();
      const random = new Random(partitions);
      for (let round = 0; round < 40; round += 1) {
        const values = [0, 1, 2, 3].map((i) => (random.below(3) === 0 ? null : `${round}.${i}`));
        const write = (value: string | null) =>
          api.writes.one(
            { key: bytes(random.pick([a, b, c])), value: value === null ? null : bytes(value) },
            'applied',
          );
        await Promise.all(values.map(write));
        expect(await read()).to.equal(values.at(-1) ?? undefined);
        if (values.at(-1) === null) expect(await kept()).to.deep.equal([]);
      }
    });

    it('stays deleted when a write by bytes looks at the value that a tombstone hides', async () => {
      await start();
      produce(a, '41');
      produce(b, null);
      await read();
      const amending = api.writes.amend({ key: bytes(a), ttlMs: 60_000, onlyIf: undefined }, 'applied');
      expect([await amending.catch(({ code }) => code), await read()]).to.deep.equal(['key_not_found', undefined]);
      expect((await api.writes.execute(addOperation, { key: bytes(a), amount: 1n })).result).to.equal(1n);
      expect(await read()).to.equal('1');
    });

    it('is deleted also in a spelling that the node has acknowledged but not read yet', async () => {
      await start();
      node.log.holdAfter(0);
      for (let partition = 0; partition < partitions; partition += 1) {
        node.log.appendForeign(partition, bytes('0'), null, 1);
      }
      await api.writes.one({ key: bytes(b), value: bytes('v') }, 'logged');
      const { appends } = node.log;
      node.clock.wallMs += 1;
      const deleting = api.writes.one({ key: { text: bytes(a) }, value: null }, 'logged');
      await until(async () => node.log.appends > appends);
      node.log.release();
      await deleting;
      expect(await kept()).to.deep.equal([]);
    });

    it('sends writes to the same bytes together, also after one has had to wait', async () => {
      await start();
      const first = api.writes.one({ key: bytes(b), value: bytes('first') }, 'applied');
      const held: (() => void)[] = [];
      node.log.appendInstead = (record) =>
        new Promise<void>((resolve) => held.push(resolve)).then(() =>
          MemoryLog.prototype.append.call(node.log, record),
        );
      const rest = Array.from({ length: 50 }, (_, i) =>
        api.writes.one({ key: bytes(a), value: bytes(String(i)) }, 'applied'),
      );
      await until(async () => held.length === rest.length);
      for (const release of held) release();
      await Promise.all([first, ...rest]);
      expect(await read()).to.equal('49');
    });

    it('refuses a write that has waited too long for those before it', async () => {
      const writeTimeoutMs = 60_000;
      await start({ writeTimeoutMs });
      node.log.appendInstead = async () => {
        await settled();
        node.clock.monotonicMs = () => performance.now() + writeTimeoutMs;
        throw new BitacoraError('log_unavailable', '');
      };
      const writes = [a, b].map((key) => api.writes.one({ key: bytes(key), value: bytes('v') }, 'applied'));
      expect(await Promise.all(writes.map((each) => each.catch(({ code }) => code)))).to.deep.equal([
        'log_unavailable',
        'overloaded',
      ]);
      expect(node.log.appends).to.equal(1);
    });

    it('is counted once, whatever records come and go', async () => {
      await start();
      const random = new Random(partitions);
      for (let step = 0; step < testCount(2_000); step += 1) {
        const x = random.below(6);
        // One row gets very many spellings.
        const key = random.pick([a, b, c]).replace('1', String(x)) + ' '.repeat(x === 0 ? random.below(5) : 0);
        produce(key, random.below(3) === 0 ? null : 'v', random.below(40) - 20);
        await node.table.reads.reach({ level: 'linearizable' });
        if (step % 50 === 49) node.table.store.sweep(2 ** 42, 1_000);
        let listed = 0;
        for await (const { length } of (await api.scans.rows({}, linearizable)).all()) listed += length;
        expect(await api.scans.rowCount(), `step ${step}`).to.equal(listed);
      }
    });

    it('is found by a token among many rows of others, by the index that suits its own', async () => {
      await start({ indexes: [['city'], ['email']] });
      const own = [1, 9_000, 9_001, 30_000].map((n) => `{"shop":"own","n":${n}}`);
      // Keys that disagree on the order of their fields are compared by `n` first.
      for (let n = 2; n < 12_000; n += 1) produce(`{"n":${n},"shop":"other"}`, '{"city":"Vigo","email":"same"}');
      for (const [i, key] of own.entries()) produce(key, `{"city":"Jaén","email":"${i === 0 ? 'same' : i}"}`);
      await until(async () => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
      const entry = {
        name: 'own',
        key: '',
        grants: [{ right: 'read', table: undefined, prefix: '{"shop":"own"' } as const],
      };
      const token = new TableApi(node.table, { entry, latestEntry: () => entry, audit: () => {} });
      const pages: string[][] = [];
      const scan = await token.scans.rows({ prefix: bytes('{"shop":"own"'), order: 'key', limit: 10 }, linearizable);
      for await (const { entries, after } of scan.pages()) {
        pages.push([...entries.map(([key]) => String(key)), String(after)]);
      }
      expect(pages).to.deep.equal([[...own, 'undefined']]);
      const query = parseQuery({ where: '{"city":"Jaén","email":"same"}' });
      expect(await api.queries.result(query, linearizable)).to.include({ index: 'city' });
      expect(await token.queries.result(query, linearizable)).to.include({ index: 'email', examined: 1 });
    });
  });
}
