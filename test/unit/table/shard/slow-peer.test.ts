import { expect } from 'chai';
import { scanKeys } from '../../../../src/doors/http/handlers/scan.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { linearizable, local } from '../../../../src/table/consistency.ts';
import type { HolderQuestion } from '../../../../src/table/peers.ts';
import type { Table } from '../../../../src/table/table.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';

describe('a large response that waits for another shard', () => {
  const keys = Array.from({ length: 600 }, (_, i) => Buffer.from(`key-${i}`));
  const value = Buffer.alloc(1_500, 'x');
  let nodes: ShardNode[];
  let table: Table;

  beforeEach(async () => {
    ({ nodes } = await shardNodes(2, { replicas: 1 }));
    ({ table } = nodes[0]!);
    await Promise.all(keys.map((key) => putIn(table, key, value, { wait: 'applied' })));
    await table.readMany(keys, linearizable, 0);
  });
  afterEach(() => Promise.all(nodes.map((node) => node.table.stop())));

  /** Returns the state of the memory for pages at the first such question to the peer. */
  function memoryAt(isAwaited: (question: HolderQuestion) => boolean) {
    const state = deferred<{ bytes: number; isPoolFree: boolean }>();
    const { pages, account } = table.working;
    const peer = nodes[1]!.table;
    const hold = peer.hold.bind(peer);
    peer.hold = (question) => {
      const other = pages.reserve();
      if (isAwaited(question)) {
        state.resolve({ bytes: account.bytesOf('pages'), isPoolFree: other.take(pages.poolBytes) });
      }
      other.release();
      return hold(question);
    };
    return state.promise;
  }

  it('counts the values of a batch that are under way, and leaves the pool to others', async () => {
    const memory = memoryAt(() => true);
    await new TableApi(table).reads.readMany(keys, local, 4_000_000);
    expect(await memory).to.deep.equal({ bytes: 2 * keys.length * value.length, isPoolFree: true });
    expect(table.working.account.bytesOf('pages')).to.equal(0);
  });

  it('counts the pages that a scan has, and leaves the pool to others', async () => {
    const memory = memoryAt(() => table.working.account.bytesOf('pages') > 0);
    const [request, api] = [{ socket: {}, headers: {} }, { responses: { send: () => {} } }];
    const call = {
      table: new TableApi(table),
      values: { limit: keys.length, consistency: 'local' },
      request,
      response: {},
      api,
    };
    await scanKeys(call as unknown as Parameters<typeof scanKeys>[0]);
    expect(await memory).to.include({ isPoolFree: true });
    expect(table.working.account.bytesOf('pages')).to.equal(0);
  });
});
