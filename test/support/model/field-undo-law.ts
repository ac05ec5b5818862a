import { isDeepStrictEqual } from 'node:util';
import type { ReadRecord } from '../clients/read-log.ts';
import type { Codec, Product } from './field-undo-values.ts';

export interface UndoTerms {
  readonly since: readonly number[];
  readonly until: readonly number[];
  readonly fields: readonly string[];
  readonly author: string | undefined;
}

/** A record with its decoded value. A tombstone has none. */
export type Version = ReadRecord & { readonly product?: Product; readonly schema?: number };

export const authorHeader = 'bitacora-author';
const asOfHeader = 'bitacora-as-of';

const timeOf = ({ headers, timestampMs }: ReadRecord): number => Number(headers[asOfHeader] ?? timestampMs);

/** Decodes the records of one row, and orders them: by offset in one partition, and otherwise by time. */
export function versionsOf(codec: Codec, records: readonly ReadRecord[]): Version[] {
  const partitions = [...new Set(records.map(({ partition }) => partition))].sort();
  const queues = partitions.map((partition) => records.filter((record) => record.partition === partition));
  return records.map(() => {
    const [earliest] = queues.filter(({ length }) => length > 0).sort((a, b) => timeOf(a[0]!) - timeOf(b[0]!));
    const record = earliest!.shift()!;
    return { ...record, ...(record.value && codec.decode(record.value)) };
  });
}

/** Says what an undo by field must do with one row, by the row's records alone. */
export class RowLaw {
  readonly versions: readonly Version[];
  readonly #codec: Codec;
  readonly #terms: UndoTerms;
  /** The index of the first version in the range. */
  readonly #from: number;
  /** The index of the first version after the range. */
  readonly #to: number;

  constructor(codec: Codec, terms: UndoTerms, versions: readonly Version[]) {
    const countBefore = (cut: readonly number[]): number =>
      versions.filter(({ partition, offset }) => offset < cut[partition]!).length;
    this.versions = versions;
    this.#codec = codec;
    this.#terms = terms;
    this.#from = countBefore(terms.since);
    this.#to = countBefore(terms.until);
  }

  /** The indexes of the versions that an undo has written. */
  get repairs(): number[] {
    return this.versions.flatMap(({ headers }, i) => (headers[authorHeader] === 'operator' ? i : []));
  }

  get isAddedOrDeleted(): boolean {
    const isSelected = this.versions.slice(this.#from, this.#to).some((version) => this.#isSelected(version));
    return isSelected && !this.#productAt(this.#from - 1) !== !this.#productAt(this.#to - 1);
  }

  /** Maps each field that the range has changed to its outcome, when the row has its first `count` versions. */
  outcomes(count = this.versions.length): Record<string, string> {
    if (!this.#productAt(this.#from - 1) || !this.#productAt(this.#to - 1)) return {};
    const all = this.#terms.fields.map((name) => [name, this.#outcomeOf(name, count)]);
    return Object.fromEntries(all.filter(([, outcome]) => outcome !== undefined));
  }

  due(count = this.versions.length): string[] {
    return Object.entries(this.outcomes(count)).flatMap(([name, outcome]) => (outcome === 'restore' ? name : []));
  }

  /** Returns how the undo's record with this index breaks the law, or undefined if it keeps it. */
  breachAt(index: number): string | undefined {
    const due = this.due(index);
    if (due.length === 0) return 'was written although no field was due';
    const present = this.versions[index - 1]!;
    const written = this.versions[index]!;
    const expected = due.reduce((product, name) => this.#restored(product, name)!, present.product!);
    if (!isDeepStrictEqual(written.product, expected)) return `should have got ${JSON.stringify(expected)}`;
    if (written.partition === present.partition && timeOf(written) !== timeOf(present)) return 'has lost its time';
    const restOf = ({ key, schema, headers }: Version) => [
      key,
      schema,
      { ...headers, [authorHeader]: '', [asOfHeader]: '' },
    ];
    return isDeepStrictEqual(restOf(written), restOf(present))
      ? undefined
      : 'has lost its spelling, schema, expiry or headers';
  }

  #outcomeOf(name: string, count: number): string | undefined {
    const differ = (a: number, b: number): boolean =>
      !isSameValue(fieldOf(this.#productAt(a), name), fieldOf(this.#productAt(b), name));
    const changing = this.versions.filter((_, i) => i >= this.#from && i < this.#to && differ(i - 1, i));
    if (!differ(this.#from - 1, this.#to - 1) || !changing.some((each) => this.#isSelected(each))) return undefined;
    const { product, schema } = this.versions[count - 1]!;
    if (product !== undefined && !differ(this.#from - 1, count - 1)) return 'done';
    const isChangedSince = this.versions.some(
      (each, i) => i >= this.#to && i < count && (!each.product || differ(i - 1, i)),
    );
    if (isChangedSince || !changing.every((each) => this.#isSelected(each))) return 'conflict';
    const wanted = this.#restored(product!, name);
    const fits = wanted && isDeepStrictEqual(this.#codec.decode(this.#codec.encode(wanted, schema!)).product, wanted);
    return fits ? 'restore' : 'unfit';
  }

  #restored(product: Product, name: string): Product | undefined {
    return withField(product, name.split('.'), fieldOf(this.#productAt(this.#from - 1), name));
  }

  #productAt(index: number): Product | undefined {
    return this.versions[index]?.product;
  }

  #isSelected({ headers }: Version): boolean {
    return this.#terms.author === undefined || headers[authorHeader] === this.#terms.author;
  }
}

function isObject(value: unknown): value is Product {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function fieldOf(product: Product | undefined, name: string): unknown {
  return name.split('.').reduce((value: unknown, part) => (isObject(value) ? value[part] : undefined), product);
}

/** Returns undefined if the field's parent is no object. */
function withField(parent: unknown, [name, ...rest]: readonly string[], value: unknown): Product | undefined {
  if (!isObject(parent)) return undefined;
  const { [name!]: inner = {}, ...others } = parent;
  if (rest.length === 0) return value === undefined ? others : { ...others, [name!]: value };
  const changed = withField(inner, rest, value);
  return changed && { ...others, [name!]: changed };
}

/** Writers spell only the number 5 in two ways. */
function isSameValue(a: unknown, b: unknown): boolean {
  return isDeepStrictEqual(a === '#5.0' ? 5 : a, b === '#5.0' ? 5 : b);
}
