import { expect } from 'chai';
import { LogFeed } from '../../../../src/table/feed/log-feed.ts';
import { ScriptedPartition } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { logLimits, recordOf, ScriptedTopic, startMs } from '../../../support/rigs/log-rig.ts';

describe("SQL's feed from a log that was compacted after its ends were fixed", () => {
  let topic: ScriptedTopic;

  beforeEach(async () => {
    topic = await ScriptedTopic.start('prices', 1);
    for (const key of 'aba') await topic.append(0, { records: [recordOf({ key }, startMs, key)] });
    topic.cluster.partitions[0]!.batches.shift();
  });

  afterEach(() => topic.stop());

  async function read(end: number, readsOn: boolean, sinceMs = 0, places?: string) {
    const manner = { readsOn, mayStopEarly: false, needsRecord: false, places };
    const selection = { sinceMs, untilMs: Number.POSITIVE_INFINITY, ends: [end], ...manner };
    const feed = new LogFeed(logLimits(), topic.name, topic.open(), selection, new AbortController().signal);
    const { rows, gaps, ends, overtaken } = await feed.next().finally(() => feed.close());
    return { rows: rows.ids.length, gaps: gaps!.map(({ code }) => code), ends, ...(overtaken && { overtaken }) };
  }

  it('reads on to the successors', async () => {
    expect(await read(2, true)).to.deep.equal({ rows: 2, gaps: [], ends: [3] });
  });

  it('does not read on beyond the offsets that can match', async () => {
    expect(await read(2, true, 0, '{"$record.offset":{"$lt":2}}')).to.deep.equal({ rows: 1, gaps: [], ends: [2] });
  });

  it('notices the removal of the first records since a time', async () => {
    topic.cluster.configs['cleanup.policy'] = 'compact';
    // The rig's own search by time still finds the removed record.
    topic.cluster.partitions[0]!.offsetOf = ScriptedPartition.prototype.offsetOf;
    expect(await read(2, true, startMs)).to.deep.equal({ rows: 2, gaps: [], ends: [3] });
    expect(await read(1, true, startMs)).to.deep.equal({ rows: 2, gaps: [], ends: [3] });
    expect(await read(2, false, startMs)).to.deep.equal({ rows: 1, gaps: [], ends: [2], overtaken: true });
    expect(await read(3, true, startMs + 1)).to.deep.equal({ rows: 0, gaps: [], ends: [3] });
  });

  it('says so if the ends are pinned, unless nothing was written since', async () => {
    expect(await read(2, false)).to.deep.equal({ rows: 1, gaps: [], ends: [2], overtaken: true });
    expect(await read(3, false)).to.deep.equal({ rows: 2, gaps: [], ends: [3] });
  });
});
