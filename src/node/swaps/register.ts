import { defaultClusterName, type Self } from '../../cluster/membership/membership.ts';
import { entrySignature } from '../../cluster/signature.ts';
import type { KafkaClient } from '../../kafka/client.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { type IdCheck, idRecord, type TopicChoice, tableRecord } from '../../table/protocol/side-records.ts';
import { SideTopic } from '../../table/write/side-topic.ts';

export interface RegisterOptions {
  readonly kafka: Pick<KafkaClient, 'topic'>;
  /** A cluster whose name is undefined has no register. */
  readonly clusterName: string | undefined;
  /** The value of CLUSTER_SECRET. Nodes with a different secret belong to another cluster. */
  readonly secret: string | undefined;
  /**
   * This node's identity, with which `checkId` detects another process that has the same node id. It is undefined if
   * the nodes find each other through a Kafka topic, which already ensures that ids are unique. With PEERS or
   * ZooKeeper, it is set.
   */
  readonly self: Pick<Self, 'id' | 'instance'> | undefined;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A running node with the same id answers `checkId` well within this time. */
const answeredWithinMs = 2_000;

/** The records in the cluster's topic that say which topic each table has. See docs/adr/0026-swaps.md. */
export class Register {
  /** Whether the cluster has another name than the default, which unrelated clusters may share. */
  readonly hasOwnName: boolean;
  readonly #options: RegisterOptions;
  readonly #keys = new Map<string, string>();
  readonly #side: SideTopic | undefined;
  #asking: Promise<void> | undefined;
  #answered: IdCheck | undefined;
  /**
   * Whether a running node of another cluster has the same id as this node. This node then does not use the register.
   */
  #isIdTaken = false;
  #hasWarned = false;
  #isStopped = false;

  constructor(options: RegisterOptions) {
    const { kafka, clusterName, timeoutMs, clock, logger } = options;
    this.#options = options;
    this.hasOwnName = clusterName !== defaultClusterName;
    if (clusterName === undefined) return;
    const log = kafka.topic(clusterName).beside(membersSuffix);
    this.#side = new SideTopic({ log, recreates: () => true, timeoutMs, clock, logger });
  }

  /**
   * Whether this node uses the register. This is false if there is no register, Kafka denies access to it, or another
   * cluster's node has this node's id. Without the register, nodes learn of swaps only by asking each other.
   */
  get isKept(): boolean {
    return this.#side !== undefined && this.#side.refusal === undefined && !this.#isIdTaken;
  }

  /** Returns the last record of each cluster that has a table of this name, oldest first. */
  of(table: string): readonly TopicChoice[] {
    return (this.isKept && this.#side!.records.tables.get(this.#keyOf(table))) || [];
  }

  /**
   * Reads the register to its end, so that the method `of` sees every record that was written before this call. Rejects
   * with `log_unavailable`.
   */
  async refresh(): Promise<void> {
    if (!this.#isStopped) await this.#side?.refresh();
  }

  /**
   * Writes a table's choice of topic to the register. Resolves when this node has read the record back, or has found
   * that it cannot use the register. Rejects with a `BitacoraError`.
   */
  async write(table: string, choice: TopicChoice): Promise<void> {
    await this.#side!.append(tableRecord(this.#keyOf(table), choice));
    const { refusal } = this.#side!;
    if (refusal === undefined || this.#hasWarned) return;
    this.#hasWarned = true;
    this.#options.logger.warn(`this node learns of swaps only from the nodes that it can reach: ${refusal}`);
  }

  /**
   * Checks whether a running node of another cluster has this node's id, as when two clusters start from copies of one
   * Compose file. If so, this node stops using the register (`isKept` becomes false). A cluster recognizes its records
   * in the register by the node ids in them. So the other cluster would otherwise mistake this node's swaps for its
   * own, and refuse writes to the table. Rejects with a `BitacoraError`.
   */
  checkId(): Promise<void> {
    // Concurrent calls share one check. A check writes the question "is this id taken?" as a record, and a node with
    // the same id replies under the same record key. A second question would therefore overwrite the reply to the
    // first.
    this.#asking ??= this.#askForId().finally(() => {
      this.#asking = undefined;
    });
    return this.#asking;
  }

  /**
   * Replies if another process has written a record to the register's topic that asks whether this node's id is in use
   * (see `checkId`). The reply is a record that says that the id is taken. Call this several times a second, because
   * the other process waits only `answeredWithinMs`.
   */
  answer(): void {
    const { self } = this.#options;
    const check = this.#idCheck;
    if (check === undefined || check === this.#answered || check.isTaken || check.instance === self!.instance) return;
    this.#answered = check;
    this.#side!.hint(idRecord(this.#keyOf(self!.id), { ...check, isTaken: true }));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#side?.stop();
  }

  async #askForId(): Promise<void> {
    const { self, clock, logger } = this.#options;
    if (self === undefined || !this.isKept) return;
    await this.#side!.append(idRecord(this.#keyOf(self.id), { instance: self.instance, isTaken: false }));
    await pause(clock, answeredWithinMs);
    if (this.#isStopped) throw new BitacoraError('shutting_down', 'The node is shutting down.');
    await this.refresh();
    const check = this.#idCheck;
    if (check?.instance !== self.instance || !check.isTaken) return;
    this.#isIdTaken = true;
    logger.warn(
      `a running node of another cluster has the same clusterName and the same address, ${self.id}, so this node records no swaps, ` +
        'and they do not survive restarts: give each cluster a clusterName of its own',
    );
  }

  get #idCheck(): IdCheck | undefined {
    const { self } = this.#options;
    return self !== undefined && this.isKept ? this.#side!.records.idChecks.get(this.#keyOf(self.id)) : undefined;
  }

  /** Returns the record key for a table's name or a node's id. With CLUSTER_SECRET, the key includes a signature. */
  #keyOf(name: string): string {
    const { secret } = this.#options;
    if (secret === undefined) return name;
    if (!this.#keys.has(name)) this.#keys.set(name, `${name}/${entrySignature(`table ${name}`, secret)}`);
    return this.#keys.get(name)!;
  }
}
