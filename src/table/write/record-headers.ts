import type { HeaderList, Log } from '../../kafka/log.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import { type Version, versionOf } from '../protocol/operation.ts';
import { bytesOfHeaders } from './write-checks.ts';

const fetchesMax = 64;
const keptBytesMax = 8 * 1024 * 1024;
/** The cache is emptied after this long without a batch. So an ended tenure leaves nothing in the account. */
const idleMsMax = 60_000;
/** The bytes of memory that a cache entry takes besides its headers. */
const entryBytes = 200;

/**
 * Caches the Kafka headers of keys' current records at the partition's owner. When an operation changes a value, the
 * new record copies the headers of the previous one. The store keeps no headers, so they are fetched from Kafka.
 */
export class RecordHeaders {
  readonly #log: Pick<Log, 'headersAt'>;
  readonly #known = new Map<string, HeaderList | BitacoraError>();
  readonly #fetches = new Map<string, Promise<void>>();
  readonly #clock: Clock;
  readonly #held: Holding;
  /** The versions that the present batch has asked for. */
  #asked = new Set<string>();
  /** The versions that the last batch has asked for. Its operations may be waiting for further fetches. */
  #askedBefore = new Set<string>();
  #bytes = 0;
  #cancelExpiry: (() => void) | undefined;

  constructor(log: Pick<Log, 'headersAt'>, clock: Clock, account = new WorkingMemory()) {
    this.#log = log;
    this.#clock = clock;
    this.#held = account.open('caches', { giveWay: () => this.#dropUnasked() });
  }

  /** A promise that resolves when the running fetches have ended, or undefined if none is running. */
  get fetching(): Promise<unknown> | undefined {
    return this.#fetches.size === 0 ? undefined : Promise.all(this.#fetches.values());
  }

  /**
   * Returns the record's headers, or the error with which their fetch failed. Returns undefined if they have not been
   * fetched yet.
   */
  of(version: Version): HeaderList | BitacoraError | undefined {
    const name = versionOf(version);
    this.#asked.add(name);
    const known = this.#known.get(name);
    if (known !== undefined || this.#fetches.has(name) || this.#fetches.size >= fetchesMax) return known;
    // A record that compaction has removed counts as having no headers. The key then has a newer record, which
    // `OperationBatch` detects when it checks for other producers' writes.
    const fetched = this.#log.headersAt(version.partition, version.offset).then(
      (headers) => headers ?? [],
      (error: BitacoraError) => error,
    );
    const keep = (headers: HeaderList | BitacoraError): void => {
      this.#fetches.delete(name);
      this.set(version, headers);
    };
    this.#fetches.set(name, fetched.then(keep));
    return undefined;
  }

  set(version: Version, headers: HeaderList | BitacoraError): void {
    this.#known.set(versionOf(version), headers);
    this.#bytes += bytesOf(headers);
  }

  /**
   * Empties this cache of record headers if it is over its size limit, or if it remembers a failed fetch from Kafka.
   * Reports the remaining bytes to the account. Call it only after a batch of operations has finished with the headers.
   */
  trim(): void {
    if (this.#asked.size > 0) {
      this.#askedBefore = this.#asked;
      this.#asked = new Set();
    }
    if (this.#bytes > keptBytesMax) {
      this.#known.clear();
      this.#bytes = 0;
    }
    this.#held.resize(this.#bytes);
    this.#cancelExpiry?.();
    this.#cancelExpiry = this.#bytes === 0 ? undefined : this.#clock.after(idleMsMax, () => this.#expire());
  }

  #expire(): void {
    this.#askedBefore.clear();
    this.#dropUnasked();
    this.#held.release();
  }

  /** Keeps the headers that operations have just asked for, because these would never run while memory is short. */
  #dropUnasked(): void {
    this.#bytes = 0;
    for (const [name, headers] of this.#known) {
      if (this.#asked.has(name) || this.#askedBefore.has(name)) this.#bytes += bytesOf(headers);
      else this.#known.delete(name);
    }
  }
}

/** A failed fetch exceeds any limit. So the cache is emptied after the batch, and the next batch fetches again. */
function bytesOf(headers: HeaderList | BitacoraError): number {
  if (headers instanceof BitacoraError) return Number.POSITIVE_INFINITY;
  return bytesOfHeaders(headers) + entryBytes * (headers.length + 1);
}
