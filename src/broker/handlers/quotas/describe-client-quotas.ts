import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { describeClientQuotasApi } from '../../../kafka/protocol/messages/describe-client-quotas.ts';
import type { MessageValue } from '../../../kafka/protocol/schema.ts';
import type { ClientQuotas } from '../../quotas/client-quotas.ts';
import { type EntityQuotas, type EntityType, entityTypes, type QuotaEntity } from '../../quotas/quota-table.ts';
import { handler } from '../../server/handler.ts';

type Component = MessageValue<typeof describeClientQuotasApi.request>['components'][number];

/** The match types of a filter (KIP-546). `any` matches every name of the entity type, including the default. */
const matchTypes = { exact: 0, default: 1, any: 2 } as const;
/** Kafka also has quotas by IP address. This broker has none, so a filter by address finds nothing. */
const addressType = 'ip';

/**
 * Handles DescribeClientQuotas (key 48, KIP-546), which lists the quotas that match a filter. With `strict`, an entity
 * matches only if the filter names all its types. For example, a strict filter by user omits a quota for a user and a
 * client id together.
 */
export function describeClientQuotas(quotas: ClientQuotas) {
  return handler(describeClientQuotasApi, {
    handle(_context, { components, strict }) {
      const types = new Set<string>();
      for (const component of components) {
        checkComponent(component);
        if (types.has(component.entityType)) {
          throw refused(`Entity type ${component.entityType} is in the filter twice.`);
        }
        types.add(component.entityType);
      }
      if (types.has(addressType) && types.size > 1) throw refused('An ip filter cannot be combined with others.');
      const isWanted = ({ entity }: EntityQuotas): boolean =>
        components.every((component) => isMatch(entity, component)) &&
        (!strict || Object.keys(entity).every((type) => types.has(type)));
      return { errorMessage: null, entries: quotas.list().filter(isWanted).map(described) };
    },
  });
}

function checkComponent({ entityType, matchType, match }: Component): void {
  if (entityType === '') throw refused('The entity type must not be empty.');
  if (entityType !== addressType && !isEntityType(entityType)) {
    throw new KafkaError('UNSUPPORTED_VERSION', `Unsupported entity type ${entityType}`);
  }
  if (!Object.values<number>(matchTypes).includes(matchType)) throw refused(`Unknown match type ${matchType}.`);
  if ((matchType === matchTypes.exact) !== (match !== null)) {
    throw refused('A filter must have a match value if, and only if, its match type is exact.');
  }
}

function isMatch(entity: QuotaEntity, { entityType, matchType, match }: Component): boolean {
  if (!isEntityType(entityType)) return false;
  const name = entity[entityType];
  if (name === undefined) return false;
  return matchType === matchTypes.any || name === match;
}

function described({ entity, values }: EntityQuotas) {
  return {
    entity: Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName })),
    values: Object.entries(values).map(([key, value]) => ({ key, value })),
  };
}

const isEntityType = (type: string): type is EntityType => (entityTypes as readonly string[]).includes(type);
const refused = (message: string): KafkaError => new KafkaError('INVALID_REQUEST', message);
