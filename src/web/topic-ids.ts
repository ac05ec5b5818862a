// Keeps each version and position together with the id of its topic, for the web client and the TypeScript client.
// After a topic was recreated or mirrored, an old offset names a different record.

/** A client keeps the sessions of at most this many former topics. */
const leftMax = 4;

/**
 * Keeps a session for each topic that a table has had. Responses from the former topic may still arrive after the first
 * one from the new topic, so their positions must neither join the new session nor replace it.
 */
export class TopicSessions<Session> {
  /** The id of the topic of `current`. It is undefined until a node sends one. */
  topicId: string | undefined;
  current: Session;
  readonly #left = new Map<string, Session>();
  readonly #make: () => Session;

  constructor(make: () => Session) {
    this.#make = make;
    this.current = make();
  }

  /** Returns the session of the topic that a response names. A topic that is new to the client becomes current. */
  of(topicId: string | undefined): Session {
    return topicId === this.topicId ? this.current : (this.#left.get(topicId!) ?? this.moveTo(topicId));
  }

  /** Makes a topic current, even one that the client has left. Call it when a node has refused the session. */
  moveTo(topicId: string | undefined): Session {
    const left = this.#left;
    if (topicId && this.topicId && topicId !== this.topicId) {
      left.set(this.topicId, this.current);
      this.current = left.get(topicId) ?? this.#make();
      left.delete(topicId);
      if (left.size > leftMax) left.delete(left.keys().next().value!);
    }
    this.topicId = topicId ?? this.topicId;
    return this.current;
  }
}

/**
 * Adds `topicId` to a row's version. The member is not enumerable, so it does not show when a program prints or
 * compares rows.
 */
export function withTopicId<T extends object>(version: T, topicId: string | null | undefined): T {
  return topicId ? Object.defineProperty(version, 'topicId', { value: topicId }) : version;
}
