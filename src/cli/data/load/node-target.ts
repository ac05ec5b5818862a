import { type PackedRowsAnswer, packedRowsType } from '../../../formats/packed-rows.ts';
import { textOfJson } from '../../../formats/text-of-json.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { suggestion, type ValuesOf } from '../../../runtime/options/read-options.ts';
import { askNode, NodeError, type nodeFlags } from '../../node-request.ts';
import type { RowBlock } from '../row-files/row-block.ts';
import { patiently } from './retries.ts';
import { type Entry, entriesMax, type Failure, type LoadTarget } from './target.ts';

type NodeFlags = ValuesOf<typeof nodeFlags> & { readonly ttl?: number | undefined };

interface TableJson {
  readonly table: string;
  readonly topic?: string;
  readonly format?: { readonly key: string; readonly value: string };
  readonly readOnly?: true;
}

interface ResultJson {
  readonly key: string;
  readonly keyEncoding?: 'base64';
  readonly code?: string;
  readonly detail?: string;
}

interface ScanJson {
  readonly entries: readonly ResultJson[];
  readonly after?: string;
  readonly afterEncoding?: 'base64';
}

const bodyBytesMax = 1024 * 1024;
/**
 * Marks a binary key, which the node shows in base64, among the keys that are text. The mark is half of a surrogate
 * pair, so no valid text key can begin with it.
 */
const bytesMark = '\ud800';
/**
 * A text that is not JSON, which is sent as a key and as a value to test a table's formats without writing anything.
 * With the format `auto`, the node refuses this text if the table has a schema, and accepts it otherwise.
 */
const probe = 'not JSON';

/** Writes through a node, which converts keys and values to the formats of the table. */
export class NodeTarget implements LoadTarget {
  readonly name: string;
  readonly valueBytesMax: number;
  hasJsonKeys = false;
  hasKeyFormat = false;
  hasValueFormat = false;
  readonly #flags: NodeFlags;
  readonly #table: TableJson;
  readonly #format: NonNullable<TableJson['format']>;
  #stored: ReadonlySet<string> = new Set();
  #takesBlocks = true;

  static async open(flags: NodeFlags): Promise<NodeTarget> {
    const table = await tableOf(flags);
    if (table.readOnly) {
      throw new FatalError(
        `table "${table.table}" takes no writes at ${flags.node}: name another node with --node, or write to Kafka with --topic`,
      );
    }
    const { settings } = await page<{ settings: Record<string, string> }>(flags, '/health/node');
    const target = new NodeTarget({ ...flags, table: table.table }, table, Number(settings.VALUE_BYTES_MAX));
    await target.#findFormats();
    return target;
  }

  private constructor(flags: NodeFlags, table: TableJson, valueBytesMax: number) {
    this.name = `table "${table.table}"`;
    this.valueBytesMax = valueBytesMax;
    this.#flags = flags;
    this.#table = table;
    this.#format = table.format ?? { key: 'auto', value: 'auto' };
  }

