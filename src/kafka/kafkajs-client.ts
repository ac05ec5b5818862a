import { createRequire } from 'node:module';
import kafkajs, { type Kafka } from 'kafkajs';
import { systemClock } from '../runtime/clock.ts';
import { createLogger } from '../runtime/logger.ts';
import { Brokers } from './connection/brokers.ts';
import { isTlsFault } from './connection/client-error.ts';
import { forKafkajs } from './login/for-kafkajs.ts';
import { mechanismOf } from './login/mechanisms.ts';
import type { KafkaConnection } from './options.ts';

export const requestTimeoutMs = 30_000;

const require = createRequire(import.meta.url);

interface RequestQueue {
  readonly pending: readonly unknown[];
  scheduleCheckPendingRequests(): void;
}

// Patches kafkajs so that it schedules a check of its request queue only if requests are waiting. Unpatched, it checks
// an empty queue every millisecond, using a negative timer delay that makes Node.js 24 print a warning.
const { prototype } = require('kafkajs/src/network/requestQueue') as { prototype: RequestQueue };
const { scheduleCheckPendingRequests } = prototype;
prototype.scheduleCheckPendingRequests = function (this: RequestQueue) {
  if (this.pending.length > 0) scheduleCheckPendingRequests.call(this);
};

interface Broker {
  readonly nodeId: string;
  isConnected(): boolean;
  connect(): Promise<void>;
  disconnect(): Promise<void>;
}

// Patches kafkajs to close a connection whose first request has timed out. Unpatched, its next attempt takes that
// connection for ready, and then fails for good with "Broker not connected".
const { prototype: anyBroker } = require('kafkajs/src/broker') as { prototype: Broker };
const { connect } = anyBroker;
anyBroker.connect = function (this: Broker): Promise<void> {
  return connect.call(this).catch(async (error: Error) => {
    if (error.name !== 'KafkaJSRequestTimeoutError') throw error;
    await this.disconnect();
    // This kind of error makes kafkajs try another broker.
    throw new kafkajs.KafkaJSConnectionError(error);
  });
};

type BrokerUse = (found: { readonly nodeId: string; readonly broker: Broker }) => Promise<unknown>;

interface BrokerPool {
  readonly brokers: Readonly<Record<string, Broker>>;
  /**
   * The bootstrap broker to which kafkajs connected first. It is among `brokers` only if Kafka advertises the same
   * address as the user has configured.
   */
  readonly seedBroker: Broker | undefined;
  findBroker(wanted: { readonly nodeId: string }): Promise<Broker>;
  findConnectedBroker(): Promise<Broker>;
  withBroker(use: BrokerUse): Promise<unknown>;
}

// Patches kafkajs to prefer connected brokers. For a request that any broker can answer, unpatched kafkajs picks a
// broker at random, and fails if that broker is down or hangs. Each such attempt takes seconds.
const { prototype: pool } = require('kafkajs/src/cluster/brokerPool') as { prototype: BrokerPool };
const { findConnectedBroker, withBroker } = pool;
pool.findConnectedBroker = async function (this: BrokerPool): Promise<Broker> {
  const hasConnected = Object.values(this.brokers).some((broker) => broker.isConnected());
  return !hasConnected && this.seedBroker?.isConnected() ? this.seedBroker : findConnectedBroker.call(this);
};
pool.withBroker = async function (this: BrokerPool, use: BrokerUse): Promise<unknown> {
  const all = Object.values(this.brokers);
  if (all.length === 0) return withBroker.call(this, use);
  const first = Math.floor(Math.random() * all.length);
  const connected = [...all, this.seedBroker ?? []].flat().filter((broker) => broker.isConnected());
  let refusal: Error | undefined;
  for (const candidate of new Set([...connected, ...all.slice(first), ...all.slice(0, first)])) {
    const { nodeId } = candidate;
    const connecting = candidate.isConnected() ? Promise.resolve(candidate) : this.findBroker({ nodeId });
    const broker = await connecting.catch((error: Error) => {
      if (error.name === 'KafkaJSSASLAuthenticationError') throw error;
      if (refusal === undefined || isTlsFault(error)) refusal = error;
    });
    try {
      if (broker !== undefined) return await use({ nodeId, broker });
    } catch (error) {
      // The loop asks the next broker. If none answers, unpatched kafkajs returns null, which ends a consumer for good.
      if (isPassing(error as Error)) refusal ??= error as Error;
    }
  }
  if (refusal !== undefined) throw refusal;
  return null;
};

/** Whether kafkajs starts a consumer again after this error. */
function isPassing({ name, retriable }: Error & { retriable?: boolean }): boolean {
  return retriable === true || name === 'KafkaJSNumberOfRetriesExceeded';
}

/**
 * Returns the bootstrap list for kafkajs: one broker that responds, or all brokers if none does. Given the full list,
 * kafkajs would keep using its first broker even if that broker hangs.
 */
async function seedsOf({ brokers, clientId, tls }: KafkaConnection): Promise<string[]> {
  const logger = createLogger('silent', { terminal: false });
  // The probe needs no login, because it only asks for the broker's API versions.
  const probes = new Brokers({ connection: { brokers, clientId, tls, sasl: undefined }, clock: systemClock, logger });
  const found = await probes.connectable().catch(() => undefined);
  probes.close();
  return found === undefined ? [...brokers] : [found];
}

/** Returns a kafkajs client for features that the node's own client lacks, such as consumer groups. It logs nothing. */
export function kafkajsClient(connection: KafkaConnection, retries = 3): Kafka {
  const { brokers, clientId, tls, sasl } = connection;
  return new kafkajs.Kafka({
    brokers: brokers.length < 2 ? [...brokers] : () => seedsOf(connection),
    clientId,
    connectionTimeout: 5_000,
    authenticationTimeout: 10_000,
    requestTimeout: requestTimeoutMs,
    retry: { retries, initialRetryTime: 100, maxRetryTime: 2_000 },
    logLevel: kafkajs.logLevel.NOTHING,
    ...(tls !== undefined && { ssl: tls }),
    ...(sasl !== undefined && { sasl: forKafkajs(mechanismOf(sasl, systemClock)) }),
  });
}
