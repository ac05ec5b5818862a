import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import { BrokerTakenError, discardThread, type HostedBroker, prepareThread } from './hosted-broker.ts';
import { type NodeLogin, nodeLogin } from './security/broker-access.ts';

export interface LocalBrokerOptions {
  readonly hosted: HostedBroker;
  readonly port: number;
  readonly folder: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

const dialTimeoutMs = 1_000;
/**
 * How long to wait for another node's broker to open its port. That broker may have locked the folder and still be
 * recovering its files.
 */
const otherStartsWithinMs = 15_000;
const lookAgainEveryMs = 200;

/**
 * Lets all nodes of a machine share one broker. A node that finds no broker on the port starts one. Nodes that start
 * later, or lose the race for the folder or port, use the first node's broker.
 */
export class LocalBroker implements Service {
  readonly name = 'local broker';
  readonly #options: LocalBrokerOptions;
  /** Whether this node runs the broker itself. */
  isHost = false;
  #isRetired = false;

  constructor(options: LocalBrokerOptions) {
    this.#options = options;
  }

  /** Starts a broker, or uses the one that already runs. Rejects with a `FatalError` if neither works. */
  async run(): Promise<void> {
    const { hosted, port, clock } = this.#options;
    if (await answers(port, clock)) return this.#join();
    try {
      await hosted.run();
      this.isHost = true;
    } catch (error) {
      if (!(error instanceof BrokerTakenError)) throw error;
      await this.#awaitOther(error);
    }
  }

  /**
   * Uses the broker that already runs. Logs this fact, because a user who is trying out a node may not expect to see
   * another program's data.
   */
  #join(): void {
    discardThread();
    const { port, logger } = this.#options;
    const own = 'for a broker of its own, set BROKER_PORT to a free port and DATA_DIR to another folder';
    logger.info(`this node uses the Kafka broker that already runs at localhost:${port}, with its topics; ${own}`);
  }

  /**
   * Called when this node begins to shut down. If `run` is still waiting for another node's broker to open the shared
   * port, it stops waiting.
   */
  retire(): void {
    this.#isRetired = true;
  }

  async stop(): Promise<void> {
    if (this.isHost) await this.#options.hosted.stop();
  }

  /** The node's login at the broker, or undefined if none is needed. The login changes whenever a broker starts. */
  get login(): NodeLogin | undefined {
    return nodeLogin(this.#options.folder);
  }

  /**
   * Returns a message that names the partition's damaged file and how to repair it, or undefined if this node's own
   * broker has found no damage.
   */
  damageOf(topic: string, partition: number): string | undefined {
    return this.#options.hosted.damageOf(topic, partition);
  }

  get place(): string {
    const { port, folder } = this.#options;
    return this.isHost ? `its own broker at localhost:${port}, data in ${folder}` : `the broker at localhost:${port}`;
  }

  async #awaitOther(taken: BrokerTakenError): Promise<void> {
    const { port, clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + otherStartsWithinMs;
    while (!this.#isRetired && !(await answers(port, clock))) {
      if (clock.monotonicMs() > deadlineMs) {
        throw new FatalError(`${taken.message}; and no broker answers on localhost:${port}`, { cause: taken });
      }
      // `sleep` keeps the process alive, which a timer of `clock` would not.
      await sleep(lookAgainEveryMs);
    }
  }
}

/**
 * Prepares a broker's thread if nothing listens on the port. Call this early, so that the thread loads while the main
 * thread does other work.
 */
export async function prepareBroker(port: number, clock: Clock): Promise<void> {
  if (!(await answers(port, clock))) prepareThread();
}

/** Whether something accepts connections on the port. */
function answers(port: number, clock: Clock): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: 'localhost', port });
    const finish = (isThere: boolean): void => {
      cancel();
      socket.destroy();
      resolve(isThere);
    };
    const cancel = clock.after(dialTimeoutMs, () => finish(false));
    socket.once('connect', () => finish(true));
    socket.once('error', () => finish(false));
  });
}
