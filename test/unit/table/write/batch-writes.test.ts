import { createHook } from 'node:async_hooks';
import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { TableApi, type Write } from '../../../../src/table/api/table-api.ts';
import { errorAsAnswer } from '../../../../src/table/slices.ts';
import type { Table } from '../../../../src/table/table.ts';
import type { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { startReadyNode } from '../../../support/nodes/http-node.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { ownerNodes } from '../../../support/rigs/owner-rig.ts';
import { runOf, submitted } from '../../../support/submitted.ts';
import { until } from '../../../support/until.ts';

interface Rig {
  readonly table: Table;
  readonly topic: MemoryLog;
  stop(): Promise<unknown>;
}

interface Kind {
  start(): Promise<Rig>;
  readonly hasOwners: boolean;
}

const rows = 6;
const spellingsOf = (row: number) => [`{"x":${row},"y":0}`, `{"y":0,"x":${row}}`].map((text) => Buffer.from(text));
const badValue = Buffer.from('refused by Kafka');
const refusal = new BitacoraError('log_rejected', 'Kafka refused the write.');

async function startNode(key: 'auto' | 'json', partitions = 1): Promise<Rig> {
  const format = tableFormat({ topic: 'test', key, value: 'auto', registry: undefined });
  const node = await startReadyNode({ format, partitions });
  return { table: node.table, topic: node.log, stop: () => node.stop() };
}

/** The first node owns all partitions, and the test writes to the second. */
async function startForwarding(): Promise<Rig> {
  const { topic, nodes } = await ownerNodes(2, 3);
  return { table: nodes[1]!.table, topic, stop: () => Promise.all(nodes.map(({ table }) => table.stop())) };
}

const kinds: Record<string, Kind> = {
  'without owners': { start: () => startNode('auto', 3), hasOwners: false },
  'at the owner': { start: () => startNode('auto', 3), hasOwners: true },
  'with the owner on another node': { start: startForwarding, hasOwners: true },
  'with keys by value': { start: () => startNode('json'), hasOwners: false },
  'with keys by value and owners': { start: () => startNode('json'), hasOwners: true },
};

describe('a batch of writes', () => {
  const rigs: Rig[] = [];
  afterEach(() => Promise.all(rigs.splice(0).map((rig) => rig.stop())));

  async function open({ start, hasOwners }: Kind): Promise<{ api: TableApi; table: Table }> {
    const rig = await start();
    const { table, topic } = rig;
    rigs.push(rig);
    const append = topic.append.bind(topic);
    topic.append = (record) => (record.value?.equals(badValue) ? Promise.reject(refusal) : append(record));
    topic.beforeAppend = (batch) =>
      batch.some(({ value }) => value?.equals(badValue))
        ? { kind: 'rejected', retry: 'split', error: refusal }
        : undefined;
    const api = new TableApi(table);
    const key = Buffer.from('"first"');
    await api.writes.one({ key, value: key, onlyIf: hasOwners ? 'absent' : undefined }, 'applied');
    expect(table.hasOwners).to.equal(hasOwners);
    return { api, table };
  }

  function drawWrite(random: Random, hasOwners: boolean, isSet: boolean): Write {
    const key = spellingsOf(random.below(rows))[random.below(2)]!;
    const draw = random.below(12);
    if (draw === 0) return { key, value: badValue };
    if (draw === 1) return { key: Buffer.from('\0bitacora/key'), value: key };
    const value = Buffer.from(`value ${random.below(1e6)}`);
    if (isSet || draw > 5) return { key, value };
    if (draw < 4 || !hasOwners) return { key, value: null };
    return { key, value, onlyIf: draw === 4 ? 'absent' : 'present' };
  }

  async function valuesIn(api: TableApi): Promise<(string | undefined)[]> {
    const texts = Array.from({ length: rows }, (_, row) => spellingsOf(row)).flat();
    return Promise.all(
      texts.map(async (text) => (await api.reads.get(text, { level: 'local' })).reading.found?.latin1),
    );
  }

  function shown(outcome: object): string {
    const error = 'error' in outcome ? outcome.error : outcome;
    if (error instanceof BitacoraError) return error.code;
    const { key, applied } = outcome as { key: Buffer; applied: boolean };
    return `${key} ${applied ? 'applied' : 'logged'}`;
  }

  it('judges a condition after the earlier writes of the batch, which move the row to another spelling and back', async () => {
    const { api } = await open(kinds['with keys by value and owners']!);
    const [key, other] = spellingsOf(0) as [Buffer, Buffer];
    const value = Buffer.from('old');
    await api.writes.one({ key, value }, 'applied');
    const writes: Write[] = [
      { key: other, value },
      { key, value },
      { key, value: Buffer.from('new'), onlyIf: 'present' },
    ];
    const outcomes = await api.writes.each(writes, 'applied');
    expect(outcomes.map(shown)).to.deep.equal(writes.map((each) => `${each.key} applied`));
    expect((await valuesIn(api)).slice(0, 2)).to.deep.equal(['new', 'new']);
  });

  it('is joined by single writes that make no promise', async () => {
    const { api } = await open(kinds['at the owner']!);
    const write = { key: Buffer.from('"first"'), value: Buffer.from('value') };
    const first = api.writes.one(write, 'applied');
    let promises = 0;
    const init = (_id: number, type: string): void => {
      if (type === 'PROMISE') promises += 1;
    };
    const hook = createHook({ init }).enable();
    api.writes.submit([write], 'applied', () => {});
    hook.disable();
    await Promise.all([first, api.writes.one(write, 'applied')]);
    expect(promises).to.equal(0);
  });

  for (const [name, kind] of Object.entries(kinds)) {
    it(`stays behind the single writes of its turn, which each end once, ${name}`, async () => {
      const { api } = await open(kind);
      const key = spellingsOf(0)[0]!;
      const put = (text: string): Write => ({ key, value: Buffer.from(text) });
      const singles = [put('1'), { key, value: badValue }, { ...put('2'), ttlMs: 0 }, { key, value: null }];
      const outcomes = singles.map((): string[] => []);
      for (const [i, write] of singles.entries()) {
        api.writes.submit([write], 'applied', (outcome) => outcomes[i]!.push(shown(outcome)));
      }
      await api.writes.each([put('last')], 'applied');
      await until(() => outcomes.every(({ length }) => length > 0));
      expect(outcomes).to.deep.equal([[`${key} applied`], ['log_rejected'], ['parameter_invalid'], [`${key} applied`]]);
      expect((await valuesIn(api))[0]).to.equal('last');
    });

    it(`has the outcomes and leaves the values of single writes, ${name}`, async () => {
      const { api: batched } = await open(kind);
      const { api: single } = await open(kind);
      const random = new Random(58);
      for (let round = 0; round < testCount(200); round += 1) {
        const isSets = round % 2 === 1;
        const writes = Array.from({ length: random.below(14) }, () => drawWrite(random, kind.hasOwners, isSets));
        const sets = writes.map(({ key, value }) => ({
          key: key as Buffer,
          value: value as Buffer,
          expiresAtMs: undefined,
        }));
        const outcomes = await (isSets
          ? submitted(batched.writes, round % 4 === 1 ? sets : runOf(sets))
          : batched.writes.each(writes, 'applied'));
        const expected: object[] = [];
        for (const write of writes) expected.push(await errorAsAnswer(() => single.writes.one(write, 'applied')));
        expect(outcomes.map(shown), `the outcomes of round ${round}`).to.deep.equal(expected.map(shown));
        expect(await valuesIn(batched), `the values after round ${round}`).to.deep.equal(await valuesIn(single));
      }
    });

    it(`makes puts to different rows in one call, ${name}`, async () => {
      const { api, table } = await open(kind);
      const calls: number[] = [];
      const submit = table.writes.submit.bind(table.writes);
      table.writes.submit = (all, ...rest) => {
        calls.push(all.length);
        submit(all, ...rest);
      };
      const keys = Array.from({ length: rows }, (_, row) => spellingsOf(row)[0]!);
      const puts = keys.map((key) => ({ key, value: key, expiresAtMs: undefined }));
      await api.writes.each(puts, 'applied');
      await submitted(api.writes, puts);
      await submitted(api.writes, runOf(puts));
      expect(calls).to.deep.equal([rows, rows, rows]);
    });
  }
});
