import type { Self } from '../../cluster/membership/membership.ts';
import { entrySignature } from '../../cluster/signature.ts';
import type { KafkaClient } from '../../kafka/client.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { type Clock, pause, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { type IdCheck, idRecord, type TopicChoice, tableRecord } from '../../table/protocol/side-records.ts';
import { SideTopic } from '../../table/write/side-topic.ts';

export interface RegisterOptions {
  readonly kafka: Pick<KafkaClient, 'topic'>;
  /** Resolves when the node knows it. undefined: the cluster has no name, and so no register. */
  readonly clusterName: Promise<string | undefined>;
  /** Nodes with another CLUSTER_SECRET are another cluster. */
  readonly secret: string | undefined;
  /** This node, or undefined if the registry ensures that no other node with this register has the same id. */
  readonly self: Pick<Self, 'id' | 'instance'> | undefined;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A running node with the same id has answered long before this time is over. */
const answeredWithinMs = 2_000;

/** The records in the cluster's topic that say which topic each table has. See docs/adr/0026-swaps.md. */
export class Register {
  readonly #options: RegisterOptions;
  readonly #opened: Promise<true>;
  readonly #keys = new Map<string, string>();
  #side: SideTopic | undefined;
  #asking: Promise<void> | undefined;
  #answered: IdCheck | undefined;
  /** Whether a node of another cluster has this node's id, and keeps the register. */
  #isIdTaken = false;
  #hasWarned = false;
  #isStopped = false;

  constructor(options: RegisterOptions) {
    const { kafka, clusterName, timeoutMs, clock, logger } = options;
    this.#options = options;
    this.#opened = clusterName.then((name) => {
      if (name === undefined || this.#isStopped) return true;
      const log = kafka.topic(name).beside(membersSuffix);
      this.#side = new SideTopic({ log, recreates: () => true, timeoutMs, clock, logger });
      return true;
    });
  }

  /** This is false if there is no register, Kafka does not let this node use it, or another cluster has it. Nodes can then only ask each other. */
  get isKept(): boolean {
    return this.#side !== undefined && this.#side.refusal === undefined && !this.#isIdTaken;
  }

  /** The last record of each cluster that has a table of this name, the latest last. */
  of(table: string): readonly TopicChoice[] {
    return (this.isKept && this.#side!.records.tables.get(this.#keyOf(table))) || [];
  }

  /** Resolves when `of` has all that was recorded before the call. Rejects with `log_unavailable`. */
  async refresh(): Promise<void> {
    const { timeoutMs, clock } = this.#options;
    if (!(await withDeadline(this.#opened, timeoutMs, clock))) {
      throw new BitacoraError('log_unavailable', 'The node cannot tell yet which cluster it belongs to.');
    }
    if (!this.#isStopped) await this.#side?.refresh();
  }

  /** Resolves when `of` has the record, or `isKept` is false. Rejects with a `BitacoraError`. */
  async write(table: string, choice: TopicChoice): Promise<void> {
    await this.#side!.append(tableRecord(this.#keyOf(table), choice));
    const { refusal } = this.#side!;
    if (refusal === undefined || this.#hasWarned) return;
    this.#hasWarned = true;
    this.#options.logger.warn(`this node learns of swaps only from the nodes that it can reach: ${refusal}`);
  }

  /**
   * Asks whether a running node has this node's id, as in a copy of the same Compose file. Its cluster would take this node's records for
   * its own and stop its writes, so `isKept` is false from then on. Rejects with a `BitacoraError`.
   */
  checkId(): Promise<void> {
    // The question for a second table would overwrite the answer for the first.
    this.#asking ??= this.#askForId().finally(() => {
      this.#asking = undefined;
    });
    return this.#asking;
  }

  /** Answers the `checkId` of another process with this node's id. Call this several times a second. */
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

  /** The key for the name of a table or the id of a node. */
  #keyOf(name: string): string {
    const { secret } = this.#options;
    if (secret === undefined) return name;
    if (!this.#keys.has(name)) this.#keys.set(name, `${name}/${entrySignature(`table ${name}`, secret)}`);
    return this.#keys.get(name)!;
  }
}
