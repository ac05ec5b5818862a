import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { createKey } from '../support/nodes/owners.ts';
import { current, released, releases } from '../support/nodes/release.ts';
import { copyAndLoseGroup } from '../support/stored/record-cases.ts';
import { cheapKeysOf, entriesOf, putPrices, Stage, startOf, withSnapshots } from '../support/stored/stage.ts';

const release = releases.at(-1)!;

describe(`release ${release}, after an upgrade and the way back,`, function () {
  this.timeout(120_000);
  let older: Stage;
  let newer: Stage;

  beforeEach(async function () {
    const [kafka, build] = [await sharedKafka(this), await released(this)];
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-upgrade-'));
    const place = { release, kafka, folder, topic: freshTopicName('upgrade') };
    older = new Stage({ ...place, build });
    newer = new Stage({ ...place, build: current });
  });

  afterEach(async () => {
    await Promise.all([older.end(), newer.end()]);
    await rm(older.folder, { recursive: true });
  });

  it('opens the folder of the broker, the snapshot and the owners of this version', async () => {
    const settings = {
      BROKER_PORT: String(await freePort()),
      ...withSnapshots,
      VALUE_FORMAT: 'json',
      INDEXES: 'price',
    };
    const start = (stage: Stage) => stage.startWithOnly(settings);
    // The kill leaves the folder's lock behind, which no archive has.
    await createKey(await start(older), 'first');
    await older.end();

    const upgraded = await start(newer);
    await putPrices(upgraded);
    await createKey(upgraded, 'second');
    const cheapKeys = await cheapKeysOf(upgraded);
    const entries = await entriesOf(upgraded);
    await upgraded.stop();

    const node = await start(older);
    expect(await startOf(node)).to.include({ place: 'snapshot', keys: 22 });
    expect(await entriesOf(node)).to.deep.equal(entries);
    expect(await cheapKeysOf(node)).to.deep.equal(cheapKeys);
    await createKey(node, 'third');
  });

  it('continues a stream whose group is gone from the positions of this version', async () => {
    for (const name of [older.topic, `${older.topic}-copy`]) await createTopic(older.kafka, name);
    for (const [key, stage] of Object.entries({ first: older, second: newer, third: older })) {
      await copyAndLoseGroup(stage, key);
    }
    expect(await older.keysIn('-copy')).to.deep.equal(['first', 'second', 'third']);
  });
});
