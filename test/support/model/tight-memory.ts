import { until } from '../until.ts';
import { countOfRed, firstByLabel, groupsByColor } from './crowd-questions.ts';
import type { Doors } from './doors.ts';
import { type TableJson, tablesAt } from './readers.ts';
import { type Strain, strainedNodes } from './strain.ts';

const memoryMax = 3 * 1024 * 1024;
/** At first, each node has room for so many rows of the crowd with their index and columns, and for all events. */
const firstRows = 700;
const events = 100;
/** With their index, so many rows leave no room for columns or events. */
const crowdedRows = 1_650;
/** Then rows and index grow to these parts of the memory. Rows alone take about two thirds of each. */
const shares = [0.95, 1.015, 1.1];
/** The tombstones of so many keys take more memory than the rows leave at the end. */
const deletedKeys = 15_000;
/** A node drops no index because of a table of records, which takes some memory even without records. */
const emptyTableBytes = 64 * 1024;

/** What a node says of its memory. */
async function memoryAt(doors: Doors) {
  const { text } = await doors.http('GET', '/metrics');
  const gauge = (name: string): number => Number(new RegExp(`^bitacora_${name}_bytes\\S* (\\S+)`, 'm').exec(text)![1]);
  const tables = await tablesAt(doors);
  const named = (name: string): TableJson | undefined => tables.find(({ table }) => table === name);
  return {
    usedBytes: gauge('memory_used'),
    columnBytes: gauge('columns'),
    hasColumn: named('crowd')!.columns?.some(({ field }) => field === 'color') ?? false,
    index: named('crowd')!.indexes![0]!.state,
    events: named('events')?.keys,
    areReady: tables.every(({ ready }) => ready),
  };
}

type Memory = Awaited<ReturnType<typeof memoryAt>>;

/**
 * The crowd grows until the nodes have taken back columns, old records, an index and tombstones. Its rows always fit.
 */
export const tightMemory: Strain = async (world) => {
  const { cluster, scenario, model, random } = world;
  const parts = scenario.shard ? strainedNodes.length : 1;
  const crowd = await world.addCrowd('string');
  await crowd.produce(crowd.newMembers(parts * firstRows));
  // With a partitioner, queries with SHARD cost less.
  world.moreTables = { crowd: crowd.settings({ indexes: ['label'], columns: ['color'], partitioner: 'murmur2' }) };
  // A node with SHARD refuses a table of records.
  if (!scenario.shard) {
    const topic = await world.addSideTopic('events', 1, { 'cleanup.policy': 'delete' });
    const padding = 'x'.repeat(4_000);
    await topic.produce(Array.from({ length: events }, (_, i) => ({ value: JSON.stringify({ i, padding }) })));
    const formats = { keyFormat: 'string', valueFormat: 'json' };
    world.moreTables.events = { topic: topic.name, rows: 'records', ...formats };
  }
  cluster.set({ MEMORY_MAX: String(memoryMax) });
  // With SHARD, groups may fetch each row from its node, which costs more than all else together.
  const questions = [countOfRed, firstByLabel(20), ...(scenario.shard ? [] : [groupsByColor])];

  /** Returns the node's memory once old records, which leave in steps, have made room. */
  const settledAt = async (number: number): Promise<Memory> => {
    let memory!: Memory;
    const hasSettled = async (): Promise<boolean> => {
      memory = await memoryAt(cluster.doors(number));
      return !memory.events || memory.usedBytes <= memoryMax * 0.8;
    };
    await until(hasSettled, { what: () => `old records to leave node ${number}: ${JSON.stringify(memory)}` });
    const { usedBytes, columnBytes, areReady } = memory;
    const limitBytes = columnBytes > 0 ? memoryMax * 0.9 : memoryMax + emptyTableBytes;
    if (usedBytes + columnBytes > limitBytes || !areReady) {
      model.disagree('the memory', `node ${number}`, `${JSON.stringify(memory)} of ${memoryMax}`);
    }
    return memory;
  };

  /** A query may drop columns too, so the memory must also be within its limits before any query. */
  const examine = async (number: number): Promise<Memory> => {
    await crowd.lookUp(number, crowd.members.at(-1)!.item);
    await settledAt(number);
    for (const question of questions) await crowd.ask(number, question);
    return settledAt(number);
  };

  /**
   * Deletes a row, and then so many other keys that the nodes must forget its tombstone. The row has to stay deleted.
   */
  const deleteMany = async (): Promise<void> => {
    const { item } = random.pick(crowd.members);
    await crowd.produce([item, ...Array.from({ length: deletedKeys }, (_, i) => 1_000_000 + i)]);
    for (const number of strainedNodes) {
      await crowd.lookUp(number, item);
      await examine(number);
      await crowd.write(cluster.doors(number), crowd.newMember());
    }
  };

  return async ({ step, check }) => {
    const rounds = [await Promise.all(strainedNodes.map(examine))];
    const growTo = async (rows: number): Promise<void> => {
      await crowd.produce(crowd.newMembers(rows - crowd.members.length));
      rounds.push(await Promise.all(strainedNodes.map(examine)));
      // Nodes refuse writes at 90%, but only if rows alone take that much.
      await crowd.write(world.anyNode(), crowd.newMember(random.pick(crowd.members).item));
      await step();
    };
    await growTo(parts * crowdedRows);
    for (const share of shares) {
      const indexed = rounds.at(-1)!.filter(({ index }) => index === 'ready');
      if (indexed.length === 0) break;
      const usedBytes = indexed.reduce((sum, memory) => sum + memory.usedBytes, 0) / indexed.length;
      await growTo(Math.ceil((crowd.members.length * share * memoryMax) / usedBytes));
      if (share < 1) await check('with full memory');
    }
    // A node with SHARD keeps all tombstones.
    if (scenario.shard) await crowd.ask(random.pick(strainedNodes), groupsByColor);
    else {
      await deleteMany();
      await step();
      await check('with forgotten tombstones');
    }
    for (const number of strainedNodes) {
      const seen = rounds.map((memories) => memories[number]!);
      const first = seen[0]!;
      const last = seen.at(-1)!;
      const claims = {
        'columns were taken back': first.hasColumn && seen.some(({ hasColumn }) => !hasColumn),
        'old records were taken back': scenario.shard || (first.events === events && last.events! < events),
        'an index was taken back': first.index === 'ready' && last.index === 'failed',
        'the index stayed beyond 90%': seen.some((each) => each.index === 'ready' && each.usedBytes > memoryMax * 0.9),
      };
      for (const [claim, holds] of Object.entries(claims)) {
        if (!holds) model.disagree('the memory', `node ${number}`, `it is not so that ${claim}`);
      }
    }
  };
};
