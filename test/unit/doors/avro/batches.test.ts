import { expect } from 'chai';
import { batchMax } from '../../../../src/doors/avro/messages.ts';
import { framed } from '../../../support/avro/avro-bytes.ts';
import { AvroRig } from '../../../support/avro/avro-rig.ts';
import { TurnCounter } from '../../../support/judges/turn-counter.ts';

describe('calls for thousands of keys', () => {
  let rig: AvroRig;

  beforeEach(async () => {
    rig = await AvroRig.start({ ordered: true });
  });

  afterEach(() => rig.stop());

  it('start in the order of all calls, although they start bit by bit', async () => {
    const client = await rig.client();
    const key = Buffer.from('k');
    const write = (value: string) => ({ key, value: Buffer.from(value), ttlMs: null, contentType: null });
    const writes = Array.from({ length: batchMax }, (_, i) => write(`of the batch, ${i}`));
    const serials = [
      client.send('put', { ...write('before') }),
      client.send('multiPut', { writes }),
      client.send('put', { ...write('after') }),
    ];
    const offsets = new Map<number, number | number[]>();
    while (offsets.size < serials.length) {
      const { serial, value } = await client.next();
      offsets.set(
        serial,
        Array.isArray(value) ? value.map((each) => each['bitacora.rpc.Written'].offset) : (value as Written).offset,
      );
    }
    expect(serials.map((serial) => offsets.get(serial))).to.deep.equal([0, writes.map((_, i) => 1 + i), 1 + batchMax]);
  });

  for (const [message, method] of [
    ['scan', 'scan'],
    ['count', 'query'],
    ['watch', 'watch'],
  ] as const) {
    it(`start in several turns if they are many of ${message}`, async () => {
      const client = await rig.client();
      const turns = new TurnCounter();
      try {
        turns.count(rig.table, method);
        const serials = Array.from({ length: 100 }, () => client.send(message, {}));
        for (const _ of serials) await client.next();
      } finally {
        turns.stop();
      }
      expect(turns.steps).to.equal(100);
      expect(turns.most).to.be.at.most(40);
    });
  }

  it('are answered as runs if they are single calls that arrive together, and as they are alone', async () => {
    const client = await rig.client();
    const [short, long] = [Buffer.from('a'), Buffer.alloc(100, 'b')];
    await client.value('put', { key: short, value: Buffer.from('1'), contentType: 'text/plain', ttlMs: 1e9 });
    await client.value('put', { key: long, value: Buffer.alloc(500) });
    const reads = [{ key: short }, { key: long }, { key: Buffer.from('none') }];
    const calls = [...reads, { key: Buffer.alloc(0) }, { key: short, table: 'other' }, ...reads];
    const alone: object[] = [];
    for (const call of calls) alone.push(await client.call('get', call));
    const frames: Buffer[] = [];
    client.socket.ask = (serial, ...body) => void frames.push(framed(serial, Buffer.concat(body)));
    const serials = calls.map((call) => client.send('get', call));
    const counts: number[] = [];
    const find = rig.table.find.bind(rig.table);
    rig.table.find = (run) => {
      counts.push(run.count);
      find(run);
    };
    client.socket.send(...frames);
    const together: object[] = [];
    for (const _ of calls) {
      const { serial, ...answer } = await client.next();
      together[serials.indexOf(serial)] = answer;
    }
    expect(together).to.deep.equal(alone);
    expect(counts[0]).to.equal(reads.length);
  });

  it('do not block other connections', async () => {
    const busy = await rig.client();
    const other = await rig.client();
    const keys = Array.from({ length: batchMax }, (_, i) => Buffer.from(`key-${i}`));
    const order: string[] = [];
    const read = busy.value('multiGet', { keys }).then(() => order.push('thousands'));
    const single = other.value('get', { key: keys[0]! }).then(() => order.push('one'));
    await Promise.all([read, single]);
    expect(order).to.deep.equal(['one', 'thousands']);
  });
});

interface Written {
  readonly offset: number;
}