  async storedKeys(): Promise<Set<string>> {
    const ids = new Set<string>();
    const sameTopic = {};
    let after: Buffer | undefined;
    do {
      const consistency = after === undefined ? 'linearizable' : 'local';
      const query = { limit: '10000', keysOnly: 'true', consistency, after };
      const found = JSON.parse(
        await patiently(() => askNode(this.#flags, { path: '/scan', query, sameTopic })),
      ) as ScanJson;
      for (const entry of found.entries) ids.add(idOf(entry));
      after = found.after === undefined ? undefined : Buffer.from(found.after, found.afterEncoding);
    } while (after !== undefined);
    this.#stored = ids;
    return ids;
  }

  async check(rows: readonly Entry[]): Promise<readonly string[]> {
    if (this.hasValueFormat) await this.#checkValues(rows);
    const ids = rows.map(({ key }) => key);
    const stored = this.#stored;
    if (!this.hasKeyFormat && (stored.size === 0 || this.#format.key === 'string')) return ids;
    // Find each key's id, which is its canonical text as the node shows it. `stored` has such texts, so a key that is
    // in `stored` is canonical already. Ask the node only about the other keys.
    const asked = [...ids.keys()].filter((i) => !stored.has(ids[i]!));
    const shown = await this.#askKeyIds(asked.map((i) => ids[i]!));
    for (const [at, i] of asked.entries()) ids[i] = shown[at]!;
    return ids;
  }

  async begin(): Promise<void> {}

  async write(entries: readonly Entry[]): Promise<readonly Failure[]> {
    if (entries.length > entriesMax) return this.#writeHalves(entries);
    const isBytes = entries[0]!.json === null && entries.some(({ key }) => key.startsWith(bytesMark));
    const body = Buffer.from(isBytes ? deletionsOfBytes(entries) : `{"writes":${this.#writes(entries)}}`);
    const isMixed = isBytes && !entries.every(({ key }) => key.startsWith(bytesMark));
    if (entries.length > 1 && (isMixed || body.length > bodyBytesMax)) return this.#writeHalves(entries);
    try {
      if (body.length > bodyBytesMax) return await this.#put(entries[0]!);
      const response = await this.#batch(body);
      // Only the result of a failed write has the member `status`, so a response without it need not be parsed.
      if (response.startsWith('{"written":[') && !response.includes(',"status":')) return [];
      const { written } = JSON.parse(response) as { written: readonly ResultJson[] };
      return written.flatMap(({ code, detail = '' }, index) => (code === undefined ? [] : { index, code, detail }));
    } catch (error) {
      return failuresOf(error, entries.length);
    }
  }

  async writeBlock({ bytes: body, length }: RowBlock): Promise<readonly Failure[] | undefined> {
    // A load with --ttl cannot send a block, because packed rows have no field for an expiry.
    if (!this.#takesBlocks || this.#flags.ttl !== undefined || body.length > bodyBytesMax) return undefined;
    try {
      return (JSON.parse(await this.#batch(body, packedRowsType)) as PackedRowsAnswer).failed;
    } catch (error) {
      // Only a proxy refuses without a code. A firewall may take no other content type than JSON.
      const isRefusedByProxy = error instanceof NodeError && error.status < 500 && error.code === undefined;
      if (!isRefusedByProxy) return failuresOf(error, length);
      this.#takesBlocks = false;
      return undefined;
    }
  }

  async finish(): Promise<void> {
    const { topic } = await patiently(() => tableOf(this.#flags));
    if (topic === this.#table.topic) return;
    throw new FatalError(
      `${this.name} has switched to topic "${topic}" during the load, so it may lack rows: run the command again`,
    );
  }

  async close(): Promise<void> {}

  async #writeHalves(entries: readonly Entry[]): Promise<readonly Failure[]> {
    const half = entries.length >> 1;
    const first = await this.write(entries.slice(0, half));
    const second = await this.write(entries.slice(half));
    return [...first, ...second.map((failure) => ({ ...failure, index: failure.index + half }))];
  }

  async #findFormats(): Promise<void> {
    const { key, value } = this.#format;
    // Returns whether an error means that the test text `probe` does not fit the table's format. The error
    // `access_denied` means something else: the client may write but not read.
    const isRefused = (error: unknown): boolean => {
      if (!(error instanceof NodeError) || error.code === undefined) throw error;
      return error.code !== 'access_denied';
    };
    if (key !== 'string' && key !== 'bytes') {
      this.hasKeyFormat = await this.#askKeyIds([probe]).then(([id]) => key !== 'auto' || id !== probe, isRefused);
    }
    this.hasJsonKeys = key === 'json';
    if (key === 'connect' && this.hasKeyFormat) {
      // Find out whether the keys are JSON by sending the key ' 1'. A node with JSON keys drops the space, and one with
      // plain strings keeps it.
      this.hasJsonKeys = await this.#askKeyIds([' 1']).then(([id]) => id !== ' 1', isRefused);
    }
    if (!['string', 'bytes', 'json'].includes(value)) {
      const body = Buffer.from(JSON.stringify({ dryRun: true, writes: [{ key: probe, value: probe }] }));
      this.hasValueFormat = await patiently(() => this.#batch(body)).then(() => value !== 'auto', isRefused);
    }
  }

  /**
   * Asks the node for the ids of the keys, by reading them in a batch. A key's id is its canonical text, which the node
   * shows in the response.
   */
  async #askKeyIds(keys: readonly string[]): Promise<string[]> {
    if (keys.length === 0) return [];
    const body = Buffer.from(JSON.stringify({ keys }));
    if (body.length > bodyBytesMax && keys.length > 1) {
      const half = keys.length >> 1;
      return [...(await this.#askKeyIds(keys.slice(0, half))), ...(await this.#askKeyIds(keys.slice(half)))];
    }
    return (JSON.parse(await patiently(() => this.#batch(body))) as { values: ResultJson[] }).values.map(idOf);
  }

  /**
   * Checks the values with a dry run at the node. A value that is too large for a batch is checked only when it is
   * written.
   */
  async #checkValues(rows: readonly Entry[]): Promise<void> {
    const body = Buffer.from(`{"dryRun":true,"writes":${this.#writes(rows)}}`);
    if (body.length <= bodyBytesMax) await patiently(() => this.#batch(body));
    else if (rows.length > 1) {
      await this.#checkValues(rows.slice(0, rows.length >> 1));
      await this.#checkValues(rows.slice(rows.length >> 1));
    }
  }

  /**
   * Returns the JSON of a batch's writes. Values are sent as text, because a batch limits the number of nested JSON
   * values.
   */
  #writes(entries: readonly Entry[]): string {
    const format = this.#format.value;
    return JSON.stringify(
      entries.map((entry) => {
        const { key, json, contentType } = entry;
        if (json === null) return { key, delete: true };
        return { key, value: textOfJson(json, format), contentType, ...this.#expiryOf(entry) };
      }),
    );
  }

  /** Returns the row's own expiry or that of --ttl, whichever is earlier. */
  #expiryOf({ expiresAtMs }: Entry): { readonly ttlMs?: number | undefined; readonly expiresAt?: number } {
    const { ttl } = this.#flags;
    const isOwn = expiresAtMs !== undefined && (ttl === undefined || expiresAtMs < Date.now() + ttl);
    return isOwn ? { expiresAt: expiresAtMs } : { ttlMs: ttl };
  }

  #batch(body: Buffer<ArrayBuffer>, type = 'application/json'): Promise<string> {
    const headers = { 'content-type': type };
    return askNode(this.#flags, { method: 'POST', path: '/batch', query: {}, headers, body });
  }

  async #put(entry: Entry): Promise<readonly Failure[]> {
    const { key, json, contentType } = entry;
    const format = this.#format.value;
    const body = Buffer.from(textOfJson(json!, format));
    const expiry = this.#expiryOf(entry);
    const ttlMs = expiry.expiresAt === undefined ? expiry.ttlMs : Math.max(1, expiry.expiresAt - Date.now());
    // A batch only stores a content type. A PUT reads the text by it: as JSON, or as bytes that skip the format.
    const [, subtype] = /^application\/(json|octet-stream) *(;|$)/.exec(contentType?.toLowerCase() ?? '') ?? [];
    if (subtype === 'json' && format === 'string') {
      const detail = 'A node cannot store a text this large with the content type of JSON. Load the file with --topic.';
      return [{ index: 0, code: 'value_too_large', detail }];
    }
    const isMisread = subtype === 'json' ? format === 'auto' || format === 'gzip' : subtype !== undefined;
    const hasType = contentType !== undefined && !(isMisread && this.hasValueFormat);
    const headers = hasType ? { 'content-type': contentType } : {};
    await askNode(this.#flags, { method: 'PUT', query: { key, ttlMs: ttlMs?.toString() }, headers, body });
    return [];
  }
}

/** Returns the same failure for each write of a request that has failed as a whole. */
function failuresOf(error: unknown, length: number): Failure[] {
  if (!(error instanceof NodeError)) throw error;
  const isUnknown = error.code === undefined || error.code === 'internal';
  const code = isUnknown ? 'write_outcome_unknown' : error.code;
  return Array.from({ length }, (_, index) => ({ index, code, detail: error.message }));
}

function idOf({ key, keyEncoding }: ResultJson): string {
  return keyEncoding === undefined ? key : bytesMark + key;
}

function deletionsOfBytes(entries: readonly Entry[]): string {
  const writes = entries.map(({ key }) => ({ key: key.slice(bytesMark.length), delete: true }));
  return JSON.stringify({ keyEncoding: 'base64', writes });
}

async function page<T>(flags: NodeFlags, path: string): Promise<T> {
  return JSON.parse(await askNode({ ...flags, table: undefined }, { page: path, query: {} })) as T;
}

async function tableOf(flags: NodeFlags): Promise<TableJson> {
  const { tables } = await page<{ tables: readonly TableJson[] }>(flags, '/tables');
  const found = tables.find(({ table }) => table === (flags.table ?? table));
  if (found !== undefined) return found;
  const names = tables.map(({ table }) => table);
  const hint =
    suggestion(flags.table ?? '', names) ||
    `; it has ${names.join(', ')}. To add a table, list it in the node's CONFIG_FILE, or restart the node with it in KAFKA_TOPIC (docs/TABLES.md)`;
  throw new NodeError(`${flags.node} has no table "${flags.table}"${hint}`, { code: 'table_unknown', status: 404 });
}
