import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { parseQuery, type QueryTexts } from '../../../../../src/query/query.ts';
import { kindOf } from '../../../../../src/table/kind.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HeldLog, startNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { wrapped } from '../../../../support/samples/connect-records.ts';
import { until } from '../../../../support/until.ts';

const J = JSON.stringify;
const placeholder = '__debezium_unavailable_value';
const columns = [
  { field: 'n', type: 'int32' },
  { field: 'title', type: 'string' },
  { field: 'meta', type: 'string', name: 'io.debezium.data.Json' },
  { field: 'tags', type: 'array', items: { type: 'int32' } },
  { field: 'words', type: 'array', items: { type: 'string' } },
  { field: 'image', type: 'bytes' },
];
const whole = { n: 1, title: `${placeholder}!`, meta: '{"a":1}', tags: [95, 95, 100], words: ['a'], image: 'AA==' };
const unsent = {
  title: placeholder,
  meta: placeholder,
  tags: [...Buffer.from(placeholder)],
  words: [placeholder],
  image: Buffer.from(placeholder).toString('base64'),
};
const event = (after: object) => J({ before: null, after, source: { connector: 'postgresql' }, op: 'u' });
const eventFields = [
  { field: 'after', type: 'struct', fields: columns },
  { field: 'source', type: 'struct', fields: [] },
  { field: 'op', type: 'string' },
];
const forms: Record<string, (row: object) => string> = {
  'an event': event,
  'an event with a schema': (row) => wrapped(eventFields, event(row)),
  'an unwrapped row': (row) => wrapped(columns, J(row)),
};
const formatOf = (keep: object | undefined) =>
  tableFormat({ topic: 'test', key: 'connect', value: 'debezium', registry: undefined, keep });

describe("Debezium's placeholder for a column that it has not sent", () => {
  let node: TestNode | undefined;
  afterEach(() => node?.stop());

  for (const [name, form] of Object.entries(forms)) {
    for (const keep of [undefined, {}]) {
      it(`is no value in ${name}${keep ? ', with keep: rows' : ''}`, async () => {
        const log = new HeldLog('test');
        await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
        for (const [i, row] of [whole, { n: 2, ...unsent }].entries()) {
          log.appendForeign(0, Buffer.from(`${i + 1}`), Buffer.from(form(row)), 1);
        }
        const own = await startNode({ log, format: formatOf(keep) });
        node = own;
        await until(() => own.table.status().ready);
        const query = async (where: object) =>
          (await ask(own, 'POST', '/rpc/query', { body: J({ where }) })).json().entries as Record<string, unknown>[];
        const keys = async (where: object) => (await query(where)).map(({ key }) => key).join();

        for (const fields of [[], Object.keys(unsent)]) {
          own.table.indexes!.set(fields.map((field) => [field]));
          await until(() => own.table.indexes!.all.every(({ isBuilt }) => isBuilt));
          for (const [field, value] of Object.entries(unsent)) {
            expect(await keys({ [field]: value }), field).to.equal('');
          }
          expect(await keys({ tags: 95 })).to.equal('1');
          expect(await keys({ title: { $contains: 'debezium' } })).to.equal('1');
        }

        const read = async (key: number) => (await ask(own, 'GET', `/rpc?key=${key}`)).json();
        expect(await read(1)).not.to.have.property('unavailable');
        for (const entry of [await read(2), ...(await query({ n: 2 }))]) {
          const { fields, advice } = entry.unavailable as Record<string, unknown>;
          expect(fields).to.deep.equal(Object.keys(unsent));
          expect(advice).to.include('REPLICA IDENTITY FULL');
        }
        expect(await keys({ n: 2 })).to.equal('2');
        await until(() => own.complaints.some((line) => /value of "meta".*REPLICA IDENTITY FULL/.test(line)));
        const hinted = (texts: QueryTexts) =>
          own.table.replica.unavailable.hints(parseQuery(texts)).map(({ field }) => field);
        expect(hinted({ where: J({ n: 1, 'meta.a': 1 }), sort: ['title'] })).to.deep.equal(['title', 'meta']);
        expect(hinted({ where: J({ n: 1 }) })).to.deep.equal([]);
      });
    }
  }

  it('is still known after a start from a snapshot, and a damaged record with it stops nothing', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-unavailable-'));
    try {
      // The log goes on taking records when the node has stopped.
      const log = Object.assign(new HeldLog('test'), { drain: async () => {} });
      await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
      log.appendForeign(0, Buffer.from('1'), Buffer.from(`{"\\x":"${placeholder}"}`), 1);
      log.appendForeign(0, Buffer.from('2'), Buffer.from(event({ title: placeholder })), 1);
      const snapshots = { path: join(folder, 'snapshot'), intervalMs: 60_000 };
      for (const isFirst of [true, false]) {
        const own = await startNode({ log, snapshots, format: formatOf({}) });
        node = own;
        await until(() => own.table.status().ready);
        expect(own.table.status().startedFrom?.place === 'snapshot').to.equal(!isFirst);
        expect(own.table.replica.unavailable.counts).to.deep.equal({ title: 1 });
        await own.stop();
      }
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  it('does not cost an older snapshot that has rows which the topic has lost', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-unavailable-'));
    try {
      const snapshots = { path: join(folder, 'snapshot'), intervalMs: 60_000 };
      const format = formatOf({});
      // With another name of the format, the snapshot has the settings that release 0.2.0 notes.
      const released = { ...format, names: { ...format.names, value: 'json' as const } };
      for (const each of [released, format]) {
        const log = new HeldLog('test');
        await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
        if (each === released) log.appendForeign(0, Buffer.from('1'), Buffer.from(event({ title: 'a' })), 1);
        const own = await startNode({ log, snapshots, format: each });
        node = own;
        await until(() => own.table.status().ready);
        await own.stop();
      }
      expect(node!.complaints.join()).to.match(
        /the snapshot is kept as .*, because the topic has lost its latest records/,
      );
      expect(await readdir(folder)).to.have.length(2);
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  it('is not left in the rows of an older snapshot, and peers of that release are still asked', () => {
    const { settings, kept } = kindOf(formatOf({}));
    expect(kept).to.equal('KEEP=rows (of debezium, rules 1)');
    expect(settings).not.to.deep.equal(['VALUE_FORMAT=debezium (rules 2)', kept]);
  });
});
