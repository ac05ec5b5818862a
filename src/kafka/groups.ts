/**
 * This file lists and describes Kafka's groups. Each type of group has its own describe request, and a request of the
 * wrong type answers that the group does not exist. That answer therefore proves nothing. A group counts as unused only
 * if Kafka reports it as empty, or if it is missing from the list of all groups.
 */

import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import type { BrokerConnection } from './connection/connection.ts';
import { isRetriable, kafkaErrors } from './protocol/errors.ts';
import { WireError, WireReader } from './protocol/wire.ts';
import { Coordinator, check, type Retries, retried } from './write/coordinator.ts';

export interface GroupMember {
  readonly memberId: string;
  readonly clientId: string;
  readonly host: string;
  /** The partitions that are assigned to the member, by topic. */
  readonly assignment: Readonly<Record<string, readonly number[]>>;
}

export interface Group {
  readonly group: string;
  /**
   * The group's type. It is `consumer` for both classic and KIP-848 consumer groups. Kafka Connect, share groups and
   * others have their own types.
   */
  readonly type: string;
  /** The group's state, or undefined if Kafka does not report it. */
  readonly state: string | undefined;
  /** The name of the assignor. */
  readonly protocol: string | undefined;
  /**
   * The group's members, or undefined if this client cannot list them for this type of group. Undefined does not mean
   * that the group is empty.
   */
  readonly members: readonly GroupMember[] | undefined;
}

