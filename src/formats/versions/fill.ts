import { getOrAdd } from '../../runtime/maps.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { attempt, jsonLengthMaxOf } from '../codec.ts';
import type { DeclaredFields } from '../declared.ts';
import { folded } from '../documents/fold.ts';
import { itemsOf, membersOf } from '../json/text.ts';
import type { Fallback, RecordShape, RowType, Shape } from './shape.ts';

type View = keyof Fallback;

/** A field that only the newest version of a record has under this name. */
interface Added {
  readonly name: string;
  /** The name as JSON. */
  readonly quoted: string;
  /** The name that the field has in the older version, if it was renamed. */
  readonly from: string | undefined;
  readonly fallback: Fallback | undefined;
}

/** Says what one record of an older schema gets. */
export interface Plan {
  readonly added: Added[];
  /** The fields whose nested records get something, by their newest names. */
  readonly inner: Map<string, Place>;
}

/** Has the plans for the values of one field. */
export interface Place {
  /** The plan for the field's only record has the key "". In a union of records, the key is the names of the fields. */
  readonly plans: ReadonlyMap<string, Plan>;
  readonly items: Place | undefined;
  readonly values: Place | undefined;
}

/** The characters that a row may still gain. */
interface Room {
  length: number;
}

/** Limits the records that are visited to list the paths of a fill, because types may contain each other. */
const visitsMax = 200;
const known = new WeakMap<RowType, WeakMap<RowType, Fill | undefined>>();

/**
 * Gives the JSON of rows of an older schema the defaults and the new names of the newest one. It removes and replaces
 * no field. See docs/adr/0054-the-newest-schema.md.
 */
export class Fill {
  /** The plans of all records that gain something, the outermost first. */
  readonly plans: readonly Plan[];
  readonly #older: RowType;
  readonly #newest: RowType;
  readonly #rowFields = [false, true].map((hasEvents) => onDemand(() => this.#declare(hasEvents)));

  /** Returns the fill from one version of a type to another, or undefined if rows would gain nothing. */
  static between(older: RowType, newest: RowType): Fill | undefined {
    const fills = getOrAdd(known, older, () => new WeakMap<RowType, Fill | undefined>());
    if (!fills.has(newest)) {
      const plans = plansBetween(older.record, newest.record);
      fills.set(newest, plans.length === 0 ? undefined : new Fill(older, newest, plans));
    }
    return fills.get(newest);
  }

  private constructor(older: RowType, newest: RowType, plans: readonly Plan[]) {
    this.#older = older;
    this.#newest = newest;
    this.plans = plans;
  }

  /** Fills the JSON of a value. A value that would grow beyond the limit on decoded JSON stays as it is. */
  apply(json: string, view: View): string {
    const room = { length: jsonLengthMaxOf(json.length) };
    const filled = filledRecord(this.plans[0]!, json.trim(), view, room);
    return room.length < 0 ? json : filled;
  }

  /** Whether a default may contain the folded text, which the stored bytes then need not have. */
  mayMakeUp(text: string): boolean {
    const has = (json = ''): boolean => json.includes('\\') || folded(json).includes(text);
    return this.plans.some(({ added }) => added.some(({ fallback }) => has(fallback?.shown) || has(fallback?.queried)));
  }

  /** Returns the types of a filled row's fields. With `hasEvents`, a change event yields the fields of its row. */
  declared(hasEvents: boolean): DeclaredFields | undefined {
    return this.#rowFields[Number(hasEvents)]!();
  }

  /** Adds the filled fields that hold JSON as text to a row's own such columns. */
  jsonColumns(own: ReadonlySet<string>, hasEvents: boolean): ReadonlySet<string> {
    const fields = [...(this.declared(hasEvents) ?? [])];
    return new Set([...own, ...fields.flatMap(([name, type]) => (type === 'jsonText' ? name : []))]);
  }

  /** Lists the paths of the fields that get a value other than null, without the numbers of items. */
  paths(hasEvents: boolean): string[] {
    const row = this.#rowPlan(hasEvents);
    const visits: (readonly [prefix: string, plan: Plan])[] = row === undefined ? [] : [['', row]];
    const paths: string[] = [];
    // The loop also visits the records that it appends.
    for (const [prefix, { added, inner }] of visits) {
      for (const { name, from, fallback } of added) {
        if (from !== undefined || fallback!.queried !== 'null') paths.push(prefix + name);
      }
      for (const [name, place] of inner) {
        for (const plan of [...place.plans.values(), ...(place.items?.plans.values() ?? [])]) {
          if (visits.length < visitsMax) visits.push([`${prefix}${name}.`, plan]);
        }
      }
    }
    return paths;
  }

  #declare(hasEvents: boolean): DeclaredFields | undefined {
    const own = this.#older.declared(hasEvents);
    const newest = this.#newest.declared(hasEvents);
    const added = (this.#rowPlan(hasEvents)?.added ?? []).map(
      ({ name, from }) => [name, from === undefined ? newest?.get(name) : own?.get(from)] as const,
    );
    return own && new Map([...own, ...added]);
  }

  /** Returns the plan for the row, which a change event has in `after`. */
  #rowPlan(hasEvents: boolean): Plan | undefined {
    const namesOf = (ofRow: boolean): string => [...(this.#older.declared(ofRow)?.keys() ?? [])].join();
    const isEvent = hasEvents && namesOf(true) !== namesOf(false);
    return isEvent ? this.plans[0]!.inner.get('after')?.plans.get('') : this.plans[0];
  }
}

