import { deepStrictEqual } from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type LiveResult, LiveStream } from '../test/support/clients/live-stream.ts';
import { bearer } from '../test/support/fakes/issuer.ts';
import { tokenOf } from '../test/support/nodes/access-file.ts';
import { until } from '../test/support/until.ts';
import type { BenchContext, Measure } from './bench.ts';
import { built } from './built.ts';
import { useOf } from './process-use.ts';
import { forCompanies, page, type ViewStage } from './views-stage.ts';

const connectingAtOnce = 50;
const writeRates = [100, 1_000];

interface Follower {
  readonly stream: LiveStream;
  /** Holds the writes that no result has shown yet, the oldest first. */
  readonly awaited: { readonly id: number; readonly dueMs: number }[];
  /** The highest id that was written for its company. */
  lastId: number;
  latest?: LiveResult | undefined;
}

/**
 * The users of half of the companies follow their pages, each on a connection of its own. Each write changes one of
 * these pages.
 */
export async function liveClients({ quick }: BenchContext, stage: ViewStage): Promise<Measure[]> {
  const { node, orders, companies } = stage;
  const clients = Math.floor(companies / 2);
  const followers: Follower[] = [];
  let delaysMs: number[] = [];
  let writes = 0;

  async function follow(company: number, jwt: string): Promise<void> {
    const stream = await LiveStream.open(
      node.port,
      { page: { table: 'my_orders', ...page } },
      { headers: bearer(jwt) },
    );
    const follower: Follower = { stream, awaited: [], lastId: stage.pageOf(company)[0]!.id as number };
    followers[company - 1] = follower;
    const hear = (): void => {
      stream.lines.length = 0;
      for (const { result, error } of stream.events.splice(0)) {
        if (result === undefined) throw new Error(`company ${company} got ${JSON.stringify(error)}`);
        follower.latest = result;
        const newestId = Number(result.entries[0]!.key);
        while (follower.awaited.length > 0 && follower.awaited[0]!.id <= newestId) {
          delaysMs.push(performance.now() - follower.awaited.shift()!.dueMs);
        }
      }
    };
    stream.response.on('data', hear);
    hear();
  }

  /** Writes at a fixed rate, whether or not the node keeps up. Returns the sorted delays. */
  async function round(perSecond: number): Promise<Float64Array> {
    delaysMs = [];
    const startMs = performance.now();
    const acknowledged: Promise<unknown>[] = [];
    while (acknowledged.length < (quick ? 2 : 3) * perSecond) {
      const dueMs = startMs + (acknowledged.length * 1_000) / perSecond;
      while (performance.now() < dueMs) await sleep(1);
      const follower = followers[writes % clients]!;
      writes += 1;
      follower.lastId += companies;
      const id = follower.lastId;
      follower.awaited.push({ id, dueMs });
      acknowledged.push(db.put(String(id), Buffer.from(JSON.stringify(orders.rowAt(id)))));
    }
    await Promise.all(acknowledged);
    await until(() => delaysMs.length === acknowledged.length, { what: 'a result for each write' });
    return Float64Array.from(delaysMs).sort();
  }

  const memory = async () => ({ usedBytes: (await node.memory()).usedBytes, residentMb: useOf(node.pid).residentMb });
  const { connect } = await built<typeof import('../src/client/client.ts')>('client/client.js');
  const db = await connect({ nodes: [`127.0.0.1:${stage.avroPort}`], token: tokenOf('admin') });
  try {
    // These tokens are new, so the time to connect includes their verification.
    const jwts = Array.from({ length: clients }, (_, i) => stage.jwtOf(i + 1));
    const before = await memory();
    const startMs = performance.now();
    await forCompanies(clients, connectingAtOnce, (company) => follow(company, jwts[company - 1]!));
    await until(() => followers.every(({ latest }) => latest !== undefined), { what: 'the first results' });
    const connectMs = performance.now() - startMs;
    const after = await memory();
    const name = `${clients} live clients`;
    const measures: Measure[] = [
      { what: `${name}: until all have their first result`, unit: 'ms', rounds: [connectMs] },
      {
        what: `${name}: heap and buffers for each`,
        unit: 'bytes',
        rounds: [(after.usedBytes - before.usedBytes) / clients],
      },
      { what: `${name}: resident memory of the node before`, unit: 'MB', rounds: [before.residentMb] },
      { what: `${name}: resident memory of the node with them`, unit: 'MB', rounds: [after.residentMb] },
    ];
    // This round warms up.
    await round(writeRates.at(-1)!);
    for (const perSecond of writeRates) {
      const rounds: Float64Array[] = [];
      while (rounds.length < (quick ? 2 : 3)) rounds.push(await round(perSecond));
      for (const percent of [50, 99]) {
        measures.push({
          what: `${name}, ${perSecond} writes a second: from a write to its result, p${percent}`,
          unit: 'ms',
          rounds: rounds.map((delays) => delays[Math.floor((delays.length * percent) / 100)]!),
        });
      }
    }
    for (const [i, { latest, lastId }] of followers.entries()) {
      deepStrictEqual(
        latest!.entries.map(({ value }) => value),
        stage.pageOf(i + 1, lastId),
      );
    }
    return measures;
  } finally {
    for (const follower of followers) follower?.stream.close();
    await db.close();
  }
}
