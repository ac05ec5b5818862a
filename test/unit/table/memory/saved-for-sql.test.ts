import { expect } from 'chai';
import type { User } from '../../../../src/runtime/working-memory.ts';
import { FeedApi, FollowApi } from '../../../../src/table/api/feeds.ts';
import { linearizable } from '../../../../src/table/consistency.ts';
import { Rights } from '../../../../src/table/rights.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';

describe('the rows that are saved for SQL', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  it('count for the user who has opened their reader', async () => {
    node = await startReadyNode();
    const rights = Object.defineProperty(new Rights(node.table, undefined), 'user', { value: 'ana' });
    const { account } = node.table.working;
    const open = account.open.bind(account);
    const users = new Set<User>();
    account.open = (part, holder) => {
      if (part === 'saved_rows') users.add(holder?.user?.());
      return open(part, holder);
    };
    const feeds = new FeedApi(rights);
    await feeds.reach(linearizable);
    feeds.open(undefined).close();
    new FollowApi(rights).open().close();
    expect([...users]).to.deep.equal(['ana']);
  });
});
