import type { Cluster, Standing } from '../../cluster/cluster.ts';
import type { Clock } from '../../runtime/clock.ts';
import { choiceNodesMax, type TopicChoice } from '../../table/protocol/side-records.ts';
import type { Register } from './register.ts';

export interface OwnEntryOptions {
  readonly register: Pick<Register, 'of'>;
  readonly cluster: Pick<Cluster, 'ownId' | 'standings' | 'serving' | 'unheard'>;
  readonly clock: Clock;
}

/** The topics of a table at this node. */
interface Topics {
  /** The topic that the configuration file names. */
  readonly wanted: string;
  /** The topic that the node has begun to serve. */
  readonly served: string | undefined;
}

/**
 * A node that has not been seen for this long no longer counts as part of this cluster. A node's id is its address, and
 * by then a node of another cluster may have been given the same address.
 */
export const forgottenAfterMs = 600_000;

/**
 * Finds the register's record for one table that belongs to this node's cluster. Several clusters may have the same
 * name, and then share a register. So each record lists the nodes of its cluster, and this node looks for a record that
 * lists itself or a node that it has *met*.
 *
 * A responding node counts as met if it serves the same topic for the table. It also counts if it takes no writes to
 * the table, because a cluster's nodes stop their writes during a swap. See
 * docs/adr/0038-clusters-that-share-a-name.md.
 */
export class OwnEntry {
  readonly #name: string;
  readonly #options: OwnEntryOptions;
  readonly #topics: () => Topics;
  /**
   * The nodes that this node has recognized as part of its own cluster, each with the time at which it was last seen.
   */
  readonly #metAtMs = new Map<string, number>();
  /**
   * The register's records that are known to be this cluster's, because they list this node or another node of its
   * cluster.
   */
  readonly #own = new WeakSet<TopicChoice>();
  readonly #noted = new WeakSet<TopicChoice>();
  /**
   * A record of the register that lists no known node, but is presumed to be this cluster's because its topics match
   * those of the cluster. It is needed when all nodes of the cluster have been replaced since the record was written.
   */
  #presumed: TopicChoice | undefined;

  constructor(name: string, options: OwnEntryOptions, topics: () => Topics) {
    this.#name = name;
    this.#options = options;
    this.#topics = topics;
  }

  /**
   * The register's latest record that names the table's topic for this node's cluster, or undefined if the cluster has
   * none.
   */
  get choice(): TopicChoice | undefined {
    return this.#survey().choice;
  }

  /** The other nodes that have the table and belong to this cluster. */
  get colleagues(): readonly Standing[] {
    return this.#survey().colleagues;
  }

  /** Whether any node that may belong to this cluster is listed as a member but does not respond. */
  get hasUnheard(): boolean {
    const { choice, known } = this.#survey();
    return this.#options.cluster.unheard.some((id) => known.has(id) || choice?.nodes.includes(id));
  }

