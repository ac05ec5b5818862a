import type { Drops } from '../drops.ts';
import type { PartName } from '../dump-parts.ts';
import { entryBytesMin } from '../entry-layout.ts';
import { decodeTokens, encodeTokens, type Model, type ModelList, modelNumberMax } from '../packing/model.ts';
import { blockBytesMax, blockEntriesMax, slotBytes } from '../store-dump.ts';
import { checksum } from './file-bytes.ts';

/*
 * The format of a snapshot, described in docs/contributors/SNAPSHOT.md. In order, the file has a header, the blocks,
 * the parts, an index of the blocks, a summary, and a fixed-length footer that locates the index and the summary. Each
 * stored length is checked against the file's size before memory is allocated for it.
 */

const startMagic = Buffer.from('BITASNP\x04', 'latin1');
const endMagic = Buffer.from('BITAEND\x04', 'latin1');
/** The oldest version that can be read. Version 1 has no parts and no `idEnd`. */
const versionMin = 1;
/** The upper limit for `idEnd`. Entries store ids as signed 32-bit numbers. */
const idEndMax = 2 ** 31;
export const versionAt = startMagic.length - 1;
/** The size of the magic number and the header's length, with which the file begins. */
export const headerStartBytes = 12;
const checksumBytes = 4;
/** The limit for the JSON of the header or the summary. It is enough for a hundred thousand partitions. */
const textBytesMax = 16 * 1024 * 1024;
const rowBytes = 24;
export const footerBytes = 20;
/** The most blocks that a file may have. Even the largest store with the smallest entries needs fewer. */
const blocksMax = 2 ** 20;

/** Lists all keys that have a record outside the partition that `partitioner` assigns. The keys are latin1. */
export interface SavedStrays {
  readonly partitioner: string;
  readonly keys: readonly string[];
}

/** The metadata at the start of a snapshot file, before the entries. */
export interface SnapshotHeader {
  /** The version of the entries' layout, which is one of `entryLayouts`. */
  readonly entryLayout: number;
  /** The models of packed entries. It is absent if the store had none. */
  readonly models?: ModelList | undefined;
  readonly topic: string;
  /** The topic's id, or undefined if the brokers have no topic ids. */
  readonly topicId: string | undefined;
  /**
   * The serialized landmarks, which are the records by which the topic is recognized. It is set only if there is no
   * `topicId`.
   */
  readonly landmarks?: string | undefined;
  readonly clusterId: string | undefined;
  /** The partitioner that all keys are known to follow, or `auto` if none is known. */
  readonly partitioner: string;
  /**
   * The keys that do not follow the partitioner. It is set if `partitioner` is `auto` only because of these few keys.
   * The 1 in the name is the version of the field's format.
   */
  readonly strayKeys1?: SavedStrays | undefined;
  /** The table's `OwnerRecords`, serialized. It is empty if there are none. */
  readonly owners: string;
  /** Says which partitions the node kept. It is absent if the node kept all. */
  readonly coverage?: string | undefined;
  readonly deleteRetentionMs: number;
  /** Whether the store kept its keys in order, for scans. Only then do the entries in the file have ids. */
  readonly ordered: boolean;
  /** The seed of the key hashes. Keep it secret: whoever knows it can choose keys that collide. */
  readonly seed: readonly [number, number];
  readonly createdAtMs: number;
  /** When the node last had all records of the topic. */
  readonly caughtUpAtMs: number;
  /** For each partition, the offset at which to resume reading the topic. */
  readonly positions: readonly number[];
  /** For each partition, its first offset at the time when the node began to read it. */
  readonly logStarts: readonly number[];
  /**
   * For each partition, the first offset from which an entry's has-headers flag can be trusted. Old snapshots lack this
   * field, and none of their flags can be trusted.
   */
  readonly headersKnownFrom?: readonly number[] | undefined;
  /**
   * The number of records before `positions` that the node has skipped, by reason. It is absent if there were none, or
   * the node did not count them.
   */
  readonly skipped?: Readonly<Partial<Record<string, number>>> | undefined;
  /** Whether the snapshot has the key without bytes. It is absent if the node has skipped the records of that key. */
  readonly hasEmptyKey?: boolean | undefined;
  /**
   * For each column, the number of records before `positions` in which Debezium sent a placeholder instead of the
   * value. Debezium does so for a large column that an update left unchanged. The field is absent if there were no such
   * records, or the node did not count them.
   */
  readonly unavailable?: Readonly<Record<string, number>> | undefined;
}

