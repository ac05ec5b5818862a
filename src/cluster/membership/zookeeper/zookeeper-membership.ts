import { Backoff, type Clock, pause } from '../../../runtime/clock.ts';
import { FatalError, rootMessage } from '../../../runtime/errors.ts';
import { canonicalHostPort } from '../../../runtime/host-port.ts';
import type { Logger } from '../../../runtime/logger.ts';
import { entrySignature, isSame } from '../../signature.ts';
import { MemberSet, membersMax } from '../member-set.ts';
import { type Membership, type Self, takenMessage } from '../membership.ts';
import { isRefusal, type Node, refusals, type ZooKeeperConnection } from './connection.ts';
import { SessionLoop } from './session-loop.ts';

const leaveTimeoutMs = 1_000;
/**
 * How long to wait for a killed process's session to end, in session timeouts. It is more than 1 because ZooKeeper
 * checks for expiry only periodically.
 */
const sessionTimeoutsToWait = 1.5;

export interface ZookeeperMembershipOptions {
  readonly connect: {
    /** `host:port` of each server. */
    readonly hosts: readonly string[];
    /** The prefix of all paths in ZooKeeper, such as `/a/b`. It may be empty. */
    readonly chroot: string;
  };
  /** The session timeout to ask for. The servers may choose another. */
  readonly sessionTimeoutMs: number;
  /** CLUSTER_SECRET. If it is set, only znodes that are signed with it count as members. */
  readonly secret?: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called once if another node is registered under this node's id. */
  readonly onFatal: (error: FatalError) => void;
}

/** The most znodes whose signatures a node reads. The limit keeps an attacker from making nodes read millions. */
const readMax = 4 * membersMax;

/**
 * An ephemeral znode by which this node registers in ZooKeeper. Its data is its name, or a signature if CLUSTER_SECRET
 * is set.
 */
interface Entry {
  readonly path: string;
  readonly name: string;
  /** Set if another ZooKeeper session owns the znode. This node waits until `deadlineMs` for that session to end. */
  other?: { readonly owner: Buffer; readonly connection: ZooKeeperConnection; readonly deadlineMs: number };
  /**
   * Whether another live node has registered under this path: its session still owned the znode after a killed
   * process's session would have expired. It stays false if that znode lacks a valid signature, because anybody could
   * have created it. This node then keeps waiting for the znode to vanish.
   */
  isTaken?: boolean;
}

/**
 * One task of the membership, such as listing the members or registering this node. It returns the most milliseconds to
 * wait before it runs again. It calls `changed` when the data that it has read changes.
 */
type Step = (connection: ZooKeeperConnection, changed: () => void) => Promise<number>;

/**
 * Finds members in ZooKeeper. Each member has an ephemeral znode there, which vanishes when its session ends. With
 * CLUSTER_SECRET, the znode's data is a signature of its path and session, so a copied znode is invalid. Anybody who
 * may write to ZooKeeper can still remove or replace znodes. That hides nodes from each other, but does not stop them.
 */
export class ZookeeperMembership implements Membership {
  readonly registry = 'zookeeper';
  readonly members = new MemberSet();
  readonly #options: ZookeeperMembershipOptions;
  readonly #folder: string;
  readonly #session: SessionLoop;
  readonly #leaving = new AbortController();
  #running: Promise<void> | undefined;
  /** The connection over which this node was last found registered. */
  #registeredOver: ZooKeeperConnection | undefined;
  #complaint: string | undefined;
  #hasRemarked = false;
  #withdrawn: Promise<void> | undefined;

  constructor(options: ZookeeperMembershipOptions) {
    const { connect, sessionTimeoutMs, clock, logger } = options;
    this.#options = options;
    this.#folder = `${connect.chroot}/bitacora`;
    this.#session = new SessionLoop({ hosts: connect.hosts, sessionTimeoutMs, clock, logger });
  }

