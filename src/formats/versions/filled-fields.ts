import { putConstant, putJson } from '../fields/binary.ts';
import { Field, type FieldReader, holds } from '../fields/field.ts';
import { scratch } from '../fields/scratch.ts';
import { type Instruction, recipeWith, withRecipe } from '../programs/recipe.ts';
import { type Fill, filledValue, type Place, type Plan } from './fill.ts';

/** Says what a fill does to one wanted member of a record. */
interface Change {
  readonly field: Field;
  readonly fallback: Buffer | undefined;
  readonly isRenamed: boolean;
  /** The member in the tree of the older names. */
  readonly former: Field;
  readonly place: Place | undefined;
  /** It is undefined if the member's own members cannot be filled one by one. */
  readonly inner: readonly Change[] | undefined;
}

type ReaderOf = (root: Field) => FieldReader | undefined;

/** A record has at least two characters, for which a row may grow by this many, beside its renamed values. */
const freeGrowth = 120;
/** Any row may grow by this many characters. */
const growthMax = 60_000;
const visitsMax = 200;

/** Returns a reader that gives the fields under `root` the values that they have after `Fill.apply`. */
export function filledReader(fill: Fill | undefined, root: Field, readerOf: ReaderOf): FieldReader | undefined {
  const changes = fill === undefined ? [] : changesOf(fill.plans[0]!, root);
  const read = changes && readerOf(root);
  if (read === undefined || !changes?.length) return read;
  const all = flattened(changes);
  const changesValues = all.some(({ fallback, isRenamed, inner }) => fallback || isRenamed || !inner);
  if (changesValues && !alwaysHasRoom(fill!.plans)) return undefined;
  // A member may be wanted under both of its names, so the older names have a tree and a pass of their own.
  const formers = all.some(({ isRenamed }) => isRenamed) ? root.alias(formersOf(changes)) : undefined;
  const readFormers = formers && readerOf(formers);
  const reader: FieldReader = (bytes, start, end, contentType) => {
    formers?.clear();
    if (formers && !(readFormers?.(bytes, start, end, contentType) && formers.holds === holds.members)) return false;
    return read(bytes, start, end, contentType) && root.holds === holds.members && (!changesValues || apply(changes));
  };
  return withRecipe(reader, () => {
    const nested = all.filter(({ place }) => place !== undefined);
    // SQL must see the whole of a value with an odd text.
    const mayBeOdd = fill!.plans.some(({ added }) =>
      added.some(({ quoted, fallback }) => (quoted + fallback?.queried).includes('\\u')),
    );
    if (formers !== undefined || mayBeOdd || nested.some(({ inner }) => inner === undefined)) return undefined;
    const constants = all.flatMap(({ field, fallback: text }): Instruction[] =>
      text ? [{ op: 'constant', field, text }] : [],
    );
    return recipeWith(read, { constants, filled: nested.map(({ field }) => field) });
  });
}

function changesOf({ added, inner }: Plan, parent: Field): Change[] | undefined {
  const byName = new Map(added.map((each) => [each.name, each]));
  // A path such as `a.b` also finds a field that has this whole name.
  if ([...byName.keys(), ...inner.keys()].join().includes('.') || parent.lacksAny([...byName.keys()])) return undefined;
  return parent.children?.flatMap((field): Change[] => {
    const { from, fallback } = byName.get(field.name) ?? {};
    const place = field.needsOnlyKind ? undefined : inner.get(field.name);
    if (place === undefined && !byName.has(field.name)) return [];
    const only = place?.items === undefined ? place?.plans.get('') : undefined;
    const changes = only && changesOf(only, field);
    const former = from === undefined ? new Field(field.name, formersOf(changes ?? [])) : new Field(from);
    return [
      {
        field,
        fallback: fallback && Buffer.from(fallback.queried),
        isRenamed: from !== undefined,
        former,
        place,
        inner: changes,
      },
    ];
  });
}

function formersOf(changes: readonly Change[]): Field[] {
  return changes.flatMap(({ former, isRenamed }) => (isRenamed || former.children!.length > 0 ? former : []));
}

function flattened(changes: readonly Change[]): Change[] {
  return changes.flatMap((change) => [change, ...flattened(change.inner ?? [])]);
}

/** Returns false if the plain decoder must read the row. */
function apply(changes: readonly Change[]): boolean {
  for (let i = 0; i < changes.length; i += 1) {
    const { field, fallback, former, place, inner } = changes[i]!;
    if (field.holds === holds.nothing) {
      // A fill appends its members.
      field.place = 2 ** 24 + i;
      if (former.holds === holds.number) field.setNumber(former.number, former.scale);
      else if (former.holds === holds.json) field.setJson(former.json.bytes, former.json.start, former.json.end);
      else if (fallback !== undefined) putConstant(field, fallback);
    } else if (place !== undefined && field.holds === holds.members) {
      if (inner === undefined || former.holds === holds.json || !apply(inner)) return false;
    } else if (place !== undefined && field.holds === holds.json) {
      const json = field.json.bytes.toString('utf8', field.json.start, field.json.end);
      if (scratch.hasOverflowed) return false;
      putJson(field, filledValue(place, json, 'queried', { length: Number.POSITIVE_INFINITY }));
    }
  }
  return true;
}

/** Whether no row can grow so much that `Fill.apply` leaves it as it is. A reader does not see all that grows. */
function alwaysHasRoom(plans: readonly Plan[]): boolean {
  const copiesEachOnce = ({ added, inner }: Plan): boolean => {
    const names = added.flatMap(({ name, from }) => (from === undefined ? [] : [name, from]));
    return new Set(names).size === names.length && !names.some((name) => inner.has(name));
  };
  const ownGrowth = ({ added }: Plan): number => {
    const length = added.reduce(
      (sum, { quoted, fallback }) => sum + quoted.length + (fallback?.queried.length ?? 0),
      0,
    );
    return length > freeGrowth ? length : 0;
  };
  let visits = 0;
  const growthAt = (place: Place | undefined): number => {
    if (place === undefined) return 0;
    if (++visits > visitsMax || growthAt(place.items) + growthAt(place.values) > 0) return Number.POSITIVE_INFINITY;
    return Math.max(0, ...[...place.plans.values()].map(growthOf));
  };
  const growthOf = (plan: Plan): number =>
    [...plan.inner.values()].reduce((sum, place) => sum + growthAt(place), ownGrowth(plan));
  return plans.every(copiesEachOnce) && (!plans.some(ownGrowth) || growthOf(plans[0]!) <= growthMax);
}
