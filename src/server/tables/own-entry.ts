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

/** The address of a node that has been gone for this long may belong to a node of another cluster by now. */
export const forgottenAfterMs = 600_000;

/**
 * Finds the record of this node's cluster among the register's records for a table. Several clusters may share a name and thus a register.
 * A cluster is therefore defined as the nodes that have met each other. See docs/adr/0038-clusters-that-share-a-name.md.
 */
export class OwnEntry {
  readonly #name: string;
  readonly #options: OwnEntryOptions;
  readonly #topics: () => Topics;
  /** The nodes that this node has met, each with the time at which it was last seen. */
  readonly #metAtMs = new Map<string, number>();
  /** The records that have named this node or a node of its cluster. */
  readonly #own = new WeakSet<TopicChoice>();
  readonly #noted = new WeakSet<TopicChoice>();
  /**
   * The record that the node presumes to be its cluster's because the topics match, although the record names no known node.
   * This covers a cluster whose nodes have all been replaced since the record was written.
   */
  #presumed: TopicChoice | undefined;

  constructor(name: string, options: OwnEntryOptions, topics: () => Topics) {
    [this.#name, this.#options, this.#topics] = [name, options, topics];
  }

  /** The record that this node follows, or undefined if its cluster has none. */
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
   * Returns whether, since the last call, a record has arrived that is newer than `choice` and names only unknown nodes.
   * Such a record becomes the new `choice` if this node meets one of those nodes.
   */
  noteForeignRecords(): boolean {
    const { choice } = this.#survey();
    const records = this.#options.register.of(this.#name);
    const later = records.slice(choice === undefined ? 0 : records.indexOf(choice) + 1);
    const unnoted = later.filter((record) => !this.#noted.has(record));
    for (const record of unnoted) this.#noted.add(record);
    return unnoted.length > 0;
  }

  /** Returns a new record that gives the table the wanted topic. `from` is the former topic while a swap is under way. */
  next(from: string | undefined): TopicChoice {
    const { register, cluster } = this.#options;
    const { choice, known, colleagues } = this.#survey();
    const present = [...cluster.standings(this.#name).map(({ id }) => id), ...cluster.unheard];
    const isFree = (record: TopicChoice) => this.#own.has(record) || !record.nodes.some((id) => present.includes(id));
    const used = new Set(register.of(this.#name).map(({ entry }) => entry));
    let entry = 0;
    if (choice !== undefined && isFree(choice)) entry = choice.entry;
    else while (used.has(entry)) entry += 1;
    // The record that begins a swap also lists known nodes that are down. The record that ends the swap omits them, so that the list does not keep growing.
    const bound = from === undefined ? present.filter((id) => known.has(id)) : known;
    const nodes = [...new Set([cluster.ownId, ...colleagues.map(({ id }) => id), ...bound])].slice(0, choiceNodesMax);
    return { topic: this.#topics().wanted, from, node: cluster.ownId, nodes, entry };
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
    // Records are matched by topic only until the node begins to serve. A later record from nodes that have never met this one belongs to another cluster.
    if (this.#topics().served === undefined) this.#presumed = this.#presume(records, colleagues);
    return { choice: own ?? records.find((record) => record === this.#presumed), known, colleagues };
  }

  #meet(standings: readonly Standing[]): void {
    const { cluster, clock } = this.#options;
    const { wanted, served = wanted } = this.#topics();
    const nowMs = clock.monotonicMs();
    // A node that takes writes to another topic has not met this node, or it would have stopped its writes.
    for (const { id, takesWrites } of standings) if (!takesWrites) this.#metAtMs.set(id, nowMs);
    for (const id of cluster.serving(this.#name, served)) this.#metAtMs.set(id, nowMs);
    for (const [id, atMs] of this.#metAtMs) if (nowMs - atMs > forgottenAfterMs) this.#metAtMs.delete(id);
  }

  #presume(records: readonly TopicChoice[], colleagues: readonly Standing[]): TopicChoice | undefined {
    const { wanted } = this.#topics();
    const topics = new Set([wanted, ...colleagues.map(({ topic }) => topic)]);
    // If a node of the cluster takes writes, the cluster is not in a swap.
    const maySwap = !colleagues.some(({ takesWrites }) => takesWrites);
    const fitting = records.filter(({ topic, from }) =>
      from === undefined ? topics.has(topic) : maySwap && (topics.has(topic) || topics.has(from)),
    );
    // If a node of this cluster serves another topic, a record that has settled on the wanted topic is probably not this cluster's. So prefer the others.
    const likely = fitting.filter(({ topic, from }) => topics.size === 1 || from !== undefined || topic !== wanted);
    return likely.at(-1) ?? fitting.at(-1);
  }
}
