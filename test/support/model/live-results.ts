import { isDeepStrictEqual } from 'node:util';
import { contentOf, type LiveResult, LiveStream } from '../clients/live-stream.ts';
import { ignoreTimeout, until } from '../until.ts';
import type { Doors } from './doors.ts';
import { rangeGroups } from './groups.ts';
import { includingQueries } from './links.ts';
import { collected } from './readers.ts';
import { hasViews, liveViewQueries } from './view-readers.ts';
import type { Library, World } from './world.ts';

/** A client of live results. It ends when its node or its library does. */
export interface LiveClient {
  readonly name: string;
  /** Says where its results differ from those of new queries. */
  differences(): Promise<string[]>;
}

function differenceOf(name: string, live: unknown, fresh: unknown): string[] {
  return isDeepStrictEqual(live, fresh)
    ? []
    : [`"${name}" is ${JSON.stringify(live)} instead of ${JSON.stringify(fresh)}`];
}

/** A stream that connects again when a swap ends it. */
export class HttpLiveClient implements LiveClient {
  readonly name: string;
  stream!: LiveStream;
  readonly #doors: Doors;
  readonly #queries: Readonly<Record<string, object>>;
  readonly #contentOf: (result: LiveResult) => object;

  /** `content` returns the part of a result whose change must cause an event. */
  constructor(name: string, doors: Doors, queries: Readonly<Record<string, object>>, content = contentOf) {
    this.#contentOf = content;
    this.name = name;
    this.#doors = doors;
    this.#queries = queries;
  }

  /** Resolves when each query has a result. */
  async open(): Promise<this> {
    const { ports, token } = this.#doors;
    const headers = token === undefined ? {} : { Authorization: `Bearer ${token}` };
    this.stream = await LiveStream.open(ports.http, this.#queries, { headers });
    for (const name of Object.keys(this.#queries)) await this.stream.until(name);
    return this;
  }

  async differences(): Promise<string[]> {
    if (this.stream.hasEnded) await this.open();
    const all: string[] = [];
    for (const [name, asked] of Object.entries(this.#queries)) {
      const { table, ...body } = asked as { table?: string };
      const fresh = await this.#doors.ok<LiveResult>('POST', '/rpc/query', { query: { table }, body });
      const live = this.stream.latest(name);
      all.push(...differenceOf(name, live && this.#contentOf(live), this.#contentOf(fresh)));
      const sent = this.stream.eventsOf(name).map(({ result }) => result && this.#contentOf(result));
      if (sent.some((each, i) => each !== undefined && isDeepStrictEqual(each, sent[i - 1]))) {
        all.push(`"${name}" was sent again although it did not differ`);
      }
    }
    return all;
  }
}

const where = { color: 'red' };
const group = { by: ['color'], values: { rows: { $count: {} }, sum: { $sum: 'n' }, last: { $max: 'n' } } };

/** Only a query with a constant shows whether the node finds the queries that a change concerns. */
const queries = {
  all: {},
  top: { where, sort: ['-n'], limit: 2 },
  count: { where, count: true },
  others: { where: { color: { $ne: 'red' } }, count: true },
  search: { where: { $search: 'GRÉEN' }, count: true },
  groups: { group },
  ranges: { where: rangeGroups.where, group: { by: rangeGroups.by, values: rangeGroups.values } },
};

/** A change of a hidden field gives a row a new version, but causes no event. */
function shownContentOf(result: LiveResult): object {
  const entries = result.entries.map((entry) => ({ ...entry, partition: 0, offset: 0, timestamp: 0 }));
  return contentOf({ ...result, entries });
}

export function liveAtNode({ cluster, scenario, keys }: World, number: number): Promise<LiveClient[]> {
  const tokens = [undefined, ...(scenario.tokens ? (['part'] as const) : [])];
  const open = (token: 'part' | undefined) =>
    new HttpLiveClient(
      `live results at ${number}${token ? ' with a token' : ''}`,
      cluster.doors(number, token),
      // The links never change, so only the included table can cause their results.
      { ...queries, ...(scenario.include && includingQueries(keys)) },
    ).open();
  const openViews = () =>
    new HttpLiveClient(
      `live views at ${number}`,
      cluster.doors(number, 'viewer'),
      liveViewQueries,
      shownContentOf,
    ).open();
  return Promise.all([...(scenario.viewsOnly ? [] : tokens.map(open)), ...(hasViews(scenario) ? [openViews()] : [])]);
}

export function liveInLibrary(library: Library | undefined): LiveClient[] {
  if (library === undefined) return [];
  const latest: Record<string, unknown> = {};
  const follow = async <Result>(name: string, results: AsyncIterable<Result>, part: (result: Result) => unknown) => {
    try {
      for await (const result of results) latest[name] = part(result);
    } catch (error) {
      latest[name] = `${error}`;
    }
  };
  void follow('top', library.live(queries.top), ({ entries }) => entries);
  void follow('count', library.live({ where, count: true }), ({ count }) => count);
  void follow('groups', library.live(group), ({ groups }) => groups);
  const differences = async (): Promise<string[]> => {
    const fresh = {
      top: await collected(library.find(queries.top)),
      count: await library.count({ where }),
      groups: await collected(library.groups(group)),
    };
    return Object.entries(fresh).flatMap(([name, result]) => differenceOf(name, latest[name], result));
  };
  return [{ name: 'library live', differences }];
}

/** Returns the differences that are left after the client has had time to hear of all changes. */
export async function lastingDifferences(client: LiveClient): Promise<string[]> {
  let differences: string[] = [];
  const isSettled = async (): Promise<boolean> => {
    differences = await client.differences();
    return differences.length === 0;
  };
  await until(isSettled, { what: client.name }).catch(ignoreTimeout);
  return differences;
}

export async function compareLiveResults({ model }: World, clients: readonly LiveClient[]): Promise<void> {
  const compare = async (client: LiveClient): Promise<void> => {
    for (const difference of await lastingDifferences(client)) model.disagree('a live result', client.name, difference);
  };
  await Promise.all(clients.map(compare));
}
