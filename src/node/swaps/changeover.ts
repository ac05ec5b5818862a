import { membersOf } from '../../formats/json/text.ts';
import { type Includable, type PlannedInclude, planIncludes, Relations } from '../../query/include-plan.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { includableOf } from '../includable.ts';
import type { Reading } from '../reading.ts';
import type { Slot } from '../slot.ts';
import type { TableList } from '../table-settings.ts';

export interface ChangeoverOptions {
  /** The grace period for running reads. A table or index stays open for this long after its last possible use. */
  readonly graceMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns the open tables, including those that the configuration no longer has. */
  slots(): ReadonlyMap<string, Slot>;
  /** Closes a table that the configuration no longer has. */
  close(slot: Slot): void;
  publish(): void;
}

/**
 * A table that a relation reads, and the index that the relation needs there, if any. A *relation* is a join with
 * another table that is defined in a table's settings.
 */
interface Use {
  readonly table: string;
  readonly index: string | undefined;
}

/** A table or index that a configured join (*relation*) will read under the new configuration. */
interface Need extends Use {
  /** The table whose settings define the join (*relation*) that has this need. */
  readonly parent: string;
  readonly relation: string;
}

/**
 * A set of tables that must switch to the new configuration at the same moment, because the configured joins between
 * them change.
 */
interface Group {
  readonly names: readonly string[];
  readonly needs: readonly Need[];
}

type Index = NonNullable<Reading['table']['indexes']>['all'][number];
type IncludableByName = (table: string) => Includable | undefined;

const none = new Relations();

/**
 * Decides when swaps and changed relations take effect. A *relation* is a join with another table that is defined in a
 * table's settings. Until a change takes effect, this class keeps open the old tables and indexes that the current
 * relations read. See docs/adr/0026-swaps.md.
 */
export class Changeover {
  readonly #options: ChangeoverOptions;
  /** The tables as the configuration has them. */
  #wanted: ReadonlyMap<string, Includable> = new Map();
  /**
   * For each table, the definitions of its joins with other tables (*relations*) that requests currently use. After the
   * configuration has changed, the old definitions stay here until the new ones can work.
   */
  readonly #served = new Map<string, Relations>();
  /**
   * The sets of tables whose new configuration has not taken effect yet. Each table has a new topic, or takes part in a
   * join whose definition has changed. The tables of one set must switch at the same moment.
   */
  #groups: readonly Group[] = [];
  /** The time until which reads may use each table or index. The keys come from `keyOf`. */
  readonly #usedUntilMs = new Map<string, number>();
  readonly #checking = new Set<Reading>();
  /** The reasons for waiting that have already been logged. */
  #loggedWaits: ReadonlySet<string> = new Set();

