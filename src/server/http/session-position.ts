import { BitacoraError } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import type { Table } from '../../table/table.ts';
import { foreignPosition, isOtherTopic, type TableNames } from '../other-topic.ts';
import type { FieldText } from './response-writer.ts';

const entriesMax = 4096;
/** Many clients and proxies reject longer headers. */
export const positionHeaderMax = 4_096;

/** The end of versions and positions. `topic` is from `namedTopic`. */
export function topicSuffix(topic: string | undefined): string {
  return topic === undefined ? '' : `@${topic}`;
}

/** `partition:position`, as a response carries it in `Bitacora-Position`. */
export function formatPosition(partition: number, position: number, topic: string | undefined): string {
  return `${partition}:${position}${topicSuffix(topic)}`;
}

/** Positions of several partitions, in their order. */
export function formatPositions(
  positions: Iterable<readonly [partition: number, position: number]>,
  topic: string | undefined,
): string {
  const sorted = [...positions].sort(([a], [b]) => a - b);
  return sorted.map(([partition, position]) => formatPosition(partition, position, topic)).join();
}

/** The same for the position of every partition. */
export function formatAllPositions(positions: readonly number[], topic: string | undefined): string {
  let text = '';
  for (let i = 0; i < positions.length; i += 1) text += (i === 0 ? '' : ',') + formatPosition(i, positions[i]!, topic);
  return text;
}

/** The header for positions of several partitions; empty when it would be too long, as the body has them too. */
export function positionField(positions: string): FieldText {
  return positions === '' || positions.length > positionHeaderMax ? '' : `Bitacora-Position: ${positions}\r\n`;
}

/** Headers for the age of what a node reads from its snapshot, and for where a table of records begins; usually none. */
export function ageFields(table: Pick<Table, 'staleMs' | 'completeSince'>, staleMs = table.staleMs): FieldText {
  const since = table.completeSince === undefined ? '' : `Bitacora-Complete-Since: ${table.completeSince}\r\n`;
  return staleMs === undefined ? since : `${since}Bitacora-Stale-Ms: ${staleMs}\r\n`;
}

/** The same for a body. It follows another member. */
export function sinceMember({ completeSince }: Pick<Table, 'completeSince'>): string {
  return completeSince === undefined ? '' : `,"completeSince":"${completeSince}"`;
}

/** `Bitacora-Position` as a client sends it: entries separated by commas. The highest position of each partition counts. */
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

/** Whether a `Bitacora-Position` that could be parsed has an entry of another topic. */
export function hasForeignPosition(text: string, table: TableNames): boolean {
  return text.split(',').some((entry) => isOtherTopic(entry.trim().split('@')[1], table));
}

function invalid(): BitacoraError {
  return new BitacoraError(
    'parameter_invalid',
    'Bitacora-Position must be "partition:position", or several of them separated by commas, as earlier responses carried it.',
  );
}
