import { getOrAdd } from '../../runtime/maps.ts';
import { attempt, type Codec } from '../codec.ts';
import { latestOf, subjectsOfType } from '../registry/paths.ts';
import type { Answer, Schema, SchemaRegistry } from '../registry.ts';
import type { UsedSchemas } from '../used-schemas.ts';
import { Fill } from './fill.ts';
import type { RowType } from './shape.ts';

/** Says why the newest schema of a type is not known yet, and how to ask for it. */
export interface Unknown {
  readonly problem: string;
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

export interface NewestTypesOptions {
  readonly subject: string;
  readonly registry: SchemaRegistry;
  /** Tracks the latest schemas, so that derived data follows them. Without it, they are only looked up. */
  readonly schemas: UsedSchemas | undefined;
  codecOf(schema: Schema): Codec;
}

/** One request for each subject, and one to confirm the answer. */
const requestsMax = 4;
const unasked = 'The node has not fetched the newest schema yet.';

/**
 * Finds the newest version of a type in a registry: the latest schema of the first subject that has the type, among
 * those of Confluent's three naming strategies. It depends on no record, so all nodes find the same.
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
  isLatest({ fingerprint }: Schema): boolean {
    const latest = this.#known(this.#latest);
    return 'codec' in latest && latest.fingerprint === fingerprint;
  }

  /** Returns what rows of this version gain, or undefined if they gain nothing. It sends no request. */
  fillOf(version: Version): Fill | Unknown | undefined {
    const { registry } = this.#options;
    const { schema } = version;
    const { type, paths } = this.#ownType(schema, version.name() ?? '');
    let outage: string | undefined;
    for (const path of type === undefined ? [] : paths) {
      const answer = this.#known(path);
      if ('problem' in answer) {
        if (registry.stateOf(path) === 'unasked') return { problem: unasked, ask: async () => registry.find(path) };
        if (!answer.isFinal && !answer.isRefused) outage ??= answer.problem;
        continue;
      }
      if (answer.fingerprint === schema.fingerprint) return undefined;
      const types = answer.type === schema.type ? this.typesOf(answer) : [];
      const newest =
        types.find(({ name }) => name === type!.name) ?? types.find((each) => each.answersTo?.(type!.name));
      if (newest !== undefined) return this.#doubt(version, answer, path) ?? Fill.between(type!, newest);
    }
    if (outage === undefined) return undefined;
    const ask = () => Promise.all(paths.map((path) => registry.find(path)));
    return { problem: `The setting "newestSchema" needs the newest schema of the value's type. ${outage}`, ask };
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

  /** Asks again for those latest schemas of the version's type whose copies have expired. Never rejects. */
  async renew({ schema, name }: Version): Promise<void> {
    const { registry } = this.#options;
    const expired = this.#ownType(schema, name() ?? '').paths.filter((path) => registry.stateOf(path) === 'expired');
    await Promise.all(expired.map((path) => registry.refresh(path)));
  }

  typesOf(schema: Schema): readonly RowType[] {
    return attempt(() => this.#options.codecOf(schema).rowTypes?.()) ?? [];
  }

  #known(path: string): Answer {
    const { schemas, registry } = this.#options;
    return schemas?.optional(path) ?? registry.known(path);
  }

  /**
   * Has the registry asked once more at the first record of a schema that may be newer than the cached latest one. Ids
   * grow, so a lower id than that of a fresh copy leaves no doubt.
   */
  #doubt({ schema: { fingerprint }, id }: Version, latest: Schema, path: string): Unknown | undefined {
    const { registry } = this.#options;
    if (this.#confirmed.has(fingerprint)) return undefined;
    const confirm = (): undefined => void this.#confirmed.add(fingerprint);
    if (id !== undefined && id < latest.id! && registry.stateOf(path) === 'fresh') return confirm();
    return { problem: unasked, ask: () => registry.refresh(path).then(confirm) };
  }

  #ownType(schema: Schema, name: string): OwnType {
    const { subject } = this.#options;
    const byName = getOrAdd(this.#types, schema, () => new Map<string, OwnType>());
    if (byName.has(name)) return byName.get(name)!;
    const type = this.typesOf(schema).find((each) => each.name === name);
    // A value may name a type that its schema lacks, so only names of the schema are cached.
    if (type === undefined) return { type, paths: [] };
    return getOrAdd(byName, name, () => ({ type, paths: subjectsOfType(subject, name).map(latestOf) }));
  }
}

export function isUnknown(found: Fill | Unknown | undefined): found is Unknown {
  return found !== undefined && !(found instanceof Fill);
}
