// These functions compile against release 0.2.0, in which `by` has only names. `npm run check` compiles them.
import type { Client, Group, GroupOptions } from '../../../src/client/client.ts';
import type { GroupOptions as LibraryOptions, LiveGroupOptions, TopicTable } from '../../../src/embed/embed.ts';

export const heads = (options: GroupOptions) => options.by?.map((name) => name.toUpperCase());
export const cells = (options: LibraryOptions, group: Record<string, unknown>) =>
  options.by?.map((name) => group[name]);
export const names = (options: LiveGroupOptions<'shop'>): readonly 'shop'[] => options.by ?? [];

type Rows = { rows: { $count: Record<string, never> } };

export async function keepNames(
  db: Client,
  table: TopicTable<unknown>,
  options: GroupOptions<'shop', Rows>,
): Promise<void> {
  const live: LiveGroupOptions<'shop', Rows> = { by: ['shop'] };
  const found: Group<'shop', Rows>[] = [];
  for await (const group of db.groups(options)) found.push(group);
  for await (const group of db.groups({ ...options, limit: 1 })) found.push(group);
  for await (const group of db.groups<'shop', Rows>({ by: ['shop'] })) found.push(group);
  for await (const group of table.groups(options)) found.push(group);
  for await (const { groups } of table.live(live)) console.log(groups satisfies readonly { shop: unknown }[]);
}

export function passOn<By extends string>(db: Client, by: readonly By[], options: GroupOptions<By>) {
  return [db.groups({ by }), db.groups(options)] satisfies AsyncGenerator<Group<By, Record<never, never>>>[];
}
