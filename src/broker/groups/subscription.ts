import { WireError, WireReader } from '../../kafka/protocol/wire.ts';

/** The protocol type of consumers. The broker can read the members' metadata only in groups of this type. */
export const consumerProtocolType = 'consumer';

/** Returns all topics that the members subscribe to, or undefined if the metadata of a member cannot be read. */
export function subscribedTopics(metadata: readonly Buffer[]): ReadonlySet<string> | undefined {
  const topics = new Set<string>();
  for (const each of metadata) if (!addTopics(each, topics)) return undefined;
  return topics;
}

/**
 * Adds a member's topics to the set, or returns false if they cannot be read. In every version of the consumer
 * protocol, the metadata starts with the version and the names of the topics.
 */
function addTopics(metadata: Buffer, topics: Set<string>): boolean {
  try {
    const reader = new WireReader(metadata);
    if (reader.int16() < 0) return false;
    for (let left = reader.int32(); left > 0; left -= 1) topics.add(reader.text(reader.int16()));
    return true;
  } catch (error) {
    if (error instanceof WireError) return false;
    throw error;
  }
}