/** The metadata at the end of a snapshot file, after the entries. */
export interface SnapshotSummary {
  /** For each partition, an offset that is higher than those of all records in the snapshot. */
  readonly knownTo: readonly number[];
  /** For each partition, the leader epoch of the last record below `knownTo`, or -1 if there is none. */
  readonly leaderEpochs: readonly number[];
  /**
   * The serialized schemas that were used to tell delete events from rows. It is absent if the table has no such
   * events, or no registry.
   */
  readonly schemas?: string | undefined;
  /** It is true if the table has told change events without `op` from rows, which earlier releases did not. */
  readonly readsBareEvents?: boolean | undefined;
  /** The table's `SeenSchemas`, serialized. It is absent if no value has named or carried a schema. */
  readonly seenSchemas?: string | undefined;
  /** The table's `Overruns`, serialized. It is absent if there are none. */
  readonly overruns?: string | undefined;
  /**
   * This is absent if the store has had no tombstone and has dropped nothing, and in snapshots of releases before
   * 0.4.0.
   */
  readonly drops?: Drops | undefined;
  readonly entries: number;
  readonly tombstones: number;
  /** The number of copies that lose to a copy of their key in another partition. */
  readonly beaten: number;
  /** The number of keys that have copies in several partitions. */
  readonly splitKeys: number;
  readonly keyBytes: number;
  /** The unpacked size of the values. */
  readonly valueBytes: number;
  /** The bytes that packing has taken off the entries. It is absent if the header has no models. */
  readonly savedBytes?: number | undefined;
  /**
   * All ids of entries are below this. It is absent if the entries have no ids, or were renumbered 0, 1, 2 and so on
   * for the file.
   */
  readonly idEnd?: number | undefined;
  /**
   * Describes the optional sections that follow the entries, such as the key order and indexes, in the order of the
   * file. They refer to entries by their original ids, so they are present only if `idEnd` is.
   */
  readonly parts?: readonly PartRow[] | undefined;
}

/** Describes one optional section of the file (a `DumpPart`), such as a saved index. */
export interface PartRow extends PartName {
  /** The length of each piece. `checksums` has the checksum of each. */
  readonly lengths: readonly number[];
  readonly checksums: readonly number[];
}

export interface BlockRow {
  readonly count: number;
  readonly entryBytes: number;
  readonly checksum: number;
  readonly tombstones: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
}

/** The error for a file that is not a valid snapshot. `byte` is the offset at which the fault was found. */
export class SnapshotFault extends Error {
  readonly byte: number;

  constructor(byte: number, what: string, options?: { cause?: unknown }) {
    super(`${what}, at byte ${byte}`, options);
    this.name = 'SnapshotFault';
    this.byte = byte;
  }
}

export function blockBytes({ count, entryBytes }: BlockRow): number {
  return count * slotBytes + entryBytes;
}

export function partBytes({ lengths }: PartRow): number {
  return lengths.reduce((sum, length) => sum + length, 0);
}

/** Returns whether `bytes` equal `magic`, except that the last byte may be any version that can be read. */
function isMagic(bytes: Buffer, magic: Buffer): boolean {
  const version = bytes.at(-1)!;
  return bytes.subarray(0, -1).equals(magic.subarray(0, -1)) && version >= versionMin && version <= magic.at(-1)!;
}

/**
 * Returns the version to write. Version 3 differs from 2 only in that tombstones are missing before their time. Earlier
 * releases must refuse such a file, because their watchers would miss those deletions. Version 4 has models.
 */
function versionFor(drops: Readonly<Drops> | undefined, isPacked: boolean): number {
  if (isPacked) return 4;
  return drops?.forgottenMs === undefined ? 2 : 3;
}

export function encodeHeader(header: SnapshotHeader, drops?: Readonly<Drops>): Buffer {
  const text = Buffer.from(JSON.stringify({ ...header, models: header.models && encodeModels(header.models) }));
  const bytes = Buffer.concat([startMagic, Buffer.alloc(4), text, Buffer.alloc(checksumBytes)]);
  bytes[versionAt] = versionFor(drops, header.models !== undefined);
  bytes.writeUInt32LE(text.length, startMagic.length);
  const end = headerStartBytes + text.length;
  bytes.writeUInt32LE(checksum(bytes.subarray(0, end)), end);
  return bytes;
}

/** Returns the length of the whole header, given its first `headerStartBytes` bytes. */
export function headerBytes(start: Buffer, fileBytes: number): number {
  if (start.length < headerStartBytes || !isMagic(start.subarray(0, startMagic.length), startMagic)) {
    throw new SnapshotFault(0, 'this is not a snapshot of a known version');
  }
  const length = start.readUInt32LE(startMagic.length);
  const bytes = headerStartBytes + length + checksumBytes;
  if (length > textBytesMax || bytes + footerBytes > fileBytes) {
    throw new SnapshotFault(startMagic.length, `the header claims to have ${length} bytes`);
  }
  return bytes;
}

