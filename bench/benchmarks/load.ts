import { deepStrictEqual } from 'node:assert/strict';
import { Random } from '../../test/support/protocol/mutations.ts';
import type { Figure } from '../figures.ts';
import { checkedMs, inWords, type Stage, timed } from '../stage.ts';
import { checkTable, command } from '../support/nodes.ts';
import { startPostgres } from '../support/peers.ts';
import { flushDisks, newTopic, writeLines } from '../support/topics.ts';

type Postgres = Awaited<ReturnType<typeof startPostgres>>;

const warmUpLoads = 3;
const rounds = 7;

/** Returns a row of about 150 bytes as JSON. */
function rowAt(i: number) {
  return {
    sku: `sku-${String(i).padStart(7, '0')}`,
    name: `Notebook with ruled pages no. ${i}`,
    category: `stationery/${i % 97}`,
    price: (i % 9_973) / 4,
    stock: i % 1_000,
    updated: `2026-12-${10 + (i % 19)}`,
  };
}

export async function load(stage: Stage): Promise<Figure[]> {
  const postgres = await startPostgres(stage);
  const [sorted, shuffled] = [stage.size(500_000), stage.size(1_000_000)];
  const ascending = Array.from({ length: sorted }, (_, i) => i);
  return [
    ...(await measure(stage, postgres, ascending, `${inWords(sorted)} rows`)),
    ...(await measure(stage, postgres, shuffledBelow(shuffled), `${inWords(shuffled)} rows in random order`)),
  ];
}

function shuffledBelow(count: number): number[] {
  const random = new Random(1);
  const all = Array.from({ length: count }, (_, i) => i);
  for (let i = count - 1; i > 0; i -= 1) {
    const other = random.below(i + 1);
    [all[i], all[other]] = [all[other]!, all[i]!];
  }
  return all;
}

/** Loads a file that has the rows with these numbers. */
async function measure(stage: Stage, postgres: Postgres, order: readonly number[], name: string): Promise<Figure[]> {
  const rows = order.length;
  const lineAt = (i: number): string => String(i === 0 ? Object.keys(rowAt(0)) : Object.values(rowAt(order[i - 1]!)));
  const file = writeLines(stage, `${rows}.csv`, rows + 1, lineAt);
  const loadMs = async (isThroughNode: boolean): Promise<number> => {
    const topic = await newTopic(stage);
    const start = () => stage.startNode({ KAFKA_TOPIC: topic });
    let node = isThroughNode ? await start() : undefined;
    const target = node ? ['--node', node.url] : ['--broker-list', stage.kafka.brokerList, '--topic', topic];
    flushDisks();
    const { ms } = await timed(() => command(['load', file, '--key', 'sku', ...target]));
    node ??= await start();
    await checkTable(node, rows, (i) => [rowAt(i).sku, JSON.stringify(rowAt(i))]);
    await node.kill();
    return ms;
  };
  const copyMs = async (): Promise<number> => {
    await postgres.sql(`DROP TABLE IF EXISTS items;
      CREATE TABLE items (sku text PRIMARY KEY, name text, category text, price numeric, stock integer, updated date)
      WITH (autovacuum_enabled = off)`);
    flushDisks();
    return checkedMs(
      () => postgres.sql(`\\copy items FROM '${file}' CSV HEADER`),
      (lines) => deepStrictEqual(lines, [`COPY ${rows}`]),
    );
  };
  // Kafka's JVM needs some seconds to optimize its code. Each round still has a new node and a new command.
  for (let i = 0; i < warmUpLoads; i += 1) await loadMs(true);
  const programs = {
    throughNode: () => loadMs(true),
    PostgreSQL: copyMs,
    intoTopic: () => loadMs(false),
  };
  const { throughNode, intoTopic, PostgreSQL } = await stage.alternate(programs, rounds);
  const what = `\`load\` of a CSV file with ${name}`;
  return [
    { what: `${what}, through a node`, unit: 'ms', rounds: { bitacora: throughNode, PostgreSQL } },
    { what: `${what}, with \`--topic\``, unit: 'ms', rounds: { bitacora: intoTopic, PostgreSQL } },
  ];
}
