import { canonicalHostPort } from '../../runtime/host-port.ts';
import { MemberSet } from './member-set.ts';
import type { Membership, Self } from './membership.ts';

/**
 * Takes the members from the option `PEERS`. All nodes can have the same list, because each node ignores its own entry.
 */
export class StaticMembership implements Membership {
  readonly registry = 'list';
  readonly members = new MemberSet();
  isRegistered = false;
  readonly #peers: readonly string[];

  constructor(peers: readonly string[]) {
    this.#peers = peers;
  }

  async join({ id }: Self): Promise<void> {
    this.isRegistered = this.#peers.some((peer) => canonicalHostPort(peer) === id);
    this.members.replace(this.#peers, id);
  }

  async withdraw(): Promise<void> {}

  async leave(): Promise<void> {
    this.members.silence();
  }
}
