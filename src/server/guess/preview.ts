import type { TableFormat } from '../../formats/format.ts';
import { type TableFormatOptions, tableFormat } from '../../formats/formats.ts';
import { recordsFormat } from '../../formats/records/record-format.ts';
import { headBytes, rowKeyBytes, writeHead, writeRowKey } from '../../formats/records/record-row.ts';
import type { SampledRecord } from '../../kafka/read/newest-records.ts';
import { withDeadline } from '../../runtime/clock.ts';
import { paced } from '../../runtime/turns.ts';
import { takesEmptyKey } from '../../table/key-limits.ts';
import { contentTypeOf } from '../../table/protocol/records.ts';
import { headersJson } from '../../table/records/record-row.ts';

const entriesMax = 50;
const charactersMax = 1024 * 1024;
/**
 * How long the preview waits for the schema registry. Guessing the formats has already fetched the schemas that the
 * records name by id, so at most the latest schema of a registry subject is still missing.
 */
const schemasWithinMs = 2_000;

/**
 * Returns the JSON of the first entries that a table would show for `records`, up to `entriesMax` entries. The records
 * must be sorted newest first.
 */
export async function previewOf(
  records: readonly SampledRecord[],
  options: TableFormatOptions,
  rows: 'keys' | 'records',
): Promise<string[]> {
  const format = rows === 'keys' ? tableFormat(options) : recordsFormat(options);
  if (format.versions?.fills) format.versions.seen.noteSample(records);
  const { registry } = options;
  const shown = records.slice(0, entriesMax);
  if (registry !== undefined) {
    await withDeadline(Promise.all(shown.map((each) => prepare(each, format))), schemasWithinMs, registry.clock);
  }
  const entries: string[] = [];
  const seen = new Set<string>();
  const pace = paced();
  let characters = 0;
  for (const record of records) {
    if (entries.length >= entriesMax || characters >= charactersMax) break;
    await pace();
    const entry = rows === 'keys' ? keyEntry(record, format, seen) : recordEntry(record, format);
    if (entry === undefined) continue;
    entries.push(entry);
    characters += entry.length;
  }
  return entries;
}

function prepare(record: SampledRecord, format: TableFormat): Promise<unknown> | undefined {
  const { key, value, headers } = record;
  const contentType = headers && contentTypeOf(headers);
  if (format.hasRecords) return format.value.prepare?.(rowOf(record), contentType);
  return Promise.all([
    key && format.key.prepare?.(key.toString('latin1')),
    value && format.value.prepare?.(value.toString('latin1'), contentType),
  ]);
}

/**
 * Returns the JSON of the record's entry in a table of keys, and adds its key to `seen`. Returns undefined if the
 * record is not a row, such as a tombstone, or if `seen` already has the key from a newer record.
 */
function keyEntry({ key, value, headers }: SampledRecord, format: TableFormat, seen: Set<string>): string | undefined {
  if (key === null || (key.length === 0 && !takesEmptyKey(format))) return undefined;
  const keyMembers = format.key.members(key.toString('latin1'));
  if (seen.has(keyMembers)) return undefined;
  seen.add(keyMembers);
  const contentType = headers && contentTypeOf(headers);
  if (value === null || (format.deletions?.kindOf(value, contentType) ?? 'row') !== 'row') return undefined;
  return `{${keyMembers},${format.value.members(value.toString('latin1'), contentType)}}`;
}

function recordEntry(record: SampledRecord, format: TableFormat): string {
  const row = rowOf(record);
  const contentType = record.headers && contentTypeOf(record.headers);
  return `{${format.key.members(row.slice(0, rowKeyBytes))},${format.value.members(row, contentType)}}`;
}

/**
 * Encodes the record as a table of records stores it. The result is a latin1 string, with one character for each byte.
 */
export function rowOf({ key, value, headers, partition, offset, timestampMs }: SampledRecord): string {
  const head = Buffer.alloc(headBytes);
  const json = Buffer.from(headers === undefined ? '' : headersJson(headers));
  writeRowKey(head, partition, offset);
  writeHead(head, timestampMs, key?.length ?? -1, json.length, value === null);
  return Buffer.concat([head, key, json, value].filter((part) => part !== null)).toString('latin1');
}