  async join(self: Self): Promise<void> {
    if (this.#running !== undefined) return;
    const server: Entry = { path: `${this.#folder}/servers/${self.id}`, name: self.id };
    const socket = self.socket && { path: `${this.#folder}/sockets/${self.socket}`, name: self.socket };
    const steps: Step[] = [
      (connection, changed) => this.#look(connection, self.id, changed),
      async (connection, changed) => {
        if (server.isTaken) return Number.POSITIVE_INFINITY;
        const waitMs = await this.#register(server, connection, changed);
        if (server.isTaken) this.#options.onFatal(new FatalError(takenMessage(self.id)));
        return waitMs;
      },
      // Register the Avro address only after the node's id. A second node with the same id then never publishes its
      // address.
      async (connection, changed) =>
        socket && this.#registeredOver === connection
          ? this.#register(socket, connection, changed)
          : Number.POSITIVE_INFINITY,
    ];
    this.#running = this.#session.run((connection) => this.#serve(connection, steps), this.#leaving.signal);
  }

  /** Ends the ZooKeeper session, which removes this node's znodes. The list of members is no longer updated. */
  withdraw(): Promise<void> {
    this.#withdrawn ??= this.#endSession();
    return this.#withdrawn;
  }

  leave(): Promise<void> {
    this.members.silence();
    return this.withdraw();
  }

  get isRegistered(): boolean {
    return this.#registeredOver !== undefined && !this.#registeredOver.over.aborted;
  }

  /**
   * Runs the `steps`, which list the members and register this node, until the connection ends. They all run again
   * whenever a ZooKeeper watch fires, when the wait that a step asked for is over, and after a failure.
   */
  async #serve(connection: ZooKeeperConnection, steps: readonly Step[]): Promise<void> {
    const { clock } = this.#options;
    const backoff = new Backoff(250, 10_000);
    while (!connection.over.aborted) {
      const change = new AbortController();
      let waitMs = Number.POSITIVE_INFINITY;
      let failure: string | undefined;
      for (const step of steps) {
        try {
          waitMs = Math.min(waitMs, await step(connection, () => change.abort()));
        } catch (error) {
          failure ??= rootMessage(error);
        }
      }
      if (connection.over.aborted) return;
      this.#complain(failure);
      if (failure === undefined) backoff.reset();
      else waitMs = Math.min(waitMs, backoff.nextMs());
      if (waitMs < Number.POSITIVE_INFINITY) await pause(clock, waitMs, change.signal);
      else if (!change.signal.aborted) {
        await new Promise((resolve) => change.signal.addEventListener('abort', resolve, { once: true }));
      }
    }
  }

  async #look(connection: ZooKeeperConnection, ownId: string, changed: () => void): Promise<number> {
    const path = `${this.#folder}/servers`;
    try {
      const names = await connection.children(path, changed);
      this.#session.worked();
      if (this.#options.secret === undefined) this.members.replace(names, ownId);
      else await this.#lookAtSigned(names, ownId, connection, changed);
      return Number.POSITIVE_INFINITY;
    } catch (error) {
      if (!isRefusal(error, refusals.NO_NODE)) throw error;
      await makePath(connection, path);
      return 0;
    }
  }

