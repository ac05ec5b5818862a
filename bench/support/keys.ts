import type { Stage } from '../stage.ts';
import { filledTopic } from './topics.ts';

/** redis-benchmark puts twelve digits in the place of `__rand_int__`, so it asks for the keys of `keyAt`. */
export const randomKey = 'key__rand_int__';

/** Returns a key of 15 bytes. */
export function keyAt(index: number): string {
  return `key${String(index).padStart(12, '0')}`;
}

const filling = 'v'.repeat(85);

/** Returns a value of 100 bytes, which begins with its key. */
export function valueAt(index: number): string {
  return keyAt(index) + filling;
}

/** Returns a JSON object of 100 bytes, whose name begins with its key. */
export function jsonAt(index: number): string {
  const row = { id: index, price: 19.9, inStock: true, tags: ['a', 'b'], name: keyAt(index) };
  return `${JSON.stringify(row).slice(0, -2).padEnd(98, 'v')}"}`;
}

export function keyTopic(stage: Stage, keys: number): Promise<string> {
  return filledTopic(stage, keys, (i) => [keyAt(i), valueAt(i)]);
}

/** Returns `count` indexes below `limit`, in an order that defeats the processor's caches. */
export function scattered(count: number, limit: number): number[] {
  return Array.from({ length: count }, (_, i) => (i * 104_729) % limit);
}
