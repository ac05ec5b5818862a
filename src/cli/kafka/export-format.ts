import { createHash, type Hash, hash } from 'node:crypto';
import { FatalError } from '../../runtime/errors.ts';
import { isBlank } from '../../runtime/text-file.ts';
import { type Lines, TextSplitter } from './record-input.ts';
import { type LoggedRecord, type NewRecord, RecordError, recordFromLine, recordToJson } from './record-json.ts';

/*
 * The format of `bitacora export` is text. Each line is a JSON object and ends in a line feed:
 *
 *   header   {"format":"bitacora-export","version":1,"topic":"prices","partitions":3,
 *            "settings":{"cleanup.policy":"compact"}}
 *   record   as `bitacora consume --format json` prints it. The records of a partition are in its order.
 *   trailer  {"records":2,"sha256":"..."}: the number of records, and the SHA-256 of all bytes before this line.
 *
 * Editors, shells and git change encodings and line ends. The decoder undoes that, and drops blank lines, before it
 * computes the digest.
 */

export interface ExportHeader {
  readonly topic: string;
  readonly partitions: number;
  readonly settings: Readonly<Record<string, string>>;
  /** This is set if the export was made with --accept-gaps. */
  readonly acceptsGaps?: true;
}

const format = 'bitacora-export';
const version = 1;
const lineFeed = Buffer.from('\n');
const trailerStart = Buffer.from('{"records":');
/**
 * The longest line that an export may have. A value has at most 64 MiB (the highest VALUE_BYTES_MAX), and a byte takes
 * up to six bytes in JSON.
 */
const lineBytesMax = 400 * 1024 * 1024;
/**
 * The key prefix of the records that nodes write for each other. An export leaves them out, because they mean nothing
 * in another topic.
 */
const reservedPrefix = Buffer.from('\0bitacora/');

export class ExportEncoder {
  readonly #digest = createHash('sha256');
  #records = 0;

  /** Number of encoded records. */
  get records(): number {
    return this.#records;
  }

  header(header: ExportHeader): string {
    return this.#digested(`${JSON.stringify({ format, version, ...header })}\n`);
  }

  add(records: readonly LoggedRecord[]): string {
    const kept = records.filter(({ key }) => key === null || !startsWith(key, reservedPrefix));
    this.#records += kept.length;
    return this.#digested(kept.map((record) => `${recordToJson(record)}\n`).join(''));
  }

  trailer(): string {
    return `${trailerOf(this.#records, this.#digest)}\n`;
  }

  #digested(text: string): string {
    this.#digest.update(text);
    return text;
  }
}

/** A record of an export always has a partition. */
export type ExportedRecord = NewRecord & { readonly partition: number };

/** Decodes an export as it arrives. Throws a `FatalError` that says what is wrong with it. */
export class ExportDecoder {
  readonly #splitter = new TextSplitter(lineBytesMax, { mayBeBinary: false });
  readonly #digest = createHash('sha256');
  #header: ExportHeader | undefined;
  #records = 0;
  #isComplete = false;

  /** The header of the export, or undefined until its line has arrived. */
  get header(): ExportHeader | undefined {
    return this.#header;
  }

  /** Decodes the next chunk of the export. Returns the records whose lines end in this chunk. */
  push(chunk: Buffer): ExportedRecord[] {
    return this.#decode(this.#splitter.push(chunk));
  }

