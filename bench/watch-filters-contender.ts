import { once } from 'node:events';
import { connect } from 'node:net';
import { built } from './built.ts';
import { taskOf, tell } from './contender.ts';

/** Watchers that each want the orders of one customer, and a writer of orders, in a process of their own. */
export interface FiltersTask {
  readonly port: number;
  readonly avroPort: number;
  readonly watchers: number;
}

export interface FiltersRequest {
  readonly changes: number;
  /** The changes are spread evenly over so many customers. The first ones have a watcher. */
  readonly customers: number;
}

export interface FiltersResult {
  /** Changes, until the last one is acknowledged and every event has arrived. */
  readonly perSecond: number;
}

const opensAtOnce = 100;
const writers = 4;
const changesPerRequest = 500;
/** A prime, so that a customer's changes lie far apart. */
const stride = 7_919;
const note = 'n'.repeat(230);

const { port, avroPort, watchers } = taskOf<FiltersTask>();
const { connect: connectClient } = await built<typeof import('../src/client/client.ts')>('client/client.js');
const db = await connectClient({ nodes: [`127.0.0.1:${avroPort}`] });
let missing = 0;
let finish = (): void => {};

async function watch(customer: number): Promise<void> {
  const own = `"customer":${customer},`;
  let rest = '';
  let onSynced = (): void => {};
  const synced = new Promise<void>((resolve) => {
    onSynced = resolve;
  });
  const callback = (length: number): boolean => {
    const lines = (rest + buffer.toString('latin1', 0, length)).split('\n');
    rest = lines.pop()!;
    for (const line of lines) {
      if (line.startsWith('{"event":"put"') && line.includes(own)) missing -= 1;
      else if (line.startsWith('{"event":"synced"')) onSynced();
      else if (line.startsWith('{') && !line.startsWith('{"event":"bookmark"')) throw new Error(`${own} got ${line}`);
    }
    if (missing < 0) throw new Error('there were more events than changes');
    if (missing === 0) finish();
    return true;
  };
  const socket = connect({ host: '127.0.0.1', port, noDelay: true, onread: { buffer, callback } });
  await once(socket, 'connect');
  socket.once('close', () => {
    throw new Error('the node has ended a watch');
  });
  socket.write(
    `GET /rpc/watch?where=${encodeURIComponent(`{"customer":${customer}}`)} HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n`,
  );
  await synced;
}

const buffer = Buffer.alloc(64 * 1024);
let opened = 0;
await Promise.all(
  Array.from({ length: opensAtOnce }, async () => {
    while (opened < watchers) await watch(opened++);
  }),
);

/** Each order is written again and again, and keeps its customer. */
async function measure({ changes, customers }: FiltersRequest): Promise<FiltersResult> {
  const orders = Array.from({ length: changes }, (_, i) => {
    const customer = (i * stride) % customers;
    const value = Buffer.from(JSON.stringify({ id: i, status: 'open', customer, total: i % 997, note }));
    if (customer < watchers) missing += 1;
    return { key: `order.${customers}.${i}`, value };
  });
  const arrived = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const startedMs = performance.now();
  const write = async (): Promise<void> => {
    while (orders.length > 0) {
      const results = await db.putMany(orders.splice(-changesPerRequest));
      if (results.some(({ status }) => status === 'rejected')) throw new Error('a write failed');
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
  if (missing > 0) await arrived;
  return { perSecond: (changes * 1_000) / (performance.now() - startedMs) };
}

process.on('message', (request: FiltersRequest) => {
  void measure(request).then(tell);
});
tell({});
