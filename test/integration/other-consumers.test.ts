import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import type { GroupOffset } from '../../src/cli/kafka/groups.ts';
import { stream } from '../../src/embed/embed.ts';
import {
  describeConsumers,
  type Histories,
  historiesOf,
  jsonLines,
  type OwnedTopic,
} from '../support/judges/other-consumers.ts';
import { freshTopicName, rawRecords } from '../support/kafka/topics.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { until } from '../support/until.ts';

function ownTools(owned: OwnedTopic): void {
  const recordsOf = async (topic: string): Promise<Histories> => {
    const records = await rawRecords(owned.kafka, topic);
    return historiesOf(records.map(({ key, value }) => ({ key: key!.toString('hex'), value: value && `${value}` })));
  };
  const lagsOf = async (group: string): Promise<number[]> => {
    const [{ offsets }] = JSON.parse(await outputOf(owned.kafka, ['groups', 'describe', group, '--json']));
    return (offsets as GroupOffset[]).filter(({ topic }) => topic === owned.topic).map(({ lag }) => lag!);
  };

  it('export and import copy the records of users', async () => {
    const { kafka, topic, written } = owned;
    const copy = freshTopicName('copy');
    await outputOf(kafka, ['import', '--topic', copy, '--verify'], await outputOf(kafka, ['export', '--topic', topic]));
    expect(await recordsOf(copy)).to.deep.equal(written);
  });

  it('consume --exit ends after the last record, and groups describe shows no lag then', async () => {
    const { kafka, topic, written } = owned;
    const group = freshTopicName('group');
    const consume = async (...argv: string[]) =>
      jsonLines(await outputOf(kafka, ['consume', topic, '--from-beginning', '--exit', '--format', 'json', ...argv]));
    const count = Object.values(written).flat().length;
    expect(await consume()).to.have.length(count);
    expect(await consume('--group', group)).to.have.length(count);
    expect(await lagsOf(group)).to.deep.equal([0, 0, 0]);
    expect(await outputOf(kafka, ['consume', topic, '--exit', '--group', group])).to.equal('');
  });

  it('a stream gets each value once, and its group has no lag then', async () => {
    const { kafka, topic, written } = owned;
    const target = freshTopicName('counted');
    const topology = stream(topic)
      .groupBy(() => 'all')
      .reduce((count) => count + 1, 0)
      .toTable(target);
    const running = await topology.run({ brokers: kafka.brokerList.split(',') });
    try {
      await until(async () => isDeepStrictEqual(await lagsOf(topology.name).catch(() => []), [0, 0, 0]));
      const values = Object.values(written).flatMap((each) => each.filter((value) => value !== null));
      const counted = async () => Number((await rawRecords(kafka, target)).at(-1)?.value);
      await until(async () => (await counted()) >= values.length);
      expect(await counted()).to.equal(values.length);
    } finally {
      await running.close();
    }
  });
}

describeConsumers('three nodes', () => ({}), ownTools);
