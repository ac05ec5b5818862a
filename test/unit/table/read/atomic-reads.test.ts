import { copyFileSync, existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { NamedView } from '../../../../src/query/named-view.ts';
import { BitacoraError, orThrow } from '../../../../src/runtime/errors.ts';
import { openAt, Share } from '../../../../src/store/share.ts';
import { StoreDump } from '../../../../src/store/store-dump.ts';
import { type EachFound, TableApi } from '../../../../src/table/api/table-api.ts';
import { linearizable, local } from '../../../../src/table/consistency.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { rejection } from '../../../support/judges/log-contract.ts';
import { HeldLog, type NodeOptions, startNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { RedisRig } from '../../../support/redis/redis-rig.ts';
import { until } from '../../../support/until.ts';

type Writes = Record<string, string | null>;
type Shown = string | null | undefined;

const refused = 'not_caught_up';
const named = (count: number) => Array.from({ length: count }, (_, i) => `key-${i}`);
const allTo = (keys: readonly string[], value: string) => Object.fromEntries(keys.map((key) => [key, value]));

const bytesOf = (keys: readonly string[]) => keys.map((key) => Buffer.from(key));
const shownOf = (all: readonly EachFound[]) => all.map(({ reading }) => orThrow(reading).found?.latin1);

function viewAt({ table }: TestNode, where = '{}') {
  const view = new NamedView({ name: 'some', where, fields: ['n'], relations: [] });
  return new TableApi(table, undefined, undefined, undefined, view).reads;
}

describe('a read of several keys, beside atomic batches', () => {
  /** Each node has its own copy of the topic, so that a test can hold back one reader. */
  let logs: [HeldLog, HeldLog, HeldLog];
  let stops: (() => Promise<unknown>)[];

  beforeEach(async () => {
    stops = [];
    logs = [new HeldLog('test'), new HeldLog('test'), new HeldLog('test')];
    for (const log of logs) await log.create({ partitions: 1, maxMessageBytes: 2_000_000 });
  });

  afterEach(async () => {
    for (const stop of stops.reverse()) await stop();
  });

  /** Appends one batch, which readers apply in one step. */
  function commit(writes: Writes, { to = logs as HeldLog[], atMs = 1_700_000_000_000 } = {}): void {
    for (const log of to) {
      log.batchRecords = Math.min(Object.keys(writes).length, 4_096);
      for (const [key, value] of Object.entries(writes)) {
        log.appendForeign(0, Buffer.from(key, 'latin1'), value === null ? null : Buffer.from(value), atMs);
      }
    }
  }

  async function start(number: number, options: NodeOptions = {}, peers: readonly TestNode[] = []): Promise<TestNode> {
    const ids = peers.map(({ port }) => `127.0.0.1:${port}`);
    const node = await startNode({ log: logs[number]!, valueBytesMax: 1_000_000, peers: ids, ...options });
    stops.push(() => node.stop());
    return node;
  }

  const reaches = ({ table }: TestNode, position: number) => until(() => table.position(0) >= position);

  async function ready(...asked: Parameters<typeof start>): Promise<TestNode> {
    const node = await start(...asked);
    await until(() => node.table.status().ready);
    return node;
  }

  async function redisAt({ table }: TestNode) {
    const rig = await RedisRig.start({ served: table });
    stops.push(() => rig.stop());
    return rig.client();
  }

  async function overHttp(node: TestNode, keys: readonly string[]) {
    const request = { headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ keys }) };
    const { values } = (await ask(node, 'POST', '/rpc/batch', request)).json();
    return values as { value?: string; code?: string; source?: string }[];
  }

  /** Reads as the Avro port does. Returns each key's value, null for a missing key, or the code of its error. */
  async function readMany({ table }: TestNode, keys: readonly string[]): Promise<Shown[]> {
    const readings = await new TableApi(table).reads.readMany(bytesOf(keys), local, 16 * 2 ** 20);
    return readings.map((each) => (each instanceof BitacoraError ? each.code : (each.found?.latin1 ?? null)));
  }

  async function expectAtEachDoor(node: TestNode, expected: Writes): Promise<void> {
    const [keys, values] = [Object.keys(expected), Object.values(expected)];
    const shown = (await overHttp(node, keys)).map(({ value, code }) =>
      code === 'key_not_found' ? null : (code ?? value),
    );
    expect(shown, 'HTTP').to.deep.equal(values);
    expect(await readMany(node, keys), 'readMany').to.deep.equal(values);
    const reply = await (await redisAt(node)).ask('MGET', ...keys);
    const items = values.map((value) => (value === null ? '$-1' : `$${value.length}\r\n${value}`));
    if (values.includes(refused)) expect(reply).to.match(/^-LOADING/);
    else expect(reply, 'MGET').to.equal([`*${keys.length}`, ...items].join('\r\n'));
  }

  describe('at a node that is catching up', () => {
    async function behind(peers: readonly TestNode[], options?: NodeOptions): Promise<TestNode> {
      logs[0].holdAfter(1);
      const node = await start(0, options, peers);
      await reaches(node, 1);
      return node;
    }

    beforeEach(() => {
      commit({ a: 'old', gone: 'old', same: 'old' });
      commit({ a: 'new', gone: null, b: 'new' });
    });

    it('takes all keys from a peer if it needs one of them from there', async () => {
      const node = await behind([await ready(1)]);
      await expectAtEachDoor(node, { a: 'new', b: 'new', gone: null, same: 'old', never: null });
      const sources = (await overHttp(node, ['a', 'b', 'same'])).map(({ source }) => source);
      expect(sources).to.deep.equal(['peer', 'peer', 'log']);
    });

    it('stays in its own memory if peers lack the missing keys too', async () => {
      await expectAtEachDoor(await behind([await ready(1)]), { a: 'old', gone: 'old', never: null });
    });

    it('answers a pipeline of single keys as before, and its MGET at one moment', async () => {
      const client = await redisAt(await behind([await ready(1)]));
      client.socket.cork();
      for (const command of ['GET b', 'MGET a b', 'GET a', 'MGET b', 'PING']) client.send(...command.split(' '));
      client.socket.uncork();
      await until(() => client.received.endsWith('PONG\r\n'));
      expect(client.received.match(/old|new/g)).to.deep.equal(['new', 'new', 'new', 'old', 'new']);
    });

    it('refuses a value from a peer that is catching up too', async () => {
      commit({ x: '1', y: '1', z: '1' });
      logs[1].holdAfter(2);
      const peer = await start(1);
      await reaches(peer, 6);
      await expectAtEachDoor(await behind([peer]), { same: 'old', b: refused });
    });

    it('takes nothing from a peer that has records beyond the end of the topic', async () => {
      const peer = await ready(1);
      const hold = peer.table.hold.bind(peer.table);
      peer.table.hold = async (question) => {
        commit({ a: 'lost', b: 'lost' }, { to: [logs[1]] });
        await peer.table.reach(linearizable);
        return hold(question);
      };
      const node = await behind([peer]);
      expect(await readMany(node, ['a', 'b'])).to.deep.equal(['old', refused]);
    });

    it('prefers its own memory if the records arrive while the peer answers', async () => {
      const peer = await ready(1);
      const node = await behind([peer]);
      const hold = peer.table.hold.bind(peer.table);
      peer.table.hold = async (question) => {
        const answer = await hold(question);
        commit({ a: 'newest', b: 'newest', c: 'newest' });
        logs[0].release();
        await reaches(node, 9);
        return answer;
      };
      expect(await readMany(node, ['a', 'b'])).to.deep.equal(['newest', 'newest']);
    });

    it('judges the values of the peer by its own maxAge and clock', async () => {
      commit({ aged: '1', x: '1', y: '1' }, { atMs: 1_700_000_000_000 - 50_000 });
      const options = { maxAgeMs: 60_000 };
      const node = await behind([await ready(1, options)], options);
      node.clock.wallMs += 20_000;
      await expectAtEachDoor(node, { a: 'new', b: 'new', aged: null });
    });
  });

  for (const [what, keys, padding] of [
    ['10,000 keys', named(10_000), 0],
    ['10 MB of values', named(20), 500_000],
  ] as const) {
    it(`takes ${what} from one moment of a peer that keeps changing`, async () => {
      let round = 0;
      const write = () => commit(allTo(keys, String(++round).padEnd(padding)));
      commit(allTo(keys.slice(1), '0'));
      write();
      const peer = await ready(1);
      logs[0].batchRecords = 1;
      logs[0].holdAfter(keys.length - 1);
      const node = await start(0, {}, [peer]);
      await reaches(node, keys.length - 1);
      const hold = peer.table.hold.bind(peer.table);
      peer.table.hold = (question) => hold(question).finally(write);
      const rounds = new Set((await readMany(node, keys)).map(Number));
      expect([...rounds]).to.deep.equal([round - 1]);
    });
  }

  it('takes the first of two values of the largest size from a peer', async () => {
    const size = 22 * 2 ** 20;
    commit(allTo(['a', 'b'], 'x'.repeat(size)));
    const options = { valueBytesMax: size };
    const peer = await ready(1, options);
    logs[0].holdAfter(0);
    const { table } = await start(0, options, [peer]);
    await until(() => table.replica.partitions === 1);
    const [a, b] = await table.readMany(bytesOf(['a', 'b']), local, 1_000);
    expect(orThrow(a!).found?.offset).to.equal(0);
    expect(b).to.include({ code: 'answer_too_large' });
  });

  it('takes all keys from a peer if a node that has caught up lags for too long', async () => {
    commit({ a: 'old', x: 'old' });
    const peer = await ready(1);
    const node = await ready(0, {}, [peer]);
    const waits = node.table.replica.reaches.bind(node.table.replica);
    node.table.replica.reaches = (partition, position) => waits(partition, position, 1);
    logs[0].holdAfter(0);
    commit({ a: 'new', b: 'new' });
    await reaches(peer, 4);
    await expectAtEachDoor(node, { a: 'new', b: 'new' });
  });

  describe('after compaction has removed a part of a batch that the node had not read', () => {
    async function torn(options: NodeOptions, peers: readonly TestNode[] = []): Promise<TestNode> {
      const node = await ready(0, options, peers);
      logs[0].holdAfter(1);
      commit({ a: '2', b: '2' });
      commit({ a: '3' });
      logs[0].compact([5], 0);
      await Promise.all([reaches(node, 4), ...peers.map((peer) => reaches(peer, 5))]);
      return node;
    }

    beforeEach(() => commit({ a: '1', b: '1' }));

    for (const missLookup of ['always', 'behind'] as const) {
      it(`asks a peer, with MISS_LOOKUP=${missLookup}`, async () => {
        await expectAtEachDoor(await torn({ missLookup }, [await ready(1)]), { a: '3', b: '2' });
      });
    }

    it('passes over a peer whose memory may be torn too', async () => {
      const peers = [await ready(1), await ready(2)];
      const node = await torn({}, peers);
      let questions = 0;
      for (const { table } of peers) {
        const hold = table.hold.bind(table);
        table.hold = async (question) => {
          if (++questions > 1) return hold(question);
          return node.table.hold({ ...question, consistency: local });
        };
      }
      expect(await readMany(node, ['a', 'b'])).to.deep.equal(['3', '2']);
      expect(questions).to.equal(2);
    });

    it('goes on to the other peers if one is late', async () => {
      const peers = [await ready(1), await ready(2)];
      const node = await torn({ peerTimeoutMs: 12_345 }, peers);
      const timers: (() => void)[] = [];
      const after = node.clock.after.bind(node.clock);
      node.clock.after = (delayMs, callback) => {
        if (delayMs === 12_345) timers.push(callback);
        return after(delayMs, callback);
      };
      let questions = 0;
      for (const { table } of peers) {
        const hold = table.hold.bind(table);
        table.hold = (question) => {
          if (++questions > 1) return hold(question);
          timers.at(-1)!();
          return new Promise(() => {});
        };
      }
      expect(await readMany(node, ['a', 'b'])).to.deep.equal(['3', '2']);
      expect(questions).to.equal(2);
    });

    it('leaves a peer alone for a while that has kept a read waiting in vain', async () => {
      const peer = await ready(1);
      const node = await torn({}, [peer]);
      let [nowMs, questions] = [node.clock.monotonicMs(), 0];
      node.clock.monotonicMs = () => nowMs;
      peer.table.hold = async () => {
        questions += 1;
        nowMs += 30_000;
        throw new BitacoraError('position_not_reached', 'The peer lags.');
      };
      for (const [passedMs, expected] of [
        [0, 1],
        [1_999, 1],
        [1, 2],
      ] as const) {
        nowMs += passedMs;
        await readMany(node, ['a', 'b']);
        expect(questions).to.equal(expected);
      }
    });

    it('asks a peer for the rows of a view', async () => {
      const readings = await viewAt(await torn({}, [await ready(1)])).getMany(
        bytesOf(['a', 'b', 'none']),
        local,
        1_000,
      );
      const offsets = readings.map(({ reading }) => orThrow(reading).found?.offset);
      expect(offsets).to.deep.equal([4, 3, undefined]);
    });

    it('asks a peer for the last portion of a view too, although it has only one key', async () => {
      const large = named(5);
      const peer = await ready(1);
      const node = await torn({}, [peer]);
      commit(allTo(large, JSON.stringify({ text: 'x'.repeat(1_000_000) })), { to: [logs[0], logs[1]] });
      commit({ a: JSON.stringify({ n: 4, text: 'x'.repeat(1_000_000) }) });
      await reaches(peer, 11);
      const shown = shownOf(await viewAt(node).getMany(bytesOf([...large.slice(1), 'a']), local, 1_000));
      expect(shown.at(-1)).to.equal('{"n":4}');
    });

    it('gives the position of the peer for a row of a view that the peer lacks', async () => {
      const peer = await ready(1);
      const node = await torn({}, [peer]);
      commit({ a: null, b: null });
      await reaches(peer, 7);
      const readings = await viewAt(node).getMany(bytesOf(['a', 'b']), local, 1_000);
      for (const { reading } of readings) expect(reading).to.include({ found: undefined, position: 7 });
    });

    it('refuses a session if memory is cleared while a peer is asked', async () => {
      const peer = await ready(1);
      const { table } = await torn({}, [peer]);
      const hold = peer.table.hold.bind(peer.table);
      peer.table.hold = async (question) => {
        const { lineage } = table.replica;
        lineage!.lose('the node was behind for too long');
        table.replica.follower.look();
        await until(() => table.replica.lineage !== undefined && table.replica.lineage !== lineage);
        return hold(question);
      };
      const session = { level: 'session', positions: new Map([[0, 2]]) } as const;
      expect(await rejection(table.readMany(bytesOf(['a', 'b']), session, 1_000))).to.equal(refused);
    });

    it('refuses no read of a view, because a refusal could tell hidden rows from missing ones', async () => {
      const readings = await viewAt(await torn({})).getMany(bytesOf(['a', 'b']), local, 1_000);
      expect(readings.map(({ reading }) => orThrow(reading).found?.offset)).to.deep.equal([0, 3]);
    });

    for (const peerLeaves of [false, true]) {
      it(`gives a row of a view its true position if memory settles between portions, ${peerLeaves ? 'without' : 'with'} the peer`, async () => {
        const peer = await ready(1);
        const node = await torn({}, [peer]);
        const large = named(6);
        commit(allTo(large, JSON.stringify({ text: 'x'.repeat(1_000_000) })));
        await reaches(peer, 11);
        const hold = peer.table.hold.bind(peer.table);
        peer.table.hold = async (question) => {
          if (peerLeaves && node.table.position(0) === 5) throw new BitacoraError('shutting_down', 'The peer leaves.');
          logs[0].release();
          logs[0].holdAfter(node.table.position(0) === 4 ? 1 : 0);
          await reaches(node, 5);
          return hold(question);
        };
        const { reading } = (await viewAt(node).getMany(bytesOf(large), local, 1_000)).at(-1)!;
        expect([orThrow(reading).found?.offset, orThrow(reading).position]).to.deep.equal(
          peerLeaves ? [undefined, 5] : [10, 11],
        );
      });
    }

    it('refuses if it may ask no peer', async () => {
      await expectAtEachDoor(await torn({ missLookup: 'never' }, [await ready(1)]), { a: refused, b: refused });
    });

    it('refuses without a peer, until the node has read on', async () => {
      const node = await torn({});
      await expectAtEachDoor(node, { a: refused, b: refused });
      await expectAtEachDoor(node, { a: '1' });
      logs[0].release();
      await reaches(node, 5);
      await expectAtEachDoor(node, { a: '3', b: '2' });
    });

    it('keeps reader threads from the store, until the node has read on', async () => {
      const share = new Share();
      const node = await torn({ share });
      expect(share.control[openAt]).to.equal(0);
      logs[0].release();
      await reaches(node, 5);
      expect(share.control[openAt]).to.be.above(0);
    });
  });

  describe('after a start from a snapshot that was written while batches arrived', () => {
    const keys = named(4_000);
    let round: number;

    async function resumed(options: NodeOptions, peers: readonly TestNode[] = []): Promise<TestNode> {
      const folder = await mkdtemp(join(tmpdir(), 'bitacora-atomic-'));
      stops.push(() => rm(folder, { recursive: true }));
      const [path, copy] = [join(folder, 'first'), join(folder, 'copy')];
      const write = () => commit(allTo(keys, String(++round)));
      round = 0;
      write();
      const { step } = StoreDump.prototype;
      stops.push(async () => Object.assign(StoreDump.prototype, { step }));
      StoreDump.prototype.step = function () {
        // The second snapshot has begun if the first exists.
        if (existsSync(path) && !existsSync(copy)) copyFileSync(path, copy);
        if (round < 4) write();
        return step.call(this);
      };
      await ready(2, { snapshots: { path, intervalMs: 1 } });
      await until(() => existsSync(copy));
      logs[0].holdAfter(0);
      const node = await start(0, { ...options, snapshots: { path: copy, intervalMs: 60_000 } }, peers);
      await until(() => node.table.replica.state.kind === 'following');
      const inMemory = new Set(keys.map((key) => node.table.store.get(Buffer.from(key), 0)?.latin1));
      expect(inMemory.size, 'the rounds in the snapshot').to.be.above(1);
      await Promise.all(peers.map((peer) => reaches(peer, round * keys.length)));
      return node;
    }

    it('asks a peer', async () => {
      const node = await resumed({}, [await ready(1)]);
      await expectAtEachDoor(node, allTo(keys.slice(0, 200), String(round)));
    });

    it('refuses without a peer, until the node has read those batches', async () => {
      const node = await resumed({});
      await expectAtEachDoor(node, allTo(keys.slice(0, 200), refused));
      logs[0].release();
      await reaches(node, round * keys.length);
      await expectAtEachDoor(node, allTo(keys.slice(0, 200), String(round)));
    });
  });

  for (const [what, padding] of [
    ['rows', 0],
    ['more than 16 MiB of rows', 950_000],
  ] as const) {
    it(`reads ${what} at one moment that Redis finds by the text of their keys`, async () => {
      const format = tableFormat({ topic: 'test', key: 'int', value: 'json', registry: undefined });
      const keys = Array.from({ length: 20 }, (_, i) => `\0\0\0${String.fromCharCode(i)}`);
      const writeEnds = (n: number) => commit(allTo([keys[0]!, keys[19]!], `{"n":${n}}`));
      commit(allTo(keys, JSON.stringify({ n: 0, text: 'x'.repeat(padding) })));
      const node = await ready(0, { format });
      const read = node.table.read.bind(node.table);
      let n = 0;
      node.table.read = async (key, consistency) => {
        const reading = await read(key, consistency);
        writeEnds(++n);
        await node.table.reach(linearizable);
        return reading;
      };
      const client = await redisAt(node);
      client.send('MULTI');
      for (const i of keys.keys()) client.send('HGET', i, 'n');
      const values = (await client.ask('EXEC')).match(/^\d+/gm);
      expect(values).to.deep.equal(['20', ...Array(18).fill('0'), '20']);
    });
  }

  it('finds a row that a batch has added in another spelling during the read', async () => {
    const format = () => tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined });
    commit({ '{"s":1,"i":1}': '1' });
    const peer = await ready(1, { format: format() });
    const node = await ready(0, { format: format() }, [peer]);
    const peek = peer.table.peek.bind(peer.table);
    peer.table.peek = (key) => {
      commit({ '{"s":1,"i":1}': '2', '{"i":2,"s":1}': '2' });
      return peek(key);
    };
    const keys = bytesOf(['{"s":1,"i":1}', '{"s":1,"i":2}']).map((text) => ({ text }));
    expect(shownOf(await new TableApi(node.table).reads.getMany(keys, local, 1_000))).to.deep.equal(['2', '2']);
  });

  describe('through a view whose rows are copied in portions', () => {
    const keys = named(12);
    const row = (n: number) => JSON.stringify({ n, hidden: 'x'.repeat(900_000) });
    let n: number;

    /** Reads the keys, and writes the `busy` ones before each copy. */
    async function readBeside(busy: readonly string[], asked: readonly string[], where?: string) {
      n = 0;
      commit(allTo(keys, row(n)));
      const node = await ready(0);
      const reads = viewAt(node, where);
      Reflect.set(reads, 'fetch', async () => {
        commit(allTo(busy, row(++n)));
        await node.table.reach(linearizable);
      });
      return shownOf(await reads.getMany(bytesOf(asked), local, 1_000));
    }

    it('reads those again that have changed', async () => {
      const shown = await readBeside([keys[0]!, keys[11]!, 'added'], ['added', ...keys]);
      expect(shown.slice(2, -1)).to.deep.equal(Array(10).fill('{"n":0}'));
      expect([shown[0], shown[1], shown.at(-1)]).to.deep.equal(Array(3).fill(`{"n":${n - 1}}`));
    });

    it('does not tell hidden rows from missing ones, although they keep changing', async () => {
      const shown = await readBeside([keys[0]!], [...Array(6).fill(keys[0]), 'none'], '{"n":-1}');
      expect(shown).to.deep.equal(Array(7).fill(undefined));
    });
  });
});
