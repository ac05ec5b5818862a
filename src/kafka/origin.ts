// A record that nodes write for each other names its origin: the topic that it was written to. Nodes need that to
// recognize records that MirrorMaker or `bitacora import` has copied into another topic, where their offsets, producer
// ids and addresses mean nothing. See docs/adr/0081-records-name-their-topic.md.

/**
 * The ids that distinguish a topic from its copies. An id is undefined if Kafka has none, or if an older release did
 * not write it.
 */
export interface Origin {
  readonly clusterId?: string | undefined;
  readonly topicId?: string | undefined;
}

/** The header that holds a tombstone's origin as JSON, because a tombstone has no value that could hold it. */
const originHeader = 'bitacora-origin';

export function originOf({ clusterId, topicId }: Origin): Origin {
  return { clusterId, topicId };
}

/**
 * Whether two topics are known to differ. Topic ids decide if both have one, because two Kafkas that start from one
 * Compose file have the same cluster id.
 */
export function areDifferent(a: Origin | undefined, b: Origin | undefined): boolean {
  for (const id of ['topicId', 'clusterId'] as const) {
    if (typeof a?.[id] === 'string' && typeof b?.[id] === 'string') return a[id] !== b[id];
  }
  return false;
}

/** Returns the headers of a tombstone that is written to `topic`. */
export function originHeaders(topic: Origin): [name: string, value: Buffer][] {
  return [[originHeader, Buffer.from(JSON.stringify({ origin: originOf(topic) }))]];
}

/**
 * Whether a record of the topic `here` was first written to another topic, as the member `origin` of its JSON says.
 * `value` is undefined for a tombstone. Records of releases before 0.6.0 have no origin, and never count as copies.
 */
export function isCopy(here: Origin, value: string | undefined, headers?: ReadonlyMap<string, Buffer>): boolean {
  try {
    const fields = JSON.parse(value ?? headers?.get(originHeader)?.toString() ?? '{}') as { readonly origin?: Origin };
    return areDifferent(fields.origin, here);
  } catch {
    return false;
  }
}
