import type { PartitionStatus } from '../kafka/follow/follower.ts';
import { getOrAdd } from '../runtime/maps.ts';
import { type Placement, Shard, wholeTable } from '../table/placement.ts';
import { strayMarks } from '../table/stray-keys.ts';
import { isCount, isMark } from './json-checks.ts';
import { isServed } from './protocol.ts';

/** The state that a node reports at `/health/ready`. */
export interface Health {
  readonly node: string;
  readonly instance: string;
  readonly state: string;
  readonly ready: boolean;
  /** Why the node is not ready. A ready node may use it to warn that its reads may lack some records. */
  readonly reason: string | undefined;
  readonly lagMs: number;
  /** The age of the node's oldest copy. It is absent if it is unknown. */
  readonly ageMs?: number | undefined;
  /** Whether Kafka responded to the node's last request. */
  readonly logAnswers: boolean;
  /** Whether a quota of Kafka may delay the node's heartbeats. The default is false. */
  readonly isThrottled?: boolean;
  readonly partitions: readonly PartitionStatus[];
  /** The number of keys with records in several partitions. */
  readonly splitKeys: number;
  /** Whether the node accepts no writes (`READ_ONLY`). */
  readonly readOnly: boolean;
  /**
   * The names of the topics that the node reads for its tables. Peers send the node look-ups and forwarded writes only
   * for these topics.
   */
  readonly tables: ReadonlySet<string>;
  /** The elements of `partitions`, by the name of their topic. */
  readonly byTopic?: ReadonlyMap<string, readonly PartitionStatus[]>;
  /** Maps the name of each of the node's tables to its topic and state. */
  readonly named?: ReadonlyMap<string, NamedTable> | undefined;
  readonly hasShard: boolean;
  /**
   * The partitions that the node keeps of its divided tables. It is undefined if the node has no SHARD, or has another
   * protocol and so may assign partitions in another way.
   */
  readonly shard: Shard | undefined;
  /** Describes the node's copy of each topic. */
  readonly held?: ReadonlyMap<string, HeldTopic> | undefined;
  /** The version of the node's messages to other nodes (see `isServed`), or undefined if it reports none. */
  readonly protocol: number | undefined;
}

interface HeldTopic {
  readonly isWhole: boolean;
  readonly strayMark: string;
  readonly isBuilding: boolean;
}

export interface NamedTable {
  readonly topic: string;
  /** The ids of the topic and of its Kafka cluster. */
  readonly topicId?: string | undefined;
  readonly clusterId?: string | undefined;
  /** The topic that the node is going to switch to. */
  readonly next?: string | undefined;
  /** Why the node refuses writes, or undefined if it accepts them. */
  readonly refuses?: 'read_only' | 'swap_in_progress' | undefined;
}

/** The length limit of ids and names. The longest host name with a port fits, and so does a UUID. */
const nameLengthMax = 300;
const reasonLengthMax = 1_000;

/**
 * Parses a node's health report. Returns undefined for any other text, because another program may have responded at
 * the address.
 */
export function parseHealth(text: string): Health | undefined {
  try {
    const fields = (JSON.parse(text) ?? {}) as Record<string, unknown>;
    const { node, instance, state, status, reason, lagMs, partitions, splitKeys, readOnly } = fields;
    const { shard, replicas, logAnswers, ageMs } = fields;
    const protocol = isCount(fields.writeProtocol) ? fields.writeProtocol : undefined;
    if (!isName(node) || !isName(instance)) return undefined;
    if (typeof state !== 'string' || !/^[a-z-]{1,32}$/.test(state) || !isCount(lagMs) || !isCount(splitKeys)) {
      return undefined;
    }
    if (!Array.isArray(partitions)) return undefined;
    const byTopic = new Map<string, PartitionStatus[]>();
    const parsed = partitions.map((fields) => {
      const { table, topic = table, partition, position, end, lag, ageMs } = (fields ?? {}) as Record<string, unknown>;
      if (!isCount(partition) || !isCount(position) || !isCount(end) || !isCount(lag)) throw new Error('no partition');
      const status = { partition, position, end, lag, ...(isCount(ageMs) && { ageMs }) };
      if (typeof topic === 'string') getOrAdd(byTopic, topic, () => []).push(status);
      return status;
    });
    return {
      node,
      instance,
      state,
      lagMs,
      ...(isCount(ageMs) && { ageMs }),
      splitKeys,
      ready: status === 'ready' || fields.readyUnlessStrict === true,
      reason: typeof reason === 'string' ? reason.slice(0, reasonLengthMax).replaceAll(/\p{Cc}/gu, ' ') : undefined,
      logAnswers: logAnswers !== false,
      ...(fields.heartbeatsThrottled === true && { isThrottled: true }),
      partitions: parsed,
      readOnly: readOnly === true,
      tables: new Set(byTopic.keys()),
      byTopic,
      ...(fields.tables !== undefined && { named: namedTables(fields.tables) }),
      hasShard: shard !== undefined,
      shard: shard !== undefined && isServed(protocol) ? shardOf(shard, replicas) : undefined,
      ...(fields.held !== undefined && { held: heldTopics(fields.held) }),
      protocol,
    };
  } catch {
    return undefined;
  }
}

function namedTables(tables: unknown): ReadonlyMap<string, NamedTable> {
  return new Map(
    Object.entries(tables as Record<string, Record<string, unknown>>).map(([name, fields]) => {
      const { topic = name, next, refuses, topicId, clusterId } = fields;
      const ids = { ...(isName(topicId) && { topicId }), ...(isName(clusterId) && { clusterId }) };
      if (!isName(topic) || (next !== undefined && !isName(next))) throw new Error('no table');
      return [
        name,
        {
          topic,
          ...ids,
          next,
          refuses: refuses === undefined || refuses === 'read_only' ? refuses : 'swap_in_progress',
        },
      ];
    }),
  );
}

function heldTopics(held: unknown): ReadonlyMap<string, HeldTopic> {
  return new Map(
    Object.entries(held as Record<string, Record<string, unknown>>).map(([topic, { whole, strays, building }]) => [
      topic,
      { isWhole: whole === true, strayMark: isMark(strays) ? strays : strayMarks.any, isBuilding: building === true },
    ]),
  );
}

/** Returns the partitions that the node keeps of the topic. The node must have this node's protocol. */
export function placementIn({ shard, held }: Health, topic: string): Placement {
  return shard === undefined || held?.get(topic)?.isWhole ? wholeTable : shard;
}

function shardOf(shard: unknown, replicas: unknown): Shard {
  const [, index, total] = /^(\d{1,6})\/(\d{1,6})$/.exec(String(shard)) ?? [];
  const found = isCount(replicas) && Shard.checked(Number(index), Number(total), replicas);
  if (!found) throw new Error('no shard');
  return found;
}

/** Names must be short and printable, because they are kept in memory and written to log lines. */
function isName(value: unknown): value is string {
  return typeof value === 'string' && value.length <= nameLengthMax && /^[\x21-\x7e]+$/.test(value);
}
