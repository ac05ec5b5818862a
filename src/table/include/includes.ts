import { invalid, shown } from '../../formats/documents/path.ts';
import { parseIncludes } from '../../query/include.ts';
import { checkHaveFields, narrowedForView, type PlannedInclude, planIncludes } from '../../query/include-plan.ts';
import { orError } from '../../runtime/errors.ts';
import type { Consistency } from '../consistency.ts';
import { type Client, Rights } from '../rights.ts';
import type { Table } from '../table.ts';
import { Source } from './source.ts';

/** The other tables of a node. */
export interface OtherTables {
  /** Throws `table_unknown`. */
  find(name: string, mayBeTopic?: boolean, client?: Client): Table;
  /** Is told each table that a request includes, before the rights to it are checked. */
  onIncluded?(name: string): void;
}

/**
 * The parsed `include` parameter of one request, which joins related rows from other tables to each row of the result.
 * The tables and the client's rights to them are fixed when the request begins. See docs/adr/0036-includes.md.
 */
export class Includes {
  readonly own: Source;
  readonly plan: readonly PlannedInclude<Source>[];

  readonly sources: readonly Source[];
  readonly #text: string;
  readonly #others: OtherTables;

  /**
   * Throws `parameter_invalid`, `table_unknown`, `access_denied` or `index_missing`. With `isQuiet`, a refusal is not
   * logged.
   */
  constructor(text: string, own: Rights, others: OtherTables | undefined, isQuiet = false) {
    if (others === undefined) throw invalid('"include" needs a node, which has the other tables. Leave it out here.');
    const sources: Source[] = [];
    this.own = new Source(own);
    this.sources = sources;
    this.#text = text;
    this.#others = others;
    const { named, client } = own;
    const asked = parseIncludes(text);
    named?.checkIncludes(asked);
    const plan = planIncludes(asked, this.own, (name) => {
      const known = sources.find((source) => source.name === name);
      if (known !== undefined) return known;
      others.onIncluded?.(name);
      // Open the table that the request's `include` parameter joins. If the request is on a named view, open it without
      // the client's rights. The view's definition lists the joins that it allows, and that list grants the access.
      const source =
        name === this.own.name && named === undefined
          ? this.own
          : new Source(new Rights(others.find(name, false, client), named ? undefined : client, isQuiet));
      source.rights.checkAny('read');
      sources.push(source);
      return source;
    });
    this.plan = named === undefined ? plan : narrowedForView(plan);
    if (named === undefined) this.plan.forEach(checkKeyParts);
    else checkHaveFields(this.plan);
  }

  get tables(): readonly Table[] {
    return this.sources.map(({ table }) => table);
  }

  /**
   * A text that identifies what is joined, from which tables, and with which rights. Two requests with the same text
   * get the same related rows, so they can share a live query.
   */
  get name(): string {
    const parts = [this.own, ...this.sources].map(({ table, relations, view }) => [
      table.name,
      table.topic,
      relations.json,
      view.name,
    ]);
    return JSON.stringify([this.#text, parts, flattened(this.plan).map(({ index }) => index)]);
  }

  /**
   * Returns a function that reports whether the includes have become outdated since this call. That happens if a table,
   * its relations, an index in use, or the client's right to read a table changes.
   */
  watch(): () => boolean {
    const rights = this.sources.map(({ rights }) => rights.watch());
    const isOutdated = ({ table, relations }: Source): boolean =>
      table.relations !== relations || orError(() => this.#others.find(table.name)) !== table;
    const lists = flattened(this.plan).filter(({ index }) => index !== undefined);
    const lacksIndex = ({ source, index }: PlannedInclude<Source>): boolean =>
      !source.indexes().some((fields) => fields.join() === index!.join());
    return () =>
      isOutdated(this.own) ||
      this.sources.some(isOutdated) ||
      lists.some(lacksIndex) ||
      rights.some((changed) => changed());
  }

  /**
   * For a linearizable read, waits until each table that the request joins has applied all acknowledged writes, or is
   * no older than the read's `maxStaleMs`. It never waits for a session's positions, because they say nothing about the
   * joined tables.
   */
  async reach(consistency: Consistency): Promise<void> {
    if (consistency.level === 'linearizable') {
      const bound = consistency.bound && { maxStaleMs: consistency.bound.maxStaleMs };
      await Promise.all(this.sources.map((each) => each.reach({ ...consistency, bound })));
    } else for (const { table } of this.sources) consistency.age?.note(table.replica.lineage?.ageMs() ?? 0);
  }
}

function flattened(plan: readonly PlannedInclude<Source>[]): PlannedInclude<Source>[] {
  return plan.flatMap((each) => [each, ...flattened(each.include)]);
}

/**
 * Throws `parameter_invalid` if an include misspells or omits a part of a composite key. It would otherwise find
 * nothing, as if all rows were missing.
 */
function checkKeyParts({ name, link: { by, names }, source, include }: PlannedInclude<Source>): void {
  include.forEach(checkKeyParts);
  if (by !== 'key' || names.length === 0) return;
  const { table, view } = source;
  const shapes = table.keys.partNames(view);
  const refusal = `The include ${shown(name)} names the parts of a key, but the keys of table "${table.name}"`;
  if (shapes === undefined) {
    throw invalid(`${refusal} have none. Name one field in "key", or set the table's keyFormat.`);
  }
  const fits = (parts: readonly string[]): boolean =>
    parts.length === names.length && names.every((part) => parts.includes(part));
  if (shapes.length === 0 || shapes.some(fits)) return;
  throw invalid(`${refusal} have ${shapes[0]!.slice(0, 20).map(shown).join(', ')}.`);
}