/** Checks and decodes a header. `bytes` is the whole header. */
export function decodeHeader(bytes: Buffer): SnapshotHeader {
  const end = bytes.length - checksumBytes;
  if (bytes.readUInt32LE(end) !== checksum(bytes.subarray(0, end))) {
    throw new SnapshotFault(end, 'the header’s checksum is wrong');
  }
  const fields = parseObject(bytes.toString('utf8', headerStartBytes, end), headerStartBytes);
  const at = headerStartBytes;
  const positions = wholeNumbers(fields, 'positions', 0, at);
  const [seed0, seed1] = wholeNumbers(fields, 'seed', -(2 ** 31), at);
  const logStarts = wholeNumbers(fields, 'logStarts', 0, at);
  if (positions.length === 0 || logStarts.length !== positions.length) {
    throw invalidField('the number of partitions', at);
  }
  if (seed0 === undefined || seed1 === undefined) throw invalidField('the seed', at);
  return {
    entryLayout: wholeNumber(fields, 'entryLayout', at),
    ...(fields.models !== undefined && { models: decodeModels(fields.models, at) }),
    topic: string(fields, 'topic', at),
    ...(fields.topicId === undefined && fields.landmarks !== undefined
      ? { topicId: undefined, landmarks: string(fields, 'landmarks', at) }
      : { topicId: string(fields, 'topicId', at) }),
    clusterId: fields.clusterId === undefined ? undefined : string(fields, 'clusterId', at),
    partitioner: string(fields, 'partitioner', at),
    ...(fields.strayKeys1 !== undefined && { strayKeys1: decodeStrays(fields.strayKeys1, at) }),
    // Older snapshots do not have this field.
    owners: fields.owners === undefined ? '' : string(fields, 'owners', at),
    coverage: fields.coverage === undefined ? undefined : string(fields, 'coverage', at),
    deleteRetentionMs: wholeNumber(fields, 'deleteRetentionMs', at),
    ordered: boolean(fields, 'ordered', at),
    seed: [seed0, seed1],
    createdAtMs: wholeNumber(fields, 'createdAtMs', at),
    caughtUpAtMs: wholeNumber(fields, 'caughtUpAtMs', at),
    positions,
    logStarts,
    headersKnownFrom:
      fields.headersKnownFrom === undefined ? undefined : wholeNumbers(fields, 'headersKnownFrom', 0, at),
    ...(fields.skipped !== undefined && { skipped: counts(fields, 'skipped', at) }),
    ...(fields.hasEmptyKey !== undefined && { hasEmptyKey: boolean(fields, 'hasEmptyKey', at) }),
    ...(fields.unavailable !== undefined && { unavailable: counts(fields, 'unavailable', at) }),
  };
}

function decodeStrays(value: unknown, at: number): SavedStrays {
  const { partitioner, keys } = (value ?? {}) as Record<string, unknown>;
  const areTexts = Array.isArray(keys) && keys.every((key) => typeof key === 'string');
  if (typeof partitioner !== 'string' || !areTexts) throw invalidField('the list of stray keys', at);
  return { partitioner, keys };
}

/** Encodes the end of the file: the index of the blocks, the summary and the footer. */
export function encodeTail(rows: readonly BlockRow[], summary: SnapshotSummary): Buffer {
  const text = Buffer.from(JSON.stringify(summary));
  const bytes = Buffer.alloc(rows.length * rowBytes + text.length + footerBytes);
  for (const [i, row] of rows.entries()) {
    const numbers = [row.count, row.entryBytes, row.checksum, row.tombstones, row.keyBytes, row.valueBytes];
    for (const [j, number] of numbers.entries()) bytes.writeUInt32LE(number, i * rowBytes + 4 * j);
  }
  let at = rows.length * rowBytes;
  at += text.copy(bytes, at);
  at = bytes.writeUInt32LE(rows.length, at);
  at = bytes.writeUInt32LE(text.length, at);
  at = bytes.writeUInt32LE(checksum(bytes.subarray(0, at)), at);
  endMagic.copy(bytes, at);
  bytes[bytes.length - 1] = versionFor(summary.drops, summary.savedBytes !== undefined);
  return bytes;
}

