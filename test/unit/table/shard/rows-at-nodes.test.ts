import { expect } from 'chai';
import { AvroWatches } from '../../../../src/doors/avro/watches.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import type { Condition, Table } from '../../../../src/table/table.ts';
import { View } from '../../../../src/table/view.ts';
import type { Writes } from '../../../../src/table/write/writes.ts';
import type { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { registered, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { framed } from '../../../support/model/schemas.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

const partitions = 6;
const linearizable = { level: 'linearizable' } as const;
const format = () => tableFormat({ topic: 'topic', key: 'json', value: 'string', registry: undefined });

describe('keys by value at nodes that keep a part of the table each', () => {
  let topic: MemoryLog;
  let nodes: ShardNode[];

  beforeEach(async () => {
    ({ topic, nodes } = await shardNodes(3, { partitions, replicas: 1, format }));
  });

  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  const produce = (key: string, value: string | null, atMs: number) =>
    topic.appendForeign(
      partitioners.murmur2(Buffer.from(key), partitions),
      Buffer.from(key),
      value === null ? null : Buffer.from(value),
      atMs,
    );

  async function read(table: Table, text: string) {
    return (await new TableApi(table).reads.get(Buffer.from(text), linearizable)).reading.found;
  }

  function write(table: Table, text: string, value: string | null, onlyIf?: Condition) {
    const given = { key: { text: Buffer.from(text) }, value: value === null ? null : Buffer.from(value), onlyIf };
    return new TableApi(table).writes.all([given], 'applied').then(
      () => true,
      (error: BitacoraError) => (error.code === 'condition_failed' ? false : Promise.reject(error)),
    );
  }

  async function scan(table: Table, byValue: boolean): Promise<[number, string][]> {
    const entries: [number, string][] = [];
    const scanning = await table.scan(linearizable, 'rows');
    let after: Buffer | undefined;
    do {
      for await (const page of scanning.pages({ after, limit: 3, byValue })) {
        for (const [key, { latin1 }] of page.entries) entries.push([JSON.parse(key.toString()).item, latin1]);
        after = page.after;
      }
    } while (after !== undefined);
    return entries;
  }

  const spellings = [
    (item: number) => `{"shop":"a","item":${item}}`,
    (item: number) => `{"shop": "a", "item": ${item}}`,
    (item: number) => `{"item":${item}.0,"shop":"a"}`,
  ];

  for (let seed = 1; seed <= testCount(10); seed += 1) {
    it(`are a map of their values, whoever writes them in whichever spelling, seed ${seed}`, async () => {
      const random = new Random(seed);
      const model = new Map<number, string>();
      let aheadMs = Date.now();
      for (let step = 0; step < 80; step += 1) {
        const item = 5 + random.below(10);
        const text = random.pick(spellings)(item);
        const { table } = random.pick(nodes);
        const value = random.below(4) === 0 ? null : `value ${step}`;
        const found = await read(table, text);
        expect(found?.latin1).to.equal(model.get(item));
        const kind = random.pick(['foreign', 'foreign', 'plain', 'absent', 'present', 'version'] as const);
        let isWritten = true;
        // Later than anything that nodes have written.
        aheadMs = Math.max(aheadMs, nodes[0]!.clock.nowMs()) + 1_000;
        if (kind === 'foreign') produce(text, value, aheadMs);
        else {
          const onlyIf = kind === 'plain' ? undefined : kind === 'version' ? (found ?? 'absent') : kind;
          isWritten = await write(table, text, value, onlyIf);
          expect(isWritten).to.equal(kind === 'absent' ? !found : kind !== 'present' || found !== undefined);
        }
        if (isWritten && value === null) model.delete(item);
        else if (isWritten) model.set(item, value!);
        if (step % 10 < 9) continue;
        expect(await scan(table, true)).to.deep.equal([...model].sort(([a], [b]) => a - b));
        expect(await scan(table, false)).to.have.deep.members([...model]);
      }
    });
  }

  for (const turns of [0, 8, 18]) {
    it(`tell all spellings, though another request shows a new order of fields ${turns} steps into the answer`, async () => {
      const items = Array.from({ length: 20 }, (_, item) => item);
      for (const item of items) for (const at of [0, 1]) produce(spellings[at]!(item), 'v', at + 1);
      const { table } = nodes[0]!;
      await until(async () => (await scan(table, true)).length === items.length);
      const finder = table.keys.finder!;
      const keys = items.map((item) => Buffer.from(spellings[0]!(item)));
      const meant = () => finder.meant([], keys, () => finder.ready(true));
      const before = await meant();
      const during = meant();
      for (let turn = 0; turn < turns; turn += 1) await undefined;
      await finder.placesOf([Buffer.from(spellings[2]!(100))]);
      expect(before).not.to.have.length(0);
      expect(await during).to.have.deep.members(before);
    });
  }

  it('keep the spellings that they have gathered when they meet a new order of fields', async () => {
    for (const at of [0, 1]) produce(spellings[at]!(1), 'v', at + 1);
    const { table } = nodes[0]!;
    await until(async () => (await scan(table, true)).length === 1);
    const finder = table.keys.finder!;
    const key = Buffer.from(spellings[0]!(1));
    const lookup = await finder.gather!([], [key], linearizable);
    await finder.placesOf([Buffer.from(spellings[2]!(100))]);
    expect(lookup.spellings(finder.index.placeOf(key))).to.have.length(2);
  });

  it('can be watched on the Avro port after the nodes have agreed on a spelling', async () => {
    const key = Buffer.from('{"shop":"a","item":1}');
    const { table } = nodes.find(({ shard }) => shard.holds(partitioners.murmur2(key, partitions)))!;
    await write(table, String(key), 'v', 'absent');
    const parameters = { prefix: Buffer.alloc(0), key, initial: true, position: null, limit: 10, waitMs: 0 };
    const page = await new AvroWatches(systemClock).next(parameters, new TableApi(table));
    expect(page).to.have.property('changes').with.length(1);
  });

  it('let one of the nodes that race for a new key have it, however each spells it', async () => {
    for (const [i, spell] of spellings.entries()) produce(spell(100 + i), 'v', i + 1);
    await until(async () => (await scan(nodes[0]!.table, true)).length === 3);
    for (let item = 0; item < 10; item += 1) {
      const won = await Promise.all(nodes.map(({ table }, i) => write(table, spellings[i]!(item), 'v', 'absent')));
      expect(won.filter(Boolean)).to.have.length(1);
    }
  });

  it('do not let the node that loses a race for an expired key hide the value of the winner', async () => {
    const [winner, loser] = nodes.map(({ table }) => table) as [Table, Table];
    await write(winner, spellings[0]!(100), 'v', 'absent');
    await write(loser, spellings[0]!(101), 'v', 'absent');
    const lease = { key: Buffer.from(spellings[2]!(1)), value: Buffer.from('old'), ttlMs: 1 };
    await new TableApi(winner).writes.one(lease, 'applied');
    await until(async () => (await read(loser, spellings[0]!(1))) === undefined);
    // The loser's tombstone for the expired spelling is slow on its way to the owner.
    const { writes } = loser as unknown as { writes: Writes };
    writes.write = async (...parts) => {
      Reflect.deleteProperty(writes, 'write');
      expect(await write(winner, spellings[0]!(1), 'won', 'absent')).to.equal(true);
      await new Promise((resolve) => setTimeout(resolve, 2));
      return writes.write(...parts);
    };
    expect(await write(loser, spellings[0]!(1), 'lost', 'absent')).to.equal(false);
    expect((await read(loser, spellings[0]!(1)))?.latin1).to.equal('won');
  });

  it('let one of the nodes have a key that is deleted and taken again, also if another spelling had it', async () => {
    await write(nodes[0]!.table, spellings[0]!(100), 'v', 'absent');
    for (let item = 0; item < 10; item += 1) {
      produce(spellings[2]!(item), 'theirs', 1);
      await read(nodes[0]!.table, spellings[0]!(item));
      const found = await nodes[0]!.table.keys.finder!.find([{ text: Buffer.from(spellings[0]!(item)) }], {
        purpose: 'condition',
        consistency: linearizable,
        view: View.all,
      });
      // The first node goes by what it has found before the second deletes the key and takes it again.
      const { table: late } = nodes[0]!;
      late.keys.finder!.find = async () => {
        Reflect.deleteProperty(late.keys.finder!, 'find');
        await write(nodes[1]!.table, spellings[1]!(item), null);
        expect(await write(nodes[1]!.table, spellings[1]!(item), 'second', 'absent')).to.equal(true);
        return found;
      };
      expect(await write(late, spellings[0]!(item), 'first', 'absent')).to.equal(false);
      expect((await read(late, spellings[0]!(item)))?.latin1).to.equal('second');
    }
  });
});

describe('a node with SHARD that keeps no key with a schema', () => {
  it('deletes a row by its framed bytes, although the topic has it in plain text', async () => {
    const server = await scriptedRegistry({ 'schemas/ids/1': registered('"string"') });
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    const format = () => tableFormat({ topic: 'topic', key: 'auto', value: 'string', registry });
    const { topic, nodes } = await shardNodes(2, { partitions: 1, replicas: 1, format, clock: systemClock });
    const [holder, other] = nodes.map(({ table }) => new TableApi(table));
    const valueOfRow = async () => (await holder!.reads.get(Buffer.from('a'), linearizable)).reading.found?.latin1;
    try {
      for (const key of [framed('text', 'z'), Buffer.from('a')]) {
        topic.appendForeign(0, key, Buffer.from('v'), Date.now());
        await holder!.reads.get(Buffer.from('z'), linearizable);
      }
      expect(await valueOfRow()).to.equal('v');
      await other!.writes.one({ key: framed('text', 'a'), value: null, onlyIf: 'present' }, 'applied');
      expect(await valueOfRow()).to.equal(undefined);
    } finally {
      await Promise.all([...nodes.map(({ table }) => table.stop()), server.stop()]);
    }
  });
});
