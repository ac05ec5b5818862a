import { deepStrictEqual, ok } from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import type { Client } from '../../src/client/client.ts';
import { TestIssuer } from '../../test/support/fakes/issuer.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import { linesOf, tokenOf } from '../../test/support/nodes/access-file.ts';
import type { Stage } from '../stage.ts';
import { connectClient } from './nodes.ts';

const query = { table: 'mine', sort: ['-n'], limit: 20 };
const statuses = ['back', 'new', 'packed', 'paid', 'sent'];
const statusOf = (n: number): string => statuses[(Math.imul(n, 2_654_435_761) >>> 8) % statuses.length]!;
const centsOf = (n: number): number => (n * 7_919) % 100_000;
const resultsWithinMs = 180_000;

interface Follower {
  /** The writes that no result has shown yet. A result has shown those up to its highest `n`. */
  readonly awaited: { readonly n: number; readonly dueMs: number }[];
  latest?: string;
}

/**
 * A node with the orders of many companies, each of which follows its latest orders through a view. A write renews its
 * company's oldest order.
 */
export class LiveOrders {
  readonly #companies: number;
  /** The field `n` of each row. Row `i` belongs to the company `i % companies`. */
  readonly #numbers: Int32Array;
  readonly #editsOfCompany: Int32Array;
  #writes = 0;
  #db!: Client;
  readonly #followers: Follower[] = [];
  #delaysMs: number[] = [];
  #missing = 0;
  #onAll = (): void => {};

  constructor(rows: number, companies: number) {
    this.#companies = companies;
    this.#numbers = Int32Array.from({ length: rows }, (_, i) => i);
    this.#editsOfCompany = new Int32Array(companies);
  }

  /** Starts a node with its embedded broker, writes the rows, and connects a client for each company. */
  async start(stage: Stage): Promise<void> {
    const issuer = await TestIssuer.start();
    stage.defer(() => issuer.stop());
    const config = `${issuer.yaml()}
tables:
  orders: { indexes: [[company, n]] }
views:
  mine: { table: orders, where: { company: { $claim: company } }, fields: [n, status, total] }
`;
    const node = await stage.startNode({
      BROKER_FLUSH: 'interval',
      BROKER_PORT: String(await freePort()),
      CONFIG_FILE: stage.file('bitacora.yaml', config),
      ACCESS_FILE: stage.file('access.txt', `${linesOf({ admin: ['admin'] })}users jwt:acme/company read:mine\n`),
    });
    node.token = tokenOf('admin');
    this.#db = await connectClient(stage, node);
    for (let first = 0; first < this.#numbers.length; first += 1_000) {
      await this.#putAll(Array.from({ length: 1_000 }, (_, i) => this.#recordOf(first + i)));
    }
    for (let company = 0; company < this.#companies; company += 1) {
      const token = issuer.token({ sub: `user-${company}`, company });
      const socket = new WebSocket(`ws://127.0.0.1:${node.port}/rpc/live`, { skipUTF8Validation: true });
      stage.defer(() => socket.terminate());
      const follower: Follower = { awaited: [{ n: 0, dueMs: 0 }] };
      socket.on('open', () => socket.send(`Bearer ${token}\n${JSON.stringify({ queries: { q: query } })}`));
      socket.on('message', (message: Buffer) => this.#hear(follower, message.toString('latin1')));
      this.#followers.push(follower);
      if (++this.#missing >= 50) await this.#allResults();
    }
    await this.#allResults();
  }

  /** Changes each client's result once. The node builds a query's state at its first change. */
  async changeAll(): Promise<void> {
    for (let first = 0; first < this.#companies; first += 50) {
      await this.#putAll(Array.from({ length: 50 }, (_, i) => this.#change((first + i) % this.#companies, 0)));
      await this.#allResults();
    }
  }

  /** Compares each client's last result with the rows. */
  check(): void {
    for (const [company, { latest }] of this.#followers.entries()) {
      const own: number[] = [];
      for (let i = company; i < this.#numbers.length; i += this.#companies) own.push(this.#numbers[i]!);
      const shown = JSON.parse(latest!).result.entries.map(({ value }: { value: { n: number } }) => value.n);
      deepStrictEqual(shown, own.sort((a, b) => b - a).slice(0, query.limit));
    }
  }

  /** Writes to random companies, whether or not the node keeps up. Returns the sorted delays of the results. */
  async atRate(perSecond: number, seconds: number): Promise<Float64Array> {
    this.#delaysMs = [];
    const startMs = performance.now();
    const acknowledged: Promise<unknown>[] = [];
    while (acknowledged.length < seconds * perSecond) {
      const dueMs = startMs + (acknowledged.length * 1_000) / perSecond;
      while (performance.now() < dueMs) await sleep(1);
      const { key, value } = this.#change(Math.floor(Math.random() * this.#companies), dueMs);
      acknowledged.push(this.#db.put(key, value));
    }
    await Promise.all(acknowledged);
    await this.#allResults();
    return Float64Array.from(this.#delaysMs).sort();
  }

  #recordOf(i: number): { key: string; value: Buffer } {
    const n = this.#numbers[i]!;
    const row = {
      n,
      company: i % this.#companies,
      status: statusOf(n),
      total: centsOf(n) / 100,
    };
    return { key: `o${i}`, value: Buffer.from(JSON.stringify({ ...row, note: 'x'.repeat(100) })) };
  }

  async #putAll(records: { key: string; value: Buffer }[]): Promise<void> {
    ok(
      (await this.#db.putMany(records)).every(({ status }) => status !== 'rejected'),
      'a write has failed',
    );
  }

  #change(company: number, dueMs: number): { key: string; value: Buffer } {
    const rows = this.#numbers.length;
    const i = (company + this.#companies * this.#editsOfCompany[company]!++) % rows;
    this.#numbers[i] = rows + this.#writes++;
    this.#followers[company]!.awaited.push({ n: this.#numbers[i]!, dueMs });
    this.#missing += 1;
    return this.#recordOf(i);
  }

  #hear(follower: Follower, text: string): void {
    if (text === '\n') return;
    ok(text.startsWith('{"name":"q","result"'), text);
    follower.latest = text;
    const seen = Number(/"n":(\d+)/.exec(text)![1]);
    for (; follower.awaited.length > 0 && follower.awaited[0]!.n <= seen; this.#missing -= 1) {
      this.#delaysMs.push(performance.now() - follower.awaited.shift()!.dueMs);
    }
    if (this.#missing === 0) this.#onAll();
  }

  #allResults(): Promise<void> | undefined {
    if (this.#missing === 0) return undefined;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`${this.#missing} results are missing`)), resultsWithinMs);
      this.#onAll = () => resolve(clearTimeout(timer));
    });
  }
}