  constructor(list: TableList, options: ChangeoverOptions) {
    this.#options = options;
    this.#wanted = wantedIn(list);
    for (const [name, { relations }] of this.#wanted) this.#served.set(name, relations);
  }

  /**
   * Sets the configuration that the tables should move to, and switches those tables that are ready for it. The others
   * follow in later calls of `advance`. Before this call, pass each table's new settings to its `Slot`, the object that
   * holds the table's loaded topics. After it, call `publish`, so that requests see the new list of tables.
   */
  want(list: TableList): void {
    this.#wanted = wantedIn(list);
    for (const name of this.#served.keys()) if (!this.#options.slots().has(name)) this.#served.delete(name);
    this.#groups = this.#findGroups();
    this.advance();
  }

  /** Whether some table still serves other relations than the configuration has. */
  get isBehind(): boolean {
    return [...this.#wanted.keys()].some((table) => this.#changes(table));
  }

  relationsOf(table: string): Relations {
    return this.#served.get(table) ?? none;
  }

  /**
   * Returns why the table cannot switch to its newly configured topic or joins yet. For example, another table must
   * switch at the same moment, and is not ready. Returns undefined if nothing holds the table back.
   */
  whyHeld(table: string): string | undefined {
    const group = this.#groups.find(({ names }) => names.includes(table));
    return group && this.#whyWait(group);
  }

  /**
   * Switches the tables that are ready to their newly configured topics and joins, and frees the tables and indexes
   * that are no longer used. Call this several times a second.
   */
  advance(): void {
    const slots = [...this.#options.slots().values()];
    const hasSpare = slots.some(({ name, serving }) => !this.#wanted.has(name) || serving.spareIndexes.length > 0);
    if (hasSpare) this.#noteUses((table, relation) => textsOf(this.#wanted.get(table)!.relations).has(relation));
    const waits = new Set<string>();
    for (const group of this.#groups) {
      const why = this.#whyWait(group);
      const incoming = this.#slotsOf(group).flatMap((slot) => slot.incoming ?? []);
      if (why === undefined && incoming.length === 0) {
        this.#commit(group);
      } else if (why === undefined) {
        void this.#commitIfWhole(group, incoming);
      } else {
        for (const name of group.names) {
          if (this.#changes(name)) waits.add(`table "${name}" keeps its relations for now: ${why}`);
        }
      }
    }
    for (const wait of waits) if (!this.#loggedWaits.has(wait)) this.#options.logger.info(wait);
    this.#loggedWaits = waits;
    if (hasSpare) this.#freeUnused(slots);
  }

  #findGroups(): Group[] {
    let groups: Group[] = [];
    const isSwapped = (table: string): boolean => this.#options.slots().get(table)!.incoming !== undefined;
    const add = (added: Group): void => {
      const joined = [added, ...groups.filter(({ names }) => names.some((name) => added.names.includes(name)))];
      groups = groups.filter((group) => !joined.includes(group));
      groups.push({
        names: [...new Set(joined.flatMap(({ names }) => names))],
        needs: joined.flatMap(({ needs }) => needs),
      });
    };
    for (const [table, { relations }] of this.#wanted) {
      if (this.#changes(table) || isSwapped(table)) add({ names: [table], needs: [] });
      const before = textsOf(this.relationsOf(table));
      const after = textsOf(relations);
      for (const relation of new Set([...before.keys(), ...after.keys()])) {
        const used = usesOf(table, relation, this.#view('all'));
        const coming = usesOf(table, relation, (name) => this.#wanted.get(name));
        const needs = coming.map((use) => ({ ...use, parent: table, relation }));
        if (before.get(relation) === after.get(relation)) {
          // This configured join (*relation*) has not changed, so its tables need not switch at the same moment. But if
          // a joined table is being swapped to a new topic, its swap must wait until the index that the join uses is
          // built for that topic.
          for (const need of needs) if (isSwapped(need.table)) add({ names: [need.table], needs: [need] });
          continue;
        }
        const names = [table, ...[...used, ...needs].map((use) => use.table)];
        add({ names, needs });
      }
    }
    return groups;
  }

  #changes(table: string): boolean {
    const wanted = this.#wanted.get(table);
    return wanted !== undefined && wanted.relations.json !== this.relationsOf(table).json;
  }

  #slotsOf({ names }: Group): Slot[] {
    return names.flatMap((name) => this.#options.slots().get(name) ?? []);
  }

  #whyWait(group: Group): string | undefined {
    const late = this.#slotsOf(group).find(({ incoming, canSwitch }) => incoming !== undefined && !canSwitch);
    if (late !== undefined) return `table "${late.name}" cannot switch to topic "${late.next}" yet`;
    for (const { table, index, parent, relation } of group.needs) {
      const { incoming, serving } = this.#options.slots().get(table)!;
      const why = whyUnusable(incoming ?? serving, index);
      // `why` says why a table or index that a configured join needs is not usable yet. Delay the new configuration for
      // that only if the join works now, so that switching would break it. A needless delay is costly, because a table
      // refuses writes until its swap is done.
      if (why !== undefined && this.#works(parent, relation)) return why;
    }
    return undefined;
  }

  /**
   * Whether requests can currently use the join named `relation` in the settings of the table `parent`. They cannot if
   * it is not in effect yet, or while a joined table is still loading or its index is not built.
   */
  #works(parent: string, relation: string): boolean {
    const uses = usesOf(parent, relation, this.#view('all'));
    const slots = this.#options.slots();
    return uses.length > 0 && uses.every(({ table, index }) => !whyUnusable(slots.get(table)!.serving, index));
  }

  async #commitIfWhole(group: Group, incoming: readonly Reading[]): Promise<void> {
    if (incoming.some((reading) => this.#checking.has(reading))) return;
    for (const reading of incoming) this.#checking.add(reading);
    const areWhole = await Promise.all(this.#slotsOf(group).map((slot) => slot.isSwitchSafe())).finally(() => {
      for (const reading of incoming) this.#checking.delete(reading);
    });
    // Check again that these tables are still due and ready to switch together, because the configuration may have
    // changed during the `await`.
    if (areWhole.every(Boolean) && this.#groups.includes(group) && this.#whyWait(group) === undefined) {
      this.#commit(group);
    }
  }

  /**
   * Makes a set of tables switch together: requests now use each table's newly configured topic and joins
   * (*relations*). The method is synchronous, so no request sees only a part of the change.
   */
  #commit(group: Group): void {
    this.#groups = this.#groups.filter((each) => each !== group);
    for (const name of group.names) if (this.#changes(name)) this.#served.set(name, this.#wanted.get(name)!.relations);
    for (const slot of this.#slotsOf(group)) slot.switch();
    this.#options.publish();
  }

  /**
   * Returns a function that describes a table as it is being served now, which may lag behind the configuration. It is
   * used to find out which tables and indexes the current joins read. With `all`, the description lists every index.
   * With `lasting`, it lists only those that are built and still configured, which shows whether a join can do without
   * the obsolete indexes.
   */
  #view(indexes: 'all' | 'lasting'): IncludableByName {
    return (name) => {
      const serving = this.#options.slots().get(name)?.serving;
      if (serving === undefined) return undefined;
      const { table, settings, spareIndexes } = serving;
      const usable = (table.indexes?.all ?? []).filter(
        (index) => indexes === 'all' || (index.isBuilt && !spareIndexes.includes(index.name)),
      );
      const fields = usable.map((index) => index.fields);
      return { ...includableOf(settings, this.relationsOf(name)), table, indexes: () => fields };
    };
  }

  /**
   * Marks tables and indexes as in use for the next `graceMs`, so that they are not freed. It marks those that are
   * needed by the configured joins (*relations*) for which `isChosen` returns true.
   */
  #noteUses(isChosen: (table: string, relation: string) => boolean): void {
    const untilMs = this.#options.clock.monotonicMs() + this.#options.graceMs;
    const usesAt = (table: string, relation: string): Use[] => {
      const lasting = usesOf(table, relation, this.#view('lasting'));
      return lasting.length > 0 ? lasting : usesOf(table, relation, this.#view('all'));
    };
    const namesAt = (table: string): string[] => this.relationsOf(table).all.map(({ name }) => name);
    const uses = [...this.#wanted.keys()].flatMap((table) =>
      namesAt(table).flatMap((relation) => (isChosen(table, relation) ? usesAt(table, relation) : [])),
    );
    // A table that was removed from the configuration stays open while another table's join still reads it. A request
    // can then nest the removed table's own joins inside that join. So also keep open the tables and indexes that those
    // joins need.
    const removed = new Set(uses.map(({ table }) => table).filter((table) => !this.#wanted.has(table)));
    for (const table of removed) uses.push(...namesAt(table).flatMap((relation) => usesAt(table, relation)));
    for (const { table, index } of uses) this.#usedUntilMs.set(keyOf(table), untilMs).set(keyOf(table, index), untilMs);
  }

  #freeUnused(slots: readonly Slot[]): void {
    const { clock, graceMs, close } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#noteUses(() => true);
    const isUsed = (key: string): boolean => (this.#usedUntilMs.get(key) ?? Number.NEGATIVE_INFINITY) >= nowMs;
    for (const slot of slots) {
      const { name, serving } = slot;
      if (!this.#wanted.has(name) && !isUsed(keyOf(name))) {
        this.#served.delete(name);
        close(slot);
        continue;
      }
      // While the replacement of an obsolete index is being built, extend the old index's grace period on every call,
      // so that it is not dropped. Even if no configured join uses the old index, a request may define a join of its
      // own that needs it.
      for (const index of serving.replacedIndexes) this.#usedUntilMs.set(keyOf(name, index), nowMs + graceMs);
      serving.dropIndexes(serving.spareIndexes.filter((index) => !isUsed(keyOf(name, index))));
    }
  }
}

function indexOf({ table }: Reading, name: string | undefined): Index | undefined {
  return table.indexes?.all.find((each) => each.name === name);
}

function whyUnusable(reading: Reading, indexName: string | undefined): string | undefined {
  const { table } = reading;
  if (!table.isReadyHere) return `table "${table.name}" is not ready yet`;
  const index = indexOf(reading, indexName);
  if (indexName === undefined || index?.isBuilt) return undefined;
  const state = index?.failure === undefined ? 'is not built yet' : `was given up: ${index.failure}`;
  return `the index on ${indexName} of table "${table.name}" ${state}`;
}

function wantedIn(list: TableList): Map<string, Includable> {
  return new Map(list.map((each) => [each.name, includableOf(each, new Relations(each.relations))]));
}

function keyOf(table: string, index?: string): string {
  return JSON.stringify([table, index]);
}

/** Returns the JSON of each of a table's configured joins (*relations*), by its name. */
function textsOf({ json }: Relations): ReadonlyMap<string, string> {
  return new Map(json === undefined ? [] : membersOf(json));
}

/**
 * Returns the tables and indexes that a configured join reads. `relation` is the join's name in the settings of
 * `table`, and `view` looks up tables by name. The list is empty if the join does not exist or cannot be planned, for
 * example because `view` lacks a table that it needs.
 */
function usesOf(table: string, relation: string, view: IncludableByName): Use[] {
  const find = (name: string): Includable => {
    const found = view(name);
    if (found === undefined) throw new BitacoraError('table_unknown', `There is no table "${name}".`);
    return found;
  };
  const flat = (plan: readonly PlannedInclude<Includable>[]): Use[] =>
    plan.flatMap(({ source, index, include }) => [{ table: source.name, index: index?.join() }, ...flat(include)]);
  try {
    return flat(planIncludes([{ name: relation }], find(table), find));
  } catch (error) {
    if (error instanceof BitacoraError) return [];
    throw error;
  }
}
