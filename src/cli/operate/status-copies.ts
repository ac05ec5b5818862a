// Collects the evidence for "All is well": where Kafka's partitions end, and what each node says of its copies.

import { type PeerHttp, PeerRequestError } from '../../cluster/peer-http.ts';
import { type TopicEnds, topicEnds } from '../../kafka/cluster-state.ts';
import type { Brokers } from '../../kafka/connection/brokers.ts';
import type { Copies, TopicCopy } from '../../node/copies.ts';
import { unlessAborted } from '../../runtime/clock.ts';
import type { NodeCopies } from './findings.ts';

const bodyBytesMax = 16 * 1024 * 1024;

/** Asks Kafka where the topic's partitions end. Returns the reason as a string if Kafka does not tell. */
export async function askEnds(brokers: Brokers, topic: string, timeoutMs: number): Promise<TopicEnds | string> {
  const asked = topicEnds(brokers, topic).then(
    (ends) => ends ?? 'Kafka has no such topic, or hides it from this login',
    (error: Error) => error.message,
  );
  return (await unlessAborted(asked, AbortSignal.timeout(timeoutMs))) ?? 'Kafka does not respond';
}

/**
 * Asks a node for the state of its copies. `endsAtMs` is the `performance.now()` at which Kafka reported the end
 * offsets. Rejects with a `PeerRequestError`.
 */
export async function askCopies(http: PeerHttp, timeoutMs: number, endsAtMs: number): Promise<NodeCopies> {
  const afterEndsMs = Math.floor(performance.now() - endsAtMs);
  const request = { path: '/health/copies', accept: 'application/json', timeoutMs, bodyBytesMax };
  const { status, body } = await http.send(request);
  const copies = status === 200 ? parseCopies(body.toString()) : undefined;
  if (copies === undefined) throw new PeerRequestError('failed', `its response has status ${status} and no copies`);
  return { ...copies, afterEndsMs };
}

/** Returns undefined unless the text is a response of `/health/copies`. */
export function parseCopies(text: string): Copies | undefined {
  try {
    const { ageMaxMs, peers, topics } = JSON.parse(text) as Copies;
    return { ageMaxMs: optional(ageMaxMs, amount), peers: amount(peers), topics: topics.map(topicCopy) };
  } catch {
    return undefined;
  }
}

function topicCopy({ topic, topicId, ready, ageMs, lookUp, lookUpInAllParts, partitions }: TopicCopy): TopicCopy {
  return {
    topic: word(topic),
    topicId: optional(topicId, word),
    ready: ready === true,
    ageMs: optional(ageMs, amount),
    lookUp: word(lookUp),
    lookUpInAllParts: optional(lookUpInAllParts, word),
    partitions: partitions.map(({ partition, position, ageMs }) => ({
      partition: amount(partition),
      position: amount(position),
      ageMs: optional(ageMs, amount),
    })),
  };
}

function optional<T>(value: unknown, parse: (value: unknown) => T): T | undefined {
  return value === undefined ? undefined : parse(value);
}

function amount(value: unknown): number {
  if (typeof value !== 'number' || !(value >= 0)) throw new Error('expected an amount');
  return value;
}

/** Returns the value if it is a word of harmless characters, and throws otherwise. It will be printed on a terminal. */
function word(value: unknown): string {
  if (typeof value !== 'string' || !/^[\w.+/=-]{1,249}$/.test(value)) throw new Error('expected a word');
  return value;
}