/** Returns the plans of all records that gain something, the outermost first. */
function plansBetween(olderRoot: RecordShape, newestRoot: RecordShape): Plan[] {
  const byPair = new Map<RecordShape, Map<RecordShape, Plan>>();
  const pairs: (readonly [older: RecordShape, newest: RecordShape, plan: Plan])[] = [];
  const planOf = (older: RecordShape, newest: RecordShape): Plan =>
    getOrAdd(
      getOrAdd(byPair, older, () => new Map<RecordShape, Plan>()),
      newest,
      () => {
        const plan: Plan = { added: [], inner: new Map() };
        pairs.push([older, newest, plan]);
        return plan;
      },
    );
  planOf(olderRoot, newestRoot);
  // The loop also visits the pairs that `planOf` appends.
  for (const [older, newest, { added, inner }] of pairs) {
    const byName = new Map(older.fields().map((field) => [field.name, field]));
    const byId = new Map(older.fields().map((field) => [field.ids[0]!, field]));
    for (const { name, ids, shape, fallback: fallbackOf } of newest.fields()) {
      const source = ids.map((id) => byId.get(id)).find((field) => field !== undefined);
      if (byName.has(name) && byName.get(name) !== source) continue;
      // Registries accept defaults that do not fit their type. Such a default counts as none.
      const fallback = byName.has(name) ? undefined : attempt(fallbackOf);
      if (!byName.has(name) && (source ?? fallback) !== undefined) {
        added.push({ name, quoted: JSON.stringify(name), from: source?.name, fallback });
      }
      if (source !== undefined) inner.set(name, placeBetween(source.shape, shape, planOf));
    }
  }
  return withoutIdle(pairs.map(([, , plan]) => plan));
}

function placeBetween(older: Shape, newest: Shape, planOf: (older: RecordShape, newest: RecordShape) => Plan): Place {
  const { records = [], items, values } = older;
  const keys = records.map((record) => (records.length === 1 ? '' : String(record.fields().map(({ name }) => name))));
  const plans = new Map<string, Plan>();
  // JSON does not name the branch of a union. So it cannot tell a record from a map, or from a record of the same
  // fields.
  for (const [i, record] of values === undefined ? records.entries() : []) {
    const key = keys[i]!;
    const later = newest.records?.find(({ ids }) => ids.includes(record.ids[0]!));
    const isClear = records.length === 1 || (key !== '' && keys.indexOf(key) === keys.lastIndexOf(key));
    if (later !== undefined && isClear) plans.set(key, planOf(record, later));
  }
  return {
    plans,
    items: items && newest.items && placeBetween(items, newest.items, planOf),
    values: records.length === 0 ? values && newest.values && placeBetween(values, newest.values, planOf) : undefined,
  };
}

/** Returns the plans that add a field, or lead to a plan that does. It removes all other ways from them. */
function withoutIdle(plans: readonly Plan[]): Plan[] {
  const busy = new Set(plans.filter(({ added }) => added.length > 0));
  const isBusy = (place: Place | undefined): boolean =>
    place !== undefined &&
    ([...place.plans.values()].some((plan) => busy.has(plan)) || isBusy(place.items) || isBusy(place.values));
  for (let size = 0; size < busy.size; ) {
    size = busy.size;
    for (const plan of plans.toReversed()) if ([...plan.inner.values()].some(isBusy)) busy.add(plan);
  }
  for (const { inner } of plans) for (const [name, place] of inner) if (!isBusy(place)) inner.delete(name);
  return plans.filter((plan) => busy.has(plan));
}

function filledRecord({ added, inner }: Plan, json: string, view: View, room: Room): string {
  if (!json.startsWith('{') || room.length < 0) return json;
  // Most fills only append defaults, so the row need not be taken apart. But JSON may have members that its schema
  // lacks.
  const onlyAppends =
    inner.size === 0 &&
    !json.includes('\\') &&
    added.every(({ quoted, from }) => from === undefined && !json.includes(quoted));
  const members = onlyAppends ? [] : membersOf(json);
  const filled = (name: string, value: string): string => filledValue(inner.get(name), value, view, room);
  let text = onlyAppends
    ? json.slice(1, -1).trim()
    : members.map(([name, value]) => `${JSON.stringify(name)}:${filled(name, value)}`).join();
  const byName = onlyAppends ? undefined : new Map(members);
  for (const { name, quoted, from, fallback } of added) {
    if (byName?.has(name) || room.length < 0) continue;
    const former = from === undefined ? undefined : byName!.get(from);
    const value = former === undefined ? fallback?.[view] : filled(name, former);
    if (value === undefined) continue;
    text += `${text === '' ? '' : ','}${quoted}:${value}`;
    room.length -= quoted.length + value.length;
  }
  return `{${text}}`;
}

export function filledValue(place: Place | undefined, json: string, view: View, room: Room): string {
  if (place === undefined) return json;
  const { plans, items, values } = place;
  if (json.startsWith('[')) {
    return items ? `[${itemsOf(json).map((item) => filledValue(items, item, view, room))}]` : json;
  }
  if (!json.startsWith('{')) return json;
  if (values !== undefined) {
    return `{${membersOf(json).map(([key, value]) => `${JSON.stringify(key)}:${filledValue(values, value, view, room)}`)}}`;
  }
  const plan = plans.get('') ?? plans.get(String(membersOf(json).map(([name]) => name)));
  return plan === undefined ? json : filledRecord(plan, json, view, room);
}
