import type { HeaderList, Log } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { type Version, versionOf } from '../protocol/operation.ts';
import { bytesOfHeaders } from './write-checks.ts';

const fetchesMax = 64;
const keptBytesMax = 8 * 1024 * 1024;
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
  #bytes = 0;

  constructor(log: Pick<Log, 'headersAt'>) {
    this.#log = log;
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
    // After a failed fetch, count the cache as over its limit. It is then emptied after the current batch, and the next
    // batch fetches the headers from Kafka again.
    if (headers instanceof BitacoraError) this.#bytes = Number.POSITIVE_INFINITY;
    else this.#bytes += bytesOfHeaders(headers) + entryBytes * (headers.length + 1);
  }

  /**
   * Empties this cache of record headers if it is over its size limit, or if it remembers a failed fetch from Kafka.
   * Call it only after a batch of operations has finished with the headers.
   */
  trim(): void {
    if (this.#bytes <= keptBytesMax) return;
    this.#known.clear();
    this.#bytes = 0;
  }
}