  /**
   * Returns whether the register has gained a record for the table, since the last call, that seems to come from
   * another cluster. Such a record lists no node that this node knows, and is newer than this cluster's record. It may
   * still turn out to be this cluster's, once one of the listed nodes responds.
   */
  noteForeignRecords(): boolean {
    const { choice } = this.#survey();
    const records = this.#options.register.of(this.#name);
    const later = records.slice(choice === undefined ? 0 : records.indexOf(choice) + 1);
    const unnoted = later.filter((record) => !this.#noted.has(record));
    for (const record of unnoted) this.#noted.add(record);
    return unnoted.length > 0;
  }

  /**
   * Builds a record for the register that gives the table the topic from this node's configuration. While a swap is
   * under way, `from` is the old topic.
   */
  next(from: string | undefined): TopicChoice {
    const { register, cluster } = this.#options;
    const { choice, known, colleagues } = this.#survey();
    const present = [...cluster.standings(this.#name).map(({ id }) => id), ...cluster.unheard];
    const isFree = (record: TopicChoice) => this.#own.has(record) || !record.nodes.some((id) => present.includes(id));
    const used = new Set(register.of(this.#name).map(({ entry }) => entry));
    let entry = 0;
    if (choice !== undefined && isFree(choice)) entry = choice.entry;
    else while (used.has(entry)) entry += 1;
    // Choose the nodes that the new record lists, by which nodes recognize it as their cluster's. The record of a swap
    // (`from` is set) lists all known nodes, so that a node that is down obeys it after a restart. Any other record
    // lists only the known nodes that are members now, so that the list does not keep growing.
    const bound = from === undefined ? present.filter((id) => known.has(id)) : known;
    const nodes = [...new Set([cluster.ownId, ...colleagues.map(({ id }) => id), ...bound])].slice(0, choiceNodesMax);
    const topic = this.#topics().wanted;
    const endsSwap = from === undefined && choice?.from !== undefined && choice.from !== topic;
    return { topic, from, node: cluster.ownId, nodes, entry, sinceMs: endsSwap ? choice.writtenMs : choice?.sinceMs };
  }

  #survey(): { choice: TopicChoice | undefined; known: ReadonlySet<string>; colleagues: readonly Standing[] } {
    const { register, cluster } = this.#options;
    const standings = cluster.standings(this.#name);
    const records = register.of(this.#name);
    this.#meet(standings);
    const known = new Set([cluster.ownId, ...this.#metAtMs.keys()]);
    let own: TopicChoice | undefined;
    for (const record of records) {
      if (!this.#own.has(record) && !record.nodes.some((id) => known.has(id))) continue;
      this.#own.add(record);
      own = record;
      for (const id of record.nodes) known.add(id);
    }
    const colleagues = standings.filter(({ id }) => known.has(id));
    // If all nodes of the cluster have been replaced, no record in the register lists a known node. So a starting node
    // also guesses its cluster's record from the topics that the records name. It stops guessing once it serves the
    // table, because a later record that lists only unknown nodes must be another cluster's.
    if (this.#topics().served === undefined) this.#presumed = this.#presume(records, colleagues);
    return { choice: own ?? records.find((record) => record === this.#presumed), known, colleagues };
  }

  #meet(standings: readonly Standing[]): void {
    const { cluster, clock } = this.#options;
    const { wanted, served = wanted } = this.#topics();
    const nowMs = clock.monotonicMs();
    // Note which nodes belong to this cluster. A cluster's nodes all serve the same topic for a table, except during a
    // swap, when they all stop their writes to the table. So a node belongs if it takes no writes (this loop), or
    // serves this node's topic (the next loop). A node that writes to another topic counts as part of another cluster.
    for (const { id, takesWrites } of standings) if (!takesWrites) this.#metAtMs.set(id, nowMs);
    for (const id of cluster.serving(this.#name, served)) this.#metAtMs.set(id, nowMs);
    for (const [id, atMs] of this.#metAtMs) if (nowMs - atMs > forgottenAfterMs) this.#metAtMs.delete(id);
  }

  #presume(records: readonly TopicChoice[], colleagues: readonly Standing[]): TopicChoice | undefined {
    const { wanted } = this.#topics();
    const topics = new Set([wanted, ...colleagues.map(({ topic }) => topic)]);
    // The register may hold the records of several clusters. Nodes stop their writes during a swap. So if a node of
    // this cluster takes writes, any record that says that a swap is in progress belongs to another cluster.
    const maySwap = !colleagues.some(({ takesWrites }) => takesWrites);
    const fitting = records.filter(({ topic, from }) =>
      from === undefined ? topics.has(topic) : maySwap && (topics.has(topic) || topics.has(from)),
    );
    // If a node of this cluster still serves another topic than the configured one (`wanted`), the cluster has probably
    // not finished a swap to `wanted`. A record that names `wanted` with no swap under way is then probably outdated or
    // another cluster's. So choose such a record only if no other record fits.
    const likely = fitting.filter(({ topic, from }) => topics.size === 1 || from !== undefined || topic !== wanted);
    return likely.at(-1) ?? fitting.at(-1);
  }
}