/** Returns the combined length of the index, the summary and the footer, as the footer states it. */
export function tailBytes(footer: Buffer, fileBytes: number): number {
  const at = fileBytes - footerBytes;
  if (footer.length < footerBytes || !isMagic(footer.subarray(footerBytes - endMagic.length), endMagic)) {
    throw new SnapshotFault(Math.max(0, at), 'the end is missing');
  }
  const rows = footer.readUInt32LE(0);
  const length = footer.readUInt32LE(4);
  const bytes = rows * rowBytes + length + footerBytes;
  if (rows > blocksMax || length > textBytesMax || bytes > at) {
    throw new SnapshotFault(at, `the footer claims ${rows} blocks and a summary of ${length} bytes`);
  }
  return bytes;
}

/**
 * Decodes the index, the summary and the footer in `bytes`. `start` is their offset in the file, and `blocksStart` is
 * the offset of the first block.
 */
export function decodeTail(
  bytes: Buffer,
  { start, blocksStart }: { readonly start: number; readonly blocksStart: number },
): { readonly rows: readonly BlockRow[]; readonly summary: SnapshotSummary } {
  const end = bytes.length - footerBytes;
  const sumAt = end + 8;
  if (bytes.readUInt32LE(sumAt) !== checksum(bytes.subarray(0, sumAt))) {
    throw new SnapshotFault(start + sumAt, 'the checksum of the index is wrong');
  }
  const rows: BlockRow[] = [];
  const indexBytes = bytes.readUInt32LE(end) * rowBytes;
  let blocksEnd = blocksStart;
  for (let at = 0; at < indexBytes; at += rowBytes) {
    const row = {
      count: bytes.readUInt32LE(at),
      entryBytes: bytes.readUInt32LE(at + 4),
      checksum: bytes.readUInt32LE(at + 8),
      tombstones: bytes.readUInt32LE(at + 12),
      keyBytes: bytes.readUInt32LE(at + 16),
      valueBytes: bytes.readUInt32LE(at + 20),
    };
    if (!isBlock(row)) {
      throw new SnapshotFault(start + at, `a block cannot have ${row.count} entries in ${row.entryBytes} bytes`);
    }
    rows.push(row);
    blocksEnd += blockBytes(row);
  }
  const summaryAt = start + indexBytes;
  const fields = parseObject(bytes.toString('utf8', indexBytes, end), summaryAt);
  const summary = {
    knownTo: wholeNumbers(fields, 'knownTo', 0, summaryAt),
    leaderEpochs: wholeNumbers(fields, 'leaderEpochs', -1, summaryAt),
    ...(fields.schemas !== undefined && { schemas: string(fields, 'schemas', summaryAt) }),
    ...(fields.readsBareEvents === true && { readsBareEvents: true }),
    ...(fields.seenSchemas !== undefined && { seenSchemas: string(fields, 'seenSchemas', summaryAt) }),
    ...(fields.overruns !== undefined && { overruns: string(fields, 'overruns', summaryAt) }),
    ...(fields.drops !== undefined && { drops: decodeDrops(fields.drops, summaryAt) }),
    entries: wholeNumber(fields, 'entries', summaryAt),
    tombstones: wholeNumber(fields, 'tombstones', summaryAt),
    // Snapshots with entry layout 1 lack these two counts.
    beaten: fields.beaten === undefined ? 0 : wholeNumber(fields, 'beaten', summaryAt),
    splitKeys: fields.splitKeys === undefined ? 0 : wholeNumber(fields, 'splitKeys', summaryAt),
    keyBytes: wholeNumber(fields, 'keyBytes', summaryAt),
    valueBytes: wholeNumber(fields, 'valueBytes', summaryAt),
    ...(fields.savedBytes !== undefined && { savedBytes: integer(fields, 'savedBytes', summaryAt) }),
    ...(fields.idEnd !== undefined && decodeParts(fields, summaryAt)),
  };
  for (const part of summary.parts ?? []) blocksEnd += partBytes(part);
  if (blocksEnd !== start) throw new SnapshotFault(start, `the index says that the blocks end at byte ${blocksEnd}`);
  const totals = totalsOf(rows);
  for (const name of ['entries', 'tombstones', 'keyBytes', 'valueBytes'] as const) {
    if (summary[name] !== totals[name]) {
      throw new SnapshotFault(summaryAt, `the summary’s ${name} do not match the blocks`);
    }
  }
  return { rows, summary };
}

function encodeModels(models: ModelList): Fields[] {
  return models.flatMap((model, number) => (model ? [{ number, ...model, tokens: encodeTokens(model.tokens) }] : []));
}

