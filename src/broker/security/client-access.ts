import { KafkaError, type KafkaErrorName } from '../../kafka/protocol/errors.ts';
import { type Entry, membersSuffix, prefixesOf, type Right } from '../../runtime/access.ts';
import { isInternalTopic } from '../topics/topic-name.ts';
import type { Needs } from './rights.ts';

export type ResourceKind = 'topic' | 'group' | 'transaction' | 'cluster';

/**
 * Looks up the topics that a group or transaction uses. A client's rights to these topics decide whether it may use the
 * group or transaction.
 */
export interface TopicsInUse {
  byGroup(groupId: string): Iterable<string>;
  byTransaction(transactionalId: string): Iterable<string>;
}

export interface ClientAccessOptions {
  /**
   * Returns the client's current access entry. It is looked up for each check, because rights may change while a
   * request waits.
   */
  readonly entry: () => Entry;
  readonly needs: Needs;
  /** Whether the topic's table hides some of its fields or rows, so that it takes `admin` to read the records. */
  readonly isCut: (topic: string) => boolean;
  readonly topicsInUse: TopicsInUse;
  /** Logs a refusal. */
  readonly audit: (kind: ResourceKind, name: string) => void;
}

const errors = {
  topic: 'TOPIC_AUTHORIZATION_FAILED',
  group: 'GROUP_AUTHORIZATION_FAILED',
  transaction: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
  cluster: 'CLUSTER_AUTHORIZATION_FAILED',
} as const satisfies Record<ResourceKind, KafkaErrorName>;

const rights = ['read', 'write', 'admin'] as const;

/** Checks a client's rights for one request. Logs only the first refusal of the request. */
export class ClientAccess {
  readonly #options: ClientAccessOptions;
  #hasRefused = false;

  constructor(options: ClientAccessOptions) {
    this.#options = options;
  }

  /** Whether the client may use the resource. This logs no refusal, so it also suits filtering a list. */
  may(kind: ResourceKind, name = ''): boolean {
    const { needs, topicsInUse } = this.#options;
    if (this.#isAdmin) return true;
    switch (kind) {
      case 'topic':
        return this.mayUseTopic(name, needs.topic ?? 'any');
      case 'group':
        return this.#mayUseAll(topicsInUse.byGroup(name), 'read');
      case 'transaction':
        return this.#mayUseAll(topicsInUse.byTransaction(name), 'write');
      case 'cluster':
        return false;
    }
  }

  /**
   * Returns NONE if the client may use the resource, or else the authorization error. Logs the first refusal of the
   * request.
   */
  refusal(kind: ResourceKind, name = ''): KafkaErrorName {
    if (this.may(kind, name)) return 'NONE';
    if (!this.#hasRefused) this.#options.audit(kind, name);
    this.#hasRefused = true;
    return errors[kind];
  }

  /** Throws a `KafkaError` with the authorization error if the client may not use the resource. */
  check(kind: ResourceKind, name = ''): void {
    const error = this.refusal(kind, name);
    if (error === 'NONE') return;
    throw new KafkaError(error, `"${this.#entry.name}" ${this.#lack(kind, name)}.`);
  }

  /**
   * Whether the client has the right to the topic. A right that is limited to a key prefix does not count, because the
   * broker does not check keys.
   */
  mayUseTopic(topic: string, right: Right | 'any'): boolean {
    if (right === 'any') return rights.some((each) => this.mayUseTopic(topic, each));
    // A right to read or write all tables does not cover internal topics, which reveal all groups, or the side topics
    // by which nodes find each other.
    const isSpecial = isInternalTopic(topic) || topic.endsWith(membersSuffix);
    const grants = this.#entry.grants.filter(({ table }) => table !== undefined || !isSpecial);
    return this.#isAdmin || prefixesOf({ grants }, this.#needed(right, topic), topic).includes('');
  }

  /** Whether the client has the right to at least one topic. */
  mayUseSomeTopic(right: Right): boolean {
    return this.#entry.grants.some((grant) => grant.prefix === '' && [right, 'admin'].includes(grant.right));
  }

  #needed(right: Right, topic: string): Right {
    return right === 'read' && this.#options.isCut(topic) ? 'admin' : right;
  }

  #lack(kind: ResourceKind, name: string): string {
    const { topic: right = 'any' } = this.#options.needs;
    switch (kind) {
      case 'topic':
        return `lacks ${right === 'any' ? 'a right' : `the right "${this.#needed(right, name)}"`} to topic "${name}"`;
      case 'group':
        return `may not read all topics of group "${name}"`;
      case 'transaction':
        return `may not write to all topics of transactional id "${name}"`;
      case 'cluster':
        return 'lacks the right "admin" to all tables';
    }
  }

  get #entry(): Entry {
    return this.#options.entry();
  }

  get #isAdmin(): boolean {
    return this.#entry.grants.some(
      ({ right, table, prefix }) => right === 'admin' && table === undefined && prefix === '',
    );
  }

  #mayUseAll(topics: Iterable<string>, right: Right): boolean {
    return this.mayUseSomeTopic(right) && [...topics].every((topic) => this.mayUseTopic(topic, right));
  }
}
