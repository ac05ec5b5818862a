import { attempt } from '../../formats/codec.ts';
import { Span } from '../../formats/times/span.ts';
import { boolean, eachTopic, type OptionType, oneOf } from '../../runtime/options/option-types.ts';
import { suggestion, UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { keyFormatType, valueFormatType } from '../../server/config/format-options.ts';
import { options } from '../../server/config/options.ts';
import { typesFor } from '../../server/config/type-settings.ts';
import type { Wishes } from '../../server/explore/local-sql.ts';
import { boundMsOf } from '../../server/time-range.ts';
import { isTimeOfDay, timeOfDayPattern, withFixedTimes } from '../moments.ts';

/** Returns the time that a text means. Throws unless it is a date, a time or a duration. */
function timeWishOf(text: string): NonNullable<Wishes['since']> {
  const nowMs = Date.now();
  const ms = options.since.type.parse(text) ?? (Span.parse(text) && nowMs - boundMsOf('', text, nowMs));
  return ms === undefined ? { text, timeMs: boundMsOf('', text, nowMs) } : { text: `${ms}ms`, ms };
}

const time: OptionType<string> = {
  label: 'a date (2026-03-01), a time (2026-03-01T10:00Z or 10:00), or a duration of at least a second (24h)',
  placeholder: 'TIME',
  parse: (text) => (isTimeOfDay(text) || (attempt(() => timeWishOf(text).ms ?? 1) ?? 0) > 0 ? text : undefined),
};
/** The colons of a time do not end the name of a topic. */
const timeOfEachTopic = eachTopic(time, `\\d{4}-\\d\\d-\\d\\d[T ].+|${timeOfDayPattern}|[^:]+`);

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
  strictColumns: { help: 'Always on.', isUnlisted: true },
  newestSchema: {
    type: eachTopic(boolean),
    help: 'With a broker: false shows each record only with the fields of its own schema. Default: rows of older schemas get the defaults and alias names of the newest one.',
  },
  since: {
    type: timeOfEachTopic,
    help: 'With a broker: how far back a table of records reaches, such as 24h, 12:00, 2026-03-01 or 2026-03-01T10:00Z. Default: as far as memory allows, and for SQL the whole log.',
  },
  until: {
    type: timeOfEachTopic,
    help: 'With a broker: SQL sees only the earlier records of a table of records. It takes the same forms as --since.',
  },
  complete: { help: 'The same as --sql-records complete.', isUnlisted: true },
} as const;

type WishFlags = Omit<ValuesOf<typeof wishFlags>, 'complete' | 'strictColumns'> & {
  readonly zone?: string | undefined;
};

/** Applies `withFixedTimes` to each topic. Call it once, so that a topic opened tomorrow gets the same day. */
export function withFixedWishes<Flags extends WishFlags>(flags: Flags, note: (line: string) => void): Flags {
  const since = new Map(flags.since);
  const until = new Map(flags.until);
  const notes = new Set<string>();
  for (const topic of new Set(['', ...since.keys(), ...until.keys()])) {
    const [from, to] = [flags.since, flags.until].map((texts) => texts?.get(topic) ?? texts?.get(''));
    const fixed = withFixedTimes({ since: from, until: to, zone: flags.zone }, (line) => notes.add(line));
    if (since.has(topic)) since.set(topic, fixed.since!);
    if (until.has(topic) || fixed.until !== until.get('')) until.set(topic, fixed.until!);
  }
  for (const line of notes) note(line);
  return { ...flags, since, until };
}

/** Takes flags that `withFixedWishes` has returned. */
export function wishesFor(flags: WishFlags, topic: string): Wishes {
  const { rows, keyFormat, valueFormat, types = [], newestSchema, since, until } = flags;
  const chosen = <T>(values: ReadonlyMap<string, T> | undefined): T | undefined =>
    values?.get(topic) ?? values?.get('');
  const timeIn = (texts: WishFlags['since']): Wishes['since'] => {
    const text = chosen(texts);
    if (text === undefined) return undefined;
    return { ...timeWishOf(text), isOnlyForRecords: !texts!.has(topic) };
  };
  const own = typesFor(types, topic);
  const wishes = {
    rows: chosen(rows),
    keyFormat: chosen(keyFormat),
    valueFormat: chosen(valueFormat),
    types: Object.keys(own).length > 0 ? own : undefined,
    newestSchema: chosen(newestSchema),
    since: timeIn(since),
    until: timeIn(until),
  };
  return Object.fromEntries(Object.entries(wishes).filter(([, value]) => value !== undefined));
}

/** Throws if a flag names a topic that is not among the `listed` ones, or leaves a topic no time. */
export function checkNamedTopics(flags: WishFlags, listed: readonly string[]): void {
  const { rows, keyFormat, valueFormat, types = [], newestSchema, since, until } = flags;
  const names = [rows, keyFormat, valueFormat, newestSchema, since, until].flatMap((values) => [
    ...(values?.keys() ?? []),
  ]);
  const nowMs = Date.now();
  for (const wishes of names.map((name) => wishesFor(flags, name))) {
    const [sinceMs, untilMs] = [wishes.since, wishes.until].map((wish) => wish && (wish.timeMs ?? nowMs - wish.ms!));
    if (sinceMs === undefined || untilMs === undefined || sinceMs < untilMs) continue;
    throw new UsageError(
      '--since must be earlier than --until. A duration counts back from now, as in --since 2d --until 1d',
    );
  }
  const stray = [...names, ...types.map(({ table = '' }) => table)].find(
    (name) => name !== '' && !listed.includes(name),
  );
  if (stray !== undefined) {
    throw new UsageError(`a flag names the topic "${stray}", which Kafka does not list${suggestion(stray, listed)}`);
  }
}
