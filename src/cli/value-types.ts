import { isHostPort } from '../runtime/host-port.ts';
import { httpUrl, integer, type OptionType, oneOf, text } from '../runtime/options/option-types.ts';
import { durationMs, explainComma } from '../runtime/options/quantities.ts';

/** The largest int32. Kafka's protocol uses that type for partition ids and counts. */
export const int32Max = 2 ** 31 - 1;

export const partitionId = integer(0, int32Max);
export const anyText = text(/^.*$/s, 'text');
export const groupName = text(/^.+$/s, 'non-empty text', 'NAME');

/** Parses `name=value`. The value may be empty or contain `=`. */
export const nameValue: OptionType<readonly [name: string, value: string]> = {
  label: 'name=value',
  placeholder: 'NAME=VALUE',
  parse: (value) => {
    const at = value.indexOf('=');
    return at < 1 ? undefined : [value.slice(0, at), value.slice(at + 1)];
  },
};

/** Parses the separator between a key and a value. `\t` stands for a tab, which is hard to type in a shell. */
export const separator: OptionType<string> = {
  label: 'non-empty text, \\t for a tab',
  placeholder: 'TEXT',
  parse: (value) => value.replaceAll('\\t', '\t') || undefined,
};

/** A topic and some of its partitions. */
export interface TopicPartitions {
  readonly topic: string;
  /** The chosen partitions, or undefined for all of them. */
  readonly partitions: readonly number[] | undefined;
}

export const topicPartitions: OptionType<TopicPartitions> = {
  label: 'TOPIC or TOPIC:PARTITION,...',
  placeholder: 'TOPIC[:PARTITION,...]',
  parse: (value) => {
    const [, topic, list] = /^([A-Za-z0-9._-]+)(?::(\d{1,9}(?:,\d{1,9})*))?$/.exec(value) ?? [];
    if (topic === undefined) return undefined;
    return { topic, partitions: list === undefined ? undefined : [...new Set(list.split(',').map(Number))] };
  },
};

/** A position in each partition of a topic. */
export type OffsetTarget =
  | { readonly kind: 'earliest' }
  | { readonly kind: 'latest' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'time'; readonly timestampMs: number };

/**
 * Matches an ISO 8601 date, with an optional time. As in ECMAScript, a time without a zone is local time, but a date
 * alone is UTC.
 */
const isoTime = /^\d{4}-\d\d-\d\d(T\d\d:\d\d(:\d\d(\.\d{1,9})?)?(Z|[+-]\d\d:\d\d)?)?$/;

/**
 * Parses the target of an offset reset: `earliest`, `latest`, an offset, an ISO 8601 time, or `@` followed by
 * milliseconds since 1970.
 */
export const offsetTarget: OptionType<OffsetTarget> = {
  label: 'earliest, latest, an offset, a time such as 2030-01-31T12:00:00Z, or @ and milliseconds since 1970',
  placeholder: 'WHERE',
  parse: (value) => {
    const kind = oneOf('earliest', 'latest').parse(value);
    if (kind !== undefined) return { kind };
    if (/^\d{1,15}$/.test(value)) return { kind: 'offset', offset: Number(value) };
    if (/^@\d{1,15}$/.test(value)) return { kind: 'time', timestampMs: Number(value.slice(1)) };
    const timestampMs = isoTime.test(value) ? Date.parse(value) : Number.NaN;
    return Number.isNaN(timestampMs) ? undefined : { kind: 'time', timestampMs };
  },
};

/** An offset, or `-N` for N offsets before the end. */
export const startOffset: OptionType<number> = {
  label: 'an offset, or -N for N offsets before the end',
  placeholder: 'N|-N',
  parse: (value) => (/^-?\d{1,15}$/.test(value) && !/^-0+$/.test(value) ? Number(value) : undefined),
};

/** The address of a node's HTTP API. */
export const nodeUrl: OptionType<string> = {
  label: 'host:port or a URL, such as https://localhost:8082',
  placeholder: 'HOST:PORT|URL',
  parse: (value) => (isHostPort(value) ? `http://${value}` : httpUrl.parse(value)),
};

/** Parses a duration into milliseconds. A number needs a unit, because other tools disagree about the default unit. */
export const duration: OptionType<number> = {
  label: 'a number with a unit: 500ms, 30s, 5m, 12h or 7d',
  placeholder: 'DURATION',
  explain: explainComma,
  parse: (value) => durationMs(value) || undefined,
};
