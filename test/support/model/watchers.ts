import { ignoreTimeout, until } from '../until.ts';
import { Comparison, type Selection } from './comparison.ts';
import type { Row } from './key-kinds.ts';
import { textOf } from './readers.ts';
import type { Value } from './value-kinds.ts';
import type { World } from './world.ts';

const settleWithinMs = 8_000;

/** A client of a watch that keeps the last event of each key. */
export class Watcher {
  readonly name: string;
  readonly kept = new Map<string, Value>();
  readonly compareWith: (compare: Comparison, kept: ReadonlyMap<string, Value>) => void;
  isSynced = false;
  failure: string | undefined;

  constructor(name: string, compareWith: Watcher['compareWith']) {
    this.name = name;
    this.compareWith = compareWith;
  }

  hear(type: string, key: string | undefined, value: Value | undefined): void {
    if (type === 'put') this.kept.set(key!, value!);
    if (type === 'delete') this.kept.delete(key!);
    if (type === 'reset') this.kept.clear();
    if (type === 'reset' || type === 'synced') this.isSynced = type === 'synced';
  }

  /** Hears all changes in the background. Their source ends them when it closes. */
  follow<C extends { readonly type: string }>(changes: AsyncIterable<C>, entryOf: (change: C) => [string?, Value?]) {
    const hearAll = async (): Promise<void> => {
      for await (const change of changes) {
        const [key, value] = entryOf(change);
        this.hear(change.type, key, value);
      }
    };
    hearAll().catch((error) => {
      this.failure = `${error}`;
    });
    return this;
  }
}

function nameOf(door: string, { prefix, where }: Selection): string {
  return `${door}${prefix ? ' with prefix' : ''}${where ? ' with where' : ''}`;
}

function overHttp(world: World, number: number, watcher: Watcher, query: Record<string, string | Buffer | undefined>) {
  const doors = world.cluster.doors(number);
  const connect = (): void =>
    doors.watch({ ...query, initial: true }, (event) => {
      watcher.hear(event.event, event.key, event.value as Value);
      if (event.event === 'reset') connect();
      if (event.event === 'error') watcher.failure = JSON.stringify(event);
    });
  connect();
  return watcher;
}

function httpWatcher(world: World, number: number, selection: Selection, parts?: 'all'): Watcher {
  const { prefix, where } = selection;
  const name = `${nameOf(parts ? 'watch of all parts' : 'watch', selection)} at ${number}`;
  const watcher = new Watcher(name, (compare, kept) =>
    compare.rows(kept, { ...selection, ...(!parts && { keptBy: number }) }),
  );
  return overHttp(world, number, watcher, { prefix, parts, where: where && JSON.stringify(where) });
}

function keyWatcher(world: World, number: number, row: Row): Watcher {
  const key = world.random.pick(row.texts);
  const watcher = new Watcher(`watch of ${key} at ${number}`, (compare, kept) => {
    const values = [...kept.values()];
    for (const value of values.length === 0 ? [undefined] : values) compare.byText(row, value);
  });
  return overHttp(world, number, watcher, { key, parts: 'all' });
}

async function avroWatcher(world: World, number: number, selection: Selection): Promise<Watcher> {
  const watcher = new Watcher(`${nameOf('Avro watch', selection)} at ${number}`, (compare, kept) => {
    const listing = [...kept].map(([key, value]) => [Buffer.from(key, 'hex'), value] as const);
    compare.spellings(listing, selection);
  });
  // A watch with a filter may return its values as JSON.
  const decode = (value: Buffer | Value): Value => {
    if (!Buffer.isBuffer(value)) return value;
    return /^\{".*\}$/.test(`${value}`) && world.values.format !== 'connect'
      ? JSON.parse(`${value}`)
      : world.decodeAt(number, value);
  };
  const client = await world.cluster.doors(number).avro();
  return watcher.follow(client.watch({ ...(selection as object), initial: true }), (change) =>
    change.type === 'put'
      ? [change.key.toString('hex'), decode(change.value)]
      : 'key' in change
        ? [change.key.toString('hex')]
        : [],
  );
}

/** With indexes, a scenario is about queries, so the client and the library also follow one. */
function selectionsOf({ keys: { prefix }, scenario }: World, isHttp: boolean): Selection[] {
  const where = { color: 'red' };
  return [{}, { prefix }, ...(isHttp || scenario.indexes ? [{ where }, { prefix, where }] : [])];
}

/** Starts the watches of a node. They end when it stops. */
export async function watchNode(world: World, number: number): Promise<Watcher[]> {
  const all = selectionsOf(world, true).map((selection) => httpWatcher(world, number, selection));
  if (world.scenario.shard) {
    all.push(...selectionsOf(world, true).map((each) => httpWatcher(world, number, each, 'all')));
  }
  const overAvro = selectionsOf(world, false).map((selection) => avroWatcher(world, number, selection));
  const row = world.random.pick(world.rows.filter((each) => !world.mayLackSchemaOf(each)));
  return [...all, keyWatcher(world, number, row), ...(await Promise.all(overAvro))];
}

/** Starts the watches of the library. They end when it closes. */
export function watchLibrary(world: World): Watcher[] {
  const { library } = world;
  if (library === undefined) return [];
  return selectionsOf(world, false).map((selection) =>
    new Watcher(nameOf('library changes', selection), (compare, kept) => compare.rows(kept, selection)).follow(
      library.changes({ ...(selection as object), initial: true }),
      (change) =>
        change.type === 'put' ? [textOf(change.key), change.value] : 'key' in change ? [textOf(change.key)] : [],
    ),
  );
}

/** Gives the watchers time to hear of all changes, and then compares what they have with the model. */
export async function compareWatchers(world: World, watchers: readonly Watcher[], node?: number): Promise<void> {
  const isSettled = (watcher: Watcher): boolean => {
    let complaints = 0;
    watcher.compareWith(new Comparison(world, () => complaints++), watcher.kept);
    return watcher.failure !== undefined || (watcher.isSynced && complaints === 0);
  };
  await until(() => watchers.every(isSettled), { what: 'the watchers', timeoutMs: settleWithinMs }).catch(
    ignoreTimeout,
  );
  for (const watcher of watchers) {
    const failure = watcher.failure ?? (watcher.isSynced ? undefined : 'it has not got "synced"');
    if (failure === undefined) watcher.compareWith(Comparison.of(world, watcher.name, node), watcher.kept);
    else world.model.disagree('a watch', watcher.name, failure);
  }
}
