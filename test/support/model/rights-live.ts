import { LiveSocketClient } from '../clients/live-socket.ts';
import { contentOf } from '../clients/live-stream.ts';
import { until } from '../until.ts';
import { HttpLiveClient, lastingDifferences } from './live-results.ts';
import type { RightsCase } from './rights-cases.ts';
import { includesOfLinks, includesOfPeople } from './rights-includes.ts';
import { comparable, difference } from './rights-responses.ts';
import { cities, type Twin, unkept } from './rights-tables.ts';

const queries = {
  rows: { sort: ['email'], limit: 3 },
  count: { count: true },
  city: { where: { city: cities[0] } },
  groups: { group: { by: ['city'], values: { rows: { $count: {} }, last: { $max: 'email' } } } },
  days: { where: { seen: { $lt: { $now: '0s' } } }, group: { by: [{ field: 'seen', every: '1d' }] } },
  // Only foreign rows have a salary.
  hinted: { where: { salary: { $gt: 0 } } },
};

const including = {
  people: { include: includesOfPeople(true) },
  links: { table: 'links', include: includesOfLinks(true) },
};

/**
 * The live results of the token with prefixes, at both tables. A token with all rights has opened the same queries
 * first, so that the nodes might share them.
 */
export class TwinLiveResults {
  readonly #twins: readonly Twin[];
  readonly #own: HttpLiveClient[] = [];
  readonly #queries: Readonly<Record<string, object>>;
  readonly #keep: boolean;

  constructor(twins: readonly Twin[], { keep = false }: RightsCase) {
    this.#twins = twins;
    this.#queries = { ...queries, ...including };
    this.#keep = keep;
  }

  /** Returns the faults of the first results, in which also hints, the index and `examined` must be equal. */
  async open(): Promise<string[]> {
    // Open both tables' queries together. All nodes share one thread, and a divided table runs its queries every
    // second, so one table's repeated runs would slow the other's first results.
    const openAll = (name: string, token?: 'part') =>
      Promise.all(
        this.#twins.map(({ cluster }) => new HttpLiveClient(name, cluster.doors(0, token), this.#queries).open()),
      );
    await openAll('the application');
    this.#own.push(...(await openAll('the token', 'part')));
    const faults = this.#compare((client, name) => client.stream.eventsOf(name).find(({ result }) => result)!.result);
    return [...faults, ...(await this.#addToSockets())];
  }

  /** Adds the queries to an open WebSocket at each table. Returns a fault for each result that the stream lacks. */
  async #addToSockets(): Promise<string[]> {
    const faults: string[] = [];
    for (const [i, { cluster }] of this.#twins.entries()) {
      const { ports, token } = cluster.doors(0, 'part');
      const client = await LiveSocketClient.open(ports.http, { first: queries.count }, { token });
      client.send({ first: null, ...this.#queries });
      for (const name of Object.keys(this.#queries)) {
        const { result } = await until(() =>
          client.events.find((each) => each.name === name && (each.result || each.refused)),
        );
        const [later, first] = [result, this.#own[i]!.stream.latest(name)].map((each) =>
          JSON.stringify(each ? contentOf(each) : 'refused'),
        );
        if (later !== first) faults.push(`FAULT "${name}" differs in a later message\n${difference(later!, first!)}`);
      }
      client.socket.terminate();
    }
    return faults;
  }

  /** Returns the faults of the last results. A result that came twice would tell of a write to foreign rows. */
  async finish(): Promise<string[]> {
    const differences = (await Promise.all(this.#own.map(lastingDifferences))).flat();
    const lines = this.#own.flatMap(({ stream }) => stream.lines).join();
    if (lines.includes('secret')) differences.push('it has a secret');
    if (this.#keep && lines.includes(unkept)) differences.push('it has a field that is not in keepFields');
    const faults = this.#compare((client, name) => contentOf(client.stream.latest(name)!));
    return [...faults, ...differences.map((each) => `FAULT a live result of the token: ${each}`)];
  }

  #compare(resultOf: (client: HttpLiveClient, name: string) => unknown): string[] {
    return Object.keys(this.#queries).flatMap((name) => {
      const [one, other] = this.#own.map((client, i) => comparable(resultOf(client, name), this.#twins[i]!.topic.name));
      return one === other ? [] : [`FAULT the live results "${name}" differ\n${difference(one!, other!)}`];
    });
  }
}
