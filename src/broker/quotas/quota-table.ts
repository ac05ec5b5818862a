import { KafkaError } from '../../kafka/protocol/errors.ts';

export const entityTypes = ['user', 'client-id'] as const;
export type EntityType = (typeof entityTypes)[number];

/**
 * The user or client that a quota applies to. A null name stands for all users or clients without a quota of their own.
 */
export type QuotaEntity = Readonly<Partial<Record<EntityType, string | null>>>;

/**
 * The supported quotas, both in bytes per second. The broker refuses Kafka's other quotas, so that nobody relies on a
 * quota that is not enforced. Those are `request_percentage`, `controller_mutation_rate`, `connection_creation_rate`,
 * and all quotas for IP addresses.
 */
export const quotaKeys = ['producer_byte_rate', 'consumer_byte_rate'] as const;
export type QuotaKey = (typeof quotaKeys)[number];

export interface EntityQuotas {
  readonly entity: QuotaEntity;
  readonly values: Readonly<Partial<Record<QuotaKey, number>>>;
}

export interface QuotaChange {
  readonly entity: QuotaEntity;
  /** The new value of each quota, or undefined to remove the quota. */
  readonly values: ReadonlyMap<QuotaKey, number | undefined>;
}

export interface QuotaClient {
  readonly user: string;
  /** The client id. If it is empty, only quotas of users apply. */
  readonly clientId: string;
}

/**
 * The quota that applies to a client. `sharedBy` identifies the clients that share it: their traffic is added up and
 * compared with one limit.
 */
export interface AppliedQuota {
  readonly perSecond: number;
  readonly sharedBy: string;
}

/** The most users and clients with quotas. This limits the size of the metadata file, which stores all quotas. */
export const entitiesMax = 10_000;

/**
 * Returns all quotas with the changes applied. Throws a `KafkaError` POLICY_VIOLATION if more than `entitiesMax`
 * entities would have quotas.
 */
export function withChanges(quotas: readonly EntityQuotas[], changes: readonly QuotaChange[]): readonly EntityQuotas[] {
  const byKey = new Map(quotas.map((each) => [entityKey(each.entity), each]));
  for (const { entity, values } of changes) {
    const key = entityKey(entity);
    const after: Partial<Record<QuotaKey, number>> = { ...byKey.get(key)?.values };
    for (const [name, value] of values) {
      if (value === undefined) delete after[name];
      else after[name] = value;
    }
    if (Object.keys(after).length === 0) byKey.delete(key);
    else byKey.set(key, { entity, values: after });
  }
  if (byKey.size > entitiesMax) {
    throw new KafkaError('POLICY_VIOLATION', `At most ${entitiesMax} users and clients can have quotas.`);
  }
  return [...byKey.values()];
}

/** Finds the quota of a client. */
export class QuotaTable {
  readonly #byKey: ReadonlyMap<string, EntityQuotas>;

  constructor(quotas: readonly EntityQuotas[]) {
    this.#byKey = new Map(quotas.map((each) => [entityKey(each.entity), each]));
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  /**
   * Returns the first quota that matches the client, in Kafka's order
   * (https://kafka.apache.org/documentation/#design_quotas).
   */
  appliedTo({ user, clientId }: QuotaClient, key: QuotaKey): AppliedQuota | undefined {
    const hasId = clientId !== '';
    const both = { user, 'client-id': clientId };
    return (
      (hasId ? this.#applied(both, key, both, { user, 'client-id': null }) : undefined) ??
      this.#applied({ user }, key, { user }) ??
      (hasId
        ? this.#applied(both, key, { user: null, 'client-id': clientId }, { user: null, 'client-id': null })
        : undefined) ??
      this.#applied({ user }, key, { user: null }) ??
      (hasId
        ? this.#applied({ 'client-id': clientId }, key, { 'client-id': clientId }, { 'client-id': null })
        : undefined)
    );
  }

  #applied(sharing: QuotaEntity, key: QuotaKey, ...entities: readonly QuotaEntity[]): AppliedQuota | undefined {
    for (const entity of entities) {
      const perSecond = this.#byKey.get(entityKey(entity))?.values[key];
      if (perSecond !== undefined) return { perSecond, sharedBy: entityKey(sharing) };
    }
    return undefined;
  }
}

/**
 * Returns a map key for the entity. A missing entity type is encoded as 0, which differs from every name and from null.
 */
export function entityKey(entity: QuotaEntity): string {
  return JSON.stringify(entityTypes.map((type) => (entity[type] === undefined ? 0 : entity[type])));
}