  #decode({ before, lines }: Lines): ExportedRecord[] {
    const records: ExportedRecord[] = [];
    // The lines are hashed together, because one update of the digest is much faster than one for each line.
    const undigested: Buffer[] = [];
    for (let i = 0; i < lines.length; i += 1) {
      const line = lines[i]!;
      if (isBlank(line)) continue;
      if (this.#isComplete) throw new FatalError('the export is damaged: there is more after its last line');
      if (this.#header === undefined) this.#header = headerOf(line);
      else if (startsWith(line, trailerStart)) {
        this.#digest.update(Buffer.concat(undigested));
        if (line.toString() !== trailerOf(this.#records, this.#digest)) {
          throw new FatalError('the export is damaged: its digest is wrong. Export the topic again');
        }
        this.#isComplete = true;
        continue;
      } else {
        records.push(recordOf(line, before + i + 1, this.#header.partitions));
        this.#records += 1;
      }
      undigested.push(line, lineFeed);
    }
    if (!this.#isComplete) this.#digest.update(Buffer.concat(undigested));
    return records;
  }

  /** Checks that the export is complete, and throws a `FatalError` if it is not. Call it at the end of the input. */
  finish(): void {
    const { lines } = this.#splitter.finish();
    const last = lines.find((line) => !isBlank(line));
    if (this.#isComplete && last === undefined) return;
    // The digest proves that the export is whole, even if its last line feed is missing.
    if (!this.#isComplete && this.#header && last?.toString() === trailerOf(this.#records, this.#digest)) return;
    throw new FatalError('the export is incomplete: it does not end with its digest. Export the topic again');
  }
}

function trailerOf(records: number, digest: Hash): string {
  return JSON.stringify({ records, sha256: digest.digest('hex') });
}

function startsWith(bytes: Buffer, start: Buffer): boolean {
  for (let at = 0; at < start.length; at += 1) if (bytes[at] !== start[at]) return false;
  return true;
}

/** The buffer in which `fingerprint` assembles the fields of a record. It grows to fit the largest record. */
let fields = Buffer.allocUnsafeSlow(64 * 1024);

/** Returns 48 bits of the SHA-256 of a record's partition, key, value, headers and timestamp. */
export function fingerprint({ partition, timestampMs = -1, key, value, headers }: ExportedRecord): number {
  fields.writeDoubleLE(timestampMs, fields.writeInt32LE(partition, 0));
  let end = putField(value, putField(key, 12));
  for (const [name, values] of headers) {
    for (const each of values) end = putField(each, putField(Buffer.from(name), end));
  }
  const digest = hash('sha256', new Uint8Array(fields.buffer, 0, end), 'binary');
  let bits = 0;
  for (let at = 0; at < 6; at += 1) bits = bits * 256 + digest.charCodeAt(at);
  return bits;
}

/**
 * Writes a length and then the bytes into `fields`, and returns the end offset. The length keeps adjacent fields apart,
 * so that "ab", "c" and "a", "bc" get different hashes.
 */
function putField(bytes: Buffer | null, start: number): number {
  const end = start + 4 + (bytes?.length ?? 0);
  if (end > fields.length) {
    const larger = Buffer.allocUnsafeSlow(end * 2);
    larger.set(fields);
    fields = larger;
  }
  fields.writeInt32LE(bytes?.length ?? -1, start);
  if (bytes !== null) fields.set(bytes, start + 4);
  return end;
}

function headerOf(line: Buffer): ExportHeader {
  let json: Partial<Record<string, unknown>> | undefined;
  try {
    json = JSON.parse(line.toString('utf8'));
  } catch {
    // Ignore the error. `json` stays undefined, so the check below reports that the input is not an export.
  }
  if (json?.format !== format) throw new FatalError('the input is not an export: make one with "bitacora export"');
  if (json.version !== version) {
    throw new FatalError(
      `the export has version ${JSON.stringify(json.version)}, but this program reads version ${version} only`,
    );
  }
  const { topic, partitions, settings } = json;
  const isValid =
    typeof topic === 'string' &&
    Number.isSafeInteger(partitions) &&
    typeof settings === 'object' &&
    settings !== null &&
    Object.values(settings).every((value) => typeof value === 'string');
  if (!isValid) throw new FatalError('the export is damaged: its first line is not valid. Export the topic again');
  const header = { topic, partitions: partitions as number, settings: settings as Record<string, string> };
  return json.acceptsGaps === true ? { ...header, acceptsGaps: true } : header;
}

function recordOf(line: Buffer, number: number, partitions: number): ExportedRecord {
  try {
    const record = recordFromLine(line);
    const { partition } = record;
    if (partition === undefined || partition >= partitions) throw new RecordError('its partition is not in the header');
    return record as ExportedRecord;
  } catch (error) {
    if (error instanceof RecordError) {
      throw new FatalError(
        `line ${number} of the export: ${error.message}. The export is damaged or was edited: export the topic again`,
      );
    }
    throw error;
  }
}
