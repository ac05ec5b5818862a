import { entrySignature } from '../../cluster/signature.ts';
import type { KafkaClient } from '../../kafka/client.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { type TopicChoice, tableRecord } from '../../table/write/side-records.ts';
import { SideTopic } from '../../table/write/side-topic.ts';

export interface RegisterOptions {
  readonly kafka: Pick<KafkaClient, 'topic'>;
  /** Resolves when the node knows it. undefined: the cluster has no name, and so no register. */
  readonly clusterName: Promise<string | undefined>;
  /** Nodes with another CLUSTER_SECRET are another cluster. */
  readonly secret: string | undefined;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The records in the cluster's topic that say which topic each table has. See docs/adr/0026-swaps.md. */
export class Register {
  readonly #options: RegisterOptions;
  readonly #opened: Promise<true>;
  readonly #keys = new Map<string, string>();
  #side: SideTopic | undefined;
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

  /** false: there is no register, or Kafka does not let this node use it. Nodes can then only ask each other. */
  get isKept(): boolean {
    return this.#side !== undefined && this.#side.refusal === undefined;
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

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#side?.stop();
  }

  #keyOf(table: string): string {
    const { secret } = this.#options;
    if (secret === undefined) return table;
    if (!this.#keys.has(table)) this.#keys.set(table, `${table}/${entrySignature(`table ${table}`, secret)}`);
    return this.#keys.get(table)!;
  }
}
