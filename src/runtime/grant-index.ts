import { getOrAdd, groupBy } from './maps.ts';

interface Granted {
  readonly right: string;
  readonly table: string | undefined;
}

/** A list of up to this many grants is searched, which saves the memory of an index for most users. */
const unindexedMax = 16;
/** A list of grants never changes, so these caches stay valid. */
const byTable = new WeakMap<readonly Granted[], Map<string | undefined, Granted[]>>();
const rights = new WeakMap<readonly Granted[], string[]>();

/** Returns the grants that name exactly this table. With undefined, it returns the grants for every table. */
export function grantsNaming<G extends Granted>(grants: readonly G[], table: string | undefined): readonly G[] {
  if (grants.length <= unindexedMax) return grants.filter((grant) => grant.table === table);
  return (getOrAdd(byTable, grants, () => groupBy(grants, (grant) => grant.table)).get(table) ?? []) as G[];
}

/** Returns each right that occurs in the grants. */
export function rightsIn<G extends Granted>(grants: readonly G[]): readonly G['right'][] {
  return getOrAdd(rights, grants, () => [...new Set(grants.map(({ right }) => right))]);
}
