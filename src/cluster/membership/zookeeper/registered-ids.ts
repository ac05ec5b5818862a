import { systemClock as clock } from '../../../runtime/clock.ts';
import { rootMessage } from '../../../runtime/errors.ts';
import { MemberSet } from '../member-set.ts';
import { isRefusal, refusals, ZooKeeperConnection } from './connection.ts';
import type { ZookeeperMembershipOptions } from './zookeeper-membership.ts';

/**
 * Returns the ids of the nodes that ZooKeeper lists, and creates no znode. It tries each server for `timeoutMs`. If no
 * server returns the list, it returns the reason as a string.
 */
export async function registeredIds(
  { hosts, chroot }: ZookeeperMembershipOptions['connect'],
  timeoutMs: number,
): Promise<readonly string[] | string> {
  let failure: unknown;
  for (const server of hosts) {
    let connection: ZooKeeperConnection | undefined;
    try {
      const signal = AbortSignal.timeout(timeoutMs);
      connection = await ZooKeeperConnection.open({
        server,
        sessionTimeoutMs: timeoutMs,
        openTimeoutMs: timeoutMs,
        clock,
        signal,
      });
      const members = new MemberSet();
      members.replace(await connection!.children(`${chroot}/bitacora/servers`, () => {}), '');
      return [...members.ids];
    } catch (error) {
      if (isRefusal(error, refusals.NO_NODE)) return [];
      failure = error;
    } finally {
      await connection?.closeSession();
    }
  }
  return rootMessage(failure);
}
