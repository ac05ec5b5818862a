import { createHash } from 'node:crypto';
import type { Clock } from '../runtime/clock.ts';
import { rootMessage } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Codec } from './codec.ts';
import type { ApicurioId } from './id-headers.ts';
import { type Bundle, codecOf } from './registry/bundle.ts';
import { glueRegionOf, isApicurio, type RegistryConnection, urlsOf } from './registry/connection.ts';
import {
  AbsentError,
  BadResponseError,
  ForbiddenError,
  NoSchemaError,
  RefusedError,
  ThrottledError,
} from './registry/fetch.ts';
import { GlueSource } from './registry/glue-source.ts';
import { pathOf, subjectOfLatest } from './registry/paths.ts';
import { type Lack, SchemaFolder } from './registry/schema-folder.ts';
import { StatusError } from './registry/servers.ts';
import { confluentSource, type SchemaSource } from './registry/source.ts';

export { faultOf, type RegistryConnection, urlsOf } from './registry/connection.ts';
export { latestOf } from './registry/paths.ts';

export interface RegistryOptions {
  /** The folder that keeps schemas for when the registry is down. Without it, schemas are kept only in memory. */
  readonly folder?: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A schema that is ready for use. */
export interface Schema {
  readonly id: number | undefined;
  /** The ARN that all versions of the schema share, if the registry is AWS Glue. */
  readonly arn: string | undefined;
  /** The schema's version in its subject. Confluent's API gives it only if the schema was asked for by that subject. */
  readonly subjectVersion: number | undefined;
  readonly type: string;
  readonly codec: Codec;
  /** A hash of everything that was fetched for the schema, including its id and its references. */
  readonly digest: string;
  /**
   * A hash of the schema's type, text and references. Unlike `digest`, it does not depend on the id or on the path by
   * which the schema was fetched.
   */
  readonly fingerprint: string;
  /** The schema's text as it was registered, without its references. */
  readonly text: string;
  /** The texts of the schemas that it refers to. */
  readonly references: readonly string[];
}

/** Says why a schema is not available. */
export interface NoSchema {
  readonly problem: string;
  /**
   * Whether the registry has answered that it has no such schema, or the schema is unusable. Otherwise the registry may
   * just be down.
   */
  readonly isFinal: boolean;
  /** Whether the registry has answered that it has nothing at this path. */
  readonly isAbsent?: boolean;
  /** Whether the registry works, but rejects the request for this schema. */
  readonly isRefused?: boolean;
  /** Whether the login has no right to read the schema. */
  readonly isForbidden?: boolean;
}

export type Answer = Schema | NoSchema;

interface Known {
  readonly answer: Answer;
  readonly askAgainAtMs: number;
}

/** While the registry is down, the node sends one request at this interval to see whether it is back. */
const probeEveryMs = 5_000;
/**
 * How long the node waits before it asks again for a missing schema. The schema may be registered later, but an invalid
 * id must not cause many requests.
 */
export const missingMs = 10 * 60_000;
/**
 * How long a subject's latest schema, or a refusal, is cached. Somebody may register a newer schema, or grant a right,
 * at any time.
 */
export const latestMs = 30_000;
/** How long the node waits before it asks again for a schema whose request was throttled. */
const throttledMs = 1_000;
const foreverMs = Number.POSITIVE_INFINITY;
/**
 * The most registry responses to cache, including those that say that a schema is missing. Schemas that a table's rows
 * need are never evicted, and do not count toward this limit.
 */
const knownMax = 10_000;

const unasked: NoSchema = { problem: 'The node has not fetched the schema yet.', isFinal: false };
/** These answers stand in for the saved ones while the registry is down. */
const lacks: Readonly<Record<Lack, NoSchema>> = {
  absent: { problem: 'The schema registry is down, and last had no such subject.', isFinal: true, isAbsent: true },
  forbidden: {
    problem: 'The schema registry is down, and last refused this subject.',
    isFinal: false,
    isRefused: true,
    isForbidden: true,
  },
};

/**
 * A client and cache for a schema registry. Schemas are identified by their paths
 * (`registry/paths.ts`). Each is fetched once, and again by `refresh`. The copy on disk is only a fallback for when the
 * registry does not return the schema. That copy may be wrong, because a registry that was rebuilt from scratch gives
 * the same ids to other schemas.
 */
export class SchemaRegistry {
  /** The kind of id that an 8-byte framing holds. It is undefined if the registry is not Apicurio. */
  readonly apicurioId: ApicurioId | undefined;
  readonly isGlue: boolean;
  readonly clock: Clock;
  /** Counts how often a cached answer has been replaced by one that decodes differently. */
  changes = 0;
  readonly #options: RegistryOptions;
  readonly #listeners = new Set<(path: string) => void>();
  readonly #source: SchemaSource;
  readonly #folder: SchemaFolder | undefined;
  readonly #known = new Map<string, Known>();
  readonly #used = new Set<string>();
  readonly #pending = new Map<string, Promise<Answer>>();
  /**
   * The URL paths of the schemas that were looked up while the registry was down, and so got a cached copy or an error.
   * Once the registry is back, the next `find` of each waits for the registry's own answer.
   */
  readonly #unconfirmed = new Set<string>();
  /** The subjects for which a 403 has already been logged. */
  readonly #forbidden = new Set<string>();
  /** Set while the registry is down. Only probes are sent meanwhile, so that no reader waits for the registry. */
  #down: NoSchema | undefined;
  #cancelProbe: () => void = () => {};
  #isStopped = false;

