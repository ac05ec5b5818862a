import { getOrAdd } from '../../runtime/maps.ts';
import { attempt, type Codec } from '../codec.ts';
import { latestOf, subjectsOfType } from '../registry/paths.ts';
import type { Schema, SchemaRegistry } from '../registry.ts';
import type { UsedSchemas } from '../used-schemas.ts';
import { Fill } from './fill.ts';
import type { RowType } from './shape.ts';

/** Says why the newest schema of a type is not known yet, and how to ask for it. */
export interface Unknown {
  readonly problem: string;
  /** The URL path of the latest schema that is needed. */
  readonly path: string;
  ask(): Promise<unknown>;
}

/** The schema and the type with which a value was written. */
export interface Version {
  readonly schema: Schema;
  readonly id: number | undefined;
  /** Returns the name of the value's type. */
  name(): string | undefined;
}

interface OwnType {
  readonly type: RowType | undefined;
  /** The paths of the latest schemas that may have the type, the preferred one first. */
  readonly paths: readonly string[];
}

/** The newest version of a type, with the latest schema that has it and that schema's path. */
interface Found {
  readonly newest: RowType;
  readonly latest: Schema;
  readonly path: string;
}

export interface NewestTypesOptions {
  readonly subject: string;
  readonly registry: SchemaRegistry;
  /** Tracks the latest schemas, so that derived data follows them. */
  readonly schemas: UsedSchemas;
  codecOf(schema: Schema): Codec;
}

/** One request for each subject, and one to confirm the answer. */
const requestsMax = 4;
const unasked = 'The node has not fetched the newest schema yet.';

/**
 * Finds the newest version of a type in a registry: the latest schema of the first subject that has the type, among
 * those of Confluent's three naming strategies. In AWS Glue, it is the latest version of the value's own schema. It
 * depends on no other record, so all nodes find the same.
 */
export class NewestTypes {
  readonly #options: NewestTypesOptions;
  readonly #latest: string;
  readonly #types = new WeakMap<Schema, Map<string, OwnType>>();
  /** The fingerprints of the schemas that are known not to be newer than the cached latest one. */
  readonly #confirmed = new Set<string>();

  constructor(options: NewestTypesOptions) {
    this.#options = options;
    this.#latest = latestOf(options.subject);
  }

  /** A quick test that spares most rows `fillOf`: whether the schema is the latest one of the table's own subject. */
  isLatest({ fingerprint, arn }: Schema): boolean {
    const latest = this.#options.schemas.optional(arn === undefined ? this.#latest : latestOf(arn));
    return 'codec' in latest && latest.fingerprint === fingerprint;
  }

  /** Returns what rows of this version gain, or undefined if they gain nothing. It sends no request. */
  fillOf(version: Version): Fill | Unknown | undefined {
    const own = this.#ownType(version);
    const found = this.#find(own, version.schema);
    if (found === undefined || 'problem' in found) return found;
    if (found.latest.fingerprint === version.schema.fingerprint) return undefined;
    return this.#doubt(version, found) ?? Fill.between(own.type!, found.newest);
  }

  /** Whether rows of this version stay as they are only because the login may not read a subject. Never rejects. */
  async isWithheld(version: Version): Promise<boolean> {
    await this.prepare(version);
    const own = this.#ownType(version);
    const answers = own.paths.map((path) => this.#options.registry.known(path));
    return answers.some((each) => 'problem' in each && each.isForbidden) && !this.#find(own, version.schema);
  }

  /** Fetches what `fillOf` needs. Returns undefined if there is nothing to wait for. Never rejects. */
  prepare(version: Version): Promise<void> | undefined {
    if (!isUnknown(this.fillOf(version))) return undefined;
    return (async () => {
      for (let left = requestsMax; left > 0; left -= 1) {
        const found = this.fillOf(version);
        if (isUnknown(found)) await found.ask();
      }
    })();
  }

  typesOf(schema: Schema): readonly RowType[] {
    return attempt(() => this.#options.codecOf(schema).rowTypes?.()) ?? [];
  }

  /** A type of the same full name wins over one in an earlier subject that only answers to that name. */
  #find({ type, paths }: OwnType, schema: Schema): Found | Unknown | undefined {
    const { registry, schemas } = this.#options;
    let akin: Found | undefined;
    for (const path of paths) {
      const latest = schemas.optional(path);
      if ('problem' in latest) {
        if (latest.isAbsent || latest.isForbidden) continue;
        const problem = registry.stateOf(path) === 'unasked' ? unasked : needed(latest.problem);
        return { problem, path, ask: async () => registry.find(path) };
      }
      const newest = latest.type === schema.type ? versionAmong(this.typesOf(latest), type!) : undefined;
      if (newest?.name === type!.name) return { newest, latest, path };
      akin ??= newest && { newest, latest, path };
    }
    return akin;
  }

  /**
   * Has the registry asked once more at the first record of a schema that may be newer than the cached latest one. Ids
   * grow, so a lower id than that of a fresh copy leaves no doubt.
   */
  #doubt({ schema: { fingerprint }, id }: Version, { latest, path }: Found): Unknown | undefined {
    const { registry } = this.#options;
    if (this.#confirmed.has(fingerprint)) return undefined;
    const confirm = (): undefined => void this.#confirmed.add(fingerprint);
    if (id !== undefined && id < latest.id! && registry.stateOf(path) === 'fresh') return confirm();
    return { problem: unasked, path, ask: () => registry.refresh(path).then(confirm) };
  }

  #ownType(version: Version): OwnType {
    const { subject } = this.#options;
    const { schema } = version;
    const name = version.name() ?? '';
    const byName = getOrAdd(this.#types, schema, () => new Map<string, OwnType>());
    if (byName.has(name)) return byName.get(name)!;
    const type = this.typesOf(schema).find((each) => each.name === name);
    // A value may name a type that its schema lacks, so only names of the schema are cached.
    if (type === undefined) return { type, paths: [] };
    const subjects = schema.arn === undefined ? subjectsOfType(subject, name) : [schema.arn];
    return getOrAdd(byName, name, () => ({ type, paths: subjects.map(latestOf) }));
  }
}

/** Returns the first of the types that has the name of `type`, or else the first that answers to that name. */
export function versionAmong(types: readonly RowType[], { name }: RowType): RowType | undefined {
  return types.find((each) => each.name === name) ?? types.find((each) => each.answersTo?.(name));
}

function needed(problem: string): string {
  return `The setting "newestSchema" needs the newest schema of the value's type. ${problem} To read values as they were written, turn the setting off (--newest-schema false).`;
}

export function isUnknown(found: Fill | Unknown | undefined): found is Unknown {
  return found !== undefined && !(found instanceof Fill);
}
