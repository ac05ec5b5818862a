import { expect } from 'chai';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { alterConfigsApi } from '../../../../src/kafka/protocol/messages/alter-configs.ts';
import { createPartitionsApi } from '../../../../src/kafka/protocol/messages/create-partitions.ts';
import { deleteTopicsApi } from '../../../../src/kafka/protocol/messages/delete-topics.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { ScriptedBroker } from '../../../support/fakes/kafka/scripted-broker.ts';
import { failureOf, runCli } from '../../../support/nodes/cli-process.ts';

interface Topic {
  readonly topicId: string;
  readonly partitions: number;
  readonly configs: Readonly<Record<string, string>>;
}

const name = 'prices';
const first: Topic = { topicId: '11111111-2222-4333-8444-555555555555', partitions: 1, configs: { 'segment.ms': '1' } };

describe('bitacora topics, on brokers that learn of changes late', () => {
  const { monotonicMs } = systemClock;
  let brokers: ScriptedBroker[];
  /** The topic as the controller has it, and as each broker shows it. */
  let topic: Topic | undefined;
  let shown: (Topic | undefined)[];
  /** For each broker, the number of old answers that it gives after a change. */
  let lags: number[];
  let oldAnswersLeft: number[];

  function change(changed: Topic | undefined): void {
    topic = changed;
    oldAnswersLeft = [...lags];
  }

  function shownBy(nodeId: number): Topic | undefined {
    if (oldAnswersLeft[nodeId]!-- <= 0) shown[nodeId] = topic;
    return shown[nodeId];
  }

  function script(broker: ScriptedBroker, nodeId: number): void {
    broker.on(apis.metadata, ({ body }) => {
      const cluster = { brokers: brokers.map(({ address }, id) => ({ nodeId: id, ...address })), controllerId: 0 };
      if (body.topics?.length === 0) return cluster;
      const known = shownBy(nodeId);
      if (known === undefined) {
        const errorCode = kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code;
        return { ...cluster, topics: body.topics === null ? [] : [{ name, errorCode }] };
      }
      const partitions = Array.from({ length: known.partitions }, (_, partitionIndex) => ({ partitionIndex }));
      return { ...cluster, topics: [{ name, topicId: known.topicId, partitions }] };
    });
    broker.on(apis.describeConfigs, ({ body: { resources } }) => {
      const configs = Object.entries(shownBy(nodeId)!.configs).map(([name, value]) => ({
        name,
        value,
        configSource: 1,
      }));
      return { results: [{ ...resources[0]!, configs }] };
    });
    for (const api of [apis.incrementalAlterConfigs, alterConfigsApi]) {
      broker.on(api as typeof apis.incrementalAlterConfigs, ({ body: { resources } }) => {
        const configs = api === alterConfigsApi ? {} : { ...topic!.configs };
        for (const { name, value } of resources[0]!.configs) {
          if (value === null) delete configs[name];
          else configs[name] = value.replace('0.50', '0.5').replace(', ', ',');
        }
        change({ ...topic!, configs });
        return { responses: resources };
      });
    }
    broker.on(apis.createTopics, () => {
      change(first);
      return { topics: [{ name }] };
    });
    broker.on(createPartitionsApi, ({ body }) => {
      change({ ...topic!, partitions: body.topics[0]!.count });
      return { results: [{ name }] };
    });
    broker.on(deleteTopicsApi, () => {
      change(undefined);
      return { responses: [{ name }] };
    });
  }

  beforeEach(async () => {
    brokers = [await ScriptedBroker.start(), await ScriptedBroker.start()];
    brokers.forEach(script);
    topic = first;
    shown = [first, first];
    lags = [1, 3];
    oldAnswersLeft = [0, 0];
  });

  afterEach(async () => {
    systemClock.monotonicMs = monotonicMs;
    await Promise.all([...new Set(brokers)].map((broker) => broker.stop()));
  });

  const kafka = () => ({ brokerList: brokers[0]!.hostPort });
  async function notesOf(verb: string, ...flags: string[]): Promise<string> {
    const { code, stderr } = await runCli(kafka(), ['topics', verb, name, ...flags]);
    expect(code, stderr).to.equal(0);
    return stderr.trimEnd();
  }
  const changed = 'changed the settings of prices';

  it('alter keeps a setting that no broker shows yet', async () => {
    topic = { ...first, configs: { ...first.configs, 'max.message.bytes': '7' } };
    oldAnswersLeft = [1_000, 1_000];
    await notesOf('alter', '--config', 'retention.ms=2');
    expect(topic.configs).to.deep.equal({ 'segment.ms': '1', 'max.message.bytes': '7', 'retention.ms': '2' });
  });

  const alterations: [flags: string[], configs: Topic['configs']][] = [
    [['--config', 'segment.ms=3', '--config', 'segment.ms=2'], { 'segment.ms': '2' }],
    [['--delete-config', 'segment.ms'], {}],
    [['--config', 'a=0.50', '--config', 'b=compact, delete'], { ...first.configs, a: '0.5', b: 'compact,delete' }],
  ];
  for (const [flags, configs] of alterations) {
    for (const isOld of [false, true]) {
      it(`alter ${flags.join(' ')} returns when all brokers show it${isOld ? ', before Kafka 2.3' : ''}`, async () => {
        const { apiKey } = apis.incrementalAlterConfigs.request;
        if (isOld) for (const broker of brokers) broker.served = broker.served.filter((api) => api.apiKey !== apiKey);
        expect(await notesOf('alter', ...flags)).to.equal(changed);
        expect(shown.map((each) => each!.configs)).to.deep.equal([configs, configs]);
      });
    }
  }

  it('alter returns when all brokers show the new partitions', async () => {
    expect(await notesOf('alter', '--partitions', '2')).to.equal('prices now has 2 partitions');
    expect(shown.map((each) => each!.partitions)).to.deep.equal([2, 2]);
  });

  it('create returns when all brokers show the topic', async () => {
    topic = undefined;
    shown = [];
    expect(await notesOf('create')).to.equal('created prices');
    expect(shown).to.deep.equal([first, first]);
  });

  it('create asks for the replicas that a node asks for, unless the flags say otherwise', async () => {
    brokers.push(await ScriptedBroker.start());
    script(brokers[2]!, 2);
    lags = [0, 0, 0];
    const asked: string[] = [];
    brokers[0]!.on(apis.createTopics, ({ body: { topics } }) => {
      const { replicationFactor, configs } = topics[0]!;
      asked.push([replicationFactor, ...configs.map((config) => `${config.name}=${config.value}`)].join(' '));
      change(first);
      return { topics: [{ name }] };
    });
    for (const flags of [[], ['--config', 'min.insync.replicas=3'], ['--replication-factor', '1']]) {
      await notesOf('create', ...flags);
    }
    expect(asked).to.deep.equal(['3 min.insync.replicas=2', '3 min.insync.replicas=3', '1']);
  });

  it('delete returns when no broker shows the topic', async () => {
    expect(await notesOf('delete')).to.equal('deleted prices');
    expect(shown).to.deep.equal([undefined, undefined]);
  });

  it('delete does not wait for a new topic of the same name to go', async () => {
    const second = { ...first, topicId: first.topicId.replace('1', '2') };
    brokers[0]!.on(deleteTopicsApi, () => {
      change(second);
      return { responses: [{ name }] };
    });
    expect(await notesOf('delete')).to.equal('deleted prices');
    expect(shown).to.deep.equal([second, second]);
  });

  it('does not wait for brokers that are down, and asks one that is not', async () => {
    await brokers[1]!.stop();
    // kafkajs picks one by chance.
    brokers.push(...Array.from({ length: 60 }, () => brokers[1]!));
    expect(await notesOf('alter', '--config', 'segment.ms=2')).to.equal(changed);
  });

  it('succeeds with a warning if a broker does not show the change in time', async () => {
    lags = [0, Number.POSITIVE_INFINITY];
    systemClock.monotonicMs = () => monotonicMs() + (topic === first ? 0 : 5_000 * brokers[1]!.requests.length);
    expect(await notesOf('alter', '--config', 'segment.ms=2')).to.equal(
      `Kafka accepted the change to prices, but not all brokers show it after 15 s; check it with "bitacora topics describe prices"\n${changed}`,
    );
  });

  it('does not call a change failed that Kafka did not answer', async () => {
    brokers[0]!.on(apis.incrementalAlterConfigs, ({ socket }) => void socket.destroy());
    const line = await failureOf(kafka(), ['topics', 'alter', name, '--config', 'segment.ms=2']);
    expect(line).to.match(/Kafka did not confirm the change \(.*\); "bitacora topics describe prices" shows if/);
  });
});
