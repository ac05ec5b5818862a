import { isUtf8 } from 'node:buffer';
import type { TableFormat } from '../../formats/format.ts';
import { countValues } from '../../formats/json/bytes.ts';
import type { HeaderList, StoredValue } from '../../table/table.ts';
import { headersJson } from './record-headers.ts';

export function isJson(contentType: string | undefined): boolean {
  return contentType !== undefined && /^application\/json *(;|$)/i.test(contentType);
}

/** Partition, offset and timestamp as text: a response needs them several times, and V8 makes them slowly. */
export type VersionText = readonly [partition: string, offset: string, timestamp: string];

export function versionText({ partition, offset, timestampMs }: StoredValue): VersionText {
  return [String(partition), String(offset), String(timestampMs)];
}

export interface EntryOptions {
  readonly version?: VersionText;
  /** Left out of scans, which only read this node's memory. */
  readonly source?: 'log' | 'peer';
  /** From `namedTopic`. */
  readonly topic?: string | undefined;
  readonly keysOnly?: boolean;
  /** In place of the value as the format shows it. */
  readonly valueJson?: string | undefined;
  readonly headers?: HeaderList | undefined;
}

/** A key and its value as an object. Written by hand: this is the hottest function of the API, and most members are numbers. */
export function jsonEntry(format: TableFormat, key: Buffer, stored: StoredValue, options: EntryOptions): string {
  const { version: [partition, offset, timestamp] = versionText(stored), source, keysOnly = false, headers } = options;
  const { expiresAtMs, contentType } = stored;
  const { valueJson } = options;
  return (
    `{${format.key.members(key.toString('latin1'))}` +
    (keysOnly
      ? ''
      : `,${valueJson === undefined ? format.value.members(stored.latin1, contentType) : `"value":${valueJson}`}`) +
    `,"partition":${partition},"offset":${offset},"timestamp":${timestamp}` +
    topicMember(options.topic) +
    (expiresAtMs === undefined ? '' : `,"expiresAt":${expiresAtMs}`) +
    (contentType === undefined ? '' : `,"contentType":${JSON.stringify(contentType)}`) +
    (headers === undefined ? '' : `,"headers":${headersJson(headers)}`) +
    (source === undefined ? '}' : `,"source":"${source}"}`)
  );
}

/** Follows a version. The name of a topic needs no escapes. */
export function topicMember(topic: string | undefined): string {
  return topic === undefined ? '' : `,"topic":"${topic}"`;
}

/** Gets the schemas that `jsonEntry` needs for these entries, if the node has to ask for any. */
export function prepareEntries(
  { key: keys, value: values }: TableFormat,
  entries: readonly (readonly [key: Buffer, stored: StoredValue | undefined])[],
): Promise<unknown> | undefined {
  if (keys.prepare === undefined && values.prepare === undefined) return undefined;
  const pending: Promise<unknown>[] = [];
  for (const [key, stored] of entries) {
    const ofKey = keys.prepare?.(key.toString('latin1'));
    if (ofKey !== undefined) pending.push(ofKey);
    const ofValue = stored && values.prepare?.(stored.latin1, stored.contentType);
    if (ofValue !== undefined) pending.push(ofValue);
  }
  return pending.length === 0 ? undefined : Promise.all(pending);
}

/** A long JSON array in the making, as bytes, so that the text of its parts can be freed early. */
export class JsonArray {
  readonly #pieces: Buffer[] = [];
  #opening: string;
  #bytes = 0;

  /** `opening` ends with the bracket of the array. */
  constructor(opening: string) {
    this.#opening = opening;
  }

  push(items: readonly string[]): void {
    if (items.length === 0) return;
    const piece = Buffer.from(this.#opening + items.join());
    this.#pieces.push(piece);
    this.#bytes += piece.length;
    this.#opening = ',';
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Everything; `closing` begins with the bracket of the array. */
  end(closing: string): Buffer {
    if (this.#pieces.length === 0) this.#pieces.push(Buffer.from(this.#opening));
    this.#pieces.push(Buffer.from(closing));
    return Buffer.concat(this.#pieces);
  }
}

/** Parses a JSON object. Returns undefined for anything else, and for more than `valuesMax` values, nested or not. */
export function parseObject(
  body: Buffer,
  valuesMax: number,
  values = countValues(body, valuesMax),
): Readonly<Record<string, unknown>> | undefined {
  // Decoding would silently change bytes that are not UTF-8. Half a million values fit into 1 MiB, and take 100 ms to parse.
  if (!isUtf8(body) || values > valuesMax) return undefined;
  try {
    const value: unknown = JSON.parse(body.toString('utf8'));
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
    return isObject ? (value as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}
