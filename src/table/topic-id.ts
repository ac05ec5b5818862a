import { createHash } from 'node:crypto';
import type { TopicDescription } from '../kafka/log.ts';
import { getOrAdd } from '../runtime/maps.ts';

// A topic id tells a topic from others of the same name, in which the same offsets stand for other records. It is 22
// ASCII characters long, and equal at all nodes. See docs/adr/0080-an-offset-is-no-identity.md.

/** The prefix of the stand-in id that a topic gets if Kafka has no topic ids. Kafka's own ids have no dot. */
const standIn = 'c.';
const ids = new WeakMap<TopicDescription, string>();

/**
 * Returns Kafka's id of the topic, as Kafka's tools print it. If Kafka has no ids, it returns a hash of the cluster's
 * id and the topic's name, which tells a mirror from its source, but not a recreated topic from its predecessor.
 */
export function topicIdOf(topic: TopicDescription | undefined): string | undefined {
  return topic && getOrAdd(ids, topic, () => newId(topic));
}

function newId({ topicId, clusterId, topic }: TopicDescription): string {
  if (topicId === undefined) return standIn + hashOf(`${clusterId} ${topic}`).slice(standIn.length);
  const bytes = Buffer.from(topicId.replaceAll('-', ''), 'hex');
  return bytes.length === 16 ? bytes.toString('base64url') : hashOf(topicId);
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 22);
}

/**
 * Whether two ids from one Kafka cluster prove that the topic was recreated. A missing id or a stand-in proves nothing,
 * because a node may have opened the topic before Kafka had ids.
 */
export function provesRecreation(a: string | undefined, b: string | undefined): boolean {
  return a !== b && [a, b].every((id) => id !== undefined && !id.startsWith(standIn));
}

/** The length of the first part of a `jointTopicId`. That part is a dot and a hash of the tables' names. */
const namesLength = 8;

/** Returns one id for the topics of all these tables, or undefined if the id of one is unknown. */
export function jointTopicId(tables: readonly { name: string; topicId: string | undefined }[]): string | undefined {
  if (tables.some(({ topicId }) => topicId === undefined)) return undefined;
  if (tables.length < 2) return tables[0]?.topicId;
  const [names, topicIds] = (['name', 'topicId'] as const).map((member) =>
    hashOf(String(tables.map((table) => table[member]).sort())),
  );
  return `.${names}`.slice(0, namesLength) + topicIds!.slice(namesLength);
}

/** Whether two results of `jointTopicId` are for the same tables, and differ. */
export function isReplaced(before: string | undefined, now: string | undefined): boolean {
  const namesOf = (id: string): string => (id.startsWith('.') ? id.slice(0, namesLength) : '');
  return before !== undefined && now !== undefined && before !== now && namesOf(before) === namesOf(now);
}
