import { expect } from 'chai';
import { type ClusterSearch, findCluster } from '../../../src/cluster/membership/log-topic/find-cluster.ts';
import { formatHeartbeat } from '../../../src/cluster/membership/log-topic/heartbeat.ts';
import type { CompactedTopic } from '../../../src/kafka/client.ts';
import { KafkaError } from '../../../src/kafka/protocol/errors.ts';
import { loggerTo } from '../../../src/runtime/logger.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';

type Topics = Record<string, () => Partial<CompactedTopic>>;

const record = (key: string, value: string, offset = 1) => ({
  values: new Map([[key, { value, offset, timestampMs: new FakeClock().nowMs() }]]),
});

function heartbeat(offset = 1, signing?: { secret: string; topic: string }) {
  const value = formatHeartbeat({ id: 'other:1', instance: 'i' }, 0, signing && { ...signing, read: 0 });
  return record('other:1', value.toString(), offset);
}

async function find(topics: Topics, secret?: string, ageMs = 0): Promise<string | undefined> {
  const clock = new FakeClock();
  await clock.pass(ageMs);
  const kafka: ClusterSearch['kafka'] = {
    topicNames: async () => Object.keys(topics).map((name) => `${name}-members`),
    compactedTopic: async (topic) =>
      ({ description: { topic, clusterId: 'k' }, ...topics[topic[0]!]!() }) as CompactedTopic,
  };
  const search = { kafka, names: ['a', 'b', 'c'], secret, clock, logger: loggerTo() };
  const found = findCluster(search, new AbortController().signal);
  await clock.pass(60_000);
  return found;
}

describe('the search for a node’s cluster', () => {
  it('skips side topics without heartbeats, and topics that it may not read', async () => {
    const refused = () => {
      throw new KafkaError('TOPIC_AUTHORIZATION_FAILED', 'no');
    };
    const load = () => record('bitacora/load', '{"version":1,"state":"finished"}');
    expect(await find({ a: refused, b: load, c: heartbeat })).to.equal('c');
  });

  it('asks again instead of guessing while a topic has no leader', async () => {
    let failures = 3;
    const a = () => {
      if (failures-- > 0) throw new KafkaError('LEADER_NOT_AVAILABLE', 'later');
      return heartbeat();
    };
    expect(await find({ a })).to.equal('a');
  });

  it('counts only heartbeats with the node’s secret', async () => {
    const signed = (name: string, secret: string) => () => heartbeat(1, { secret, topic: `k/${name}-members` });
    expect(await find({ a: heartbeat, b: signed('b', 'x'), c: signed('c', 's') }, 's')).to.equal('c');
  });

  it('skips the old heartbeats of killed nodes', async () => {
    expect(await find({ a: heartbeat }, undefined, 600_000)).to.equal(undefined);
  });
});
