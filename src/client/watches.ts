import { setTimeout as sleep } from 'node:timers/promises';
import { checkOptions, type Where, whereJson } from '../query/javascript.ts';
import { Backoff } from '../runtime/clock.ts';
import { withTopicId } from '../web/topic-ids.ts';
import { type Bytes, bytesOf, flagOf, optionalBytesOf, withTopic } from './arguments.ts';
import { CallQueue, type CallQueueOptions, type Identified } from './call-queue.ts';
import { DatabaseError } from './errors.ts';
import type { ScannedEntry } from './types.ts';
import type { ChangePageData } from './wire/database-data.ts';

export interface WatchOptions {
  /** Watch only keys that begin with this prefix. */
  readonly prefix?: Bytes;
  /** Watch only this key. */
  readonly key?: Bytes;
  /** Watch only values that match this filter. A value that stops matching is reported as `delete`. */
  readonly where?: Where;
  /** Begin with the entries that exist; true by default. */
  readonly initial?: boolean;
}

/**
 * An event of a watch.
 * - `put`: the key has this value.
 * - `delete`: the key no longer has a value. You may never have seen the key.
 * - `synced`: you have all entries that existed. Changes follow.
 * - `reset`: forget all entries. Some changes are no longer available, because the topic was recreated or the client
 *   was away for too long. The watch starts over.
 */
export type Change<Reason = 'deleted' | 'expired'> =
  | ({ readonly type: 'put' } & ScannedEntry)
  | {
      readonly type: 'delete';
      readonly key: Buffer;
      readonly partition: number;
      readonly offset: number;
      readonly topic?: string;
      readonly topicId?: string;
      readonly timestampMs: number;
      readonly reason: Reason;
    }
  | { readonly type: 'synced' }
  | { readonly type: 'reset' };

/**
 * An event of a watch with `where`. If a value stops matching the filter, the watch reports a `delete` with the reason
 * `unmatched`.
 */
export type MatchChange = Change<'deleted' | 'expired' | 'unmatched'>;

const pageChanges = 1_000;
/** How long a node waits for a change before it responds. */
const waitMs = 10_000;
const timeoutMs = 3 * waitMs;
const retryFirstMs = 50;
const retryCapMs = 1_000;
/**
 * The most watches on one connection. Each has one call in progress, so this must stay below a connection's limit of
 * pending calls.
 */
const connectionWatchesMax = 900;
const noBytes = Buffer.alloc(0);

interface WatchConnection {
  readonly calls: CallQueue;
  readonly watches: Set<AbortController>;
}

/** The watches of a client. They get separate connections, because their long polls would crowd out other calls. */
export class Watches {
  readonly #options: Omit<CallQueueOptions, 'timeoutMs'>;
  readonly #table: string | null;
  readonly #connections: WatchConnection[] = [];
  #isClosed = false;

  constructor(options: Omit<CallQueueOptions, 'timeoutMs'>, table: string | null) {
    this.#options = options;
    this.#table = table;
  }

  start(options: WatchOptions): AsyncGenerator<MatchChange, void> {
    checkOptions('watch', options, ['prefix', 'key', 'where', 'initial']);
    const watch = new AbortController();
    const changes = this.#changes(options, watch);
    const end = changes.return.bind(changes);
    // Make `return`, which `break` calls, abort the pending request. Otherwise the generator would not end until the
    // next change arrives.
    changes.return = (value) => {
      watch.abort();
      return end(value);
    };
    return changes;
  }

  /** Ends all watches, and resolves when their connections are closed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { watches } of this.#connections) for (const watch of watches) watch.abort();
    await Promise.all(this.#connections.map(({ calls }) => calls.close()));
  }

  async *#changes({ prefix = noBytes, key, where, initial = true }: WatchOptions, watch: AbortController) {
    if (key !== undefined && prefix !== noBytes) throw new TypeError('watch takes a key or a prefix, not both');
    const keys = { prefix: bytesOf('prefix', prefix), key: optionalBytesOf('key', key) };
    const filter = where === undefined ? {} : { where: whereJson(where) };
    const request = { ...keys, ...filter, initial: flagOf('initial', initial), limit: pageChanges, table: this.#table };
    if (this.#isClosed) throw new DatabaseError('closed', 'The client was closed.');
    const { calls, watches } = this.#connection();
    watches.add(watch);
    try {
      yield* this.#follow(request, calls, watch.signal);
    } finally {
      watches.delete(watch);
    }
  }

  async *#follow(
    request: { readonly prefix: Buffer; readonly key: Buffer | null; readonly where?: string },
    calls: CallQueue,
    signal: AbortSignal,
  ): AsyncGenerator<MatchChange, void> {
    const bytes = request.prefix.length + (request.key?.length ?? 0) + (request.where?.length ?? 0);
    const message = request.where === undefined ? 'watch' : 'watchMatches';
    const backoff = new Backoff(retryFirstMs, retryCapMs);
    let position: string | null = null;
    let isSynced = false;
    while (!signal.aborted) {
      const parameters = { ...request, position, waitMs: isSynced ? waitMs : 0 };
      let page: Identified<ChangePageData>;
      try {
        page = (await calls.call({ message, bytes, parameters: () => parameters }, signal)) as ChangePageData;
      } catch (error) {
        if (signal.aborted) return;
        if ((error as DatabaseError).code === 'position_gone') {
          position = null;
          isSynced = false;
          yield { type: 'reset' };
        } else if (isTransient(error)) await sleep(backoff.nextMs(), undefined, { signal }).catch(() => {});
        else throw error;
        continue;
      }
      backoff.reset();
      // Later reads, on any node, must not return anything older than this change.
      const session = this.#options.sessions.of(page.topicId);
      for (const { partition, offset } of page.changes) session.saw(partition, offset + 1, page.topic);
      for (const change of page.changes) {
        yield withTopicId(withTopic(changeOf(change), page.topic), page.topicId);
        if (signal.aborted) return;
      }
      position = page.position;
      if (!page.isCurrent || isSynced) continue;
      isSynced = true;
      yield { type: 'synced' };
    }
  }

  /** A connection with room for another watch. */
  #connection(): WatchConnection {
    let connection = this.#connections.find(({ watches }) => watches.size < connectionWatchesMax);
    if (connection === undefined) {
      connection = { calls: new CallQueue({ ...this.#options, timeoutMs }), watches: new Set() };
      this.#connections.push(connection);
    }
    return connection;
  }
}

/** Whether the error is temporary, so that the watch should retry. */
function isTransient(error: unknown): boolean {
  const { status, code } = error as DatabaseError;
  return status === 503 || status === 429 || code === 'unavailable' || code === 'timeout';
}

function changeOf({
  value,
  reason,
  expiresAtMs,
  contentType,
  ...version
}: ChangePageData['changes'][number]): MatchChange {
  if (value === null) {
    return {
      type: 'delete',
      ...version,
      reason: reason === null ? 'unmatched' : reason === 'EXPIRED' ? 'expired' : 'deleted',
    };
  }
  return {
    type: 'put',
    ...version,
    value,
    expiresAtMs: expiresAtMs ?? undefined,
    contentType: contentType ?? undefined,
  };
}
