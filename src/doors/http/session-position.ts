import { BitacoraError } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import type { Table } from '../../table/table.ts';
import { foreignPosition, isOtherTopic, type TableNames, viewedTopic } from '../topic-in-positions.ts';
import type { FieldText } from './transport/response-writer.ts';

const entriesMax = 4096;
/** The maximum length of `Bitacora-Position` in a response. Many clients and proxies reject longer headers. */
export const positionHeaderMax = 4_096;

/**
 * Returns the suffix `@TOPIC` for versions and positions. Returns '' if `topic` is undefined, which means that the
 * topic has the table's name.
 */
export function topicSuffix(topic: string | undefined): string {
  return topic === undefined ? '' : `@${topic}`;
}

/** Formats one partition's position for `Bitacora-Position`, such as `0:42` or `0:42@TOPIC`. */
export function formatPosition(partition: number, position: number, topic: string | undefined): string {
  return `${partition}:${position}${topicSuffix(topic)}`;
}

/** Formats the positions of several partitions, sorted by partition and separated by commas. */
export function formatPositions(
  positions: Iterable<readonly [partition: number, position: number]>,
  topic: string | undefined,
): string {
  const sorted = [...positions].sort(([a], [b]) => a - b);
  return sorted.map(([partition, position]) => formatPosition(partition, position, topic)).join();
}

/** Formats the positions of all partitions, separated by commas. The index in `positions` is the partition. */
export function formatAllPositions(positions: readonly number[], topic: string | undefined): string {
  let text = '';
  for (let i = 0; i < positions.length; i += 1) text += (i === 0 ? '' : ',') + formatPosition(i, positions[i]!, topic);
  return text;
}

/**
 * Returns the header `Bitacora-Position`. Returns nothing if there are no positions or the header would be too long;
 * the body has them too.
 */
export function positionField(positions: string): FieldText {
  return positions === '' || positions.length > positionHeaderMax ? '' : `Bitacora-Position: ${positions}\r\n`;
}

/** Returns the header `Bitacora-Topic` for a view, and nothing for a table. */
export function viewField(table: TableNames): FieldText {
  const topic = viewedTopic(table);
  return topic === undefined ? '' : `Bitacora-Topic: ${topic}\r\n`;
}

/**
 * Returns the header fields that say how current and complete the data is. `Bitacora-Stale-Ms` is the highest of
 * `ages`, ignoring undefined ones. `Bitacora-Complete-Since` is the time since which a table of records has all
 * records. Usually neither applies, and the result is empty.
 */
export function ageFields(table: Pick<Table, 'completeSince'>, ...ages: readonly (number | undefined)[]): FieldText {
  const staleMs = ages.reduce((a, b) => (a === undefined || (b !== undefined && b > a) ? b : a), undefined);
  const since = table.completeSince === undefined ? '' : `Bitacora-Complete-Since: ${table.completeSince}\r\n`;
  return staleMs === undefined ? since : `${since}Bitacora-Stale-Ms: ${staleMs}\r\n`;
}

/** Returns the JSON members that say what a table of records may lack, each with a comma before it. */
export function sinceMember(table: Pick<Table, 'completeSince' | 'hasCompactedRecords'>): string {
  const { completeSince } = table;
  if (completeSince === undefined) return '';
  return `,"completeSince":"${completeSince}"${table.hasCompactedRecords ? ',"compacted":true' : ''}`;
}

/**
 * Parses a client's `Bitacora-Position`, whose entries are separated by commas. The highest position of each partition
 * counts.
 */
export function parsePositions(text: string, table: TableNames): ReadonlyMap<number, number> {
  const positions = new Map<number, number>();
  const entries = text.split(',', entriesMax + 1);
  if (entries.length > entriesMax) throw invalid();
  for (const entry of entries) {
    const [, partition, position, topic] = /^ *(\d{1,6}):(\d{1,16})(?:@([\w.-]{1,249}))? *$/.exec(entry) ?? [];
    if (partition === undefined || !Number.isSafeInteger(Number(position))) throw invalid();
    const seen = isOtherTopic(topic, table) ? foreignPosition : Number(position);
    raisePosition(positions, Number(partition), seen);
  }
  return positions;
}

/**
 * Returns whether a well-formed `Bitacora-Position` header has an entry that belongs to another topic than the table's.
 */
export function hasForeignPosition(text: string, table: TableNames): boolean {
  return text.split(',').some((entry) => isOtherTopic(entry.trim().split('@')[1], table));
}

function invalid(): BitacoraError {
  return new BitacoraError(
    'parameter_invalid',
    'Bitacora-Position must be "partition:position", or several of them separated by commas, as earlier responses carried it.',
  );
}
