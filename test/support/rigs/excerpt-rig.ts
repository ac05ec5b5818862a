import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import avsc from 'avsc';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { KafkaClient } from '../../../src/kafka/client.ts';
import type { NewRecord } from '../../../src/kafka/protocol/record-batch.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { topicLogOf } from '../../../src/server/table-log.ts';
import { Excerpts, type LogSource } from '../../../src/table/log/log-query.ts';
import { MemoryBudget } from '../../../src/table/memory/memory-budget.ts';
import { View } from '../../../src/table/view.ts';
import { FakeClock } from '../fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../fakes/scripted-registry.ts';
import type { Random } from '../protocol/mutations.ts';
import { silentLogger } from './kafka-log.ts';
import { askLog, logLimits, recordOf, ScriptedTopic, startMs } from './log-rig.ts';

export type Question = Parameters<typeof askLog>[1];

const stepMs = 1_000;
const schema = { type: 'record', name: 'Event', fields: [{ name: 'n', type: 'int' }] };
const avro = avsc.Type.forSchema(schema as never);

/** A topic of events that can change in every way, and a process that keeps excerpts of it. */
export class ExcerptRig {
  readonly name = 'scripted';
  readonly topic: ScriptedTopic;
  /** The clock by which excerpts age. */
  readonly clock = new FakeClock();
  readonly memory: MemoryBudget;
  readonly excerpts: Excerpts;
  readonly limits: ReturnType<typeof logLimits>;
  settings: Partial<Parameters<typeof topicLogOf>[1]> = {};
  view = View.all;
  /** Whether some records are undecodable, misdated, or have unusual times. */
  isUntidy = false;
  nowMs = startMs;
  readonly #random: Random;
  readonly #server: ScriptedRegistry;
  readonly #registry: SchemaRegistry;
  #lastId = 1;
  #cached: { readonly client: KafkaClient; readonly folder: string } | undefined;

  static async start(random: Random, memoryMax = 2 ** 30): Promise<ExcerptRig> {
    const server = await scriptedRegistry({ 'schemas/ids/1': registered(schema) });
    return new ExcerptRig(random, await ScriptedTopic.start('scripted', 2), server, new MemoryBudget(memoryMax));
  }

  private constructor(random: Random, topic: ScriptedTopic, server: ScriptedRegistry, memory: MemoryBudget) {
    this.#random = random;
    this.topic = topic;
    this.#server = server;
    this.#registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    this.memory = memory;
    this.excerpts = new Excerpts(memory, this.clock);
    this.limits = logLimits({ excerpts: this.excerpts });
    topic.cluster.configs['cleanup.policy'] = 'delete';
    this.registerDefault('info');
  }

  /** Lets `ask` read through a cache on disk, and returns its folder. */
  useDisk(): string {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-cache-'));
    const brokers = [this.topic.cluster.brokers[0]!.hostPort];
    const connection = { brokers, clientId: 'cached', tls: undefined, sasl: undefined };
    const cache = { folder, bytesMax: 2 ** 21, note: () => {} };
    const client = new KafkaClient({ connection, writeTimeoutMs: 0, clock: systemClock, logger: silentLogger, cache });
    this.#cached = { client, folder };
    return folder;
  }