  constructor(connection: RegistryConnection, options: RegistryOptions) {
    const { folder, clock, logger } = options;
    this.#options = options;
    this.clock = clock;
    this.apicurioId = isApicurio(connection) ? (connection.apicurioId ?? 'globalId') : undefined;
    this.isGlue = glueRegionOf(connection) !== undefined;
    this.#source = this.isGlue ? new GlueSource(connection, clock, logger) : confluentSource(connection, clock, logger);
    this.#folder = folder === undefined ? undefined : new SchemaFolder(folder, urlsOf(connection), logger);
  }

  /**
   * Returns the schema at a URL path of the registry, or the reason why there is none. The result is a promise only if
   * the registry must be asked. Never rejects.
   */
  find(path: string): Answer | Promise<Answer> {
    const known = this.#known.get(path);
    const isUp = this.#down === undefined;
    const isUnconfirmed = isUp && this.#unconfirmed.has(path);
    const isFresh = known !== undefined && this.#options.clock.monotonicMs() < known.askAgainAtMs;
    if (isFresh && !isUnconfirmed) return known.answer;
    const pending = this.#loadOnce(path);
    if (known === undefined || isUnconfirmed) return pending;
    // Return the expired answer while the new request runs. But if that answer says that a subject is missing, wait,
    // because the subject may exist by now.
    return isUp && isAbsent(known.answer) && subjectOfLatest(path) !== undefined ? pending : known.answer;
  }

  /**
   * Works as `find` does, for a schema that the caller can do without. A status such as 401 or 429 does not make the
   * registry count as down, because it may refuse subjects and still return the schemas that values name.
   */
  async tryFind(path: string): Promise<Answer> {
    return this.stateOf(path) === 'unasked' && !this.#pending.has(path) ? this.#load(path, true) : this.find(path);
  }

  /** Returns the cached schema for a URL path of the registry, or the reason why there is none. It sends no request. */
  known(path: string): Answer {
    return this.#known.get(path)?.answer ?? unasked;
  }

  /** Says whether the cache has an answer for a URL path of the registry, and whether `find` would ask again. */
  stateOf(path: string): 'unasked' | 'expired' | 'fresh' {
    const known = this.#known.get(path);
    return known === undefined ? 'unasked' : this.clock.monotonicMs() < known.askAgainAtMs ? 'fresh' : 'expired';
  }

