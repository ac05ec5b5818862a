import { BSONRegExp, type Collection, Decimal128, Double, Long } from 'mongodb';
import { Digits, type Members, type RandomQueries, type Value } from '../generators/random-queries.ts';
import type { TestNode } from '../nodes/http-node.ts';
import type { Random } from '../protocol/mutations.ts';
import { deleteIn, putIn } from '../rigs/table-writes.ts';
import { until } from '../until.ts';

export type Documents = Collection<{ _id: string }>;
export type NumberType = (text: string) => unknown;

export const keyCount = 60;

/** The letters with accents that `RandomQueries` has, each with its plain letter. */
const alike = ['eéEÉ', 'yÿYŸ'];

/** Gives each number a type that holds it exactly. */
const anyNumberType: NumberType = (text) => {
  if (/^-?\d\.[05]$|^-0$/.test(text)) return new Double(Number(text));
  const isLong = /^-?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
  return isLong ? Long.fromString(text) : Decimal128.fromString(text);
};

function escaped(text: string): string {
  return text.replace(/\W/gu, (each) => `\\x{${each.codePointAt(0)!.toString(16)}}`);
}

function containing(text: string): BSONRegExp {
  const classes = [...text].map((each) => `[${escaped(alike.find((all) => all.includes(each)) ?? each)}]`);
  return new BSONRegExp(`(?:${classes.join('')})`, 'i');
}

/** The same random documents in a collection without indexes and in some nodes. */
export class MongoDocuments {
  /** The JSON of each key. */
  readonly stored = new Map<string, string>();
  readonly #random: Random;
  readonly #make: RandomQueries;
  readonly #collection: Documents;
  readonly #nodes: readonly TestNode[];
  readonly #numberType: NumberType;

  constructor(
    random: Random,
    make: RandomQueries,
    collection: Documents,
    nodes: readonly TestNode[],
    numberType = anyNumberType,
  ) {
    this.#random = random;
    this.#make = make;
    this.#collection = collection;
    this.#nodes = nodes;
    this.#numberType = numberType;
  }

  /** A document or a filter for MongoDB, which has `$regex` in place of `$prefix` and `$contains`. */
  bsonOf(value: Value): unknown {
    if (Array.isArray(value)) return value.map((item) => this.bsonOf(item));
    if (value instanceof Digits) return this.#numberType(value.text);
    if (!(value instanceof Map)) return value;
    const memberOf = ([name, each]: [string, Value]): [string, unknown] => {
      if (name === '$prefix') return ['$regex', new BSONRegExp(`^${escaped(each as string)}`)];
      return name === '$contains' ? ['$regex', containing(each as string)] : [name, this.bsonOf(each)];
    };
    return new Map([...value].map(memberOf));
  }

  /** Adds, overwrites and deletes documents. */
  async write(): Promise<void> {
    const random = this.#random;
    const keyOf = (): string => `${random.pick(['k', 'é', '\u{fffd}', '\u{1f600}'])}${random.below(keyCount / 4)}`;
    const changes = new Map(
      Array.from({ length: keyCount }, () => [keyOf(), random.below(5) === 0 ? undefined : this.#make.document()]),
    );
    const writes: Promise<unknown>[] = [];
    const inserted: Members[] = [];
    for (const [key, document] of changes) {
      const json = document && this.#make.json(document);
      if (json === undefined) this.stored.delete(key);
      else this.stored.set(key, json);
      if (document !== undefined) inserted.push(new Map([['_id', key], ...document]));
      for (const { table } of this.#nodes) {
        const bytes = Buffer.from(key);
        const options = { wait: 'applied' } as const;
        writes.push(
          json === undefined ? deleteIn(table, bytes, options) : putIn(table, bytes, Buffer.from(json), options),
        );
      }
    }
    await Promise.all(writes);
    await this.#collection.deleteMany({ _id: { $in: [...changes.keys()] } });
    await this.#collection.insertMany(this.bsonOf(inserted) as never, { forceServerObjectId: true });
  }

  /** Gives the last node other indexes. */
  async changeIndexes(): Promise<void> {
    const indexes = this.#nodes.at(-1)!.table.indexes!;
    const fields = this.#make.some(2, 6, () => this.#make.paths(3));
    indexes.set([...new Map(fields.map((each) => [each.join(), each])).values()]);
    await until(() => indexes.status.every(({ state }) => state !== 'building'));
  }
}
