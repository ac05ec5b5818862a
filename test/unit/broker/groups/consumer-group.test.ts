import { expect } from 'chai';
import { assignors } from '../../../../src/broker/groups/consumer/assignors.ts';
import type { ConsumerHeartbeat } from '../../../../src/broker/groups/consumer/heartbeat.ts';
import { partitionId } from '../../../../src/broker/groups/consumer/topic-catalog.ts';
import { defaultGroupSettings } from '../../../../src/broker/groups/settings.ts';
import { consumerGroupHeartbeat } from '../../../../src/broker/handlers/groups/consumer-protocol.ts';
import { listGroups } from '../../../../src/broker/handlers/groups/list-groups.ts';
import { offsetFetch } from '../../../../src/broker/handlers/groups/offset-fetch.ts';
import { kafkaErrorName } from '../../../../src/kafka/protocol/errors.ts';
import { askHandler } from '../../../support/broker/ask-handler.ts';
import { converge, RigConsumer, rebalanceTimeoutMs } from './consumer-rig.ts';
import { CoordinatorRig, isSettled } from './coordinator-rig.ts';

const all = 't-0 t-1 t-2';
const producer = { producerId: 7, producerEpoch: 0 };
const { consumerSessionTimeoutMs, offsetsRetentionMs, offsetsRetentionCheckMs } = defaultGroupSettings;