  /**
   * Keeps the schema at this URL path from being evicted from the cache. When a row changes, a table's indexes must
   * decode its old value again to remove its entries, and need the same schema for that.
   */
  markUsed(path: string): void {
    this.#used.add(path);
  }

  /** Asks for a schema again, unless the registry is down. Never rejects. */
  async refresh(path: string): Promise<void> {
    if (this.#down === undefined && !this.#isStopped) await this.#loadOnce(path);
  }

  /**
   * Calls the listener whenever a schema, or the reason why there is none, is stored in the cache. The listener gets
   * the schema's URL path, and runs before anything is decoded with that schema. The calls stop when `signal` is
   * aborted.
   */
  listen(listener: (path: string) => void, signal: AbortSignal): void {
    this.#listeners.add(listener);
    signal.addEventListener('abort', () => this.#listeners.delete(listener));
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelProbe();
    this.#source.stop();
  }

  #loadOnce(path: string): Promise<Answer> {
    const pending = this.#pending.get(path) ?? this.#load(path).finally(() => this.#pending.delete(path));
    this.#pending.set(path, pending);
    return pending;
  }

  async #load(path: string, isOptional = false): Promise<Answer> {
    const isLatest = subjectOfLatest(path) !== undefined;
    let outage = this.#down;
    if (outage === undefined) {
      try {
        return await this.#keep(path, await this.#source.fetch(path));
      } catch (error) {
        if (error instanceof NoSchemaError) {
          const none = {
            problem: error.message,
            isFinal: true,
            ...(error instanceof AbsentError && { isAbsent: true }),
          };
          if (isLatest && none.isAbsent && !isAbsent(this.known(path))) await this.#folder?.write(path, 'absent');
          if (isLatest) return this.#remember(path, none, latestMs);
          // Stored values may still need a schema that was permanently deleted, so the last known copy is used.
          return this.#remember(path, (await this.#lastKnown(path)) ?? none, missingMs);
        }
        if (error instanceof BadResponseError) {
          const isForbidden = error instanceof ForbiddenError;
          if (isForbidden) this.#reportForbidden(path, error);
          // Fall back to the last known copy of the schema. After a 403, exclude copies that were saved under the id
          // alone. Without access to the subject, the node cannot tell to which context (namespace of ids) the id
          // belongs, so such a copy could be a different schema.
          const last = await this.#lastKnown(path, { byIdAlone: !isForbidden });
          if (isLatest && isForbidden && last === undefined) await this.#folder?.write(path, 'forbidden');
          const kind = {
            ...(error instanceof RefusedError && { isRefused: true }),
            ...(isForbidden && { isForbidden }),
          };
          const forMs = error instanceof ThrottledError ? throttledMs : latestMs;
          return this.#remember(path, last ?? { ...failure(error), ...kind }, forMs);
        }
        if (isOptional && error instanceof StatusError) return failure(error);
        outage = this.#goDown(error);
      }
    }
    const lack = isLatest ? await this.#folder?.readLack(path) : undefined;
    const answer = this.#remember(path, (await this.#lastKnown(path)) ?? (lack && lacks[lack]) ?? outage, foreverMs);
    this.#unconfirmed.add(path);
    return answer;
  }

  /** Compiles and saves a schema that the registry has just returned. */
  async #keep(path: string, bundle: Bundle): Promise<Answer> {
    const subject = subjectOfLatest(path);
    const before = this.known(path);
    const isSame = 'codec' in before && before.digest === digestOf(bundle);
    const answer = isSame ? before : await compile(bundle);
    const isSaved = isSame && subject !== undefined && !this.#unconfirmed.has(path);
    // Cache a subject's latest schema under its id too, because the values that are written with it will name it by
    // that id.
    const paths =
      subject === undefined || bundle.id === undefined ? [path] : [path, pathOf({ id: bundle.id }, subject)];
    for (const each of isSaved ? [] : paths) await this.#folder?.write(each, bundle);
    const forMs = 'codec' in answer ? foreverMs : missingMs;
    if (subject === undefined) return this.#remember(path, answer, forMs);
    if (paths[1] !== undefined) this.#remember(paths[1], answer, forMs);
    return this.#remember(path, answer, latestMs);
  }

