// These functions compile against release 0.3.0, in which `by` also has ranges. `npm run check` compiles them.
import type { Client, Every, GroupOptions } from '../../../src/client/client.ts';
import type { GroupOptions as LibraryOptions, LiveGroupOptions, TopicTable } from '../../../src/embed/embed.ts';

export const hourly: GroupOptions = { by: ['shop', { field: 'at', every: '1h' }] };
export const daily: LibraryOptions<'at'> = { by: [{ field: 'at', every: '1d', zone: 'Europe/Madrid' }] };
export const live: LiveGroupOptions<'price'> = { by: [{ field: 'price', every: 10 }] };

export const items = ({ by = [] }: GroupOptions): readonly (string | Every)[] => by;
export const heads = ({ by = [] }: GroupOptions) => by.map((item) => (typeof item === 'string' ? item : item.field));

export async function inferNames(db: Client, table: TopicTable<unknown>): Promise<void> {
  const found: { shop: unknown; at: unknown }[] = [];
  for await (const group of db.groups({ by: ['shop', { field: 'at', every: '1h' }] })) {
    found.push(group);
    // @ts-expect-error: a group has only the fields of `by`.
    console.log(group.price);
  }
  for await (const group of table.groups({ by: ['shop', { field: 'at', every: '1h' }] })) found.push(group);
  for await (const { groups } of table.live({ by: ['shop', { field: 'at', every: '1h' }] })) found.push(...groups);
  // @ts-expect-error: a range needs `every`.
  void db.groups({ by: [{ field: 'at' }] });
  // @ts-expect-error: a number is no name.
  void table.groups({ by: [1] });
}
