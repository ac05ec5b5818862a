import { setTimeout as sleep } from 'node:timers/promises';
import kafkajs, { type Message, type PartitionMetadata } from 'kafkajs';
import type { Random } from '../protocol/mutations.ts';
import type { Cluster } from './cluster.ts';
import { authorHeader, type Version, versionsOf } from './field-undo-law.ts';
import type { Codec, Product } from './field-undo-values.ts';
import type { ProcessPair } from './process-pair.ts';
import type { Topic } from './topic.ts';

export interface Shop {
  readonly random: Random;
  readonly codec: Codec;
  readonly topic: Topic;
  readonly nodes: ProcessPair | Cluster;
  readonly spellings: boolean;
}

/**
 * A role says who writes a row during the undo. Nodes change the stock of a `sold` row without a pause, and now and
 * then other fields of an `edited` one. A `produced` row is written straight to Kafka. A `stray` row is sold too, and
 * its earlier records lie in any partition.
 */
const roles = ['quiet', 'sold', 'quiet', 'edited', 'quiet', 'produced', 'edited', 'stray'] as const;
const hourMs = 3_600_000;
const partitioner = kafkajs.Partitioners.DefaultPartitioner();

export function roleOf(id: number): (typeof roles)[number] {
  return roles[id % roles.length]!;
}

export function idOf(key: Buffer | string | null): number {
  const decoded = JSON.parse(String(key));
  return decoded.id ?? decoded;
}

/** Writes untidy products, through nodes and straight to Kafka. */
export class ShopWriters {
  readonly #shop: Shop;
  /** The last number that a write has used. No field gets such a number twice. */
  #count = 100;

  constructor(shop: Shop) {
    this.#shop = shop;
  }

  keyOf(id: number, isOtherSpelling = false): string {
    if (!this.#shop.spellings) return String(id);
    return isOtherSpelling ? `{"b":0,"id":${id}}` : `{"id":${id},"b":0}`;
  }

  versionsOf(id: number): Version[] {
    const { codec, topic } = this.#shop;
    const keys = [false, true].map((isOther) => Buffer.from(this.keyOf(id, isOther)));
    return versionsOf(
      codec,
      topic.records.filter(({ key }) => keys.some((each) => each.equals(key!))),
    );
  }

  /** Writes most rows once, and draws each field anew with a chance of `percent`. Returns the position afterwards. */
  async round(ids: readonly number[], author: string, percent: number): Promise<readonly number[]> {
    const { random, topic, nodes } = this.#shop;
    const records: Message[] = [];
    const patched: number[] = [];
    for (const id of ids) {
      const choice = random.below(30);
      const versions = this.versionsOf(id).filter(({ product }) => product);
      // A writer that has an outdated value changes fields back.
      const base = versions.at(choice < 8 && versions.length > 1 ? -2 : -1);
      if (choice === 0) {
        records.push({ ...this.#recordOf(id, author, base, 0), value: null, headers: { [authorHeader]: author } });
      } else if (choice > 22 && base !== undefined) patched.push(id);
      else if (choice > 2) records.push(this.#recordOf(id, author, base, percent));
    }
    await topic.produce(records);
    await Promise.all(patched.map((id) => this.#patch(id, author, percent)));
    await nodes.catchUp();
    // Timestamps order a row's records in different partitions.
    await sleep(5);
    return topic.read();
  }

  /** Writes a row as its role says, until the signal aborts. */
  async keepWriting(id: number, signal: AbortSignal): Promise<void> {
    const { random, topic } = this.#shop;
    const role = roleOf(id);
    const base = this.versionsOf(id).at(-1);
    if (role === 'quiet' || base?.product === undefined) return;
    while (!signal.aborted) {
      if (role !== 'produced') await this.#patch(id, 'app', role === 'edited' ? 6 : 0);
      else {
        const product = { ...base.product, ...this.#freshFields(0), ...(random.below(30) === 0 && { price: 9 }) };
        await topic.produce([this.#recordOf(id, 'app', { ...base, product }, 0)]);
        await sleep(random.below(20));
      }
    }
  }

  async #patch(id: number, author: string, percent: number): Promise<void> {
    const { random, nodes } = this.#shop;
    const query = { key: this.keyOf(id, random.below(3) === 0) };
    const isDeletion = roleOf(id) === 'edited' && random.below(100) === 0;
    const patch = { body: this.#freshFields(percent), headers: { 'Content-Type': 'application/merge-patch+json' } };
    const doors = nodes.doors(random.below(2), author);
    const { status, text } = await doors.http(isDeletion ? 'DELETE' : 'PATCH', '/rpc', {
      query,
      ...(!isDeletion && patch),
    });
    if (status !== 200 && status !== 404) throw new Error(`a write of row ${id} got ${status}: ${text}`);
  }

  #freshFields(percent: number): Product {
    this.#count += 1;
    const n = this.#count;
    const others = Object.entries({ price: n, tags: [`t${n}`], tax: { rate: n, zone: `z${n}` } });
    return { stock: n, ...Object.fromEntries(others.filter(() => this.#shop.random.below(100) < percent)) };
  }

  #recordOf(id: number, author: string, base: Version | undefined, percent: number): Message {
    const { random, codec, topic } = this.#shop;
    const isDrawn = (): boolean => base === undefined || random.below(100) < percent;
    const drawn = Object.entries(codec.choices)
      .filter(isDrawn)
      .map(([name, values]) => [name, random.pick(values)]);
    const product = { ...base?.product, ...Object.fromEntries(drawn), ...this.#freshFields(0) };
    // Another spelling has another home. Timestamps cannot order deletions or racing producers between partitions.
    const staysHome = ['edited', 'produced'].includes(roleOf(id));
    return {
      key: this.keyOf(id, random.below(3) === 0 && !staysHome),
      value: codec.encode(product, isDrawn() ? random.below(2) : base!.schema!),
      partition: roleOf(id) === 'stray' ? random.below(topic.partitions) : this.#homeOf(id),
      headers: {
        [authorHeader]: author,
        ...(random.below(2) === 0 && { tenant: `t${this.#count}` }),
        ...(random.below(3) === 0 && { 'bitacora-expires-at': String(Date.now() + hourMs + this.#count) }),
      },
    };
  }

  #homeOf(id: number): number {
    const { name, partitions } = this.#shop.topic;
    const partitionMetadata = Array.from(
      { length: partitions },
      (_, partitionId) => ({ partitionId }) as PartitionMetadata,
    );
    return partitioner({ topic: name, partitionMetadata, message: { key: this.keyOf(id), value: null } });
  }
}