function decodeModels(value: unknown, byte: number): ModelList {
  // Refuse a list that uses all model numbers, because a store keeps one number free for its next model.
  if (!Array.isArray(value) || value.length >= modelNumberMax) throw invalidField('models', byte);
  const models: (Model | undefined)[] = [];
  for (const each of value as (Fields | null)[]) {
    const number = wholeNumber(each ?? {}, 'number', byte);
    const tokens = decodeTokens(string(each!, 'tokens', byte));
    if (number < 1 || number > modelNumberMax || tokens === undefined) throw invalidField('models', byte);
    models[number] = { tokens, trainedAtMs: integer(each!, 'trainedAtMs', byte) };
  }
  return models;
}

function decodeDrops(value: unknown, byte: number): Drops {
  const fields = (value ?? {}) as Fields;
  const drops: Drops = { to: [...wholeNumbers(fields, 'to', 0, byte)] };
  for (const name of ['retentionMs', 'forgottenMs'] as const) {
    const ms = fields[name];
    if (typeof ms === 'number') drops[name] = ms;
    else if (ms !== undefined) throw invalidField(name, byte);
  }
  return drops;
}

function decodeParts(fields: Fields, byte: number): Pick<SnapshotSummary, 'idEnd' | 'parts'> {
  const idEnd = wholeNumber(fields, 'idEnd', byte);
  if (idEnd > idEndMax) throw invalidField('idEnd', byte);
  if (!Array.isArray(fields.parts)) throw invalidField('parts', byte);
  const parts = fields.parts.map((part: Fields | null) => {
    if (part === null) throw invalidField('parts', byte);
    return {
      name: string(part, 'name', byte),
      version: wholeNumber(part, 'version', byte),
      lengths: wholeNumbers(part, 'lengths', 0, byte),
      checksums: wholeNumbers(part, 'checksums', 0, byte),
    };
  });
  return { idEnd, parts };
}

/**
 * Returns whether a block's entry count and size, as listed in the file's index of blocks, are plausible. Only a block
 * with a single entry may exceed `blockBytesMax`.
 */
function isBlock({ count, entryBytes }: BlockRow): boolean {
  if (count === 1) return entryBytes > 0;
  return count > 0 && count <= blockEntriesMax && entryBytes >= count * entryBytesMin && entryBytes <= blockBytesMax;
}

/** Adds up the entries, tombstones, key bytes and value bytes of all blocks in a snapshot. */
export function totalsOf(
  rows: readonly BlockRow[],
): Pick<SnapshotSummary, 'entries' | 'tombstones' | 'keyBytes' | 'valueBytes'> {
  const sum = (name: 'count' | 'tombstones' | 'keyBytes' | 'valueBytes') =>
    rows.reduce((total, row) => total + row[name], 0);
  return {
    entries: sum('count'),
    tombstones: sum('tombstones'),
    keyBytes: sum('keyBytes'),
    valueBytes: sum('valueBytes'),
  };
}

type Fields = Readonly<Record<string, unknown>>;

function parseObject(text: string, byte: number): Fields {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new SnapshotFault(byte, 'expected JSON', { cause });
  }
  if (typeof value !== 'object' || value === null) throw new SnapshotFault(byte, 'expected a JSON object');
  return value as Fields;
}

function string(fields: Fields, name: string, byte: number): string {
  const value = fields[name];
  if (typeof value !== 'string') throw invalidField(name, byte);
  return value;
}

function boolean(fields: Fields, name: string, byte: number): boolean {
  const value = fields[name];
  if (typeof value !== 'boolean') throw invalidField(name, byte);
  return value;
}

function integer(fields: Fields, name: string, byte: number): number {
  const value = fields[name];
  if (!Number.isSafeInteger(value)) throw invalidField(name, byte);
  return value as number;
}

function wholeNumber(fields: Fields, name: string, byte: number): number {
  const value = integer(fields, name, byte);
  if (value < 0) throw invalidField(name, byte);
  return value;
}

function wholeNumbers(fields: Fields, name: string, min: number, byte: number): readonly number[] {
  const values = fields[name];
  if (!Array.isArray(values) || !values.every((value) => Number.isSafeInteger(value) && value >= min)) {
    throw invalidField(name, byte);
  }
  return values as number[];
}

function counts(fields: Fields, name: string, byte: number): Readonly<Record<string, number>> {
  const value = fields[name];
  if (typeof value !== 'object' || value === null) throw invalidField(name, byte);
  return Object.fromEntries(Object.keys(value).map((each) => [each, wholeNumber(value as Fields, each, byte)]));
}

function invalidField(name: string, byte: number): SnapshotFault {
  return new SnapshotFault(byte, `${name} is invalid`);
}
