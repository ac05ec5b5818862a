import type { IncomingMessage } from 'node:http';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { readBody, valueLimit } from '../../../../src/doors/http/body.ts';
import { type FormatName, tableFormat } from '../../../../src/formats/formats.ts';
import { Filter } from '../../../../src/query/filter.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import type { ConsistentReads } from '../../../../src/table/read/consistent-reads.ts';
import { EventStream } from '../../../support/clients/event-stream.ts';
import { TurnCounter } from '../../../support/judges/turn-counter.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { until } from '../../../support/until.ts';

const keys = Array.from({ length: 40 }, (_, i) => `k${String(i).padStart(2, '0')}`);

interface Page {
  readonly entries: readonly { key: string }[];
  readonly after?: string;
  readonly values: readonly { code?: string }[];
  readonly written: readonly { offset: number }[];
}

describe('a large request', () => {
  let node: TestNode;
  let turns: TurnCounter;
  const streams: EventStream[] = [];

  async function start(key: FormatName = 'auto', value: FormatName = 'json'): Promise<void> {
    const format = tableFormat({ topic: 'test', key, value, registry: undefined });
    node = await startReadyNode({ format, valueBytesMax: 1_000_000 });
    await until(() => node.table.store.isOrdered);
    turns = new TurnCounter();
  }

  async function send(path: string, body?: object): Promise<Page> {
    const post = body && {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify(body),
    };
    const response = await fetch(`http://127.0.0.1:${node.port}${path}`, post);
    expect(response.status).to.equal(200);
    return (await response.json()) as Page;
  }

  const fill = (value = '{"n":1}'): Promise<Page> =>
    send('/rpc/batch', { writes: keys.map((key) => ({ key, value })) });

  async function watch(query: string, headers = {}): Promise<EventStream> {
    streams.push(await EventStream.open(node, query, headers));
    return streams.at(-1)!;
  }

  async function keysOf(stream: EventStream): Promise<unknown[]> {
    const seen: unknown[] = [];
    while (seen.length < keys.length) seen.push((await stream.next()).key);
    return seen;
  }

  afterEach(async () => {
    turns.stop();
    for (const stream of streams.splice(0)) await stream.close();
    await node.stop();
  });

  for (const [name, read] of Object.entries({
    scan: async () => (await send('/rpc/scan')).entries,
    batch: async () => (await send('/rpc/batch', { keys })).values,
    watch: async () => keysOf(await watch('initial=true')),
  })) {
    it(`gives others a turn while a ${name} decodes values that take long`, async () => {
      await start('auto', name === 'batch' ? 'json-last' : 'json');
      await fill();
      turns.count(node.table.format.value, 'members');
      expect(await read()).to.have.length(keys.length);
      expect(turns.most).to.be.within(1, 3);
    });
  }

  it('gives others a turn while a live query tries a filter that takes long', async () => {
    await start();
    await fill();
    const filter = Filter.parse('{"n":{"$gt":0}}');
    turns.count(filter as { matches: Filter['matches'] }, 'matches');
    const api = new TableApi(node.table);
    const query = api.watches.filter(filter, AbortSignal.abort());
    const { changes } = await api.watches.bytes({ prefix: Buffer.alloc(0) })({
      query,
      after: 'start',
      limit: 100,
      waitMs: 0,
    });
    expect(changes).to.have.length(keys.length);
    expect(turns.most).to.be.within(1, 3);
  });

  it('returns a whole page of a scan, and a whole batch, whose values swell when they are decoded', async () => {
    await start();
    await fill();
    const swollen = `"value":"${'v'.repeat(1024 * 1024)}"`;
    node.table.format.value.members = () => swollen;
    const { entries, after } = await send('/rpc/scan');
    expect(entries.map(({ key }) => key)).to.deep.equal(keys);
    expect(after).to.equal(undefined);
    const { values } = await send('/rpc/batch', { keys });
    expect(values.map(({ code }) => code)).to.deep.equal(keys.map(() => undefined));
  });

  it('encodes the values of a batch in several turns', async () => {
    await start();
    turns.count(node.table.format.value, 'bytesOf');
    const { written } = await fill(`"${'v'.repeat(20_000)}"`);
    expect(written.map(({ offset }) => offset)).to.deep.equal(keys.map((_, i) => i));
    expect(turns.most).to.be.within(1, 8);
  });

  const longKeys = keys.map((key) => `"${key.repeat(7_000)}"`);
  const writes = longKeys.map((key) => ({ key, value: '1' }));
  for (const [name, path, body] of [
    ['reads', '/rpc/batch', { keys: longKeys }],
    ['writes', '/rpc/batch', { writes }],
    ['atomic writes', '/rpc/batch?atomic=true', { writes }],
  ] as const) {
    it(`finds the rows for ${name} of long keys in several turns`, async () => {
      await start('json');
      turns.count(node.table.format.keyValues!, 'meanings');
      const { values, written = values } = await send(path, body);
      expect(written).to.have.length(keys.length);
      expect(turns.most).to.be.within(1, turns.steps / 4);
    });
  }

  it('does not repeat partitions that the topic lacks in each event of a watch', async () => {
    await start();
    await fill();
    const { id } = await (await watch('key=none')).next();
    const stream = await watch('', { 'Last-Event-ID': `${id}${'.0'.repeat(1_000)}~~0${'.0'.repeat(1_000)}` });
    const first = await stream.next();
    expect(first.key).to.equal(keys[0]);
    expect(first.id!.length).to.be.below(50);
  });

  it('waits for a limited number of the partitions in which a watcher is ahead', async () => {
    await start();
    const { id } = await (await watch('key=none')).next();
    let waits = 0;
    const { reads } = node.table as unknown as { reads: ConsistentReads };
    reads.reach = async (consistency) => {
      waits += consistency.level === 'session' ? consistency.positions.size : 0;
      throw new BitacoraError('position_unknown', 'The topic has no such partition.');
    };
    const refusal = await watch('', { 'Last-Event-ID': id + '.1'.repeat(5_000) }).catch(
      (error: Error) => error.message,
    );
    expect(refusal).to.include('position_gone');
    expect(waits).to.be.within(1, 1_000);
  });

  it('takes a body of many small chunks in several turns', async () => {
    await start();
    const request = Object.assign(new PassThrough({ objectMode: true }), {
      headers: { 'transfer-encoding': 'chunked' },
    });
    const sent = Buffer.from(Array.from({ length: 20_000 }, (_, i) => i % 251));
    for (const byte of sent) request.write(Buffer.of(byte));
    request.end();
    const body = readBody(request as unknown as IncomingMessage, valueLimit(sent.length));
    request.on('data', () => turns.step());
    expect((await body)!.equals(sent)).to.equal(true);
    expect(turns.most).to.be.within(1, 5_000);
  });
});
