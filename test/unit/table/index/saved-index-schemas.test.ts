import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { systemClock as clock } from '../../../../src/runtime/clock.ts';
import { sections } from '../../../../src/table/index/field-index.ts';
import { FieldIndexes } from '../../../../src/table/index/field-indexes.ts';
import { IndexKeeper } from '../../../../src/table/index/index-keeper.ts';
import { registered, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { silentLogger as logger } from '../../../support/rigs/kafka-log.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { nodeSizes, reach, SnapshotRig, subject } from '../../../support/rigs/snapshot-rig.ts';
import { until } from '../../../support/until.ts';

const never = new AbortController().signal;
const rows = 50;

describe('a saved index of values with a schema', () => {
  const rig = new SnapshotRig({ sizes: nodeSizes });
  let server: Awaited<ReturnType<typeof scriptedRegistry>>;

  beforeEach(async () => {
    await rig.open();
    const schema = { type: 'record', name: 'Row', fields: [{ name: 'n', type: 'int' }] };
    server = await scriptedRegistry({ 'schemas/ids/7': registered(schema) });
  });

  afterEach(() => Promise.all([rig.close(), server.stop()]));

  /** Starts a table from the snapshot, or with new rows, and saves it. Returns what became of its index. */
  async function start(value: FormatName, state: 'up' | 'down' | 'absent') {
    server.isDown = state === 'down';
    const registry = state === 'absent' ? undefined : new SchemaRegistry({ url: server.url }, { clock, logger });
    const format = tableFormat({ topic: 't', key: 'string', value, registry });
    const { store, file } = rig.empty();
    const indexes = new FieldIndexes({ rows: store.rows!, format: format.value, clock, logger });
    indexes.set([['n']]);
    file.keeper = new IndexKeeper(indexes, format);
    const snapshot = await file.open();
    if (snapshot !== undefined) await file.restore(snapshot, never).finally(() => snapshot.close());
    for (let i = 0; i < rows && snapshot === undefined; i += 1) {
      new PlainStore(store).put(Buffer.from(`k${i}`), Buffer.of(0, 0, 0, 0, 7, 2 * i), {
        partition: 0,
        offset: i,
        timestampMs: i,
      });
    }
    while (!store.buildIndex());
    indexes.begin();
    const [index] = indexes.all;
    await until(() => index!.isBuilt);
    await file.write(subject, reach, never);
    indexes.stop();
    registry?.stop();
    const indexed = [...index!.texts.from('')].filter((text) => text.startsWith(sections.single)).length;
    // The row that first names a schema comes before that schema.
    return { hasRows: indexed >= rows - 1, isRestored: index!.isRestored };
  }

  for (const [value, first] of [
    ['registry', 'down'],
    ['debezium', 'down'],
    ['connect', 'absent'],
  ] as const) {
    it(`is built again if the registry was ${first} before, and is loaded from then on (${value})`, async () => {
      expect(await start(value, first)).to.deep.equal({ hasRows: false, isRestored: false });
      expect(await start(value, 'up')).to.deep.equal({ hasRows: true, isRestored: false });
      expect(await start(value, 'up')).to.deep.equal({ hasRows: true, isRestored: true });
    });
  }

  it('is not loaded while its schema is not available, because a write could not remove former entries', async () => {
    await start('registry', 'up');
    expect(await start('registry', 'down')).to.deep.equal({ hasRows: false, isRestored: false });
  });
});
