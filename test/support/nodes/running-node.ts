import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../kafka/ports.ts';
import { patiently, until } from '../until.ts';

export interface ReadyStatus {
  readonly status: string;
  readonly state: string;
  readonly reason?: string;
  readonly logAnswers: boolean;
  readonly partitions: ReadonlyArray<{ table: string; partition: number; position: number; end: number; lag: number }>;
}

export interface TableStatus {
  readonly table: string;
  readonly state: string;
  readonly ready: boolean;
  readonly reason?: string;
  readonly keys: number;
  readonly startedFrom?: { readonly place: string; readonly keys?: number; readonly because?: string };
}

/**
 * With SHARD, a request fails while its holder counts as unreachable, which by default takes only two seconds of
 * silence. These settings do not suit a test in which a local read must fail, because the node first tries for twice
 * the timeout.
 */
export const patientWithPeers = { PEER_TIMEOUT_MS: '10000' };

/**
 * Returns the variables of a node in a test: free ports, then `own`. Of the caller's variables, it keeps only PATH and
 * the like.
 */
export async function environmentOf(own: Record<string, string>): Promise<NodeJS.ProcessEnv> {
  const API_PORT = own.API_PORT ?? String(await freePort());
  const AVRO_PORT = own.AVRO_PORT ?? String(await freePort());
  const DATA_DIR = own.DATA_DIR ?? freshDataDir();
  // READ_THREADS=1 runs any suite with reader threads, and TEST_PACKING=stress on packed values. Clients must not
  // notice either.
  const { PATH, HOME, TEST_PACKING, READ_THREADS: threads = '0' } = process.env;
  const usual = { SNAPSHOT_INTERVAL_MS: '0', CREATE_TOPIC: 'true', READ_THREADS: own.SHARD ? '0' : threads };
  return { PATH, HOME, ...(TEST_PACKING && { TEST_PACKING }), API_PORT, AVRO_PORT, DATA_DIR, ...usual, ...own };
}

let dataRoot: string | undefined;

/** Returns a path for a node's own DATA_DIR. In a shared one, a node would remember the tables of another test. */
function freshDataDir(): string {
  if (dataRoot === undefined) {
    const root = mkdtempSync(join(tmpdir(), 'bitacora-data-'));
    process.once('exit', () => rmSync(root, { recursive: true, force: true }));
    dataRoot = root;
  }
  return join(dataRoot, randomUUID());
}

/** `NodeProcess` or `InProcessNode`. */
export interface NodeKind<N extends RunningNode> {
  start(environment: Record<string, string>): Promise<N>;
}

/** A whole node as its clients see it: a `NodeProcess` or an `InProcessNode`. */
export abstract class RunningNode {
  readonly url: string;
  readonly port: number;
  readonly avroPort: number;
  /** Sent with every request, if the node has an access file. */
  token: string | undefined;

  protected constructor(environment: NodeJS.ProcessEnv) {
    this.port = Number(environment.API_PORT);
    this.avroPort = Number(environment.AVRO_PORT);
    this.url = `http://127.0.0.1:${this.port}`;
  }

  /** All that it has logged or printed so far. */
  abstract get output(): string;

  protected abstract get hasEnded(): boolean;

  /** Stops it in good order, and returns its exit code. */
  abstract stop(): Promise<number | null>;

  /** Ends it in the quickest way, to clean up after a test. */
  abstract end(): Promise<void>;

  fetch(path: string, init?: RequestInit): Promise<Response> {
    const headers = new Headers(init?.headers);
    if (this.token !== undefined) headers.set('authorization', `Bearer ${this.token}`);
    return fetch(`${this.url}${path}`, { ...init, headers });
  }

  async status(): Promise<ReadyStatus> {
    return (await (await this.fetch('/health/ready?strict=false')).json()) as ReadyStatus;
  }

  async tables(): Promise<readonly TableStatus[]> {
    return ((await (await this.fetch('/tables')).json()) as { tables: TableStatus[] }).tables;
  }

  /** Resolves once the API answers; rejects when the program ends before. */
  async live(): Promise<this> {
    await this.until(async () => (await this.fetch('/health/live')).ok);
    return this;
  }

  /** Resolves once the node answers look-ups. It skips the strict check, because some tests serve an unusable table. */
  async ready(): Promise<this> {
    await this.until(async () => (await this.fetch('/health/ready?strict=false')).ok);
    return this;
  }

  /** Asks until the answer is true; an answer that cannot be had counts as false. */
  async until(question: () => Promise<boolean>): Promise<void> {
    const ask = async (): Promise<boolean> => {
      if (await question().catch(() => false)) return true;
      if (this.hasEnded) throw new Error(`the node ended early:\n${this.output}`);
      return false;
    };
    await until(ask, { ...patiently, what: String(question) });
  }

  /** The value of a metric; `labels` as they stand in the text, e.g. `outcome="hit"`. */
  async metric(name: string, labels?: string): Promise<number> {
    const start = labels === undefined ? `${name} ` : `${name}{${labels}} `;
    const text = withoutTables(await (await this.fetch('/metrics')).text());
    const line = text.split('\n').find((each) => each.startsWith(start));
    return line === undefined ? 0 : Number(line.slice(start.length));
  }
}

/** Metrics as a node with one table would have them without labels for tables. */
export function withoutTables(metrics: string): string {
  return metrics.replace(/\{table="[^"]*",?/g, '{').replaceAll('{}', '');
}
