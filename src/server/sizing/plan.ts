import { FatalError } from '../../runtime/errors.ts';
import { inMiB, sizeText } from '../../runtime/size-text.ts';
import { Shard, stableTotalMax } from '../../table/placement.ts';
import { type MemorySettings, machineBytesFor, memoryLimitsOf } from '../memory-plan.ts';
import type { Measured } from './measure.ts';

export interface NodePlan {
  /** The number of nodes that share the table by SHARD, or 1 if a node keeps all of it. */
  readonly nodes: number;
  readonly replicas: number;
  readonly memoryMax: number;
  readonly machineBytes: number;
  /** The memory that a node reserves for SQL on such a machine unless MEMORY_MAX is set, or 0. */
  readonly sqlBytes: number;
}

/** The plan lets a table fill this share of MEMORY_MAX. It can then grow by a fifth before the node warns. */
const filledShare = 2 / 3;
const stepBytes = 16 * 2 ** 20;

const roundedUp = (bytes: number): number => stepBytes * Math.max(1, Math.ceil(bytes / stepBytes));

/** Returns the memory limits that a node would choose on a machine of this size. */
function limitsOn(config: MemorySettings, machineBytes: number): Pick<NodePlan, 'memoryMax' | 'sqlBytes'> {
  const limits = memoryLimitsOf({ ...config, memoryMax: undefined }, machineBytes);
  return { memoryMax: inMiB(limits.memoryMax) * 2 ** 20, sqlBytes: limits.sqlProcessesMax * limits.sqlMemoryMax };
}

/** Returns the smallest node that keeps the whole table. */
export function planNode({ bytesMax }: Measured, config: MemorySettings): NodePlan {
  const memoryMax = roundedUp(bytesMax / filledShare);
  const machineBytes = roundedUp(machineBytesFor(config, memoryMax));
  return { nodes: 1, replicas: 1, ...limitsOn(config, machineBytes), memoryMax, machineBytes };
}

/** Throws a `FatalError` if a machine of this size has no room for tables. */
export function checkMachine(config: MemorySettings, machineBytes: number): void {
  const bytesMin = roundedUp(machineBytesFor(config, stepBytes));
  if (machineBytes < bytesMin) throw new FatalError(`a node needs at least ${inMiB(bytesMin)} MiB: raise --memory`);
}

/** Returns whether one machine of this size holds the whole table. */
export function fitsOneNode({ bytesMax }: Measured, config: MemorySettings, machineBytes: number): boolean {
  return limitsOn(config, machineBytes).memoryMax * filledShare >= bytesMax;
}

/**
 * Returns the fewest machines of this size that hold the table, given its size when it is whole and when it is divided.
 * Throws a `FatalError` if no number is enough.
 */
export function planNodes(
  { whole, divided: table }: Readonly<Record<'whole' | 'divided', Measured>>,
  config: MemorySettings,
  machineBytes: number,
  replicas: number,
): NodePlan {
  const { bytesMax, partitionShares: shares } = table;
  const limits = { machineBytes, ...limitsOn(config, machineBytes) };
  if (fitsOneNode(whole, config, machineBytes)) return { nodes: 1, replicas: 1, ...limits };
  const fittingShare = (limits.memoryMax * filledShare) / bytesMax;
  const shareOf = (shard: Shard): number => shares.reduce((sum, share, at) => (shard.holds(at) ? sum + share : sum), 0);
  const evenNodes = Math.ceil(replicas / fittingShare);
  for (let nodes = evenNodes; nodes <= Math.min(shares.length, stableTotalMax); nodes += 1) {
    const shards = Array.from({ length: nodes }, (_, index) => new Shard(index, nodes, replicas));
    if (shards.every((shard) => shareOf(shard) <= fittingShare)) return { nodes, replicas, ...limits };
  }
  const sql = limits.sqlBytes > 0 ? ` BITACORA_SQL_PROCESSES_MAX=0 frees ${sizeText(limits.sqlBytes)} of each.` : '';
  const [wholeSize, dividedSize] = [sizeText(whole.bytes), sizeText(table.bytes)];
  const size = wholeSize === dividedSize ? wholeSize : `${wholeSize}, or ${dividedSize} if it is divided`;
  throw new FatalError(
    `the table takes about ${size}, and its ${shares.length} partition(s) are too large for nodes of ${sizeText(machineBytes)}.${sql} ` +
      `Give one node ${sizeText(planNode(whole, config).machineBytes)}, or copy the topic into one with several times ${evenNodes} partitions, for about ${evenNodes} nodes`,
  );
}