  /** Returns the registry's last answer for a schema's URL path, from memory or from disk. */
  async #lastKnown(path: string, { byIdAlone = true } = {}): Promise<Answer | undefined> {
    const before = this.known(path);
    if ('codec' in before || (before.isFinal && subjectOfLatest(path) !== undefined)) return before;
    const saved = await this.#folder?.read(path, { byIdAlone });
    if (saved !== undefined) return compile(saved);
    return before.isFinal ? before : undefined;
  }

  #remember(path: string, answer: Answer, forMs: number): Answer {
    if (this.#known.size >= knownMax + this.#used.size && !this.#known.has(path)) this.#forgetOldest();
    const gistOf = (each: Answer): string => ('codec' in each ? each.digest : `${each.isFinal} ${each.isForbidden}`);
    if (gistOf(this.#known.get(path)?.answer ?? answer) !== gistOf(answer)) this.changes += 1;
    this.#known.set(path, { answer, askAgainAtMs: this.#options.clock.monotonicMs() + forMs });
    this.#unconfirmed.delete(path);
    for (const listener of this.#listeners) listener(path);
    return answer;
  }

  #forgetOldest(): void {
    for (const path of this.#known.keys()) {
      if (this.#used.has(path)) continue;
      this.#known.delete(path);
      this.#unconfirmed.delete(path);
      return;
    }
  }

  #reportForbidden(path: string, error: Error): void {
    const subject = subjectOfLatest(path) ?? new URLSearchParams(path.split('?')[1]).get('subject') ?? '';
    if (this.#forbidden.has(subject)) return;
    this.#forbidden.add(subject);
    this.#options.logger.warn(
      `the schema registry refused a schema (${error.message}): other subjects are not affected`,
    );
  }

  #goDown(error: unknown): NoSchema {
    const { clock, logger } = this.#options;
    if (this.#isStopped) return failure(error);
    if (this.#down === undefined) {
      logger.warn(
        `the schema registry at ${this.#source.name} failed (${rootMessage(error)}): values with unknown schemas are shown as bytes`,
      );
    }
    this.#down = failure(error);
    this.#cancelProbe();
    this.#cancelProbe = clock.after(probeEveryMs, () => void this.#probe());
    return this.#down;
  }

  async #probe(): Promise<void> {
    try {
      await this.#source.probe();
    } catch (error) {
      this.#goDown(error);
      return;
    }
    this.#down = undefined;
    this.#options.logger.info('the schema registry responds again');
  }
}

export function isAbsent(answer: Answer): boolean {
  return 'problem' in answer && answer.isAbsent === true;
}

function failure(error: unknown): NoSchema {
  return { problem: `The schema registry failed: ${rootMessage(error)}.`, isFinal: false };
}

async function compile(bundle: Bundle): Promise<Answer> {
  const content = [bundle.type, bundle.schema, bundle.references];
  try {
    return {
      id: bundle.id,
      arn: bundle.arn,
      subjectVersion: bundle.subjectVersion,
      type: bundle.type,
      codec: await codecOf(bundle),
      digest: digestOf(bundle),
      fingerprint: digestOf(content),
      text: bundle.schema,
      references: bundle.references.map(({ schema }) => schema),
    };
  } catch (error) {
    return { problem: `The schema cannot be used: ${(error as Error).message}.`, isFinal: true };
  }
}

function digestOf(content: object): string {
  return createHash('sha256').update(JSON.stringify(content)).digest('base64');
}