  open(): LogSource {
    const log = this.#cached?.client.topic(this.name) ?? this.topic.log;
    const parts = { kafka: { topic: () => log } as never, registry: this.#registry, schemaFiles: undefined };
    const usual = { topic: this.name, rows: 'records', keyFormat: 'auto', valueFormat: 'auto' } as const;
    return { ...topicLogOf(parts, { ...usual, ...this.settings }), view: this.view };
  }

  ask(question: Question, options: Parameters<typeof askLog>[2] = {}) {
    return askLog([this], question, { limits: this.limits, nowMs: this.nowMs, ...options });
  }

  askAfresh(question: Question) {
    const open = (): LogSource => ({ ...this.open(), log: this.topic.log });
    return askLog([{ name: this.name, open }], question, { nowMs: this.nowMs });
  }

  /** Appends batches of 20 events to the partitions in turn. Some are in transactions, and some of those abort. */
  async append(batches: number): Promise<void> {
    for (let i = 0; i < batches; i += 1) {
      const partition = this.topic.cluster.partitions[i % 2]!;
      const firstOffset = partition.endOffset;
      const transaction = this.#random.below(8) === 0 && { isTransactional: true, producerId: this.nowMs };
      await this.topic.append(i % 2, { ...transaction, records: Array.from({ length: 20 }, () => this.#event()) });
      if (!transaction) continue;
      const commits = this.#random.below(2);
      if (commits === 0) partition.abortedTransactions.push({ producerId: transaction.producerId, firstOffset });
      const marker = { key: Buffer.from([0, 0, 0, commits]), value: Buffer.alloc(6), timestampMs: 1 };
      partition.append({ ...transaction, isControl: true, records: [marker] });
    }
  }

  /** Cuts off this share of each partition, and writes more events than were lost. */
  async rewrite(share: number, by: 'election' | 'recreation'): Promise<void> {
    const { cluster } = this.topic;
    let lost = 0;
    if (by === 'recreation') cluster.topicId = randomUUID();
    for (const [number, partition] of cluster.partitions.entries()) {
      lost += partition.batches.splice(Math.floor(partition.batches.length * (1 - share))).length;
      partition.startOffset = Math.min(partition.startOffset, partition.endOffset);
      partition.stableOffset = undefined;
      if (by === 'election') {
        const { endOffset } = partition;
        const former = partition.leaderEpoch++;
        partition.endOfEpoch = () => ({ leaderEpoch: former, endOffset });
      }
      this.topic.forgetTimesFrom(number, partition.endOffset);
    }
    await this.append(lost + 2);
  }

  breakRegistry(): void {
    this.#server.isDown = true;
  }

  /** Registers a newer schema, in which the events in Avro have this level. */
  registerDefault(level: string): void {
    this.#lastId += 1;
    const fields = [...schema.fields, { name: 'level', type: 'string', default: level }];
    const latest = registered({ ...schema, fields }, { id: this.#lastId, version: this.#lastId });
    this.#server.answers['subjects/scripted-value/versions/latest'] = latest;
  }

  async stop(): Promise<void> {
    this.#registry.stop();
    await this.#cached?.client.stop();
    if (this.#cached !== undefined) rmSync(this.#cached.folder, { recursive: true, force: true });
    await Promise.all([this.topic.stop(), this.#server.stop()]);
  }

  #event(): NewRecord {
    const random = this.#random;
    const seldom = <T>(usual: T, ...others: T[]): T =>
      this.isUntidy && random.below(40) === 0 ? random.pick(others) : usual;
    this.nowMs += stepMs;
    const iso = (ms: number): string => new Date(ms).toISOString();
    const ts = iso(this.nowMs);
    const zoned = iso(this.nowMs + 3_600_000).replace('Z', '+01:00');
    const n = random.below(100);
    const event = {
      level: random.below(20) === 0 ? random.pick(['error', 'warn']) : 'info',
      host: `web-${random.below(3)}`,
      ts: seldom<unknown>(ts, undefined, null, 'n/a', [iso(startMs), ts], this.nowMs, zoned, [
        iso(this.nowMs + 900 * stepMs),
      ]),
      n: seldom<unknown>(n, `${n}`, [1, 99]),
      text: `${random.pick(['timeout', 'refused', 'Málaga'])} ${'x'.repeat(200)}`,
    };
    const record = recordOf(
      event,
      seldom(this.nowMs, this.nowMs - 500.5 * stepMs),
      random.pick(['eu:1', 'us:1', null]),
    );
    const inAvro = Buffer.concat([Buffer.from([0, 0, 0, 0, 1]), avro.toBuffer({ n })]);
    const value = seldom(record.value, null, Buffer.from('{"level":"error","host":"web-1'), inAvro, inAvro);
    return { ...record, value, headers: seldom<[string, Buffer][]>([], [['why', Buffer.from('timeout')]]) };
  }
}
