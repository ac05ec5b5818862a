// Amounts and lists as the reports of `status` and `doctor` write them.

import { plural } from '../../runtime/with-commas.ts';
import { isInternal } from '../kafka/topics.ts';

const namedMax = 6;

export function count(number: number, thing: string): string {
  return `${number} ${plural(number, thing)}`;
}

export function duration(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  return seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
}

/** Lists partitions by topic, as in `orders 0-2, 5; prices 1`. Kafka's own topics come last. */
export function nameAll(partitions: readonly { readonly topic: string; readonly partition: number }[]): string {
  const topics = [...new Set(partitions.map(({ topic }) => topic))];
  const inOrder = [...topics.filter((topic) => !isInternal(topic)), ...topics.filter(isInternal)];
  const names = inOrder.slice(0, namedMax).map((topic) => {
    const own = partitions.filter((each) => each.topic === topic);
    return `${topic} ${ranges(own.map(({ partition }) => partition))}`;
  });
  const more = inOrder.length - namedMax;
  return more > 0 ? `${names.join('; ')}; and ${count(more, 'more topic')}` : names.join('; ');
}

/** Writes sorted numbers as ranges, such as `0-2, 5`. */
export function ranges(numbers: readonly number[]): string {
  const starts = numbers.filter((number) => !numbers.includes(number - 1));
  const ends = numbers.filter((number) => !numbers.includes(number + 1));
  return starts.map((start, i) => (ends[i] === start ? start : `${start}-${ends[i]}`)).join(', ');
}
