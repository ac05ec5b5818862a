// Fills a topic with made-up events of about 1 KB, as many different programs would write them. Encoding each event
// would take longer than the benchmark itself, so the batches repeat.

import { compressedBatch } from '../../src/kafka/protocol/record-batch.ts';
import { Random } from '../../test/support/protocol/mutations.ts';
import type { Stage } from '../stage.ts';
import { hourMs, rareBatchesOf, rareNumber, type SearchedTopic, weekHours, weekStartMs } from './log-orders.ts';
import { type TopicQuestion, Totals } from './log-sql.ts';
import { batchOf, newTopic, produce } from './topics.ts';

export interface UntidyTopic extends SearchedTopic {
  /** Groups the third of the events that a nested field chooses. */
  readonly nested: TopicQuestion;
}

interface Encoded {
  readonly bytes: Buffer;
  readonly valueBytes: number;
  readonly totals: Totals;
}

const partitions = 12;
const batchRecords = 200;
const distinctBatches = 199;
const words = [
  ...'the order was sent to customer after payment failed retry timeout gateway request handler line'.split(' '),
  ...'done ok user session service upstream cache miss value and for with'.split(' '),
  ...'café Zürich señor naïve São Paulo 東京 Привет 😀 "quoted" C:\\temp error\n trace\n'.split(' '),
];
const optionalFields = { referrer: 'https://example.com/a/b?c=1', größe: 42, retry: true, parent: null };
const sql = `select type, count(*), sum((data->>'amount')::numeric(5,2)) from TOPIC
  where data->'user'->>'plan' = 'pro' group by 1 order by 1`;
const duckSql = `select type, count(*), sum(data.amount) from TOPIC where data.user.plan = 'pro' group by 1 order by 1`;

/** Creates a topic whose values have about this many bytes before lz4 compresses them. */
export async function untidyTopic(stage: Stage, bytes: number): Promise<UntidyTopic> {
  const name = await newTopic(stage, { partitions });
  const variants = [await encode(0, false)];
  const count = Math.ceil(bytes / variants[0]!.valueBytes);
  const rare = rareBatchesOf(count);
  const totals = new Totals();
  await produce(stage, name, partitions, count, async (index) => {
    const variant = index % distinctBatches;
    variants[variant] ??= await encode(variant, false);
    const batch = rare.has(index) ? await encode(index, true) : variants[variant];
    totals.merge(batch.totals);
    return batch.bytes;
  });
  const rareIds = [...rare].map((index) => index * batchRecords);
  return { name, rareIds, nested: { topic: name, sql, duckSql, expected: totals.rows } };
}

/** Encodes a batch. With `isRare`, its first event gets `rareNumber`. */
async function encode(batch: number, isRare: boolean): Promise<Encoded> {
  const random = new Random(batch + 1);
  const totals = new Totals();
  const records = Array.from({ length: batchRecords }, (_, i) => {
    const event = eventOf(batch * batchRecords + i, random);
    if (isRare && i === 0) event.number = rareNumber;
    if (event.data.user.plan === 'pro') totals.add(event.type, 1, event.data.amount);
    return { key: Buffer.from(`${event.id}`), value: Buffer.from(untidyJson(event, random)), timestampMs: Date.now() };
  });
  const valueBytes = records.reduce((sum, { value }) => sum + value.length, 0);
  return { bytes: await compressedBatch(batchOf(records), 'lz4'), valueBytes, totals };
}

function eventOf(id: number, random: Random) {
  const fraction = (): number => (random.next() + random.next() / 2 ** 32) / 2 ** 32;
  const below = (limit: number): number => Math.floor(fraction() * limit);
  const oneOf = (items: readonly string[]): string => items[below(items.length)]!;
  const someWords = (length: number): string[] => Array.from({ length }, () => oneOf(words));
  return {
    id,
    number: `ORD-${String((id * 7_919) % 99_999_989).padStart(8, '0')}`,
    type: oneOf(['click', 'view', 'buy', 'error']),
    at: new Date(weekStartMs + below(weekHours * hourMs)).toISOString(),
    score: fraction(),
    message: someWords(40 + below(85)).join(' '),
    data: {
      user: { id: below(20_000), name: oneOf(['José', 'Zoë', 'Ann', 'Łukasz']), plan: oneOf(['free', 'pro', 'team']) },
      geo: { lat: 180 * fraction() - 90, lon: 360 * fraction() - 180 },
      tags: someWords(3),
      amount: below(100_000) / 100,
    },
    trace: Array.from({ length: 4 }, () => random.next().toString(16).padStart(8, '0')).join(''),
  };
}

/** Adds optional fields and shuffles all. Every third event gets spaces, and every second one gets `\u` escapes. */
function untidyJson(event: { readonly id: number }, random: Random): string {
  const members = [...Object.entries(event), ...Object.entries(optionalFields).filter(() => random.next() < 2 ** 31)];
  const ranked = members.map((member) => ({ member, rank: random.next() })).sort((a, b) => a.rank - b.rank);
  const shuffled = Object.fromEntries(ranked.map(({ member }) => member));
  const json = JSON.stringify(shuffled, null, event.id % 3 === 0 ? 1 : 0).replace(/\n */g, ' ');
  const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return event.id % 2 === 0 ? json.replace(/[^ -~]/g, escaped) : json;
}
