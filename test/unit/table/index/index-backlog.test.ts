import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { Deadline } from '../../../../src/table/consistency.ts';
import { runQuery } from '../../../../src/table/execute/run.ts';
import { FieldIndexes } from '../../../../src/table/index/field-indexes.ts';
import { Allowance } from '../../../../src/table/memory/allowance.ts';
import { MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import { View } from '../../../../src/table/view.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { until } from '../../../support/until.ts';

describe('a batch that takes long to index', () => {
  let store: ArenaStore;
  let indexes: FieldIndexes;
  let memory: MemoryBudget;
  let offset = 0;
  let ms = 0;

  function put(key: string, n: number, padding = ''): void {
    offset += 1;
    const buffer = Buffer.from(`${key}{"n":${n}${padding}}`);
    const parts = { keyStart: 0, keyEnd: key.length, valueStart: key.length, valueEnd: buffer.length };
    store.put({
      buffer,
      ...parts,
      partition: 0,
      offset,
      timestampMs: 1,
      expiresAtMs: undefined,
      contentType: undefined,
    });
  }

  async function keysOf(texts: QueryTexts): Promise<string[]> {
    const parts = {
      rows: store.rows!,
      indexes,
      format: plain.value,
      clock: systemClock,
      allowance: new Allowance(),
      positions: () => [],
    };
    const { entries, index } = await runQuery(
      parts,
      View.all.ask(parseQuery(texts)),
      new Deadline(systemClock, 60_000),
    );
    expect(index).to.equal('n');
    return entries.map(([key]) => key.toString());
  }

  beforeEach(async () => {
    store = new ArenaStore({ tombstoneRetentionMs: 1_000, ordered: true, hash: keyHash([1, 2]) });
    // A query waits for the backlog for a part of its time.
    const skipping = new SkippingClock(100);
    const clock = { ...systemClock, monotonicMs: () => (ms += 4), after: skipping.after.bind(skipping) };
    memory = new MemoryBudget(2 ** 30);
    memory.add(store);
    indexes = new FieldIndexes({ rows: store.rows!, format: plain.value, memory, clock, logger: silentLogger });
    indexes.set([['n']]);
    for (let n = 0; n < 50; n += 1) put(`old${n}`, n);
    while (!store.buildIndex());
    indexes.begin();
    await until(() => indexes.all[0]!.isBuilt);
    for (let n = 0; n < 50; n += 1) put(`old${n}`, 100 - n);
    for (let n = 0; n < 50; n += 1) put(`new${n}`, 200 + n);
  });

  afterEach(() => indexes.stop());

  it('is indexed in later turns', async () => {
    expect(indexes.backlog.size).to.be.above(90);
    await until(() => indexes.backlog.size === 0);
    expect([...indexes.all[0]!.texts.from('')]).to.have.length(100);
    expect(await keysOf({ where: '{"n":60}' })).to.deep.equal(['old40']);
  });

  it('makes the budget take memory back when the index grows', async () => {
    for (let n = 0; n < 500; n += 1) put(`more${n}`, n);
    const table = { tableBytes: memory.bytesMax - memory.usedBytes, liveBytes: 0, indexBytes: 0 };
    memory.add({ memory: table, rows: undefined });
    await until(() => indexes.backlog.size === 0);
    expect(memory.usedBytes).to.be.at.most(memory.bytesMax);
    expect(indexes.status[0]!.state).to.equal('failed');
  });

  it('shows whole in queries, even if it stays in the backlog', async () => {
    indexes.stop();
    const queries = [
      { where: '{"n":240}' },
      { where: '{"n":40}' },
      { sort: ['n'], limit: 2 },
      { sort: ['-n'], limit: 1 },
    ];
    expect(await Promise.all(queries.map(keysOf))).to.deep.equal([['new40'], [], ['old49', 'old48'], ['new49']]);
  });

  it('loses no new key whose schema is missing', async () => {
    indexes.stop();
    const documents = { isAsStored: () => false, shown: () => undefined, comparable: () => undefined };
    let ms = 0;
    const clock = { ...systemClock, monotonicMs: () => (ms += 4) };
    indexes = new FieldIndexes({
      rows: store.rows!,
      format: { ...plain.value, documents },
      clock,
      logger: silentLogger,
    });
    indexes.set([['n']]);
    indexes.begin();
    await until(() => indexes.all[0]!.isBuilt);
    for (let n = 0; n < 50; n += 1) put(n % 2 === 0 ? `later${n}` : `old${n}`, n);
    expect(indexes.backlog.size).to.be.above(40);
    await until(() => indexes.backlog.size === 0);
    expect([...indexes.all[0]!.texts.from('')]).to.have.length(125);
  });

  it('leaves queries few keys to examine', () => {
    for (let n = 0; n < 5_000; n += 1) put(`more${n}`, 1_000 + n);
    expect(indexes.backlog.size).to.be.at.most(2_000);
  });

  for (const kind of ['new', 'more']) {
    it(`leaves queries few bytes to examine if ${kind === 'new' ? 'values grow' : 'new values are large'}`, () => {
      const padding = ' '.repeat(1024 * 1024);
      for (let n = 0; n < 20; n += 1) put(`${kind}${n}`, n, padding);
      const { size } = indexes.backlog;
      put('last', 1);
      expect(indexes.backlog.size).to.be.at.most(size);
    });
  }

  it('is indexed at once while too many changes keep coming, and later again after a pause', () => {
    const write = (count: number) => {
      for (let n = 0; n < count; n += 1) put(`more${offset}`, offset);
    };
    write(4_000);
    expect(indexes.backlog.size).to.equal(0);
    expect([...indexes.all[0]!.texts.from('')]).to.have.length(4_100);
    ms += 2_000;
    write(50);
    expect(indexes.backlog.size).to.be.above(40);
  });

  it('counts as changed for a snapshot that begins meanwhile', () => {
    const changed = new Set<number>();
    indexes.track(changed);
    expect(changed.size).to.be.above(90);
  });
});
