import avsc from 'avsc';
import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { framingOf } from '../../../../src/formats/schema-id.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import type { Table } from '../../../../src/table/table.ts';
import { patchOperation } from '../../../../src/table/write/patch.ts';
import { registered, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { ownerNodes } from '../../../support/rigs/owner-rig.ts';
import { shardNodes } from '../../../support/rigs/shard-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';

describe('patches at several nodes', () => {
  const key = Buffer.from('k');
  const wait = 'applied';
  let tables: Table[];
  afterEach(() => Promise.all(tables.map((table) => table.stop())));

  function patch(table: Table, change: object, format = table.format.names.value): Promise<BitacoraError | undefined> {
    const none = { expiresAtMs: undefined, onlyIf: undefined };
    const args = { key, patch: Buffer.from(JSON.stringify(change)), format, ...none };
    return table.writes.execute(patchOperation(table.format), args, wait).then(
      () => undefined,
      (error: BitacoraError) => error,
    );
  }
  const stored = async () => (await tables[0]!.read(key, { level: 'linearizable' })).found!.value;
  const names = Array.from({ length: 90 }, (_, i) => `f${i}`);
  const all = Object.fromEntries(names.map((name, i) => [name, i + 1]));

  async function patchAll(): Promise<void> {
    const errors = await Promise.all(names.map((name, i) => patch(tables[i % tables.length]!, { [name]: i + 1 })));
    expect(errors.filter((error) => error !== undefined)).to.deep.equal([]);
  }

  it('lose no field when they come at once', async () => {
    tables = (await ownerNodes(3)).nodes.map(({ table }) => table);
    await putIn(tables[0]!, key, Buffer.from('{"own":true}'), { wait });
    await patchAll();
    expect(JSON.parse(String(await stored()))).to.deep.equal({ own: true, ...all });
  });

  it('lose no field with SHARD and a schema that the owner has yet to fetch', async () => {
    const schema = { type: 'record' as const, name: 'Row', fields: names.map((name) => ({ name, type: 'int' })) };
    const type = avsc.Type.forSchema(schema);
    const server = await scriptedRegistry({ 'schemas/ids/7': registered(schema) });
    const registries: SchemaRegistry[] = [];
    const format = () => {
      registries.push(new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger }));
      return tableFormat({ topic: 'topic', key: 'string', value: 'registry', registry: registries.at(-1) });
    };
    try {
      tables = (await shardNodes(3, { format, replicas: 1, clock: systemClock })).nodes.map(({ table }) => table);
      const bytesOf = (row: object) => Buffer.concat([framingOf({ id: 7 }), type.toBuffer(row)]);
      await putIn(tables[0]!, key, bytesOf(Object.fromEntries(names.map((name) => [name, 0]))), { wait });
      await patchAll();
      expect(await stored()).to.deep.equal(bytesOf(all));
    } finally {
      for (const registry of registries) registry.stop();
      await server.stop();
    }
  });

  it('are refused by an owner with another format', async () => {
    tables = (await ownerNodes(2)).nodes.map(({ table }) => table);
    await putIn(tables[0]!, key, Buffer.from('{}'), { wait });
    expect((await patch(tables[1]!, { a: 1 }, 'connect'))?.detail).to.include('Give all nodes the same format');
    expect(String(await stored())).to.equal('{}');
  });

  it('are refused with SHARD at every node if the format only reads values', async () => {
    const format = () => tableFormat({ topic: 'topic', key: 'string', value: 'msgpack', registry: undefined });
    tables = (await shardNodes(2, { format, replicas: 1 })).nodes.map(({ table }) => table);
    await putIn(tables[0]!, key, Buffer.from([0x80]), { wait });
    const amendment = { key, patch: Buffer.from('{"a":1}'), ttlMs: undefined, onlyIf: undefined };
    for (const table of tables) {
      const error = await new TableApi(table).writes.amend(amendment, wait).catch((error: unknown) => error);
      expect(error).to.include({ code: 'read_only' });
    }
  });
});
