import { expect } from 'chai';
import { parseQuery, type QueryTexts } from '../../../src/query/query.ts';
import { deferred } from '../../../src/runtime/promises.ts';
import type { Ask, FeedReply } from '../../../src/sql/copy/messages.ts';
import { StoredRows } from '../../../src/sql/copy/stored-rows.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable, local } from '../../../src/table/consistency.ts';
import { BatchWriter } from '../../../src/table/feed/row-batch.ts';
import { VectorWriter } from '../../../src/table/feed/vector-writer.ts';
import { MemoryLog } from '../../support/fakes/memory-log.ts';
import { testCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { TurnCounter } from '../../support/judges/turn-counter.ts';
import { Random } from '../../support/protocol/mutations.ts';
import {
  type CopiedTopic,
  CopyRig,
  readerOf,
  type Seen,
  seenIn,
  type TopicOptions,
} from '../../support/rigs/copy-rig.ts';
import { until } from '../../support/until.ts';

/** Four such values fill a batch. */
const pad = 'x'.repeat(300_000);
const failureOf = (promise: Promise<unknown>): Promise<unknown> => promise.catch((error: unknown) => error);
const keysOf = ({ rows }: Seen): string[] => rows.map(({ _key }) => _key!);

describe('the copy of a table for SQL', () => {
  let rig: CopyRig;
  beforeEach(async () => {
    rig = await CopyRig.start();
  });
  afterEach(() => rig.stop());

  /** Returns a line for each row that a query finds, and how many it has left out. */
  async function queried({ table }: CopiedTopic) {
    const { queries } = new TableApi(table, rig.client);
    const ask = (texts: QueryTexts) =>
      queries.page(parseQuery(texts), linearizable, { lengthMax: 1e9, showsKeys: true });
    const pages = [await ask({ limit: 1_000 })];
    for (let last = pages[0]!; last.after !== undefined; pages.push(last)) {
      last = await ask({ limit: 1_000, after: last.after });
    }
    const { notJson, positions } = await ask({ count: true });
    const lines = pages
      .flatMap(({ entries }) => entries)
      .map(({ key, stored, json }) => {
        const { n = null, v = null } = JSON.parse(json);
        const shown = JSON.parse(`{${table.format.key.members(key.toString('latin1'))}}`).key;
        return JSON.stringify([shown, `${stored.partition}-${stored.offset}`, n, v]);
      });
    return { lines: lines.sort(), undecoded: notJson, positions: String(positions) };
  }

  function copied({ rows, types, notices, positions }: Seen) {
    const lines = rows.map(({ _key, _version, n, v }) => {
      const value =
        v === undefined
          ? null
          : types.v === 'text'
            ? v
            : types.v === 'json' || types.v === 'boolean'
              ? JSON.parse(v)
              : Number(v);
      return JSON.stringify([_key, _version, n === undefined ? null : Number(n), value]);
    });
    const undecoded = Number(/^(\d+) rows? of "t" cannot be decoded/.exec(notices[0] ?? '')?.[1] ?? 0);
    return { lines: lines.sort(), undecoded, positions: String(positions) };
  }

  const records = { sinceMs: undefined, bytesMax: undefined };
  const kinds: Readonly<Record<string, TopicOptions & { readonly prefix?: string }>> = {
    'plain keys': {},
    'keys with several spellings, for a client with a prefix': { key: 'json', prefix: '{"a"' },
    'change events': { key: 'json', value: 'debezium' },
    'kept rows': { value: 'debezium', keep: {} },
    'records, for a client with a prefix': { table: { records }, prefix: 'k1' },
  };

  for (const [kind, { prefix, ...given }] of Object.entries(kinds)) {
    const options = { ...given, isSlow: true };
    for (const [label, steps] of [
      ['', 12],
      [' [release]', testCount(200)],
    ] as const) {
      it(`equals the table at its positions under random changes, with ${kind}${label}`, async () => {
        const random = new Random(testSeed + steps);
        rig.client = prefix === undefined ? undefined : readerOf(prefix);
        let topic = await rig.add([], options);
        let serial = 0;
        const moments = new Map<string, Awaited<ReturnType<typeof queried>>>();
        const change = async (count: number): Promise<void> => {
          for (let i = 0; i < count; i += 1) {
            const id = random.below(120);
            const key = options.key
              ? random.pick([`{"a":${id},"b":1}`, `{"a": ${id},"b":1}`, `{"b":1,"a":${id}}`])
              : `k${id}`;
            const v = random.below(60) > 0 ? random.pick([null, 1, 2.5, 3e9]) : random.pick(['a', true, { x: 1 }]);
            const row = { n: serial++, v };
            const isGone = random.below(5) === 0;
            const event = { before: null, after: isGone ? null : row, source: {}, op: isGone ? 'd' : 'u' };
            const value = options.value ? JSON.stringify(event) : isGone ? null : JSON.stringify(row);
            const expiresAtMs = random.below(5) === 0 ? topic.nowMs + random.below(30) : undefined;
            topic.write(key, random.below(12) === 0 && !options.table ? '{"n":}' : value, random.below(2), expiresAtMs);
          }
          const moment = await queried(topic);
          moments.set(moment.positions, moment);
        };
        for (let step = 0; step < steps; step += 1) {
          const { store } = topic.table;
          const event = random.below(12);
          topic.nowMs += random.below(10);
          if (event === 0) topic = await rig.add([], options);
          if (event === 1) while (!store.sweep(topic.nowMs, 1_000));
          if (event === 2) {
            Array.from(
              store.dropBefore(
                topic.table.replica.positions.map((end) => end - 10),
                () => {},
              ),
            );
          }
          moments.clear();
          await change(random.pick([0, 1, 3, 200]));
          // Rows change between batches, and some statements lose one of their replies.
          let changesLeft = 3;
          let isLosing = random.below(4) === 0;
          rig.onReply = async ({ pulled }) => {
            if (pulled !== undefined && changesLeft-- > 0) await change(random.pick([0, 1, 30]));
            if (pulled === undefined || !isLosing || random.below(2) === 0) return;
            isLosing = false;
            throw new Error('cancelled');
          };
          // A pass must not begin amid the changes for a reply that nobody awaits.
          let asked: Promise<unknown> = Promise.resolve();
          const askInTurn: Ask = (request) => {
            const reply = asked.then(() => rig.ask(request));
            asked = failureOf(reply);
            return reply;
          };
          const seen = await failureOf(rig.see(undefined, 't', askInTurn));
          await asked;
          rig.onReply = undefined;
          if (seen instanceof Error) {
            expect(seen.message).to.equal('cancelled');
            continue;
          }
          const found = copied(seen as Seen);
          expect(found, `step ${step}`).to.deep.equal(moments.get(found.positions));
          if (random.below(2) === 0) continue;
          await change(2);
          const key = JSON.parse(random.pick([...found.lines, '["none"]']))[0] as string;
          // A notice may name any of the rows that cannot be decoded.
          const plain = (each: Seen): Seen => ({
            ...each,
            notices: each.notices.map((text) => text.replace(/_key ".*?"\. /, '')),
          });
          const one = plain(await rig.see(key));
          const all = plain(await rig.see());
          expect(one, `step ${step}`).to.deep.equal({ ...all, rows: all.rows.filter(({ _key }) => _key === key) });
        }
      });
    }
  }

  it('ends although all rows change between any two batches', async () => {
    const topic = await rig.add();
    let round = 0;
    const changeAll = async (): Promise<void> => {
      round += 1;
      for (let i = 0; i < 10; i += 1) topic.write(`k${i}`, JSON.stringify({ n: round, pad }));
      await topic.table.reads.reach(linearizable);
    };
    await changeAll();
    rig.onReply = ({ pulled }) => pulled && changeAll();
    const { rows, positions } = await rig.see();
    expect([rows.map(({ n }) => n), positions]).to.deep.equal([Array(10).fill('1'), [10, 0]]);
    expect(round).to.be.greaterThan(2);
  });

  it('takes a later moment if too much changes ahead of it, also with rows of 10 MB', async () => {
    const large = (n: number): string => `{"n":${n},"pad":"${'x'.repeat(10_000_000)}"}`;
    const topic = await rig.add([large(1), large(1), large(1)]);
    Object.assign(topic.table.working.account, { bytesMax: 15_000_000 });
    rig.onReply = async ({ pulled }) => {
      if (pulled === undefined) return;
      rig.onReply = undefined;
      for (const key of ['k0', 'k1', 'k2']) topic.write(key, '{"n":2}');
      await topic.table.reads.reach(linearizable);
    };
    const { rows, positions } = await rig.see();
    expect([rows.map(({ n }) => n), positions]).to.deep.equal([
      ['2', '2', '2'],
      [6, 0],
    ]);
  });

  it('gets only changed rows, and nothing of rows that the client may not read', async () => {
    rig.client = readerOf('k1');
    const topic = await rig.add(['{"secret":1}', '{"n":1}', 'broken', '{"n":"x"}']);
    const sent: [string, number][] = [];
    rig.onReply = ({ pulled, found }: FeedReply) => {
      const rows = pulled?.rows ?? found?.rows;
      if (rows) sent.push([Buffer.from(rows.bytes).toString(), pulled?.removedIds.length ?? 0]);
    };
    const seen = await rig.see();
    expect([Object.keys(seen.types), seen.types.n, seen.notices]).to.deep.equal([
      ['n', '_key', '_version', '_timestamp', '_unfit'],
      'integer',
      [],
    ]);
    topic.write('k0', null);
    topic.write('k10', '{}');
    expect((await rig.see('k3')).rows).to.deep.equal([]);
    expect(sent).to.deep.equal([
      ['k1{"n":1}', 0],
      ['k10{}', 0],
      ['', 0],
    ]);
  });

  it('keeps no rows for a look-up or for the catalogue', async () => {
    await rig.add(['{"n":1}', '{"n":2.5}']);
    expect((await rig.copies.shapes(['t'], rig.ask))[0]!.columns[0]).to.deep.equal({ name: 'n', type: 'numeric(2,1)' });
    expect((await rig.see('k0')).rows.map(({ n }) => n)).to.deep.equal(['1.0']);
    const connection = await rig.instance.connect();
    expect((await connection.runAndReadAll('from duckdb_tables()')).getRows()).to.deep.equal([]);
    connection.closeSync();
  });

  it('is shared by statements, each of which keeps its own moment', async () => {
    const topic = await rig.add(['{"n":1}']);
    await rig.add(['{"m":1}'], {}, 'u');
    let rowCount = 0;
    rig.onReply = ({ pulled }) => (rowCount += pulled?.rows.ids.length ?? 0);
    const opens = await Promise.all([['t', 'u'], ['u', 't'], ['t']].map((names) => rig.copies.open(names, rig.ask)));
    expect(rowCount).to.equal(2);
    for (const value of ['{"n":2}', '{"n":2.5,"more":1}', '{"n":"x"}']) {
      topic.write('k0', value);
      await rig.see();
    }
    for (const [i, open] of opens.entries()) {
      expect((await seenIn(open, i % 2)).rows.map(({ n }) => n)).to.deep.equal(['1']);
      await open.close();
    }
  });

  it('needs no pass while no row changes, and still drops the rows that expire', async () => {
    const topic = await rig.add(['{"n":1}']);
    topic.write('brief', '{"n":2}', 0, topic.nowMs + 10);
    expect(keysOf(await rig.see())).to.deep.equal(['brief', 'k0']);
    const kinds: string[] = [];
    rig.onReply = (_, { kind }) => kinds.push(kind);
    topic.nowMs += 20;
    expect([keysOf(await rig.see()), kinds]).to.deep.equal([['k0'], ['open']]);
  });

  it('hands a clean transaction to the next statement, unless any copy has changed since it began', async () => {
    const [topic] = [await rig.add(['{"n":1}']), await rig.add(['{"n":1}'], {}, 'other')];
    const open = (name = 't') => rig.copies.open([name], rig.ask);
    await rig.see(undefined, 'other');
    const first = await open();
    await first.close(true);
    const second = await open('other');
    expect(second.connection).to.equal(first.connection);
    // The first change comes while a transaction is in use, and the second while one is kept.
    let earlier = second;
    for (const n of ['2', '3']) {
      topic.write('k0', `{"n":${n}}`);
      await rig.see();
      if (earlier === second) await earlier.close(true);
      earlier = await open();
      expect((await seenIn(earlier)).rows[0]!.n).to.equal(n);
      await earlier.close(true);
    }
    await (await open()).close();
    const last = await open();
    await last.close();
    expect(last.connection).not.to.equal(earlier.connection);
  });

  it('lets a cancelled statement leave while another one copies', async () => {
    await rig.add(['{"n":1}']);
    const pulling = deferred();
    const released = deferred();
    rig.onReply = ({ pulled }) => {
      if (pulled === undefined) return undefined;
      pulling.resolve();
      return released.promise;
    };
    const first = rig.see();
    await pulling.promise;
    const signal = AbortSignal.abort(new Error('cancelled'));
    expect(await failureOf(rig.copies.open(['t'], rig.ask, undefined, signal))).to.equal(signal.reason);
    released.resolve();
    expect([keysOf(await first), keysOf(await rig.see())]).to.deep.equal([['k0'], ['k0']]);
  });

  it('waits for the consistency of the statement', async () => {
    const topic = await rig.add();
    await topic.log.holdReader();
    topic.write('k', '{}');
    rig.consistency = local;
    expect(keysOf(await rig.see())).to.deep.equal([]);
    const session = { level: 'session', positions: new Map([[0, 1]]) } as const;
    const reach = { table: async () => new TableApi(topic.table), consistency: () => session };
    const waiting = rig.copies.open(['t'], (request) => rig.feeds.answer(request, reach));
    // The statement that waits holds up no other.
    expect(keysOf(await rig.see())).to.deep.equal([]);
    topic.log.releaseReader();
    const open = await waiting;
    expect(keysOf(await seenIn(open))).to.deep.equal(['k']);
    await open.close();
  });

  it('begins again with a recreated topic, and is refused until that is read', async () => {
    const topic = await rig.add(['{"old":1}']);
    await rig.see();
    const log = new MemoryLog('t');
    await log.create({ partitions: 2, maxMessageBytes: 1_000_000 });
    log.appendForeign(1, Buffer.from('new'), Buffer.from('{"n":1}'), 1);
    await topic.log.holdReader();
    await topic.log.remake(log);
    topic.log.loseLineage('the topic was recreated');
    await until(() => !topic.table.replica.hasCaughtUp);
    rig.consistency = local;
    expect(await failureOf(rig.see())).to.include({ code: 'not_caught_up' });
    topic.log.releaseReader();
    await until(() => topic.table.isReadyHere);
    const seen = await rig.see();
    expect([keysOf(seen), Object.keys(seen.types)[0]]).to.deep.equal([['new'], 'n']);
  });

  it('follows the window of a table of records, and says where that begins', async () => {
    const values = Array.from({ length: 60 }, (_, n) => JSON.stringify({ n, pad: pad.slice(0, 20_000) }));
    const topic = await rig.add(values.slice(0, 5), {
      table: { records: { ...records, bytesMax: 500_000 }, retention: { isAllowed: true } },
    });
    await rig.see();
    for (const value of values) topic.write('k', value);
    await topic.table.reads.reach(linearizable);
    await until(() => topic.table.rowCount < 30);
    const seen = await rig.see();
    expect(keysOf(seen)).to.include('0:64').and.not.include('0:0');
    expect(seen.notices.join()).to.match(/"t" lacks records from before .* memory.*--memory-max/);
  });

  it('makes room for a table by dropping the copies of others [release]', async () => {
    await rig.stop();
    rig = await CopyRig.start({ memory_limit: '64MB', temp_directory: '' });
    const names = ['a', 'b', 'c', 'd', 'e', 'f'];
    const topic = await rig.add(Array(400).fill(JSON.stringify({ pad: pad.slice(0, 30_000) })));
    for (const name of names) rig.topics.set(name, topic);
    for (const name of [...names, 'a']) expect((await rig.see(undefined, name)).rows).to.have.length(400);
  });

  it('frees the former values of a few large rows that change often', async () => {
    const topic = await rig.add();
    for (let n = 0; n < 12; n += 1) {
      for (let i = 0; i < 5; i += 1) topic.write(`k${i}`, JSON.stringify({ n, pad }));
      expect((await rig.see()).rows.map((row) => row.n)).to.deep.equal(Array(5).fill(`${n}`));
    }
    const connection = await rig.instance.connect();
    // This size counts deleted rows too.
    const sizes = await connection.runAndReadAll('select estimated_size::integer from duckdb_tables()');
    connection.closeSync();
    expect(sizes.getRows()[0]![0]).to.be.within(5, 40);
  });

  it('is made again if its deleted rows fill the memory, and is refused only if its own rows do [release]', async () => {
    await rig.stop();
    rig = await CopyRig.start({ memory_limit: '64MB', temp_directory: '' });
    const topic = await rig.add();
    const write = (from: number, to: number): void => {
      for (let i = from; i < to; i += 1) topic.write(`k${i}`, JSON.stringify({ pad: pad.slice(0, 100_000) }));
    };
    write(0, 300);
    for (let round = 0; round < 25; round += 1) {
      write(0, 20);
      expect((await rig.see()).rows).to.have.length(300);
    }
    let outcome: unknown;
    for (let end = 300; end < 700 && !(outcome instanceof Error); end += 20) {
      write(end, end + 20);
      outcome = await failureOf(rig.see());
    }
    expect(outcome).to.have.nested.property('fault.state', '53200');
  });

  it('hands a batch of sparse rows to DuckDB in parts', async () => {
    await rig.add(Array.from({ length: 8_000 }, (_, n) => `{"f${n % 300}":${n}}`));
    const counter = new TurnCounter(0);
    counter.count(StoredRows.prototype, 'flush');
    const open = await rig.copies.open(['t'], rig.ask).finally(() => counter.stop());
    const isRight = 'c300::text = substr(c301, 2)';
    const { relation, storedNames } = open.tables[0]!;
    const numbered = `select ${storedNames.map((name, i) => `${name} c${i + 1}`)} from ${relation}`;
    const counts = `select count(*), count(c300), count(*) filter (${isRight}) from (${numbered})`;
    expect((await open.connection.runAndReadAll(counts)).getRows()).to.deep.equal([[8_000n, 26n, 26n]]);
    await open.close();
    expect(counter.steps).to.equal(2);
  });

  it('lets go of the table when the child or the table ends', async () => {
    const first = await rig.add();
    const second = await rig.add([], {}, 'u');
    const counts = (): number[] => [first, second].map(({ table }) => table.store.listeners.all.size - usual);
    const usual = first.table.store.listeners.all.size;
    await rig.copies.shapes(['t', 'u'], rig.ask);
    expect(counts()).to.deep.equal([1, 1]);
    first.table.store.listeners.tell('withdrawn');
    expect(counts()).to.deep.equal([0, 1]);
    rig.feeds.close();
    expect(counts()).to.deep.equal([0, 0]);
  });

  it('is made in slices', async () => {
    await rig.add(Array(8_000).fill('{"n":1}'));
    const counter = new TurnCounter(0);
    counter.count(BatchWriter.prototype, 'add');
    counter.count(VectorWriter.prototype, 'add');
    await rig.copies.shapes(['t'], rig.ask).finally(() => counter.stop());
    expect([counter.steps, counter.most < 3_000]).to.deep.equal([8_000, true]);
  });
});