  async #lookAtSigned(
    names: readonly string[],
    ownId: string,
    connection: ZooKeeperConnection,
    changed: () => void,
  ): Promise<void> {
    const { ids } = this.members;
    const others = names.filter((name) => name !== ownId);
    const possible = others.filter((name) => canonicalHostPort(name) !== undefined);
    // Only `readMax` znodes are read. Put the known members first, so that a flood of forged znodes cannot push them
    // out.
    const inOrder = [...possible.filter((name) => ids.has(name)), ...possible.filter((name) => !ids.has(name))];
    const signed: string[] = [];
    let vanished = 0;
    const read = inOrder.slice(0, readMax).map(async (name) => {
      const path = `${this.#folder}/servers/${name}`;
      const node = await connection.read(path, changed);
      if (node === undefined) vanished += 1;
      else if (this.#isAuthentic(path, node)) signed.push(name);
    });
    await Promise.all(read);
    const ignored = others.length - signed.length - vanished;
    this.members.replace(signed, ownId, ignored);
    if (ignored === 0 || this.#hasRemarked) return;
    this.#hasRemarked = true;
    this.#options.logger.warn(
      `ignoring entries in ZooKeeper that are not signed with this node's CLUSTER_SECRET (${ignored} so far): ` +
        'set the same secret on all nodes; if they have it, somebody else writes there',
    );
  }

  /**
   * Whether the znode at `path` was signed with CLUSTER_SECRET for the session that owns it. Without CLUSTER_SECRET,
   * every znode passes.
   */
  #isAuthentic(path: string, { data, owner }: Node): boolean {
    const { secret } = this.#options;
    return secret === undefined || isSame(data, signatureOf(path, owner, secret));
  }

  /**
   * Creates this node's znode if it is missing. If another session owns the znode, waits for that session to end, and
   * never deletes the znode. Returns the most milliseconds to wait before the next call.
   */
  async #register(entry: Entry, connection: ZooKeeperConnection, changed: () => void): Promise<number> {
    const { secret, clock, logger } = this.#options;
    const { path, name, other } = entry;
    const node = await connection.read(path, changed);
    if (node === undefined) {
      await create(connection, path, secret === undefined ? name : signatureOf(path, connection.session.id, secret));
      // Return a wait of 0 ms, so that the caller calls this method again immediately. That call finds out which
      // session owns the znode now, and sets a watch on the znode.
      return 0;
    }
    const { owner } = node;
    if (owner.equals(connection.session.id)) {
      this.#registeredOver = connection;
      return Number.POSITIVE_INFINITY;
    }
    // If the znode belongs to this node's previous session, wait without a deadline until that session expires.
    // Deleting the znode is unsafe. It could expire just before the deletion, another node could register the same
    // path, and the deletion would remove that node's znode.
    if (this.#session.isFormer(owner)) return Number.POSITIVE_INFINITY;
    const nowMs = clock.monotonicMs();
    // Another ZooKeeper session owns the znode, so wait for that session to expire. Set a new deadline if the session
    // differs from the one seen last time. Do so after a reconnect too, because a restarted server gives all sessions
    // their full timeout again.
    if (other?.connection !== connection || !other.owner.equals(owner)) {
      logger.info(`another session holds ${path} in ZooKeeper; waiting for it to end`);
      const waitMs = connection.session.timeoutMs * sessionTimeoutsToWait;
      entry.other = { owner, connection, deadlineMs: nowMs + waitMs };
      return waitMs;
    }
    if (nowMs < other.deadlineMs) return other.deadlineMs - nowMs;
    const isTaken = this.#isAuthentic(path, node);
    if (entry.isTaken !== isTaken) {
      const why = isTaken ? '' : ' without CLUSTER_SECRET, so other nodes cannot find this one until it ends';
      logger.warn(`another session still holds ${path} in ZooKeeper${why}`);
    }
    entry.isTaken = isTaken;
    return Number.POSITIVE_INFINITY;
  }

  #complain(failure: string | undefined): void {
    if (failure === this.#complaint) return;
    this.#complaint = failure;
    const { logger } = this.#options;
    if (failure === undefined) {
      logger.info('ZooKeeper accepts the requests of this node again');
    } else {
      logger.warn(`ZooKeeper refuses a request of this node (${failure}), so nodes may not find each other; retrying`);
    }
  }

  async #endSession(): Promise<void> {
    this.#leaving.abort();
    const { connection } = this.#session;
    if (connection !== undefined) {
      const cancel = this.#options.clock.after(leaveTimeoutMs, () => void connection.destroy());
      await connection.closeSession();
      cancel();
    }
    await this.#running;
  }
}

async function create(connection: ZooKeeperConnection, path: string, data: string): Promise<void> {
  try {
    await connection.createEphemeral(path, Buffer.from(data));
  } catch (error) {
    if (!isRefusal(error, refusals.NODE_EXISTS, refusals.NO_NODE)) throw error;
    if (error.code === refusals.NO_NODE) await makePath(connection, parentOf(path));
  }
}

/**
 * Creates a path in ZooKeeper, with its missing parents. It tries the full path first, because this client may lack the
 * right to create the upper levels.
 */
async function makePath(connection: ZooKeeperConnection, path: string): Promise<void> {
  try {
    await connection.createPersistent(path);
  } catch (error) {
    if (isRefusal(error, refusals.NODE_EXISTS)) return;
    if (!isRefusal(error, refusals.NO_NODE) || parentOf(path) === '') throw error;
    await makePath(connection, parentOf(path));
    await makePath(connection, path);
  }
}

function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}

/**
 * Signs a znode's path and the session that creates the znode. ZooKeeper itself reports which session owns a znode, so
 * the signature is invalid if another session copies it.
 */
function signatureOf(path: string, session: Buffer, secret: string): string {
  return entrySignature(`${path} ${session.toString('hex')}`, secret);
}
