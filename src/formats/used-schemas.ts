import { pause } from '../runtime/clock.ts';
import { subjectOfLatest } from './registry/paths.ts';
import { type Answer, latestMs, missingMs, type SchemaRegistry } from './registry.ts';

/** Tracks one used schema: the fingerprint of the registry's answer, and when to check it again. */
interface Use {
  fingerprint: string;
  /** How long to wait before the registry is asked again. */
  waitMs: number;
  askedAtMs: number;
}

/** The fingerprint of a schema that does not exist or cannot be used. */
const none = 'none';
const formatVersion = 1;
/**
 * The first wait before a missing schema is requested again, since a replica of the registry may lag. The wait then
 * doubles, up to `waitMsMax`.
 */
const retryMs = 5_000;
/**
 * The most missing schemas to track. The limit is needed because binary values may each look like a different schema id
 * by chance.
 */
const missingMax = 1_000;
/** The most schemas that one round of `follow` asks for, because a registry may limit the rate of requests. */
const askedAtOnceMax = 20;

/**
 * Tracks the schemas that were used to decode one table's keys or values. If the registry later gives a different
 * answer for one of them, all derived data, such as an index, is out of date.
 */
export class UsedSchemas {
  /** Counts the changes, for users that end too soon to listen for them. */
  changes = 0;
  /** Counts how often decoding has needed a schema id for which the registry has given no schema. */
  misses = 0;
  readonly #registry: SchemaRegistry;
  /**
   * The schemas that were needed to decode the table's keys or values. The map's key is the schema's URL path in the
   * registry.
   */
  readonly #uses = new Map<string, Use>();
  /** The URL paths of schemas that were needed for decoding before the registry had answered for them. */
  readonly #unanswered = new Set<string>();
  readonly #listeners = new Set<() => void>();

  constructor(registry: SchemaRegistry) {
    this.#registry = registry;
  }

