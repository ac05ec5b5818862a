import { deepStrictEqual } from 'node:assert';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../test/support/until.ts';
import { built } from './built.ts';
import { taskOf, tell } from './contender.ts';

/** Clients that each follow the latest rows of one room, and a writer, in a process of their own. */
export interface LiveTask {
  readonly port: number;
  readonly avroPort: number;
  readonly clients: number;
  /** One for each room. */
  readonly queries: number;
  readonly rows: number;
  readonly writesPerSecond: number;
}

export interface LiveRequest {
  readonly seconds: number;
  /** One of so many writes changes a result. The others match a query too, but are far down in its order. */
  readonly newsEvery: number;
  /** A round that is only a load for something else leaves out the comparison with new queries. */
  readonly isUnchecked?: boolean;
}

export interface LiveRound {
  /** From when a write was due until a client has a result with it, over all writes and their clients. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly writeP99Ms: number;
  readonly writesPerSecond: number;
  readonly resultsPerSecond: number;
  /** The part of the time that the node counts for live queries. */
  readonly share: number;
}

interface Write {
  readonly n: number;
  readonly dueMs: number;
}

interface Follower {
  readonly room: number;
  /** How many of its room's writes it has got. */
  seen: number;
  line: string;
}

const limit = 20;
const { port, avroPort, clients, queries, rows, writesPerSecond } = taskOf<LiveTask>();
const { connect: connectClient } = await built<typeof import('../src/client/client.ts')>('client/client.js');
const db = await connectClient({ nodes: [`127.0.0.1:${avroPort}`] });
const url = `http://127.0.0.1:${port}`;
const writesByRoom = Array.from({ length: queries }, (): Write[] => []);
const followers: Follower[] = [];
const buffer = Buffer.alloc(64 * 1024);
let delaysMs: number[] = [];
let results = 0;
let lastN = 0;

const queryOf = (room: number) => ({ where: { room }, sort: ['-n'], limit });

/**
 * A row that is news has a higher `n` than all before. It replaces the oldest row of the table, which was in any room.
 */
function rowOf(room: number, isNews = true): { key: string; value: Buffer } {
  lastN += 1;
  const value = { room, n: isNews ? lastN : -lastN, author: `user${lastN % 997}`, text: 't'.repeat(100) };
  return { key: `row${lastN % rows}`, value: Buffer.from(JSON.stringify(value)) };
}

/** Parsing all results would take more of the machine than making them, so only the first row is read. */
function hear(follower: Follower, line: string): void {
  const n = Number(/"value":\{"room":\d+,"n":(\d+)/.exec(line)?.[1]);
  if (!(n > 0)) throw new Error(`room ${follower.room} got ${line.slice(0, 500)}`);
  follower.line = line;
  results += 1;
  const writes = writesByRoom[follower.room]!;
  const nowMs = performance.now();
  for (; follower.seen < writes.length && writes[follower.seen]!.n <= n; follower.seen += 1) {
    delaysMs.push(nowMs - writes[follower.seen]!.dueMs);
  }
}

function follow(room: number): Follower {
  const follower = { room, seen: 0, line: '' };
  let rest = '';
  const callback = (length: number): boolean => {
    const lines = (rest + buffer.toString('latin1', 0, length)).split('\n');
    rest = lines.pop()!;
    for (const line of lines) if (line.startsWith('{')) hear(follower, line);
    return true;
  };
  const body = JSON.stringify({ queries: { latest: queryOf(room) } });
  connect({ host: '127.0.0.1', port, noDelay: true, onread: { buffer, callback } })
    .once('close', () => {
      throw new Error('the node has ended a stream');
    })
    .write(`POST /rpc/live HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  return follower;
}

async function liveSeconds(): Promise<number> {
  return Number(/^bitacora_live_seconds_total (.*)$/m.exec(await (await fetch(`${url}/metrics`)).text())![1]);
}

/**
 * Once the writes have stopped, each client must have the result of a new query, and that must have the last writes.
 */
async function checkResults(): Promise<void> {
  for (const [room, writes] of writesByRoom.entries()) {
    const response = await fetch(`${url}/rpc/query`, { method: 'POST', body: JSON.stringify(queryOf(room)) });
    const { entries } = (await response.json()) as { entries: { value: { n: number } }[] };
    const expected = writes.slice(-limit).map(({ n }) => n);
    deepStrictEqual(
      entries.slice(0, expected.length).map(({ value }) => value.n),
      expected.reverse(),
    );
    const json = JSON.stringify(entries);
    const isEqual = ({ line }: Follower): boolean => JSON.stringify(JSON.parse(line).result.entries) === json;
    await until(() => followers.filter((each) => each.room === room).every(isEqual), {
      what: `the clients of room ${room}`,
    });
  }
}

function percentile(values: readonly number[], part: number): number {
  return Float64Array.from(values).sort()[Math.floor(part * values.length)]!;
}

/** Writes at a fixed rate, whether or not the node keeps up. */
async function measure({ seconds, newsEvery, isUnchecked }: LiveRequest): Promise<LiveRound> {
  delaysMs = [];
  results = 0;
  const secondsBefore = await liveSeconds();
  const startMs = performance.now();
  const acknowledged: Promise<number>[] = [];
  while (acknowledged.length < seconds * writesPerSecond) {
    const dueMs = startMs + (acknowledged.length * 1_000) / writesPerSecond;
    while (performance.now() < dueMs) await sleep(1);
    const room = Math.floor(Math.random() * queries);
    const isNews = acknowledged.length % newsEvery === 0;
    const { key, value } = rowOf(room, isNews);
    if (isNews) writesByRoom[room]!.push({ n: lastN, dueMs });
    acknowledged.push(db.put(key, value).then(() => performance.now() - dueMs));
  }
  const writeDelaysMs = await Promise.all(acknowledged);
  const tookSeconds = (performance.now() - startMs) / 1_000;
  const share = ((await liveSeconds()) - secondsBefore) / tookSeconds;
  await until(() => followers.every(({ room, seen }) => seen === writesByRoom[room]!.length), { what: 'all results' });
  if (!isUnchecked) await checkResults();
  return {
    p50Ms: percentile(delaysMs, 0.5),
    p99Ms: percentile(delaysMs, 0.99),
    writeP99Ms: percentile(writeDelaysMs, 0.99),
    writesPerSecond: acknowledged.length / tookSeconds,
    resultsPerSecond: results / tookSeconds,
    share,
  };
}

while (lastN < rows) {
  const written = await db.putMany(Array.from({ length: 1_000 }, (_, i) => rowOf(i % queries)));
  if (written.some(({ status }) => status === 'rejected')) throw new Error('a write failed');
}
while (followers.length < clients) {
  for (let room = 0; room < queries; room += 1) followers.push(follow(room));
  await until(() => followers.every(({ line }) => line !== ''), { what: 'the first results' });
}
process.on('message', (request: LiveRequest) => {
  void measure(request).then(tell);
});
tell({});
