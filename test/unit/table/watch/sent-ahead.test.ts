import { expect } from 'chai';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { wholeTable } from '../../../../src/table/placement.ts';
import {
  formatPagePosition,
  formatWatchPosition,
  parseWatchPosition,
} from '../../../../src/table/watch/watch-position.ts';
import { retentionRig, type Written } from '../../../support/rigs/retention-rig.ts';
import { ShardNode } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

describe('a watcher of a divided table that gets a record ahead of its position', () => {
  let rig: Awaited<ReturnType<typeof retentionRig>>;
  afterEach(() => rig.stop());

  /** Reads one page. `id` continues after the page, and `lastId` after its last event. */
  async function pageAt({ table }: ShardNode, id: string | undefined, limit = 1_000) {
    const next = await new TableApi(table).watches.rows({ prefix: Buffer.alloc(0) });
    const after = id === undefined ? 'now' : parseWatchPosition(id);
    const { changes, position, isCurrent } = await next({ after, hasAllParts: true, limit, waitMs: 0 });
    const events = changes.map(({ key, record, gone }) => `${key}=${gone ?? record.latin1}`);
    const lastId = formatWatchPosition(changes.at(-1)?.position ?? position);
    return { events, id: formatPagePosition(position), lastId, isCurrent };
  }

  const series = (key: string, ...values: number[]) => values.map((each): Written => [1, key, `${each}`, each]);

  /** Returns a page with `k=5`, which lies behind `k=3` and `k=4` in partition 1. */
  async function pageAhead(before: readonly Written[] = []) {
    const { id } = await pageAt(rig.nodes[0]!, undefined);
    await rig.write([[0, 'k', '2', 2], ...before, ...series('k', 3, 4, 5)]);
    const page = await pageAt(rig.nodes[0]!, id, 1);
    expect(page.events).to.deep.equal(['k=5']);
    return page;
  }

  for (const partitioner of ['auto', 'murmur2'] as const) {
    for (const from of ['id', 'lastId'] as const) {
      it(`gets no older value once the other record is gone, from its ${from} at another node, with ${partitioner}`, async () => {
        rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner });
        const page = await pageAhead();
        await rig.dropBefore([1, 0]);
        const { events, id } = await pageAt(rig.nodes[1]!, page[from]);
        expect(new Set(events)).to.deep.equal(new Set(['k=5']));
        expect(id).not.to.include('@');
      });
    }
  }

  it('gets no older value in the same page', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const { id } = await pageAt(rig.nodes[0]!, undefined);
    await rig.write([[0, 'k', '2', 2], ...series('k', 3, 4, 5)]);
    await rig.dropBefore([1, 0]);
    expect(new Set((await pageAt(rig.nodes[0]!, id)).events)).to.deep.equal(new Set(['k=5']));
  });

  it('gets no older value after the last stray key is forgotten', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string' });
    const node = rig.nodes[0]!;
    const key = [...'abcdef'].find((each) => node.table.homeOf(Buffer.from(each)) === 1)!;
    const { id } = await pageAt(node, undefined);
    await rig.write([[0, key, '2', 2], ...series(key, 3, 4, 5)]);
    const first = await pageAt(node, id, 1);
    await rig.dropBefore([1, 0]);
    const removal = await pageAt(node, first.id, 1);
    await until(() => node.table.holders!.strayKeys?.size === 0);
    const { events } = await pageAt(node, removal.id);
    expect(new Set([...first.events, ...removal.events, ...events])).to.deep.equal(new Set([`${key}=5`]));
  });

  it('gets every change of a busy key again, once it has passed that record', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const node = rig.nodes[0]!;
    const first = await pageAhead();
    await rig.dropBefore([1, 0]);
    const removal = await pageAt(node, first.id, 1);
    const holders = node.table.holders!;
    const copies = holders.copies.bind(holders);
    const late = series('k', 6, 7);
    holders.copies = (...given) => rig.write(late.splice(0)).then(() => copies(...given));
    const { id } = await pageAt(node, removal.id);
    expect((await pageAt(node, id)).events).to.deep.equal(['k=6', 'k=7']);
  });

  it('gets every change of the other keys', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const { id } = await pageAhead(series('other', 1, 2, 3));
    const { events } = await pageAt(rig.nodes[0]!, id);
    expect(events).to.deep.equal(['other=1', 'other=2', 'other=3', 'k=5']);
  });

  for (const from of ['id', 'lastId'] as const) {
    it(`gets every change of a busy key again although it stays behind, from its ${from}`, async () => {
      rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
      let id = (await pageAhead(series('k', ...Array(30).fill(3))))[from];
      await rig.dropBefore([1, 0]);
      const got: string[] = [];
      for (let round = 1; round <= 20; round += 1) {
        await rig.write(series('k', ...Array.from({ length: 10 }, (_, i) => 10 * round + i)));
        const page = await pageAt(rig.nodes[0]!, id, 10);
        expect(page.isCurrent).to.equal(false);
        got.push(...page.events);
        ({ id } = page);
      }
      expect(got).to.include.members(Array.from({ length: 50 }, (_, i) => `k=${100 + i}`));
    });
  }

  it('gets every change of another key while it stays behind, however many keys pass', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const solo = new Set<string>();
    let { id } = await pageAt(rig.nodes[0]!, undefined);
    let isCurrent = false;
    const follow = async (): Promise<void> => {
      const page = await pageAt(rig.nodes[0]!, id, 250);
      for (const each of page.events) if (each.startsWith('solo')) solo.add(each);
      ({ id, isCurrent } = page);
    };
    await rig.write(series('first', ...Array(500).fill(1)));
    for (let round = 0; round < 50; round += 1) {
      const keys = Array.from({ length: 100 }, (_, i) => `k${round}-${i}`);
      await rig.write([...keys.map((key): Written => [0, key, '1', 1]), ...keys.flatMap((key) => series(key, 2))]);
      await rig.write(series('solo', ...Array.from({ length: 25 }, (_, i) => 25 * round + i)));
      await follow();
      expect(isCurrent).to.equal(false);
    }
    while (!isCurrent) await follow();
    expect(solo.size).to.equal(50 * 25);
  });

  it('gets no older value of more keys than its position can name', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const keys = Array.from({ length: 4_200 }, (_, i) => `k${i}`);
    let { id } = await pageAt(rig.nodes[0]!, undefined);
    await rig.write(keys.map((key) => [0, key, '2', 2]));
    await rig.write([...series('busy', ...Array(5_000).fill(1)), ...keys.flatMap((key) => series(key, 4, 5))]);
    for (const got = new Set<string>(); !keys.every((key) => got.has(`${key}=5`)); ) {
      const page = await pageAt(rig.nodes[0]!, id);
      expect(page.isCurrent).to.equal(false);
      for (const each of page.events) got.add(each);
      ({ id } = page);
    }
    expect(parseWatchPosition(id).ahead!.ends[1]).to.be.above(0);
    await rig.dropBefore([4_200, 0]);
    for (let isCurrent = false, events: string[]; !isCurrent; ) {
      ({ id, isCurrent, events } = await pageAt(rig.nodes[0]!, id, 77));
      expect(events.filter((each) => each.endsWith('=4'))).to.deep.equal([]);
    }
  });

  it('gets no older value at a node whose replica lacks that record', async () => {
    rig = await retentionRig({ nodeCount: 3, replicas: 2, key: 'string', partitioner: 'auto' });
    const [first, fast, slow] = rig.nodes as [ShardNode, ShardNode, ShardNode];
    const { id } = await pageAt(first, undefined);
    await rig.write([
      [0, 'k', '1', 1],
      [0, 'k', '2', 2],
    ]);
    await slow.log.holdReader();
    slow.log.inner.appendForeign(1, Buffer.from('k'), Buffer.from('3'), Date.now() + 1_000);
    await until(() => fast.table.replica.position(1) === 1);
    const page = await pageAt(first, id, 1);
    expect([page.events, (await pageAt(slow, page.id)).events]).to.deep.equal([['k=3'], ['k=3']]);
    slow.log.releaseReader();
  });

  it('gets no older value of another partition once that record is gone', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const { id } = await pageAt(rig.nodes[0]!, undefined);
    await rig.write([...[1, 2, 3].map((each): Written => [0, 'k', `${each}`, each]), ...series('k', 5)]);
    const first = await pageAt(rig.nodes[0]!, id, 1);
    await rig.dropBefore([0, 1]);
    const { events } = await pageAt(rig.nodes[0]!, first.id);
    expect([...new Set([...first.events, ...events])]).to.deep.equal(['k=5', 'k=3']);
  });

  it('is asked to try again at a node that does not know a partition yet, unless the topic is another one', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const { id } = await pageAt(rig.nodes[0]!, undefined);
    const codes = [`${id}@0.0.5`, `${id}.5`, `other${id}.5`].map((each) =>
      pageAt(rig.nodes[0]!, each).catch(({ code }) => code),
    );
    expect(await Promise.all(codes)).to.deep.equal(['not_caught_up', 'not_caught_up', 'position_gone']);
  });

  const [a, b] = ['{"a":1,"b":2}', '{"b":2,"a":1}'];

  it('gets no older value of another spelling once that record is gone', async () => {
    rig = await retentionRig({ nodeCount: 2, partitioner: 'auto' });
    const { id } = await pageAt(rig.nodes[0]!, undefined);
    await rig.write([...[1, 2, 3, 4].map((each): Written => [0, b, `${each}`, each]), [1, b, '5', 5], [1, a, '6', 6]]);
    const first = await pageAt(rig.nodes[0]!, id, 1);
    expect(first.events.at(-1)).to.equal(`${a}=6`);
    await rig.dropBefore([0, 2]);
    const { events } = await pageAt(rig.nodes[0]!, first.id);
    expect(new Set(events.filter((each) => each.startsWith(b)))).to.deep.equal(new Set([`${b}=4`]));
  });

  it('ends its page with the row, if that comes back between the look-ups of spellings and of values', async () => {
    rig = await retentionRig({ nodeCount: 2, partitioner: 'auto' });
    const node = rig.nodes[0]!;
    const spaced = '{"a":1, "b":2}';
    await rig.write([
      [0, a, '1', 1],
      [1, spaced, '2', 2],
    ]);
    const { id } = await pageAt(node, undefined);
    await rig.dropBefore([1, 1]);
    const holders = node.table.holders!;
    const copies = holders.copies.bind(holders);
    const late: Written[] = [[0, a, '3', 3]];
    holders.copies = (keys, how) => rig.write(how.valueBytesMax ? late.splice(0) : []).then(() => copies(keys, how));
    expect((await pageAt(node, id)).events.at(-1)).to.equal(`${a}=3`);
  });

  /** Starts the nodes of a divided table, and returns a further node that has the whole table. */
  async function startWithWhole(): Promise<ShardNode> {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const whole = new ShardNode(wholeTable, rig.nodes[0]!.log.inner, [], 'auto', rig.clock);
    whole.log.describedAs = rig.nodes[0]!.log.describedAs;
    rig.nodes.push(whole);
    await whole.table.run();
    await whole.table.replica.caughtUp;
    await pageAt(whole, undefined);
    return whole;
  }

  it('gets no older value at a node that has the whole table', async () => {
    const whole = await startWithWhole();
    expect((await pageAt(whole, (await pageAhead()).id)).events).to.deep.equal(['k=5']);
  });

  it('must start again if the topic does not have that record', async () => {
    const whole = await startWithWhole();
    const { id } = await pageAt(rig.nodes[0]!, undefined);
    await rig.write([[0, 'k', '1']]);
    for (const node of [rig.nodes[0]!, whole]) {
      expect(await pageAt(node, `${id}@0.z`).catch(({ code }) => code)).to.equal('position_gone');
    }
  });
});
