import type { Entry, Right } from '../runtime/access.ts';
import type { Logger } from '../runtime/logger.ts';
import { type TableList, type TableSettings, takesWrites } from './table-settings.ts';

/**
 * Returns a line of the access file that lets a client write to the table, but not read all of it. Such a client could
 * test guesses about other rows by watching the node's memory, because a value packs smaller if other rows contain the
 * same text.
 */
export function blindWriterOf(entries: Iterable<Entry>, table: TableSettings): Entry | undefined {
  // Ignore `readOnly`, because a read-only node still stores the writes that other nodes have accepted.
  if (!takesWrites({ ...table, readOnly: false })) return undefined;
  const views = (table.views ?? []).filter(({ insert, update }) => (insert ?? update) !== undefined);
  const written = [table, ...views].map(({ name }) => name);
  const grantsOf = ({ grants }: Entry, right: Right, names: readonly string[]): Entry['grants'] =>
    grants.filter((each) => [right, 'admin'].includes(each.right) && names.includes(each.table ?? table.name));
  const readsAll = (entry: Entry): boolean =>
    grantsOf(entry, 'read', [table.name]).some(({ prefix, claims }) => prefix === '' && !claims?.length);
  return [...entries].find((entry) => grantsOf(entry, 'write', written).length > 0 && !readsAll(entry));
}

export function whyUnpacked({ name }: Entry, table: string): string {
  return `Table "${table}" packs no new values, because ACCESS_FILE lets "${name}" write to it without reading all of it. By watching the node's memory, that client could test guesses at what other rows contain. If it may know that, give the table "pack: true", or set BITACORA_PACK=true.`;
}

export interface PackGuardOptions {
  /** `entries` and `tables` must return a new object after each change, because changes are detected by identity. */
  entries(): ReadonlyMap<string, Entry> | undefined;
  tables(): TableList;
  readonly logger: Logger;
}

/** Returns a function that says whether a table without the setting `pack` may pack the value that is written now. */
export function packGuardOf(opened: TableSettings, { entries, tables, logger }: PackGuardOptions): () => boolean {
  const { name } = opened;
  let seenEntries: ReturnType<typeof entries>;
  let seenTables: TableList | undefined;
  let writer: Entry | undefined;
  return () => {
    const now = entries();
    if (now === undefined) return true;
    if (now !== seenEntries || tables() !== seenTables) {
      seenEntries = now;
      seenTables = tables();
      const table = seenTables.find((each) => each.name === name);
      const before = writer;
      // Take only the views from the current settings. During a swap, the other settings describe the next topic.
      if (table !== undefined) writer = blindWriterOf(now.values(), { ...opened, views: table.views });
      if (writer !== undefined && before === undefined) logger.warn(whyUnpacked(writer, name));
    }
    return writer === undefined;
  };
}
