import { BitacoraError } from '../../runtime/errors.ts';
import { KeyRun } from '../../store/key-run.ts';
import { HeldFeeds } from '../feed/held-feeds.ts';
import {
  type CallOutcome,
  endOf,
  type HolderAnswer,
  type HolderQuestion,
  type OwnerCall,
  type Peeked,
  type PeekedMany,
} from '../peers.ts';
import type { Rehomed, RehomeRequest } from '../write/rehome.ts';
import { ApiGroup } from './api-group.ts';

const run = new KeyRun();

/** Serves the requests of other nodes and administrators. Any client with the rights may send these requests too. */
export class PeerApi extends ApiGroup {
  peek(key: Buffer): Peeked {
    this.rights.check('read', key);
    return this.table.peek(key);
  }

  /**
   * Answers a peer's look-up of many keys, which lie in `bytes` one after the other. It skips a key that the client may
   * not read.
   */
  peekMany(bytes: Buffer, lengths: readonly number[]): PeekedMany {
    const { granted } = this.rights.view('read');
    run.begin(bytes);
    for (let i = 0, at = 0; i < lengths.length; at += lengths[i++]!) run.add(at, at + lengths[i]!);
    if (granted !== undefined) run.keepWithin(granted);
    try {
      return this.table.peekMany(run);
    } finally {
      run.end();
    }
  }

  async hold(question: HolderQuestion): Promise<HolderAnswer> {
    const rights = this.rights;
    const { kind, keys } = question;
    for (const key of keys) rights.check('read', key);
    // Some requests search all keys or reveal the fields of keys, so they need the right to read the whole table. Only
    // a look-up of keys, a scan in the order of bytes and a feed do not.
    if (kind === 'range') {
      if (question.orders !== undefined || question.range.byValue) rights.check('read');
      rights.check('read', question.range.prefix);
    } else if (kind !== 'keys' && kind !== 'feed') rights.check('read');
    const { table, client } = rights;
    if (kind !== 'feed') return table.hold(question);
    // Only nodes may open feeds, because a feed takes memory until it is closed, and SQL needs a right of its own.
    if (client && !client.isNode) throw new BitacoraError('access_denied', 'Only nodes open feeds. Send a statement.');
    const answer = await table.hold(question);
    return { ...answer, fed: { reply: await HeldFeeds.of(table).answer(question.feed, question.partitions) } };
  }

  async writeAsOwner(request: OwnerCall): Promise<readonly CallOutcome[]> {
    const { table, client, author } = this.rights;
    // These operations bring their own filters, whose cost only a node's configuration bounds.
    const ofViews = [table.writes.viewChange.name, table.writes.viewInsert.name];
    if (client && !client.isNode && request.calls.some(({ name }) => ofViews.includes(name))) {
      throw new BitacoraError('access_denied', 'Only nodes forward writes through views. Send the write to the view.');
    }
    // The rights of a client with prefixes replace any row terms that it has sent.
    const own = client && (table.keys.areBytes ? this.rights.schemaTerms : this.rights.rowRights);
    const calls = client?.isNode
      ? request.calls
      : request.calls.map((call) => ({ ...call, author, rows: own ?? call.rows }));
    return table.writes.runForwarded({ ...request, calls }, client && ((keys) => this.rights.checkKeys(keys)));
  }

  /** Whether this node's reads show what it has written as the partition's owner. */
  hasApplied(partition: number, outcomes: readonly CallOutcome[]): boolean {
    return this.table.replica.settledPosition(partition) >= endOf(outcomes);
  }

  async rehome(request: RehomeRequest): Promise<Rehomed> {
    this.rights.check('admin');
    return this.table.writes.rehome(request);
  }
}
