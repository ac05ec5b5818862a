import { boolean, eachTopic, oneOf } from '../../runtime/options/option-types.ts';
import { suggestion, UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { keyFormatType, valueFormatType } from '../../server/config/format-options.ts';
import { options } from '../../server/config/options.ts';
import { typesFor } from '../../server/config/type-settings.ts';
import type { Wishes } from '../../server/explore/local-sql.ts';

/**
 * The flags that override the guessed settings of a topic. They have no environment variables, because variables such
 * as KEY_FORMAT are meant for a node.
 */
export const wishFlags = {
  rows: {
    type: eachTopic(oneOf('keys', 'records')),
    help: 'With a broker: keys for the last value of each key, or records for a row for each record. Default: keys for a compacted topic and for Debezium.',
  },
  keyFormat: { type: eachTopic(keyFormatType), help: 'With a broker: how keys are written. Default: a guess.' },
  valueFormat: { type: eachTopic(valueFormatType), help: 'With a broker: how values are written. Default: a guess.' },
  types: {
    type: options.types.type,
    help: 'With a broker: types for fields that have no schema, such as orders:created=epoch_ms. They replace all that are guessed for the topic.',
  },
  strictColumns: {
    help: 'With a broker: in SQL, a value that does not fit its declared type is NULL. Without this, its column widens to text or json.',
  },
  newestSchema: {
    type: eachTopic(boolean),
    help: 'With a broker: false shows each record only with the fields of its own schema. Default: rows of older schemas get the defaults and alias names of the newest one.',
  },
  since: {
    type: eachTopic(options.since.type),
    help: 'With a broker: how far back a table of records reaches, such as 24h. Default: as far as memory allows.',
  },
} as const;

type WishFlags = ValuesOf<typeof wishFlags>;

export function wishesFor(flags: WishFlags, topic: string): Wishes {
  const { rows, keyFormat, valueFormat, types = [], strictColumns, newestSchema, since } = flags;
  const chosen = <T>(values: ReadonlyMap<string, T> | undefined): T | undefined =>
    values?.get(topic) ?? values?.get('');
  const ms = chosen(since);
  const own = typesFor(types, topic);
  const wishes = {
    rows: chosen(rows),
    keyFormat: chosen(keyFormat),
    valueFormat: chosen(valueFormat),
    types: Object.keys(own).length > 0 ? own : undefined,
    strictColumns: strictColumns || undefined,
    newestSchema: chosen(newestSchema),
    since: ms && { text: `${ms}ms`, ms, isOnlyForRecords: !since!.has(topic) },
  };
  return Object.fromEntries(Object.entries(wishes).filter(([, value]) => value !== undefined));
}

/** Throws if a flag names a topic that is not among the `listed` ones. */
export function checkNamedTopics(flags: WishFlags, listed: readonly string[]): void {
  const { rows, keyFormat, valueFormat, types = [], newestSchema, since } = flags;
  const names = [rows, keyFormat, valueFormat, newestSchema, since].flatMap((values) => [...(values?.keys() ?? [])]);
  const stray = [...names, ...types.map(({ table = '' }) => table)].find(
    (name) => name !== '' && !listed.includes(name),
  );
  if (stray !== undefined) {
    throw new UsageError(`a flag names the topic "${stray}", which Kafka does not list${suggestion(stray, listed)}`);
  }
}