describe('a group with the consumer protocol', () => {
  let rig: CoordinatorRig;
  let a: RigConsumer;
  let b: RigConsumer;
  const consumer = (id: string, profile?: Partial<ConsumerHeartbeat>) => new RigConsumer(rig, id, profile);

  beforeEach(async () => {
    rig = await CoordinatorRig.started({ consumersMax: 3 });
    a = consumer('a');
    b = consumer('b');
  });

  it('hands a partition over once its owner has given it up, also across a restart', async () => {
    expect([await a.beat(), await b.beat(), await a.beat()]).to.deep.equal([all, '', 't-0 t-1']);
    await rig.restart();
    expect(await b.beat()).to.equal('');
    expect(rig.coordinator.describeConsumers('g')).to.include({ groupState: 'Reconciling' });
    expect([await a.beat(), await b.beat()]).to.deep.equal(['t-0 t-1', 't-2']);
    expect(await converge(a, b, consumer('c'))).to.deep.equal(['t-0', 't-2', 't-1']);
  });

  it('removes a member that keeps a revoked partition, and one that is silent', async () => {
    for (const each of [a, b, a]) await each.beat();
    await rig.clock.pass(rebalanceTimeoutMs);
    expect([await a.beat(), await b.beat()]).to.deep.equal(['UNKNOWN_MEMBER_ID', all]);
    await rig.clock.pass(consumerSessionTimeoutMs);
    expect(await b.beat()).to.equal('UNKNOWN_MEMBER_ID');
  });

  it('replies only when its state is in the log', async () => {
    rig.log.hold();
    const joining = a.beat();
    expect(await isSettled(joining)).to.equal(false);
    await rig.log.release();
    expect(await joining).to.equal(all);
  });

  it('repeats a failed write before it tells of that state', async () => {
    await converge(a, b);
    await b.beat({ memberEpoch: -1 });
    rig.log.refusals.push('KAFKA_STORAGE_ERROR');
    expect([await a.beat(), await a.beat()]).to.deep.equal(['NOT_COORDINATOR', all]);
    await rig.restart();
    expect(await a.beat()).to.equal(all);
  });

  it('takes commits of an older epoch only for partitions that the member has held since', async () => {
    await a.beat();
    const old = a.identity;
    await converge(a, b);
    await b.beat({ memberEpoch: -1 });
    expect(await a.beat()).to.equal(all);
    expect(await rig.commit('g', 't-0=1', old)).to.deep.equal(['NONE']);
    expect(await rig.commit('g', 't-2=1', old)).to.deep.equal(['STALE_MEMBER_EPOCH']);
    expect(await rig.commit('g', 't-2=1', { ...old, producer })).to.deep.equal(['ILLEGAL_GENERATION']);
    expect(await rig.commit('g', 't-2=1')).to.deep.equal(['UNKNOWN_MEMBER_ID']);
    expect(await rig.commit('g', 't-2=1', { producer })).to.deep.equal(['NONE']);
    expect(await a.beat({ memberEpoch: old.generationId })).to.equal('FENCED_MEMBER_EPOCH');
  });

  it('frees no partition while its owner keeps its epoch to give up another', async () => {
    for (const each of [a, b, a]) await each.beat();
    expect([await a.beat({ subscribedTopicNames: [] }), await b.beat()]).to.deep.equal(['', '']);
    expect([await a.beat(), await b.beat()]).to.deep.equal(['', all]);
  });

  it('checks the member and epoch of a fetch of offsets', async () => {
    await a.beat();
    const members = [{}, { memberId: 'a', memberEpoch: 1 }, { memberId: 'a', memberEpoch: 2 }, { memberId: 'b' }];
    const request = { groups: members.map((member) => ({ groupId: 'g', ...member })) };
    const { groups } = await askHandler<{ groups: { errorCode: number }[] }>(offsetFetch(rig.coordinator), 9, request);
    const errors = groups.map(({ errorCode }) => kafkaErrorName(errorCode));
    expect(errors).to.deep.equal(['NONE', 'NONE', 'STALE_MEMBER_EPOCH', 'UNKNOWN_MEMBER_ID']);
  });

  it('keeps the partitions of a static member for its successor, until an administrator removes it', async () => {
    const first = consumer('first', { instanceId: 'i' });
    const second = consumer('second', { instanceId: 'i' });
    const before = await converge(first, b);
    expect(await second.beat()).to.equal('UNRELEASED_INSTANCE_ID');
    await first.send({ memberEpoch: -2 });
    await rig.restart();
    expect(await b.beat()).to.equal(before[1]);
    expect(await second.beat()).to.equal(before[0]);
    expect(await first.beat()).to.equal('FENCED_INSTANCE_ID');
    expect(rig.coordinator.leave('g', [{ memberId: '', groupInstanceId: 'i' }])).to.deep.equal(['NONE']);
    expect(await b.beat()).to.equal(all);
  });

  it('lets a static member leave without its instance id, as franz-go does, and keeps no other member', async () => {
    const first = consumer('first', { instanceId: 'i' });
    await converge(first, b);
    for (const each of [first, b]) await each.send({ memberEpoch: -2, instanceId: null });
    expect(rig.coordinator.describeConsumers('g')!.members.map(({ memberId }) => memberId)).to.deep.equal(['first']);
    expect(await consumer('second', { instanceId: 'i' }).beat()).to.equal(all);
  });

  it('does not offer all partitions to a member of another topic at every move', () => {
    const held = Array.from({ length: 1_000 }, (_, partition) => partitionId('id', partition));
    const reader = { topics: new Set(['t']), target: new Set([]) };
    const stranger = { ...reader, topics: new Set<string>() };
    let offers = 0;
    stranger.topics.has = () => {
      offers += 1;
      return false;
    };
    const topics = [{ name: 't', id: 'id', partitions: held.length }];
    const shares = assignors.get('uniform')!([stranger, reader, { ...reader, target: new Set(held) }], topics);
    expect(shares.map(({ length }) => length)).to.deep.equal([0, 500, 500]);
    expect(offers).to.be.below(5 * held.length);
  });

  it('follows the topics that match a pattern as they come, grow and go', async () => {
    expect(await a.beat({ subscribedTopicNames: null, subscribedTopicRegex: '\\Qu\\E|v\\-?|_.*' })).to.equal('u-0');
    rig.topics.set('u', 2).set('v', 1).set('uv', 1).set('__consumer_offsets', 1);
    expect(await a.beat()).to.equal('u-0 u-1 v-0');
    rig.topics.delete('u');
    expect(await a.beat()).to.equal('v-0');
  });

  describe('during a long search for the topics of a pattern', () => {
    const byPattern = { subscribedTopicNames: [], subscribedTopicRegex: 'u' };

    beforeEach(() => {
      let workedMs = 0;
      Object.assign(rig.clock, { workMs: () => (workedMs += 1) });
      for (let i = 0; i < 200; i += 1) rig.topics.set(`other${i}`, 1);
    });

    it('serves other members', async () => {
      const joining = a.beat(byPattern);
      expect(await b.beat()).to.equal(all);
      expect(await isSettled(joining)).to.equal(false);
      expect(await joining).to.equal('u-0');
    });

    it('does not use the matches of a pattern that the member has dropped since', async () => {
      await a.beat({ subscribedTopicNames: [], subscribedTopicRegex: 'v' });
      rig.topics.set('v', 1);
      const late = a.beat();
      await a.beat({ subscribedTopicNames: [], subscribedTopicRegex: '' });
      expect(await late).to.equal('');
    });

    it('refuses the heartbeat if the coordinator stops', async () => {
      const joining = a.beat(byPattern);
      await rig.coordinator.stop();
      expect(await joining).to.equal('NOT_COORDINATOR');
    });
  });

  it('cuts equal topics alike with the assignor range', async () => {
    rig.topics.set('u', 3);
    const profile = { subscribedTopicNames: ['t', 'u'], serverAssignor: 'range' };
    expect(await converge(consumer('a', profile), consumer('b', profile))).to.deep.equal([
      't-0 t-1 u-0 u-1',
      't-2 u-2',
    ]);
  });

  it('changes its protocol only when it is empty, and keeps its offsets', async () => {
    const joined = await rig.stable('g');
    await rig.commit('g', 't-0=5', { joined });
    expect(await a.beat()).to.equal('UNSUPPORTED_VERSION');
    rig.coordinator.leave('g', [{ memberId: joined.memberId, groupInstanceId: null }]);
    expect(await a.beat()).to.equal(all);
    await rig.restart();
    expect(await rig.join('g')).to.include({ error: 'INCONSISTENT_GROUP_PROTOCOL' });
    const listed = async (type: string) =>
      (await askHandler<{ groups: object[] }>(listGroups(rig.coordinator), 5, { typesFilter: [type] })).groups.length;
    expect([await listed('Classic'), await listed('Consumer')]).to.deep.equal([0, 1]);
    await a.beat({ memberEpoch: -1 });
    await rig.stable('g');
    await rig.restart();
    expect([await listed('Classic'), await listed('Consumer')]).to.deep.equal([1, 0]);
    expect(rig.offsets('g')).to.deep.equal(['t-0=5']);
  });

  it('can be deleted, like its offsets, only when nobody needs it', async () => {
    await a.beat();
    const partitions = ['t', 'u'].map((topic) => ({ topic, partition: 0 }));
    expect(await rig.coordinator.deleteOffsets('g', partitions)).to.deep.equal(['GROUP_SUBSCRIBED_TO_TOPIC', 'NONE']);
    expect(await rig.coordinator.deleteGroup('g')).to.equal('NON_EMPTY_GROUP');
    await a.beat({ memberEpoch: -1 });
    expect(await rig.coordinator.deleteGroup('g')).to.equal('NONE');
    await rig.restart();
    expect(rig.coordinator.list()).to.deep.equal([]);
  });

  it('expires with its offsets, counting from when its last member left', async () => {
    await a.beat();
    await rig.commit('g', 't-0=5', a.identity);
    await rig.clock.pass(offsetsRetentionMs);
    expect(rig.offsets('g')).to.deep.equal(['t-0=5']);
    await rig.clock.pass(offsetsRetentionCheckMs);
    expect(rig.coordinator.list()).to.deep.equal([]);
  });

  it('gives an id to a member of version 0', async () => {
    const request = { groupId: 'g', rebalanceTimeoutMs, subscribedTopicNames: ['t'], topicPartitions: [] };
    const { memberId } = await askHandler<{ memberId: string }>(consumerGroupHeartbeat(rig.coordinator), 0, request);
    expect(rig.coordinator.describeConsumers('g')!.members[0]).to.include({ memberId, memberEpoch: 1 });
  });

  it('refuses bad joins and leaves nothing of them behind', async () => {
    const refusals: [Partial<ConsumerHeartbeat>, string][] = [
      [{ memberId: '' }, 'INVALID_REQUEST'],
      [{ rebalanceTimeoutMs: -1 }, 'INVALID_REQUEST'],
      [{ subscribedTopicNames: null }, 'INVALID_REQUEST'],
      [{ rackId: 'r'.repeat(32_001) }, 'INVALID_REQUEST'],
      [{ memberEpoch: 3 }, 'UNKNOWN_MEMBER_ID'],
      [{ serverAssignor: 'sticky' }, 'UNSUPPORTED_ASSIGNOR'],
      [{ subscribedTopicRegex: '(' }, 'INVALID_REGULAR_EXPRESSION'],
      [{ subscribedTopicNames: Array(2_000).fill('t'.repeat(240)) }, 'GROUP_MAX_SIZE_REACHED'],
    ];
    for (const [request, error] of refusals) expect(await a.beat(request)).to.equal(error);
    expect([rig.coordinator.list(), rig.log.entries]).to.deep.equal([[], []]);
    await converge(a, b, consumer('c'));
    expect(await consumer('d').beat()).to.equal('GROUP_MAX_SIZE_REACHED');
  });
});
