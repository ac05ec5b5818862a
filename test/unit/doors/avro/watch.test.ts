import { expect } from 'chai';
import { type AvroClient, AvroRig } from '../../../support/avro/avro-rig.ts';
import { deleteIn, putIn } from '../../../support/rigs/table-writes.ts';
import { until } from '../../../support/until.ts';

interface Page {
  readonly changes: readonly {
    readonly key: Buffer;
    readonly value: Buffer | null;
    readonly offset: number;
    readonly reason: 'DELETED' | 'EXPIRED' | null;
  }[];
  readonly position: string;
  readonly isCurrent: boolean;
}

const bytes = (text: string) => Buffer.from(text);
const request = {
  prefix: Buffer.alloc(0),
  key: null,
  initial: false,
  position: null,
  limit: 100,
  waitMs: 5_000,
  table: null,
};
const texts = ({ changes }: Page) => changes.map(({ key, value, reason }) => `${key} ${value ?? reason}`);

describe('watch on the Avro socket', () => {
  let rig: AvroRig;
  let client: AvroClient;

  beforeEach(async () => {
    rig = await AvroRig.start({ ordered: true });
    client = await rig.client();
    const isReady = async () => (await client.call('watch', request)).error === undefined;
    await until(isReady);
  });

  afterEach(async () => {
    expect(rig.complaints).to.deep.equal([]);
    await rig.stop();
  });

  const watch = async (more: object): Promise<Page> => (await client.value('watch', { ...request, ...more })) as Page;

  async function write(key: string, value: string | null): Promise<void> {
    if (value === null) await deleteIn(rig.table, bytes(key), { wait: 'applied' });
    else await putIn(rig.table, bytes(key), bytes(value), { wait: 'applied' });
  }

  it('returns the entries that exist, then what has changed since, from any of its positions', async () => {
    await write('a', '1');
    await write('b', '2');
    const first = await watch({ initial: true, limit: 1 });
    expect([texts(first), first.isCurrent]).to.deep.equal([['a 1'], false]);
    const second = await watch({ position: first.position });
    expect([texts(second), second.isCurrent]).to.deep.equal([['b 2'], true]);
    await write('c', '3');
    await write('b', null);
    const third = await watch({ position: second.position });
    expect(texts(third)).to.deep.equal(['c 3', 'b DELETED']);
    expect(third.changes[1]).to.deep.include({ offset: 3, expiresAtMs: null, contentType: null });
    expect(texts(await watch({ position: second.position, prefix: bytes('c') }))).to.deep.equal(['c 3']);
    expect(texts(await watch({ position: second.position, key: bytes('b') }))).to.deep.equal(['b DELETED']);
  });

  it('waits for a change while other calls of the connection go on', async () => {
    const { position } = await watch({});
    const waiting = client.send('watch', { ...request, position, prefix: bytes('k') });
    expect(await client.value('put', { key: bytes('other'), value: bytes('1') })).to.include({ offset: 0 });
    expect(await client.value('get', { key: bytes('other') })).to.include({ position: 1 });
    await write('k', '2');
    const { serial, value } = await client.next();
    expect([serial, texts(value as Page)]).to.deep.equal([waiting, ['k 2']]);
  });

  it('returns an empty page when nothing has changed in time', async () => {
    const { position } = await watch({});
    client.send('watch', { ...request, position });
    await client.value('get', { key: bytes('k') });
    await rig.replica.clock.pass(request.waitMs);
    const { value } = await client.next();
    expect(value).to.deep.include({ changes: [], isCurrent: true });
  });

  it('ends its waits when the node stops', async () => {
    const { position } = await watch({});
    client.send('watch', { ...request, position });
    await client.value('get', { key: bytes('k') });
    void rig.server.drain();
    expect((await client.next()).value).to.deep.include({ changes: [] });
    expect(await client.failure('watch', { ...request, position })).to.include({ code: 'shutting_down' });
  });

  it('ends its waits when the client has gone', async () => {
    const { position } = await watch({});
    let ended = 0;
    const { watch: original } = rig.table;
    rig.table.watch = async (asked) => {
      const page = await original.call(rig.table, asked);
      if (asked.waitMs > 0) ended += 1;
      return page;
    };
    const second = await rig.client();
    for (const leaving of [client, second]) {
      leaving.send('watch', { ...request, position });
      await leaving.value('get', { key: bytes('k') });
    }
    expect(ended).to.equal(0);
    client.socket.destroy();
    await until(() => ended >= 1);
    second.socket.end();
    await until(() => ended >= 2);
  });

  it('refuses invalid requests and positions of another topic', async () => {
    for (const [more, code] of [
      [{ limit: 0 }, 'parameter_invalid'],
      [{ limit: 10_001 }, 'parameter_invalid'],
      [{ waitMs: -1 }, 'parameter_invalid'],
      [{ waitMs: 60_001 }, 'parameter_invalid'],
      [{ key: bytes('a'), prefix: bytes('b') }, 'parameter_invalid'],
      [{ key: bytes('') }, 'key_empty'],
      [{ position: 'x' }, 'parameter_invalid'],
      [{ position: 'other~1~0' }, 'position_gone'],
    ] as const) {
      expect(await client.failure('watch', { ...request, ...more }), JSON.stringify(more)).to.include({ code });
    }
  });
});
