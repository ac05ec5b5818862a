import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import kafkajs, { type Producer } from 'kafkajs';
import { Postgres } from '../debezium/postgres.ts';
import { registered, scriptedRegistry } from '../fakes/scripted-registry.ts';
import { type Exact, exact, parseExactly } from '../judges/exact-json.ts';
import { kafkajsClient } from '../kafka/client.ts';
import type { Kafka } from '../kafka/kafka.ts';
import { createTopic, freshTopicName } from '../kafka/topics.ts';
import { NodeProcess } from '../nodes/node-process.ts';
import { avroSchemaOf, encoderOf, type Row, type Table } from './tables.ts';

export interface Question {
  readonly sql: string;
  readonly parameters?: readonly string[];
  readonly zone?: string;
  readonly isOrdered: boolean;
  /** Says whether only 15 digits of a column count. */
  isInexact(name: string, index: number): boolean;
}

export interface Verdict {
  readonly outcome: 'equal' | 'both fail' | 'only PostgreSQL fails' | 'refused' | 'wrong';
  readonly reason?: string;
}

export interface Column {
  readonly name: string;
  readonly type: string;
}

interface PgClient {
  connect(): Promise<void>;
  end(): Promise<void>;
  query(query: object): Promise<{ fields: { name: string; dataTypeID: number }[]; rows: (string | null)[][] }>;
}

const pg: { Client: new (options: object) => PgClient } = createRequire(import.meta.url)('pg');
const boolOid = 16;
const timestamptzOid = 1184;
const numberOids = [20, 21, 23, 700, 701, 1700];
const jsonOids = [114, 3802];
const timeOids = [1114, timestamptzOid];
/**
 * These SQLSTATEs refuse a statement or its values. Any other error, such as a crash or a timeout, is a wrong result.
 */
const refusal = /^(0A000|2[12]\w{3}) /;
/** A statement that PostgreSQL rejects may also have a fault of syntax, names or types. */
const faultOfStatement = /^(0A000|(2[12]|42)\w{3}) /;

/** Turns PostgreSQL's text of a value into the JSON that the HTTP API promises. */
function asJson(text: string | null, oid: number): unknown {
  if (text === null) return null;
  if (numberOids.includes(oid) && /\d/.test(text)) return exact(text);
  if (jsonOids.includes(oid)) return parseExactly(text);
  return oid === boolOid ? text === 't' : timeOids.includes(oid) ? text.replace(' ', 'T') : text;
}

function isSame(ours: unknown, theirs: unknown, oid: number, isInexact: boolean): boolean {
  if (JSON.stringify(ours) === JSON.stringify(theirs)) return true;
  if (ours === null || theirs === null) return false;
  if (oid === timestamptzOid) {
    return (
      ours ===
      String(theirs)
        .replace(/\+00$/, 'Z')
        .replace(/[+-]\d\d$/, '$&:00')
    );
  }
  const [a, b] = [ours, theirs].map((value) => Number((value as Exact).$number)) as [number, number];
  return isInexact && Math.abs(a - b) <= 10 ** (Math.floor(Math.log10(Math.abs(b))) - 14);
}

/** Runs a node that serves tables from topics, and a real PostgreSQL beside it. */
export class Judge {
  node!: NodeProcess;
  readonly folder = mkdtempSync(join(tmpdir(), 'bitacora-sql-'));
  readonly #tables: readonly Table[];
  readonly #prefix = freshTopicName('sql');
  readonly #stops: (() => unknown)[] = [() => rmSync(this.folder, { recursive: true })];
  #client!: PgClient;
  #producer!: Producer;

  constructor(tables: readonly Table[]) {
    this.#tables = tables;
  }

