import { api, arrayOf, bool, int8, int16, int32, string, struct, structs, uuid } from '../schema.ts';

const nullable = { nullable: '0+', default: null } as const;

/** The heartbeat of the consumer group protocol (KIP-848). */
export const consumerGroupHeartbeatApi = api(
  { name: 'ConsumerGroupHeartbeat', key: 68, versions: '0-1', flexible: '0+' },
  {
    groupId: string('0+'),
    memberId: string('0+'),
    memberEpoch: int32('0+'),
    instanceId: string('0+', nullable),
    rackId: string('0+', nullable),
    rebalanceTimeoutMs: int32('0+', { default: -1 }),
    subscribedTopicNames: arrayOf(string)('0+', nullable),
    subscribedTopicRegex: string('1+', { nullable: '1+', default: null }),
    serverAssignor: string('0+', nullable),
    topicPartitions: structs({ topicId: uuid('0+'), partitions: arrayOf(int32)('0+') })('0+', nullable),
  },
  {
    throttleTimeMs: int32('0+'),
    errorCode: int16('0+'),
    errorMessage: string('0+', nullable),
    memberId: string('0+', nullable),
    memberEpoch: int32('0+'),
    heartbeatIntervalMs: int32('0+'),
    assignment: struct({
      topicPartitions: structs({ topicId: uuid('0+'), partitions: arrayOf(int32)('0+') })('0+'),
    })('0+', nullable),
  },
);

const assignment = struct({
  topicPartitions: structs({ topicId: uuid('0+'), topicName: string('0+'), partitions: arrayOf(int32)('0+') })('0+'),
});

export const consumerGroupDescribeApi = api(
  { name: 'ConsumerGroupDescribe', key: 69, versions: '0-1', flexible: '0+' },
  { groupIds: arrayOf(string)('0+'), includeAuthorizedOperations: bool('0+') },
  {
    throttleTimeMs: int32('0+'),
    groups: structs({
      errorCode: int16('0+'),
      errorMessage: string('0+', nullable),
      groupId: string('0+'),
      groupState: string('0+'),
      groupEpoch: int32('0+'),
      assignmentEpoch: int32('0+'),
      assignorName: string('0+'),
      members: structs({
        memberId: string('0+'),
        instanceId: string('0+', nullable),
        rackId: string('0+', nullable),
        memberEpoch: int32('0+'),
        clientId: string('0+'),
        clientHost: string('0+'),
        subscribedTopicNames: arrayOf(string)('0+'),
        subscribedTopicRegex: string('0+', nullable),
        assignment: assignment('0+'),
        targetAssignment: assignment('0+'),
        memberType: int8('1+', { default: -1 }),
      })('0+'),
      authorizedOperations: int32('0+', { default: -2147483648 }),
    })('0+'),
  },
);