export interface GroupPosition {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

const { GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION } = kafkaErrors;
const groupsPerRequest = 1_000;
/** Requests are retried for this long, because a broker that has just become a coordinator loads its groups first. */
const readyWithinMs = 10_000;
/**
 * The first version of ListGroups that lists states. Older brokers have only classic groups, and may demand a right on
 * the cluster to list them.
 */
const listGroupsVersionMin = 4;
const noGeneration = -1;
const refusalsOfOutsiders = ['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION', 'REBALANCE_IN_PROGRESS', 'FENCED_INSTANCE_ID'];

/** All groups that this user may see. Rejects if a broker does not respond. */
export async function allGroups(brokers: Brokers): Promise<Group[]> {
  const found = (await brokers.nodeIds()).map((nodeId) =>
    retried(async () => {
      const connection = await brokers.node(nodeId);
      const groups = await listed(connection);
      const described = await describe(connection, [...groups.keys()]);
      return [...groups].map(([name, group]) => described.get(name) ?? group);
    }, retriesOf(brokers)),
  );
  return (await Promise.all(found)).flat();
}

/** Looks up a group by name. Returns undefined if the group does not exist. */
export function findGroup(brokers: Brokers, name: string): Promise<Group | undefined> {
  return coordinatorOf(brokers, name).ask(async (connection) => {
    const described = (await describe(connection, [name])).get(name);
    const hasOtherTypes = (connection.version(apis.listGroups) ?? 0) >= listGroupsVersionMin;
    return described ?? (hasOtherTypes ? (await listed(connection)).get(name) : undefined);
  });
}

/**
 * Commits a group's positions without joining the group. Kafka refuses such a commit while the group has members: see
 * `refusalOf`.
 */
export function commitPositions(brokers: Brokers, groupId: string, positions: readonly GroupPosition[]): Promise<void> {
  const topics = [...new Set(positions.map(({ topic }) => topic))].map((name) => ({
    name,
    partitions: positions
      .filter(({ topic }) => topic === name)
      .map(({ partition, offset }) => ({ partitionIndex: partition, committedOffset: offset })),
  }));
  return coordinatorOf(brokers, groupId).ask(async (connection) => {
    const request = { groupId, generationIdOrMemberEpoch: noGeneration, memberId: '', topics };
    for (const { name, partitions } of (await connection.request(apis.offsetCommit, request)).topics) {
      for (const { partitionIndex, errorCode } of partitions) {
        check(errorCode, `partition ${partitionIndex} of ${name}`);
      }
    }
  });
}

/** Explains why Kafka has refused a commit from outside the group. Returns undefined if the group is not the reason. */
export function refusalOf(errorName: string): string | undefined {
  if (errorName === 'GROUP_ID_NOT_FOUND') return 'the group is not a consumer group';
  return refusalsOfOutsiders.includes(errorName) ? 'the group has members' : undefined;
}

function retriesOf({ clock }: Brokers): Retries {
  const isPassing = (error: unknown): boolean => isRetriable(error) || isRetriable((error as Error).cause);
  return { clock, withinMs: readyWithinMs, isPassing };
}

function coordinatorOf(brokers: Brokers, name: string): Coordinator {
  return new Coordinator(brokers, ['group', name], 'commits', retriesOf(brokers));
}

/** The groups of all types that the broker coordinates, by name. */
async function listed(connection: BrokerConnection): Promise<Map<string, Group>> {
  const { errorCode, groups } = await connection.request(apis.listGroups, {});
  check(errorCode, 'the list of groups');
  return new Map(
    groups.map(({ groupId: group, protocolType, groupState, groupType }) => {
      const type = ['classic', 'consumer'].includes(groupType.toLowerCase()) ? protocolType : protocolType || groupType;
      const members = groupState === 'Empty' ? [] : undefined;
      return [group, { group, type, state: groupState || undefined, protocol: undefined, members }];
    }),
  );
}

/**
 * Describes the named groups. The result has only groups that use the classic protocol or the consumer protocol
 * (KIP-848).
 */
async function describe(connection: BrokerConnection, names: readonly string[]): Promise<Map<string, Group>> {
  const found = new Map<string, Group>();
  for (let from = 0; from < names.length; from += groupsPerRequest) {
    const batch = names.slice(from, from + groupsPerRequest);
    for (const group of await classicGroups(connection, batch)) found.set(group.group, group);
    const others = batch.filter((name) => !found.has(name));
    for (const group of await consumerGroups(connection, others)) found.set(group.group, group);
  }
  return found;
}

async function classicGroups(connection: BrokerConnection, names: readonly string[]): Promise<Group[]> {
  const { groups } = await connection.request(apis.describeGroups, { groups: names });
  return groups.flatMap(
    ({ errorCode, groupId: group, groupState: state, protocolType: type, protocolData, members }) => {
      if (errorCode === GROUP_ID_NOT_FOUND.code) return [];
      check(errorCode, `group ${group}`);
      if (state === 'Dead') return [];
      // Only consumer groups have assignments in the format that `assignedIn` reads.
      const assigned = members.map((each) =>
        memberOf(each, type === 'consumer' ? assignedIn(each.memberAssignment) : []),
      );
      return [{ group, type, state, protocol: protocolData || undefined, members: assigned }];
    },
  );
}

async function consumerGroups(connection: BrokerConnection, groupIds: readonly string[]): Promise<Group[]> {
  if (groupIds.length === 0 || connection.version(apis.consumerGroupDescribe) === undefined) return [];
  const { groups } = await connection.request(apis.consumerGroupDescribe, { groupIds });
  return groups.flatMap(({ errorCode, groupId: group, groupState: state, assignorName, members }) => {
    if (undescribableCodes.includes(errorCode)) return [];
    check(errorCode, `group ${group}`);
    const assigned = members.map((each) => memberOf(each, each.assignment.topicPartitions));
    return [{ group, type: 'consumer', state, protocol: assignorName || undefined, members: assigned }];
  });
}

/**
 * The errors for which ConsumerGroupDescribe skips a group. They mean that the group has another type, that the
 * consumer protocol is turned off, or that the group's members read a topic that this user may not see.
 */
const undescribableCodes: readonly number[] = [
  GROUP_ID_NOT_FOUND.code,
  UNSUPPORTED_VERSION.code,
  kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code,
];

interface Assigned {
  readonly topicName: string;
  readonly partitions: readonly number[];
}

function memberOf(
  { memberId, clientId, clientHost }: Pick<GroupMember, 'memberId' | 'clientId'> & { readonly clientHost: string },
  topics: readonly Assigned[],
): GroupMember {
  const assignment = topics.map(({ topicName, partitions }) => [topicName, partitions.toSorted((a, b) => a - b)]);
  return { memberId, clientId, host: clientHost.replace(/^\//, ''), assignment: Object.fromEntries(assignment) };
}

/**
 * Parses a member's ConsumerProtocolAssignment. Returns an empty list if the bytes are invalid or empty, as they are
 * during a rebalance.
 */
function assignedIn(bytes: Buffer): Assigned[] {
  const reader = new WireReader(bytes);
  const list = <T>(read: () => T): T[] => {
    const length = Math.max(0, reader.int32());
    reader.expectElements(length);
    return Array.from({ length }, read);
  };
  try {
    reader.skip(2);
    return list(() => ({ topicName: reader.text(reader.int16()), partitions: list(() => reader.int32()) }));
  } catch (error) {
    if (error instanceof WireError) return [];
    throw error;
  }
}
