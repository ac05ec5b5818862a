import type { TopicDescription } from '../log.ts';

/**
 * The limits of age and size beyond which Kafka deletes the oldest records of a partition. At least one limit is set.
 */
export interface Retention {
  readonly ms?: number;
  readonly bytes?: number;
}

/**
 * The rule for topics whose retention deletes old records: whether a table may use such a topic, and by which setting a
 * user can allow it.
 */
export interface RetentionRule {
  readonly isAllowed: boolean;
  /**
   * The name of the setting by which a user can allow a topic whose retention deletes old records. Error messages
   * suggest it. It is absent if there is no such setting.
   */
  readonly option?: string;
}

type Units = readonly (readonly [size: number, one: string, many: string])[];

/** Kafka's own default of `retention.ms`. */
const defaultRetentionMs = 604_800_000;
const timeUnits: Units = [
  [86_400_000, 'day', 'days'],
  [3_600_000, 'hour', 'hours'],
  [60_000, 'minute', 'minutes'],
  [1_000, 'second', 'seconds'],
  [1, 'ms', 'ms'],
];
/** A limit must be rounded down, which `sizeText` does not do. */
const sizeUnits: Units = [
  [2 ** 30, 'GiB', 'GiB'],
  [2 ** 20, 'MiB', 'MiB'],
  [2 ** 10, 'KiB', 'KiB'],
  [1, 'byte', 'bytes'],
];

/** Splits the topic's `cleanup.policy` into its items, such as `compact` and `delete`. */
export function policiesOf({ cleanupPolicy = '' }: TopicDescription): string[] {
  return cleanupPolicy.toLowerCase().match(/[^\s,]+/g) ?? [];
}

export function isCompacted(description: TopicDescription): boolean {
  return policiesOf(description).includes('compact');
}

/** Returns the topic's retention limits, or undefined if it has none or this user may not read its settings. */
export function retentionOf(description: TopicDescription): Retention | undefined {
  const { retentionMs: ms = defaultRetentionMs, retentionBytes: bytes = -1 } = description;
  if (!policiesOf(description).includes('delete') || (ms < 0 && bytes < 0)) return undefined;
  return { ...(ms >= 0 && { ms }), ...(bytes >= 0 && { bytes }) };
}

/** Returns a text such as `cleanup.policy=delete, retention.ms=604800000`. */
export function retentionSettings({ cleanupPolicy }: TopicDescription, { ms, bytes }: Retention): string {
  const limits = [
    ms === undefined ? '' : `, retention.ms=${ms}`,
    bytes === undefined ? '' : `, retention.bytes=${bytes}`,
  ];
  return `cleanup.policy=${cleanupPolicy}${limits.join('')}`;
}

/** Returns a text such as `Kafka may delete a value, though often much later, once nobody has written it for 1 day`. */
export function retentionEffect({ ms, bytes }: Retention): string {
  const limits = [
    ...(ms === undefined ? [] : [`nobody has written it for ${timeText(ms)}`]),
    ...(bytes === undefined ? [] : [`its partition has ${inUnits(bytes, sizeUnits)} of newer records`]),
  ];
  return `Kafka may delete a value, though often much later, once ${limits.join(', or once ')}`;
}

/**
 * Returns a sentence for users that says when the topic's values vanish. Returns undefined if the topic has no
 * retention limit.
 */
export function retentionNotice(description: TopicDescription): string | undefined {
  const retention = retentionOf(description);
  if (retention === undefined) return undefined;
  return `Topic "${description.topic}" has ${retentionSettings(description, retention)}: ${retentionEffect(retention)}.`;
}

/** Returns a text such as `7 days`. */
export function timeText(ms: number): string {
  return inUnits(ms, timeUnits);
}

/**
 * Formats an amount, such as "7 days". It uses the largest unit that divides the amount evenly or fits into it at least
 * ten times. It rounds down, so that a value lasts at least as long as the text says.
 */
function inUnits(amount: number, units: Units): string {
  const [size, one, many] =
    units.find(([each]) => amount >= 10 * each || (amount > 0 && amount % each === 0)) ?? units.at(-1)!;
  const count = Math.floor(amount / size);
  return `${count} ${count === 1 ? one : many}`;
}
