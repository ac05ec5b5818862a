import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { recordsFormat } from '../../../src/formats/records/record-format.ts';
import { type Caching, KafkaClient } from '../../../src/kafka/client.ts';
import { readHeader } from '../../../src/kafka/protocol/record-batch.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { ScriptedCluster, type ScriptedPartition } from '../fakes/kafka/scripted-cluster.ts';
import { silentLogger as logger } from './kafka-log.ts';
import { askLog, recordOf, startMs } from './log-rig.ts';

const format = recordsFormat({ topic: 'scripted', key: 'auto', value: 'auto', registry: undefined });
const producer = { producerId: 7, isTransactional: true };

export function filesUnder(folder: string): string[] {
  const names = existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : [];
  return names.flatMap((name) => (name.endsWith('.batches') ? join(folder, name) : [])).sort();
}

/** A scripted topic whose epochs and transactions behave as Kafka's, and clients that share one folder as a cache. */
export class CacheRig {
  readonly cluster: ScriptedCluster;
  readonly folder = mkdtempSync(join(tmpdir(), 'bitacora-cache-'));
  readonly notes: string[] = [];
  isDiskFull = false;
  /** Is called before a client reads or writes a file. */
  onOpen = (): void => {};
  /** The place of each record that was ever written, by its id. */
  readonly #written: { partition: ScriptedPartition; batch: ScriptedPartition['batches'][number]; offset: number }[] =
    [];
  readonly #clients: KafkaClient[] = [];

  static async start(partitions: number): Promise<CacheRig> {
    return new CacheRig(await ScriptedCluster.start({ partitions, brokers: 2 }));
  }

  private constructor(cluster: ScriptedCluster) {
    this.cluster = cluster;
    cluster.configs = { 'cleanup.policy': 'delete' };
    for (const partition of cluster.partitions) {
      partition.endOfEpoch = (epoch) => {
        const headers = partition.batches.map(({ bytes }) => readHeader(bytes));
        const { leaderEpoch = epoch } = headers.findLast((each) => each.leaderEpoch <= epoch) ?? {};
        const later = headers.find((each) => each.leaderEpoch > epoch);
        return { leaderEpoch, endOffset: later?.baseOffset ?? partition.endOffset };
      };
    }
  }

  get files(): string[] {
    return filesUnder(this.folder);
  }

  get idsOnDisk(): number[] {
    const texts = this.files.map((path) => readFileSync(path, 'latin1'));
    return texts.flatMap((text) => Array.from(text.matchAll(/"id":(\d+),/g), ([, id]) => Number(id)));
  }

  isErased(id: number): boolean {
    const { partition, batch, offset } = this.#written[id]!;
    return offset < partition.startOffset || !partition.batches.includes(batch);
  }

  client(caching: Caching = {}, clock = systemClock): KafkaClient {
    const connection = { brokers: [this.cluster.brokers[0]!.hostPort], clientId: 'c', tls: undefined, sasl: undefined };
    this.#clients.push(new KafkaClient({ connection, isReadOnly: true, writeTimeoutMs: 0, clock, logger, ...caching }));
    return this.#clients.at(-1)!;
  }

  cached(bytesMax = 2 ** 30, clock = systemClock): KafkaClient {
    const openOrFill: typeof open = async (...given) => {
      this.onOpen();
      const handle = await open(...given);
      const writeFile = async (content: Buffer): Promise<never> => {
        await handle.write(content.subarray(0, content.length / 2));
        throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
      };
      return Object.assign(handle, this.isDiskFull && { writeFile });
    };
    const note = (line: string): void => void this.notes.push(line);
    return this.client({ cache: { folder: this.folder, bytesMax, note, disk: { open: openOrFill } } }, clock);
  }

  ask(client: KafkaClient, question: Parameters<typeof askLog>[1], listener?: Parameters<typeof askLog>[2]) {
    return askLog([{ name: 't', open: () => ({ log: client.topic(this.cluster.topic), format }) }], question, listener);
  }

  /** Appends a batch of records, each of about 500 bytes. */
  append(partition: ScriptedPartition, count: number, { inTransaction = false } = {}): void {
    const base = partition.endOffset;
    const ids = Array.from({ length: count }, (_, i) => this.#written.length + i);
    const records = ids.map((id) => recordOf({ id, kind: id % 7, text: 'x'.repeat(460) }, startMs + id));
    partition.append({ records, ...(inTransaction && producer) });
    for (const i of ids.keys()) this.#written.push({ partition, batch: partition.batches.at(-1)!, offset: base + i });
    if (inTransaction) partition.stableOffset ??= base;
  }

  endTransaction(partition: ScriptedPartition, commits: boolean): void {
    if (partition.stableOffset === undefined) return;
    const key = Buffer.from([0, 0, 0, Number(commits)]);
    const records = [{ key, value: Buffer.alloc(6), timestampMs: startMs }];
    const aborted = { ...producer, firstOffset: partition.stableOffset, lastOffset: partition.endOffset };
    partition.append({ ...producer, isControl: true, records });
    if (!commits) partition.abortedTransactions.push(aborted);
    partition.stableOffset = undefined;
  }

  elect(partition: ScriptedPartition): void {
    partition.leaderEpoch += 1;
    partition.leader = 1 - partition.leader;
  }

  /** Elects a leader that lacks the last batches. A transaction that loses its marker is open again. */
  truncate(partition: ScriptedPartition, batches: number): void {
    this.elect(partition);
    partition.batches.splice(-batches);
    const headers = partition.batches.map(({ bytes }) => readHeader(bytes));
    const undecided = headers.slice(headers.findLastIndex(({ isControl }) => isControl) + 1);
    const { endOffset } = partition;
    partition.stableOffset = undecided.find(({ isTransactional }) => isTransactional)?.baseOffset;
    partition.startOffset = Math.min(partition.startOffset, partition.stableOffset ?? endOffset);
    partition.abortedTransactions = partition.abortedTransactions.filter(({ lastOffset }) => lastOffset! < endOffset);
  }

  /** Keeps the epochs, so that only the id tells the topics apart. */
  recreate(): void {
    this.cluster.topicId = this.cluster.topicId.replace(/\d+$/, (digits) => String(Number(digits) + 1));
    for (const partition of this.cluster.partitions) {
      partition.batches.length = 0;
      Object.assign(partition, { startOffset: 0, stableOffset: undefined, abortedTransactions: [] });
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.stop()));
    await this.cluster.stop();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
