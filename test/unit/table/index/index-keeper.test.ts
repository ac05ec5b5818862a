import { readFile, writeFile } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32c } from '@node-rs/crc32';
import { expect } from 'chai';
import { withTypes } from '../../../../src/formats/documents/types/types.ts';
import { type Format, plain } from '../../../../src/formats/format.ts';
import type { UsedSchemas } from '../../../../src/formats/used-schemas.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { jsonLogger } from '../../../../src/runtime/logger.ts';
import type { ArenaStore } from '../../../../src/store/arena-store.ts';
import type { SnapshotFile } from '../../../../src/store/snapshot/snapshot-file.ts';
import { footerBytes, tailBytes } from '../../../../src/store/snapshot/snapshot-format.ts';
import { FieldIndexes, type IndexList } from '../../../../src/table/index/field-indexes.ts';
import { IndexKeeper } from '../../../../src/table/index/index-keeper.ts';
import { MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { nodeSizes, reach, SnapshotRig, subject } from '../../../support/rigs/snapshot-rig.ts';
import { until } from '../../../support/until.ts';

const never = new AbortController().signal;
const framing = '\0\0\0\0\x07';

/** A store with indexes, whose format counts the values that it reads. */
class Indexed {
  readonly store: ArenaStore;
  readonly file: SnapshotFile;
  readonly indexes: FieldIndexes;
  readonly format: Format;
  readonly warnings: string[] = [];
  valuesRead = 0;
  #offset = 0;

  /** With `schema`, a value is framing and a number, and the schema names its field once `prepare` has fetched it. */
  constructor(
    rig: SnapshotRig,
    list: IndexList,
    { name = 'auto', schema = '', types = {}, memory = new MemoryBudget(2 ** 30) } = {},
  ) {
    ({ store: this.store, file: this.file } = rig.empty());
    memory.add(this.store);
    let hasSchema = false;
    const decode = (latin1: string) => (hasSchema ? `{"${schema}":${latin1.slice(framing.length)}}` : undefined);
    const isAsStored = (): boolean => {
      this.valuesRead += 1;
      return schema === '';
    };
    const prepare = async (latin1: string): Promise<void> => {
      hasSchema ||= latin1.startsWith(framing);
    };
    const adopt = async (text: string, needsAll: boolean): Promise<boolean> => {
      if (needsAll) await prepare(framing);
      return text === schema;
    };
    const schemas = { toText: () => schema, adopt, onChange: () => {} } as unknown as UsedSchemas;
    const format: Format = {
      ...withTypes(plain.value, types),
      ...(schema !== '' && { prepare, lacksSchema: () => !hasSchema, schemas }),
      documents: { isAsStored, shown: decode, comparable: decode },
    };
    this.format = format;
    let nowMs = 0;
    // Each turn is short, so that writes come between the steps.
    const clock = { ...systemClock, monotonicMs: () => (nowMs += 3) };
    const logger = jsonLogger('warn', (line) => this.warnings.push(line));
    this.indexes = new FieldIndexes({ rows: this.store.rows!, format, memory, clock, logger });
    this.indexes.set(list);
    this.file.keeper = new IndexKeeper(this.indexes, { ...plain, names: { key: 'auto', value: name }, value: format });
  }

  put(key: string, value: string | null, partition = 0): void {
    const store = new PlainStore(this.store);
    const offset = ++this.#offset;
    if (value === null) store.delete(Buffer.from(key), partition, offset, 0, offset);
    else store.put(Buffer.from(key), Buffer.from(value, 'latin1'), { partition, offset, timestampMs: offset });
  }

  async build(): Promise<void> {
    while (!this.store.buildIndex());
    this.indexes.begin();
    await until(() => this.indexes.all.every(({ isBuilt }) => isBuilt));
  }

  async save(): Promise<void> {
    await this.format.prepare?.(framing);
    await this.build();
    await this.file.write(subject, reach, never);
  }

  async restore(): Promise<readonly unknown[]> {
    this.#offset = 1_000_000;
    const snapshot = (await this.file.open())!;
    return this.file.restore(snapshot, never).finally(() => snapshot.close());
  }

  async expectAsRebuilt(): Promise<void> {
    await until(() => this.indexes.backlog.size === 0);
    const entries = () => this.indexes.all.map(({ texts }) => [...texts.from('')]);
    const found = entries();
    const list = this.indexes.status.map(({ fields }) => fields);
    this.indexes.set([]);
    this.indexes.set(list);
    await this.build();
    for (const [i, expected] of entries().entries()) {
      expect(found[i]!.length).to.equal(expected.length).and.be.above(0);
      expect(found[i]!.findIndex((text, at) => text !== expected[at])).to.equal(-1);
    }
  }
}

describe('indexes in a snapshot', function () {
  this.timeout(60_000);
  const rig = new SnapshotRig({ sizes: nodeSizes });
  beforeEach(() => rig.open());
  afterEach(() => rig.close());

  async function saveNumbers(options = { schema: '' }): Promise<void> {
    const table = new Indexed(rig, [['n']], options);
    for (let i = 0; i < 100; i += 1) table.put(`k${i}`, options.schema === '' ? `{"n":${i}}` : framing + i);
    await table.save();
  }

  it('are left out if they are given up and built again during the dump', async () => {
    const table = new Indexed(rig, [['n']]);
    for (let i = 0; i < 100; i += 1) table.put(`k${i}`, `{"n":${i}}`);
    await table.build();
    const { parts, end } = table.file.keeper!.beginDump();
    table.indexes.all[0]!.clear();
    await table.build();
    expect([...parts[0]!.pieces].at(-1)).to.have.length(0);
    end();
  });

  it('keep their marks of unfit rows, and are built again for a new fixed type', async () => {
    await saveNumbers();
    for (const isRestored of [false, true]) {
      const table = new Indexed(rig, [['n']], { types: { n: 'text' } });
      await table.restore();
      table.put(isRestored ? 'k1' : 'k2', '{"n":"fits"}');
      await table.save();
      const index = table.indexes.all[0]!;
      expect([index.isRestored, [...index.doubtfulIds()].length]).to.deep.equal([isRestored, isRestored ? 98 : 99]);
    }
  });

  it('count as memory before they are loaded, and can be given up then', async () => {
    await saveNumbers();
    const table = new Indexed(rig, [['n']]);
    await table.restore();
    expect(table.indexes.bytes).to.be.above(100);
    table.indexes.giveUpLargest();
    expect([table.indexes.bytes, table.indexes.status[0]!.state]).to.deep.equal([0, 'failed']);
  });

  it('are loaded in a node that is nearly full, where a new one is not built', async () => {
    await saveNumbers();
    const memory = new MemoryBudget(2 ** 30);
    const table = new Indexed(rig, [['m'], ['n']], { memory });
    await table.restore();
    while (!table.store.buildIndex());
    const liveBytes = 0.95 * memory.bytesMax;
    memory.add({ memory: { ...table.store.memory, liveBytes } });
    table.indexes.begin();
    const states = (): string[] => table.indexes.status.map(({ state }) => state);
    await until(() => !states().includes('building'));
    table.indexes.stop();
    expect(states()).to.deep.equal(['failed', 'ready']);
  });

  it('are right if values change during the dump, before the load and during it', async () => {
    const random = new Random(1);
    const keys = 20_000;
    const list = [['n'], ['tags', 'name']];
    const value = () => {
      const name = `${random.below(50) === 0 ? 'x'.repeat(300) : ''}${random.below(1e9)} and a long tail`;
      const tags = Array.from({ length: random.below(4) }, () => random.below(9));
      return random.below(50) === 0 ? 'no JSON' : JSON.stringify({ n: random.below(1_000), name, tags });
    };
    const change = (table: Indexed): void => {
      for (let i = 0; i < 20; i += 1) {
        table.put(`k${random.below(keys * 1.1)}`, random.below(3) === 0 ? null : value(), random.below(2));
      }
      table.store.sweep(2 ** 40, 2_000);
    };
    const changeUntil = async (table: Indexed, work: Promise<unknown>): Promise<void> => {
      const done = work.then(() => true);
      for (let turns = 0; turns < 60 && !(await Promise.race([done, nextTurn(false)])); turns += 1) change(table);
      await done;
    };
    const first = new Indexed(rig, list);
    for (let i = 0; i < keys; i += 1) first.put(`k${i}`, value());
    await first.build();
    // The store also changes after each piece.
    const keeper = first.file.keeper!;
    const beginDump = keeper.beginDump.bind(keeper);
    keeper.beginDump = () => {
      const { parts, end } = beginDump();
      function* changing(pieces: Iterable<Buffer>): Generator<Buffer, void> {
        for (const piece of pieces) {
          yield piece;
          change(first);
        }
      }
      return { parts: parts.map((part) => ({ ...part, pieces: changing(part.pieces) })), end };
    };
    await changeUntil(first, first.file.write(subject, reach, never));

    const second = new Indexed(rig, list);
    expect(await second.restore()).to.deep.equal([]);
    change(second);
    await changeUntil(second, second.build());
    expect(second.valuesRead).to.be.below(keys / 2);
    await second.expectAsRebuilt();
  });

  it('are loaded without reading a value, beside a new one that is built', async () => {
    await saveNumbers();
    const same = new Indexed(rig, [['n']]);
    await same.restore();
    await same.build();
    expect([same.valuesRead, same.file.hasNewOrders]).to.deep.equal([0, false]);
    await same.expectAsRebuilt();
    const more = new Indexed(rig, [['m'], ['n']]);
    await more.restore();
    await more.build();
    expect(more.file.hasNewOrders).to.equal(true);
    await more.save();
    expect(more.file.hasNewOrders).to.equal(false);
    await more.expectAsRebuilt();
  });

  it('are built again for another format, or if they are damaged', async () => {
    await saveNumbers();
    const other = new Indexed(rig, [['n']], { name: 'json' });
    await other.restore();
    await other.build();
    expect(other.valuesRead).to.equal(100);

    const bytes = await readFile(rig.path);
    bytes[bytes.length - tailBytes(bytes.subarray(-footerBytes), bytes.length) - 50]! ^= 1;
    await writeFile(rig.path, bytes);
    const damaged = new Indexed(rig, [['n']]);
    expect(String(await damaged.restore())).to.contain('the checksum of the order of index ["n"]');
    await damaged.build();
    await damaged.expectAsRebuilt();
  });

  it('get the schemas of their values first, so that a write can remove the old entry', async () => {
    await saveNumbers({ schema: 'n' });
    const table = new Indexed(rig, [['n']], { schema: 'n' });
    await table.restore();
    table.put('k5', `${framing}500`);
    await table.build();
    table.put('k6', `${framing}600`);
    expect(table.valuesRead).to.be.below(20);
    await table.expectAsRebuilt();
  });

  it('are built again if the registry has another schema under the same id', async () => {
    await saveNumbers({ schema: 'n' });
    const table = new Indexed(rig, [['n']], { schema: 'm' });
    await table.restore();
    await table.build();
    expect(table.warnings.join()).to.contain('a schema of its values is missing or has changed');
    await table.expectAsRebuilt();
  });

  it('get a new version if their bytes change', async () => {
    const table = new Indexed(rig, [['a'], ['a', 'b.c']]);
    const values = [
      'null',
      'true',
      '-1.5',
      '0',
      '9007199254740993',
      '1e30',
      '"text"',
      '"\\u00e9\\u0000"',
      '[]',
      '[1,"a"]',
    ];
    values.push('{"x":[1]}', `"${'long'.repeat(100)}"`, JSON.stringify(Array.from({ length: 300 }, (_, i) => i)));
    for (const [i, value] of values.entries()) table.put(`k${i}`, `{"a":${value},"b":{"c":${i}}}`);
    await table.build();
    const { parts, end } = table.file.keeper!.beginDump();
    const found = parts.map(({ version, pieces }) => [version, crc32c(Buffer.concat([...pieces]))]);
    end();
    expect(found, 'increase `version` in index-keeper.ts').to.deep.equal([
      [3, 1_800_887_578],
      [4, 1_431_442_200],
    ]);
  });
});
