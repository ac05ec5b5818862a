import { once } from 'node:events';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import type { WriteStream } from 'node:tty';
import { FatalError } from '../../runtime/errors.ts';
import { printable, printableLines } from '../../runtime/terminal-text.ts';
import { type LoggedRecord, recordToJson } from '../kafka/record-json.ts';
import { escaped } from './escapes.ts';

const progressEveryMs = 2_000;

/**
 * Writes a command's output to a stream, with backpressure. If the reader goes away, as with `| head`, further writes
 * do nothing.
 */
export class Output {
  readonly #stream: Writable;
  readonly #closed = new AbortController();
  #fault: FatalError | undefined;
  #hasWritten = false;

  constructor(stream: Writable, name = 'standard output') {
    this.#stream = stream;
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EPIPE') {
        this.#fault = new FatalError(`cannot write to ${name}: ${error.message}`, { cause: error });
      }
      this.#closed.abort();
    });
  }

  get isTerminal(): boolean {
    return (this.#stream as Partial<WriteStream>).isTTY === true;
  }

  /** Whether the stream is a terminal, or a pipe whose reader may print to one. A file is neither. */
  get mayReachTerminal(): boolean {
    return this.isTerminal || this.#stream instanceof Socket;
  }

  /** The current size of the terminal, or 80 columns and 24 rows if the terminal does not report it. */
  get size(): { readonly columns: number; readonly rows: number } {
    const { columns, rows } = this.#stream as Partial<WriteStream>;
    return { columns: columns || 80, rows: rows || 24 };
  }

  /** Calls the listener whenever the size of the terminal changes, until the returned function is called. */
  onResize(listener: () => void): () => void {
    this.#stream.on('resize', listener);
    return () => this.#stream.off('resize', listener);
  }

  /** A signal that aborts when the reader has gone away, or a write has failed. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /**
   * Writes the chunk, and resolves once the stream has room for more. Rejects with a `FatalError` if the stream fails,
   * as on a full disk.
   */
  async write(chunk: string | Uint8Array): Promise<void> {
    this.#check();
    this.#hasWritten = true;
    if (this.closed.aborted || this.#stream.write(chunk)) return;
    await once(this.#stream, 'drain', { signal: this.closed }).catch(() => this.#check());
  }

  /** Writes text for people, with escapes for all control characters but line feeds. */
  line(text: string): Promise<void> {
    return this.write(`${printableLines(text)}\n`);
  }

  json(value: unknown): Promise<void> {
    return this.line(JSON.stringify(value, null, 2));
  }

  /** Resolves once all written data has been passed to the operating system. */
  async flush(): Promise<void> {
    this.#check();
    // Skip the flush if nothing was written. The flush is an empty write, which can fail too. That must not end a
    // server that never used this stream.
    if (this.closed.aborted || !this.#hasWritten) return;
    await new Promise<void>((resolve) => {
      this.closed.addEventListener('abort', () => resolve(), { once: true });
      this.#stream.write('', () => resolve());
    });
    this.#check();
  }

  #check(): void {
    if (this.#fault !== undefined) throw this.#fault;
  }
}

/**
 * Returns a function that passes progress lines to `note`. It passes at most one line every two seconds, and none
 * unless stderr is a terminal.
 */
export function progressTo(note: (line: string) => void): (line: string) => void {
  let notedAtMs = Date.now();
  return (line) => {
    if (!process.stderr.isTTY || Date.now() - notedAtMs < progressEveryMs) return;
    notedAtMs = Date.now();
    note(line);
  };
}

type Cell = string | number | undefined;

/**
 * Formats rows as a text table. Columns are padded with spaces, and numbers are aligned to the right. An empty cell
 * becomes a dash.
 */
export function textTable(headings: readonly string[], rows: ReadonlyArray<readonly Cell[]>): string {
  const texts = rows.map((row) =>
    row.map((cell) => (cell === undefined || cell === '' ? '-' : printable(String(cell)))),
  );
  const widths = headings.map((heading, column) =>
    Math.max(heading.length, ...texts.map((row) => row[column]!.length)),
  );
  const isNumeric = headings.map(
    (_, column) => rows.length > 0 && rows.every((row) => row[column] === undefined || typeof row[column] === 'number'),
  );
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, column) => (isNumeric[column] ? cell.padStart(widths[column]!) : cell.padEnd(widths[column]!)))
      .join('  ')
      .trimEnd();
  return [line(headings), ...texts.map(line)].join('\n');
}

export const outputFormats = ['value', 'key-value', 'json'] as const;
export type OutputFormat = (typeof outputFormats)[number];

export interface FormatOptions {
  readonly format: OutputFormat;
  readonly keySeparator: string;
  /** The text to print for a key or value that is null. */
  readonly nullValue: string;
}

const lineEnd = Buffer.from('\n');

/** Returns a line for each record. The bytes of keys and values stay unchanged, except in JSON and on a terminal. */
export function formatRecords(records: readonly LoggedRecord[], options: FormatOptions, isTerminal = false): Buffer {
  if (options.format === 'json') return Buffer.from(`${records.map(recordToJson).join('\n')}\n`);
  const separator = Buffer.from(options.keySeparator);
  const nothing = Buffer.from(options.nullValue);
  const shown = (bytes: Buffer | null, kept: string): Buffer =>
    bytes === null ? nothing : escaped(bytes, isTerminal ? 'terminal' : 'raw', kept);
  const parts: Buffer[] = [];
  for (const { key, value } of records) {
    if (options.format === 'key-value') parts.push(shown(key, ''), separator);
    parts.push(shown(value, '\t'), lineEnd);
  }
  return Buffer.concat(parts);
}
