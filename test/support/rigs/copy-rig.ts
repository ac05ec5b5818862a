import { deserialize, serialize } from 'node:v8';
import { DuckDBInstance } from '@duckdb/node-api';
import { type TableFormatOptions, tableFormat } from '../../../src/formats/formats.ts';
import { recordsFormat } from '../../../src/formats/records/record-format.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { Copies, type OpenTables } from '../../../src/sql/copy/copies.ts';
import { Feeds } from '../../../src/sql/copy/feeds.ts';
import type { Ask, FeedReply, FeedRequest } from '../../../src/sql/copy/messages.ts';
import { messagesOf } from '../../../src/sql/notice.ts';
import { type Client, TableApi } from '../../../src/table/api/table-api.ts';
import { type Consistency, linearizable } from '../../../src/table/consistency.ts';
import { type OpenTableOptions, openTable } from '../../../src/table/open-table.ts';
import type { Table } from '../../../src/table/table.ts';
import { countedWork } from '../fakes/counted-work.ts';
import { MemoryLog } from '../fakes/memory-log.ts';
import { SteeredLog } from '../fakes/steered-log.ts';
import { until } from '../until.ts';
import { silentLogger } from './kafka-log.ts';

export type Bytes = string | Buffer;

export interface TopicOptions extends Partial<Omit<TableFormatOptions, 'topic'>> {
  readonly table?: Partial<OpenTableOptions>;
  /** Each row then takes a slice of its own, so that a batch has only some dozen. */
  readonly isSlow?: boolean;
}

/** A table over a log in memory, to which a test writes as another producer does. Its wall clock stands still. */
export class CopiedTopic {
  readonly log = new SteeredLog(new MemoryLog('t'));
  readonly table: Table;
  nowMs = Date.UTC(2026, 0, 1);

  constructor(name: string, { table, isSlow, ...given }: TopicOptions) {
    const work = countedWork();
    const workMs = (units: number): number => work(units * (isSlow ? 2_048 : 1));
    const formats: TableFormatOptions = { topic: name, key: 'auto', value: 'auto', registry: undefined, ...given };
    this.table = openTable({
      topic: name,
      log: this.log,
      partitions: 2,
      partitioner: 'murmur2',
      ordered: true,
      valueBytesMax: 20_000_000,
      readTimeoutMs: 1e9,
      writeTimeoutMs: 30_000,
      readyLagMaxMs: 30_000,
      format: table?.records ? recordsFormat(formats) : tableFormat(formats),
      clock: { ...systemClock, workMs, nowMs: () => this.nowMs },
      logger: silentLogger,
      metrics: new Metrics({ process: false }),
      onFatal: (error) => {
        throw error;
      },
      ...table,
    });
  }

  write(key: Bytes, value: Bytes | null, partition = 0, expiresAtMs?: number): void {
    const headers =
      expiresAtMs === undefined ? undefined : new Map([['bitacora-expires-at', Buffer.from(`${expiresAtMs}`)]]);
    this.log.inner.appendForeign(
      partition,
      Buffer.from(key),
      value === null ? null : Buffer.from(value),
      this.nowMs,
      headers,
    );
  }
}

/** What a statement sees of one table. Each row has the cells that are not NULL, as DuckDB's texts. */
export interface Seen {
  readonly types: Record<string, string>;
  readonly rows: Record<string, string>[];
  readonly notices: readonly string[];
  readonly positions: readonly number[];
}

/** Joins the copies of a child and the feeds of a node within one process. */
export class CopyRig {
  readonly topics = new Map<string, CopiedTopic>();
  readonly feeds = new Feeds();
  readonly instance: DuckDBInstance;
  readonly copies: Copies;
  client: Client | undefined;
  consistency: Consistency = linearizable;
  /** It is called with each reply on its way to the child. */
  onReply: ((reply: FeedReply, request: FeedRequest) => unknown) | undefined;
  readonly #started: CopiedTopic[] = [];
  readonly #connecting = new Set<Promise<unknown>>();

  private constructor(instance: DuckDBInstance) {
    this.instance = instance;
    const connect = instance.connect.bind(instance);
    instance.connect = () => {
      const connecting = connect().finally(() => this.#connecting.delete(connecting));
      this.#connecting.add(connecting);
      return connecting;
    };
    this.copies = new Copies(instance);
  }

  static async start(settings: Record<string, string> = {}): Promise<CopyRig> {
    const instance = await DuckDBInstance.create(':memory:', { threads: '1', ...settings });
    const connection = await instance.connect();
    await connection.run("set global TimeZone = 'Asia/Tokyo'");
    connection.closeSync();
    return new CopyRig(instance);
  }

  readonly ask: Ask = async (request) => {
    const reply = await this.feeds.answer(request, {
      table: async (name) => {
        const { table } = this.topics.get(name)!;
        return new TableApi(table, this.client, undefined, undefined, table.views.get(name));
      },
      consistency: () => this.consistency,
    });
    await this.onReply?.(reply, request);
    return deserialize(serialize(reply)) as FeedReply;
  };

  /** Opens a table, in place of any with this name. The values get the keys `k0`, `k1` and so on. */
  async add(values: readonly Bytes[] = [], options: TopicOptions = {}, name = 't'): Promise<CopiedTopic> {
    // A writable table would write tombstones for expired rows, and so move the positions that tests compare.
    const topic = new CopiedTopic(name, { ...options, table: { readOnly: true, ...options.table } });
    this.#started.push(topic);
    await topic.table.run();
    await until(() => topic.table.isReadyHere);
    for (const [i, value] of values.entries()) topic.write(`k${i}`, value);
    this.topics.set(name, topic);
    return topic;
  }

  async see(key?: string, name = 't', ask = this.ask): Promise<Seen> {
    const open = await this.copies.open([name], ask, { key });
    try {
      return await seenIn(open);
    } finally {
      await open.close();
    }
  }

  async stop(): Promise<void> {
    this.feeds.close();
    for (const { table } of this.#started) await table.stop();
    // Copies drop old rows in the background. DuckDB crashes if its instance is closed while another thread connects.
    while (this.#connecting.size > 0) await Promise.allSettled(this.#connecting);
    this.instance.closeSync();
  }
}

/** Returns the rows in the order of their keys. A long text is cut, and a time with a zone is in UTC. */
export async function seenIn({ connection, tables, notices, positions }: OpenTables, index = 0): Promise<Seen> {
  const { name, relation, columns, storedNames } = tables[index]!;
  const cells = columns.map(
    ({ type }, i) => `left((${storedNames[i]}${type === 'timestamptz' ? " at time zone 'UTC'" : ''})::text, 200)`,
  );
  const key = storedNames[columns.findIndex((column) => column.name === '_key')];
  const result = await connection.runAndReadAll(`select ${cells} from ${relation} order by ${key}`);
  const rowOf = (row: unknown[]) => columns.flatMap((column, i) => (row[i] === null ? [] : [[column.name, row[i]]]));
  return {
    types: Object.fromEntries(columns.map((column) => [column.name, column.type])),
    rows: result.getRows().map((row) => Object.fromEntries(rowOf(row))),
    notices: messagesOf(notices),
    positions: positions[name]!,
  };
}

/** Returns a client that may read the keys with this prefix. */
export function readerOf(prefix: string): Client {
  const entry = { name: 'reader', key: '', grants: [{ right: 'read', table: undefined, prefix } as const] };
  return { entry, latestEntry: () => entry, audit: () => {} };
}
