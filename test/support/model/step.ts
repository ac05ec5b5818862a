import { until } from '../until.ts';
import type { Row } from './key-kinds.ts';
import type { State } from './model.ts';
import { shown, type Value } from './value-kinds.ts';
import { longTtlMs, shortTtlMs, type World } from './world.ts';
import type { Write } from './writers.ts';

/** A step writes, and tells the model what was acknowledged. All nodes have caught up before it. */
export interface Step {
  readonly name: string;
  /** Whether the library must have caught up too. */
  readonly usesLibrary?: boolean;
  /** Whether the step can run on this row now. By default, it can. */
  appliesTo?(world: World, row: Row): boolean;
  /** Returns the rows that it may have changed, if these are more than `row`. */
  run(world: World, row: Row): Promise<readonly Row[] | undefined> | Promise<void>;
}

export function newPut(world: World, row: Row): Write & { readonly value: Value } {
  const ttls = [undefined, longTtlMs, world.hasShortTtls ? shortTtlMs : undefined];
  return { row, value: world.newValue(), ttlMs: world.scenario.expiry ? world.random.pick(ttls) : undefined };
}

export function newDelete(row: Row): Write {
  return { row, value: undefined };
}

export function stateAfter({ value, ttlMs }: Write): State {
  return ttlMs === shortTtlMs ? { value: undefined } : { value, expires: ttlMs !== undefined };
}

export function described({ value, ttlMs }: Write): string {
  return value === undefined ? 'delete' : `put ${shown(value)}${ttlMs === undefined ? '' : ` for ${ttlMs} ms`}`;
}

/** Resolves when the values of these acknowledged writes have expired, if they do so soon. */
export async function outlive(writes: readonly Write[]): Promise<void> {
  const endMs = Date.now() + shortTtlMs;
  if (writes.some(({ ttlMs }) => ttlMs === shortTtlMs)) await until(() => Date.now() > endMs, { what: 'an expiry' });
}

/** Tells the model of acknowledged writes that take effect in their order. */
export async function acknowledged(world: World, how: string, ...writes: readonly Write[]): Promise<void> {
  for (const write of writes) {
    // Outside a transaction, DEL writes nothing for a row without a value, so the spellings that a foreign tombstone
    // hides stay.
    const isIdle = /^Redis (?!multi)/.test(how) && write.value === undefined && world.model.get(write.row).mayReturn;
    world.model.set(write.row, isIdle ? world.model.get(write.row) : stateAfter(write), `${how}: ${described(write)}`);
  }
  await outlive(writes);
}

/**
 * Tells the model of acknowledged writes to one row of which any may win. A read decides, and all later ones must
 * agree.
 */
export async function raced(world: World, how: string, writes: readonly Write[]): Promise<void> {
  const { row } = writes[0]!;
  await outlive(writes);
  await world.catchUp();
  const answer = await world.anyNode().http('GET', '/rpc', { query: { key: row.texts[0] } });
  const value = answer.json().value as Value | undefined;
  const winner = writes.map(stateAfter).find((state) => shown(state.value) === shown(value));
  const isIdle = how.startsWith('Redis pipeline') && writes.every((each) => each.value === undefined);
  if (isIdle && value === undefined && world.model.get(row).mayReturn) return;
  world.model.set(row, winner ?? { value }, `${how}: ${writes.map(described).join(' | ')}`);
  if (winner === undefined) {
    world.model.disagree(row.name, 'GET', `${shown(value)}, which is none of the racing writes`);
  }
}