  /** Throws `Unavailable` if there is no PostgreSQL. Call `stop` in any case. */
  async start(kafka: Kafka): Promise<void> {
    const postgres = await Postgres.launch();
    this.#stops.push(() => postgres.stop());
    await postgres.sql("CREATE DATABASE judge TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'");
    this.#client = new pg.Client({
      host: '127.0.0.1',
      port: postgres.port,
      user: 'postgres',
      database: 'judge',
      options: '-c jit=off',
    });
    await this.#client.connect();
    const schemas = this.#tables.map((table, i) => [`schemas/ids/${i + 1}`, registered(avroSchemaOf(table))]);
    const registry = await scriptedRegistry(Object.fromEntries(schemas));
    this.#producer = kafkajsClient(kafka).producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
    this.#stops.push(() => Promise.all([this.#client.end(), registry.stop(), this.#producer.disconnect()]));
    await this.#producer.connect();
    const tables: Record<string, object> = {};
    for (const { name, format, columns } of this.#tables) {
      const topic = `${this.#prefix}-${name}`;
      await createTopic(kafka, topic, { partitions: 2, config: { 'cleanup.policy': 'compact' } });
      const times = Object.keys(columns).filter((column) => format === 'json' && columns[column] === 'tstz');
      const types = Object.fromEntries(times.map((column) => [column, 'time']));
      tables[name] = { topic, keyFormat: format === 'debezium' ? 'connect' : 'string', valueFormat: format, types };
    }
    const CONFIG_FILE = join(this.folder, 'config.json');
    writeFileSync(CONFIG_FILE, JSON.stringify({ tables }));
    const patience = { READ_TIMEOUT_MS: '120000', BITACORA_SQL_TIMEOUT_MS: '600000' };
    this.node = await NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      SCHEMA_REGISTRY_URL: registry.url,
      CONFIG_FILE,
      ...patience,
    });
    this.#stops.push(() => this.node.stop());
    await this.node.ready();
  }

  async stop(): Promise<void> {
    for (const stop of this.#stops.splice(0).reverse()) await stop();
  }

  /** Writes rows to the table's topic. A key without a row gets a tombstone. */
  async produce(table: Table, rows: readonly (readonly [key: string, row: Row | undefined])[]): Promise<void> {
    const encode = encoderOf(table, this.#tables.indexOf(table) + 1);
    for (let first = 0; first < rows.length; first += 3_000) {
      const messages = rows.slice(first, first + 3_000).map(([key, row]) => ({ key, value: row ? encode(row) : null }));
      await this.#producer.send({ topic: `${this.#prefix}-${table.name}`, messages });
    }
  }

  /** Returns the table's columns with the types that the node reports, once the node has read all that was produced. */
  async columnsOf({ name, columns }: Table): Promise<Column[]> {
    await this.ours({ sql: `SELECT count(*) FROM ${name}` }, 'linearizable');
    const text = await (await this.node.fetch(`/rpc/sql?table=${name}`)).text();
    const all: Column[] = JSON.parse(text).tables[0].columns;
    return all.filter((column) => column.name in columns || column.name === '_key');
  }

  /** Returns the node's response, and throws if it has an error. */
  async ours(
    { sql, parameters, zone }: Omit<Question, 'isOrdered' | 'isInexact'>,
    consistency?: string,
  ): Promise<string> {
    const request = {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify({ sql, parameters, zone }),
    };
    const response = await this.node.fetch(`/rpc/sql${consistency ? `?consistency=${consistency}` : ''}`, request);
    const text = await response.text();
    const problem = response.ok ? JSON.parse(text).error : JSON.parse(text);
    if (problem !== undefined) throw new Error(`${problem.sqlState ?? problem.code} ${problem.detail}`);
    return text;
  }

  theirs(text: string, values: readonly string[] = []): ReturnType<PgClient['query']> {
    return this.#client.query({ text, values, rowMode: 'array', types: { getTypeParser: () => String } });
  }

  async compare(question: Question): Promise<Verdict> {
    const { sql, parameters, zone = 'UTC', isOrdered, isInexact } = question;
    await this.theirs(`SET TimeZone = '${zone}'`);
    const [ours, theirs] = (await Promise.all(
      [this.ours(question), this.theirs(sql, parameters)].map((each) => each.catch((error: Error) => error)),
    )) as [string | Error, Awaited<ReturnType<PgClient['query']>> | Error];
    if (ours instanceof Error && !(theirs instanceof Error ? faultOfStatement : refusal).test(ours.message)) {
      return { outcome: 'wrong', reason: ours.message };
    }
    if (theirs instanceof Error) {
      return { outcome: ours instanceof Error ? 'both fail' : 'only PostgreSQL fails', reason: theirs.message };
    }
    if (ours instanceof Error) return { outcome: 'refused', reason: ours.message };
    const wrong = (what: string, found: unknown, expected: unknown): Verdict => {
      const reason = `${what}: ${JSON.stringify(found)} instead of ${JSON.stringify(expected)}`;
      return { outcome: 'wrong', reason: reason.replace(/\{"\$number":"(.*?)(?:e0)?"\}/g, '$1') };
    };
    const { columns, rows } = parseExactly(ours) as { columns: Column[]; rows: unknown[][] };
    const oids = theirs.fields.map(({ dataTypeID }) => dataTypeID);
    const types = await this.theirs('SELECT unnest($1::text[])::regtype::oid', [
      `{${columns.map(({ type }) => JSON.stringify(type))}}`,
    ]);
    const heads = [
      columns.map(({ name }, i) => `${name} ${types.rows[i]}`),
      theirs.fields.map(({ name }, i) => `${name} ${oids[i]}`),
    ];
    if (`${heads[0]}` !== `${heads[1]}`) return wrong('columns', heads[0], heads[1]);
    if (rows.length !== theirs.rows.length) return wrong('the number of rows', rows.length, theirs.rows.length);
    const missing = theirs.rows.map((row) => row.map((text, i) => asJson(text, oids[i]!)));
    const extra = rows.filter((row) => {
      const matches = (other: unknown[]): boolean =>
        row.every((value, i) => isSame(value, other[i], oids[i]!, isInexact(columns[i]!.name, i)));
      const at = (isOrdered ? missing.slice(0, 1) : missing).findIndex(matches);
      return at < 0 || !missing.splice(at, 1);
    });
    return extra.length === 0 ? { outcome: 'equal' } : wrong('rows', extra.slice(0, 3), missing.slice(0, 3));
  }
}
