import { Backoff, type Clock, pause } from '../../../runtime/clock.ts';
import { rootMessage } from '../../../runtime/errors.ts';
import type { Logger } from '../../../runtime/logger.ts';
import { type Session, ZooKeeperConnection } from './connection.ts';

const firstRetryMs = 250;
const retryCapMs = 10_000;

export interface SessionLoopOptions {
  /** `host:port` of each server. */
  readonly hosts: readonly string[];
  readonly sessionTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Keeps a ZooKeeper session open. It reconnects when a connection ends, and starts a new session if the old one has
 * expired.
 */
export class SessionLoop {
  connection: ZooKeeperConnection | undefined;
  readonly #options: SessionLoopOptions;
  #session: Session | undefined;
  #formerId: Buffer | undefined;
  #isDown = false;
  #hasWorked = false;

  constructor(options: SessionLoopOptions) {
    this.#options = options;
  }

  /** Whether `id` identifies this node's previous session. */
  isFormer(id: Buffer): boolean {
    return this.#formerId?.equals(id) ?? false;
  }

  /** Records that the open connection works, which ends an outage. */
  worked(): void {
    this.#hasWorked = true;
    if (this.#isDown) this.#options.logger.info('ZooKeeper is available again');
    this.#isDown = false;
  }

  /**
   * Calls `serve` with each connection. `serve` must resolve when its connection has ended. Resolves after `signal`
   * aborts.
   */
  async run(serve: (connection: ZooKeeperConnection) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { hosts, sessionTimeoutMs, clock, logger } = this.#options;
    // Leaves time to try every server before the session expires.
    const openTimeoutMs = (sessionTimeoutMs * 2) / 3 / hosts.length;
    // The session expires unless this node reconnects in time, so the retry delays stay well below the session timeout.
    const capMs = Math.min(retryCapMs, sessionTimeoutMs / 4);
    const backoff = new Backoff(Math.min(firstRetryMs, capMs), capMs);
    let failures = 0;
    for (let turn = Math.floor(Math.random() * hosts.length); !signal.aborted; turn += 1) {
      const server = hosts[turn % hosts.length]!;
      const startMs = clock.monotonicMs();
      this.#hasWorked = false;
      let failure: unknown;
      try {
        const session = this.#session;
        const connection = await ZooKeeperConnection.open({
          server,
          sessionTimeoutMs,
          openTimeoutMs,
          session,
          clock,
          signal,
        });
        if (session !== undefined && !connection?.session.id.equals(session.id)) this.#formerId = session.id;
        this.#session = connection?.session;
        if (connection === undefined) {
          logger.warn('the ZooKeeper session has expired; registering again');
          continue;
        }
        this.connection = connection;
        await serve(connection);
        this.connection = undefined;
        failure = connection.failure;
      } catch (error) {
        failure = error;
      }
      if (signal.aborted) return;
      logger.debug(`lost ZooKeeper at ${server}: ${rootMessage(failure)}`);
      if (this.#hasWorked) {
        failures = 0;
        if (clock.monotonicMs() - startMs > sessionTimeoutMs) backoff.reset();
      } else {
        failures += 1;
        if (failures % hosts.length !== 0) continue;
        const reason = `${hosts.join(', ')}: ${rootMessage(failure)}`;
        if (!this.#isDown) logger.warn(`ZooKeeper is not available (${reason}); keeping the last known members`);
        this.#isDown = true;
      }
      await pause(clock, backoff.nextMs(), signal);
    }
  }
}
