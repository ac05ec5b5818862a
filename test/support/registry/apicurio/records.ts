import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../../../src/formats/formats.ts';
import { type RegistryConnection, SchemaRegistry } from '../../../../src/formats/registry.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { ask } from '../../clients/http-client.ts';
import { startReadyNode } from '../../nodes/http-node.ts';
import { silentLogger } from '../../rigs/kafka-log.ts';
import { putIn } from '../../rigs/table-writes.ts';

/**
 * A record as Serdes.java prints and reads it, with bytes in hex. records.json has what it wrote to an empty registry.
 */
export interface HexRecord {
  readonly topic: string;
  readonly key: string;
  readonly value: string | null;
  readonly headers: Readonly<Record<string, string>>;
}

export interface Settings extends RegistryConnection {
  readonly key?: FormatName;
  readonly value?: FormatName;
  readonly folder?: string;
}

/** A node whose topic has the records. */
export async function nodeWith(records: readonly HexRecord[], settings: Settings) {
  const { key = 'registry', value = 'registry', folder, ...connection } = settings;
  const { topic } = records[0]!;
  const registry = new SchemaRegistry(
    { ...connection, ...(topic.endsWith('payload-contentId') && { apicurioId: 'contentId' }) },
    { clock: systemClock, logger: silentLogger, ...(folder && { folder }) },
  );
  const node = await startReadyNode({ format: tableFormat({ topic, key, value, registry }) });
  for (const record of records) {
    const headers = Object.entries(record.headers).map(([name, hex]) => [name, Buffer.from(hex, 'hex')] as const);
    await putIn(node.table, Buffer.from(record.key, 'hex'), Buffer.from(record.value!, 'hex'), {
      wait: 'applied',
      headers,
    });
  }
  await node.table.keys.finder?.ready(true);
  let last: HexRecord;
  const append = node.log.append.bind(node.log);
  const note = (record: Parameters<typeof append>[0]): void => {
    const headers = Object.fromEntries(
      [...(record.headers ?? [])].map(([name, bytes]) => [name, bytes!.toString('hex')]),
    );
    last = { topic, key: record.key.toString('hex'), value: record.value?.toString('hex') ?? null, headers };
  };
  node.log.append = (record) => {
    note(record);
    return append(record);
  };
  const send = (method: string, path: string, json?: unknown) =>
    ask(
      node,
      method,
      path,
      json === undefined ? {} : { body: JSON.stringify(json), headers: { 'Content-Type': 'application/json' } },
    );
  return {
    send,
    get: async (text: string) => (await send('GET', `/rpc?key=${text}`)).json(),
    /** The record that a request has added to the topic. */
    async written(method: string, path: string, json?: unknown): Promise<HexRecord> {
      const answer = await send(method, path, json);
      expect(answer.status, answer.text).to.equal(200);
      return last;
    },
    /** The value that a merge patch leaves. */
    async patch(text: string, json: unknown): Promise<string> {
      const headers = { 'Content-Type': 'application/merge-patch+json' };
      const answer = await ask(node, 'PATCH', `/rpc?key=${text}`, { body: JSON.stringify(json), headers });
      expect(answer.status, answer.text).to.equal(200);
      return node.table.peek(Buffer.from(records[0]!.key, 'hex')).found!.value.toString('hex');
    },
    /** Lets the time pass, and returns the headers of the tombstone that the first key then gets. */
    async tombstoneHeadersAfter(ms: number): Promise<HexRecord['headers']> {
      const key = Buffer.from(records[0]!.key, 'hex');
      const { partition, offset } = node.table.peek(key).found!;
      node.clock.wallMs += ms;
      await node.table.writes.removeExpired([key]);
      const headers = await node.log.headersAt(partition, offset + 1);
      return Object.fromEntries(headers!.map(([name, bytes]) => [name, bytes!.toString('hex')]));
    },
    async stop() {
      await node.stop();
      registry.stop();
    },
  };
}
