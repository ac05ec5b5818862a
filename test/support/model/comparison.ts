import { isDeepStrictEqual } from 'node:util';
import { groupsOf, rangeGroupsOf } from './groups.ts';
import type { Row } from './key-kinds.ts';
import { shown, type Value } from './value-kinds.ts';
import { shownKey, type World } from './world.ts';

/** Which rows a reader has asked for. */
export interface Selection {
  readonly prefix?: Buffer | undefined;
  readonly where?: { readonly color: string } | undefined;
  /** Only colors that have this text in them. */
  readonly part?: string | undefined;
  /** The number of a node that tells only of the partitions that it keeps. */
  readonly keptBy?: number | undefined;
}

type Listing<K> = Iterable<readonly [key: K, value: Value]>;

/** Compares what one reader says with the model. */
export class Comparison {
  readonly #world: World;
  readonly #complain: (subject: string, complaint: string) => void;
  readonly #node: number | undefined;

  /** `node` is the number of the node that was read. */
  constructor(world: World, complain: (subject: string, complaint: string) => void, node?: number) {
    this.#node = node;
    this.#world = world;
    this.#complain = complain;
  }

  /** Returns a comparison whose complaints become faults of the run. */
  static of(world: World, reader: string, node?: number): Comparison {
    return new Comparison(world, (subject, complaint) => world.model.disagree(subject, reader, complaint), node);
  }

  /** The texts by which a reader can ask for the row now. */
  textsOf(row: Row): readonly string[] {
    const world = this.#world;
    if (world.mayLackSchemaOf(row)) return [];
    const hasShortText = row.shortText !== undefined && world.model.get(row).value !== undefined;
    return hasShortText ? [...row.texts, row.shortText] : row.texts;
  }

  /**
   * The spellings whose place in a list of bytes is certain: the one that counts, or all of a row that was deleted for
   * good.
   */
  spellingsOf(row: Row): readonly Buffer[] {
    const world = this.#world;
    const { value, mayReturn } = world.model.get(row);
    if (value === undefined) return mayReturn ? [] : [...row.spellings, ...world.recordsOf(row).map(({ key }) => key!)];
    const key = world.countingKeyOf(row);
    return key === undefined ? [] : [key];
  }

  /** Compares the result of a read by one of the row's texts. */
  byText(row: Row, value: Value | undefined, expiresAt?: { readonly ms: number | undefined }): void {
    const { model, keys } = this.#world;
    const filledIn = keys.rows.find(({ name }) => name === row.filledIn);
    // A node that still remembers the row's tombstone returns nothing, and others return the row that the schema fills
    // in.
    const mayBeOther = filledIn !== undefined && value !== undefined && this.#world.mayBeForgotten(row);
    const state = model.get(mayBeOther ? filledIn : row);
    this.#compare(row, value, state.value);
    const hasWrongExpiry = expiresAt !== undefined && (expiresAt.ms !== undefined) !== (state.expires ?? false);
    if (value !== undefined && value.n === state.value?.n && hasWrongExpiry) {
      this.#complain(row.name, state.expires ? 'no expiry' : 'an expiry that it was not given');
    }
  }

  /** Compares the result of a read by any spelling of the row. */
  byBytes(row: Row, value: Value | undefined): void {
    this.#compare(row, value, this.#world.model.get(row).value);
  }

  /** Compares a list that must have each selected row once. */
  rows(listing: Listing<string>, selection: Selection = {}): void {
    const { keys } = this.#world;
    const found = new Map<string, Value>();
    for (const [text, value] of listing) {
      const name = keys.nameOfText(text);
      if (found.has(name)) this.#complain(name, 'listed twice');
      if (!keys.rows.some((row) => row.name === name)) this.#complain(name, 'a row that nobody has written');
      found.set(name, value);
    }
    for (const row of keys.rows.filter((each) => !this.#isSplit(each, selection))) {
      this.#compare(row, found.get(row.name), this.#selected(row, selection));
    }
  }

  /** Compares a list by bytes, which may also have spellings that do not count. */
  spellings(listing: Listing<Buffer>, selection: Selection = {}): void {
    const found = new Map([...listing].map(([key, value]) => [shownKey(key), value]));
    for (const row of this.#world.keys.rows.filter((each) => !this.#isSplit(each, selection))) {
      const expected = this.#selected(row, selection);
      for (const key of this.spellingsOf(row)) this.#compare(row, found.get(shownKey(key)), expected);
    }
  }

  count(count: number, selection: Selection = {}): void {
    const { rows } = this.#world.keys;
    if (rows.some((row) => this.#isSplit(row, selection))) return;
    const expected = rows.filter((row) => this.#selected(row, selection) !== undefined).length;
    if (count !== expected) this.#complain('the number of rows', `${count} instead of ${expected}`);
  }

  /** Compares groups by color, which must be in the order of `colorGroups`. */
  groups(groups: readonly object[], selection: Selection = {}): void {
    const { types } = this.#world.scenario;
    const typed = (color: string): string => (types && /^\d/.test(color) ? new Date(color).toISOString() : color);
    const values = this.valuesOf(selection).map((value) => ({ ...value, color: typed(value.color) }));
    this.equal('the groups', groups, groupsOf(values));
  }

  /** Compares the result of `rangeGroups`. */
  rangeGroups(groups: readonly object[], selection: Selection = {}): void {
    this.equal('the groups by ranges', groups, rangeGroupsOf(this.valuesOf(selection)));
  }

  /** The model's values of the selected rows. */
  valuesOf(selection: Selection, rows = this.#world.keys.rows): Value[] {
    return rows.flatMap((row) => this.#selected(row, selection) ?? []);
  }

  equal(subject: string, found: unknown, expected: unknown): void {
    if (isDeepStrictEqual(found, expected)) return;
    this.#complain(subject, `${JSON.stringify(found)} instead of ${JSON.stringify(expected)}`);
  }

  #compare(row: Row, value: Value | undefined, expected: Value | undefined): void {
    if (shown(value) !== shown(expected)) this.#complain(row.name, `${shown(value)} instead of ${shown(expected)}`);
    const stray = this.#world.strayFieldsAt(this.#node, value);
    if (stray.length > 0) this.#complain(row.name, `it has ${stray}, which is not in keepFields`);
  }

  #selected(row: Row, { prefix, where, part = '', keptBy }: Selection): Value | undefined {
    const world = this.#world;
    const { value } = world.model.get(row);
    if (value === undefined || (where !== undefined && value.color !== where.color)) return undefined;
    if (!value.color.includes(part)) return undefined;
    if (keptBy !== undefined && !this.#keptRecords(row, keptBy).includes(true)) return undefined;
    const hasPrefix = prefix === undefined || world.countingKeyOf(row)?.subarray(0, prefix.length).equals(prefix);
    return hasPrefix ? value : undefined;
  }

  /** Whether the node keeps only some records of the row, so that it cannot know which one counts. */
  #isSplit(row: Row, { keptBy }: Selection): boolean {
    return keptBy !== undefined && new Set(this.#keptRecords(row, keptBy)).size > 1;
  }

  #keptRecords(row: Row, node: number): boolean[] {
    return this.#world.recordsOf(row).map(({ partition }) => this.#world.cluster.keeps(node, partition));
  }
}
