import type { Row } from './key-kinds.ts';
import type { Step } from './step.ts';
import { shown, type Value } from './value-kinds.ts';
import { shownKey, timeOf, type World } from './world.ts';

// Each step writes a record of which ADR 16 and ADR 25 say clearly whether it counts.

const aheadMs = 600_000;
/** A node may forget a tombstone a minute after its time, so a slow clock must stay well within that. */
const behindMs = 2_000;

interface ForeignRecord {
  readonly value: Value | undefined;
  readonly timeMs: number;
  readonly partition?: number;
  readonly key?: Buffer;
  readonly loses?: boolean;
}

async function produce(world: World, row: Row, record: ForeignRecord): Promise<void> {
  const { random, topic, values, model } = world;
  const { value, timeMs, partition = random.below(topic.partitions), key = random.pick(row.spellings) } = record;
  await topic.produce([{ key, value: value ? values.encode(value) : null, partition, timestamp: String(timeMs) }]);
  const how = `foreign ${shownKey(key)} in partition ${partition}, clock ${timeMs - Date.now()} ms ahead`;
  if (record.loses) model.note(row, `${how}: ${shown(value)} loses`);
  else model.set(row, { value, mayReturn: value === undefined }, how);
}

function afterAll(world: World, row: Row, clockAheadMs = 0): number {
  return Math.max(Date.now() + clockAheadMs, ...world.recordsOf(row).map((record) => timeOf(record) + 1));
}

function beforeAll(world: World, row: Row): number {
  return Math.min(Date.now(), ...world.recordsOf(row).map(timeOf)) - behindMs;
}

function partitionsOf(world: World, row: Row): number[] {
  return [...new Set(world.recordsOf(row).map(({ partition }) => partition))];
}

/** Writes a value that counts. The anchor keeps its first spelling. */
export function foreignPut(world: World, row: Row): Promise<void> {
  const key = row === world.anchor && { key: row.spellings[0]! };
  return produce(world, row, { value: world.newValue(), timeMs: afterAll(world, row), ...key });
}

const steps: readonly Step[] = [
  { name: 'foreign put', run: foreignPut },
  { name: 'foreign put', run: foreignPut },
  {
    name: 'foreign put from the future',
    run: (world, row) => produce(world, row, { value: world.newValue(), timeMs: afterAll(world, row, aheadMs) }),
  },
  {
    name: 'foreign tombstone',
    run: (world, row) => produce(world, row, { value: undefined, timeMs: afterAll(world, row) }),
  },
  {
    name: 'foreign tombstone from the future',
    run: (world, row) => produce(world, row, { value: undefined, timeMs: afterAll(world, row, aheadMs) }),
  },
  {
    name: 'foreign put with a slow clock in the same partition',
    appliesTo: (world, row) => partitionsOf(world, row).length === 1,
    run(world, row) {
      const partition = partitionsOf(world, row)[0]!;
      return produce(world, row, { value: world.newValue(), timeMs: beforeAll(world, row), partition });
    },
  },
  {
    name: 'foreign put with a slow clock in another partition',
    appliesTo: (world, row) =>
      world.model.get(row).value !== undefined && partitionsOf(world, row).length < world.topic.partitions,
    run(world, row) {
      const used = partitionsOf(world, row);
      const partition = [...Array(world.topic.partitions).keys()].find((each) => !used.includes(each))!;
      return produce(world, row, { value: world.newValue(), timeMs: beforeAll(world, row), partition, loses: true });
    },
  },
];

/** A foreign record would race with the tombstone of an expired value, so these steps leave such rows alone. */
export const foreignSteps: readonly Step[] = steps.map((step) => ({
  ...step,
  appliesTo: (world, row) => !world.isExpiring(row) && (step.appliesTo?.(world, row) ?? true),
}));