  /**
   * Whether some keys or values could not be decoded, and the registry has still not answered the request for their
   * schema.
   */
  get lacksSome(): boolean {
    return [...this.#unanswered].some((path) => fingerprintOf(path, this.#registry.known(path)) === undefined);
  }

  get isEmpty(): boolean {
    return this.#uses.size === 0;
  }

  /** Lists the URL paths of the latest schemas among the used ones. */
  get subjects(): string[] {
    return [...this.#uses.keys()].filter((path) => subjectOfLatest(path) !== undefined);
  }

  /** Asks the registry again for the schemas at these URL paths. Never rejects. */
  async refresh(paths: readonly string[]): Promise<void> {
    await Promise.all(paths.map((path) => this.#registry.refresh(path)));
  }

  /** Asks the registry for the schema at this URL path, unless its answer is cached. Never rejects. */
  async fetch(path: string): Promise<void> {
    await this.#registry.find(path);
  }

  /** Returns the cached answer for a URL path of the registry. It does not record that the table uses the schema. */
  peek(path: string): Answer {
    return this.#registry.known(path);
  }

  /**
   * Returns the cached answer for a URL path of the registry, without sending a request, and records that the table
   * uses this schema.
   */
  known(path: string): Answer {
    const answer = this.#registry.known(path);
    const isMissed = !('codec' in answer) && this.#registry.stateOf(path) !== 'unasked';
    if (isMissed && subjectOfLatest(path) === undefined) this.misses += 1;
    if (!this.#uses.has(path)) this.#note(path, fingerprintOf(path, answer));
    return answer;
  }

  /**
   * Works as `known` does, for a subject without which decoding can go on. If the login may not read it, it is tracked
   * as missing, so that its arrival is a change.
   */
  optional(path: string): Answer {
    const answer = this.#registry.known(path);
    if (this.#uses.has(path) || this.#registry.stateOf(path) === 'unasked') return answer;
    this.#note(path, 'problem' in answer && answer.isForbidden ? none : fingerprintOf(path, answer));
    return answer;
  }

  /**
   * Calls the listener as soon as the registry gives another answer for a used schema. Changes are noticed only while
   * `follow` runs.
   */
  onChange(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /** Tells the listeners that all data derived from these schemas is out of date. */
  tellChange(): void {
    this.changes += 1;
    for (const listener of this.#listeners) listener();
  }

  /** Polls the registry for changes to the used schemas, until `signal` is aborted. */
  async follow(signal: AbortSignal): Promise<void> {
    const registry = this.#registry;
    const { clock } = registry;
    registry.listen((path) => this.#compare(path), signal);
    for (await pause(clock, retryMs, signal); !signal.aborted; await pause(clock, retryMs, signal)) {
      const dueMs = ({ askedAtMs, waitMs }: Use): number => askedAtMs + waitMs;
      // Check the subject's latest schema first, so that the checks of many missing schema ids cannot delay it.
      const rank = ([path, use]: [string, Use]): number => (subjectOfLatest(path) === undefined ? dueMs(use) : -1);
      const due = [...this.#uses].filter(([, use]) => dueMs(use) <= clock.monotonicMs());
      for (const [path, use] of due.sort((a, b) => rank(a) - rank(b)).slice(0, askedAtOnceMax)) {
        if (signal.aborted) return;
        use.askedAtMs = clock.monotonicMs();
        use.waitMs = Math.min(2 * use.waitMs, waitMsMax(path, use.fingerprint));
        await registry.refresh(path);
        // Tell the table if the registry now has a different schema at this path than the one with which its rows were
        // decoded. The cache's listener usually does that. But it misses a schema that was replaced in the cache before
        // this polling began.
        this.#compare(path);
      }
    }
  }

  /** Serializes the fingerprints of the used schemas for a snapshot. docs/contributors/SNAPSHOT.md has the format. */
  toText(): string {
    const fingerprints = Object.fromEntries([...this.#uses].map(([path, { fingerprint }]) => [path, fingerprint]));
    const { apicurioId, isGlue } = this.#registry;
    return JSON.stringify({ version: formatVersion, apicurioId, ...(isGlue && { isGlue }), fingerprints });
  }

  /**
   * Checks whether saved data is still valid: whether the schemas that `toText` listed in `text` are unchanged in the
   * registry. If so, it tracks them as used and returns true. A schema that cannot be fetched counts as unchanged, and
   * `follow` checks it later. With `needsAll`, it counts as changed.
   */
  async adopt(text: string, needsAll = false): Promise<boolean> {
    const registry = this.#registry;
    const { version, apicurioId, isGlue = false, fingerprints = {} } = JSON.parse(text) as Saved;
    if (version !== formatVersion || apicurioId !== registry.apicurioId || isGlue !== registry.isGlue) return false;
    const saved = Object.entries(fingerprints);
    for (const [path] of saved) await registry.find(path);
    if (saved.some(([path, then]) => (fingerprintOf(path, registry.known(path)) ?? (needsAll ? '' : then)) !== then)) {
      return false;
    }
    for (const [path, then] of saved) this.#note(path, then);
    return true;
  }

  #note(path: string, fingerprint: string | undefined): void {
    if (fingerprint === undefined && this.#unanswered.size < missingMax) this.#unanswered.add(path);
    if (fingerprint === undefined || (fingerprint === none && this.#uses.size >= missingMax)) return;
    const isSure = fingerprint !== none && 'codec' in this.#registry.known(path);
    const askedAtMs = this.#registry.clock.monotonicMs();
    this.#registry.markUsed(path);
    this.#uses.set(path, { fingerprint, waitMs: isSure ? waitMsMax(path, fingerprint) : retryMs, askedAtMs });
  }

  #compare(path: string): void {
    const use = this.#uses.get(path);
    const fingerprint = fingerprintOf(path, this.#registry.known(path));
    if (use === undefined || fingerprint === undefined || fingerprint === use.fingerprint) return;
    use.fingerprint = fingerprint;
    this.tellChange();
  }
}

interface Saved {
  readonly version?: number;
  readonly apicurioId?: string;
  readonly isGlue?: boolean;
  readonly fingerprints?: Readonly<Record<string, string>>;
}

/**
 * Returns the fingerprint of the registry's answer, or undefined if there is no answer yet. Answers with the same
 * fingerprint decode bytes alike.
 */
function fingerprintOf(path: string, answer: Answer): string | undefined {
  if (!('codec' in answer)) return answer.isFinal ? none : undefined;
  // Snapshots store these fingerprints, and data whose fingerprint differs is derived again. Earlier releases could not
  // read Protobuf values that name no schema id, and left them out of rows and indexes. Appending " unframed" changes
  // the fingerprint, so that data saved by those releases is not reused.
  const isForUnframed = answer.type === 'PROTOBUF' && subjectOfLatest(path) !== undefined;
  return answer.fingerprint + (isForUnframed ? ' unframed' : '') + (answer.codec.savedMarker ?? '');
}

/**
 * Returns the longest wait between two checks of a schema. A subject's latest schema is checked often. A schema id is
 * checked rarely, because it gets another schema only if the registry is set up again. A missing subject that is named
 * after a type is checked rarely too, because most such subjects never exist, and a topic may have many types.
 */
function waitMsMax(path: string, fingerprint: string): number {
  const subject = subjectOfLatest(path);
  return subject === undefined || (fingerprint === none && !/-(key|value)$/.test(subject)) ? missingMs : latestMs;
}
