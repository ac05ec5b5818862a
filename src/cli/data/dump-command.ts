import { compact, itemsOf, membersOf } from '../../formats/json/text.ts';
import { withoutSchemaId } from '../../formats/schema-id.ts';
import { FatalError } from '../../runtime/errors.ts';
import { oneOf } from '../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { isContentType } from '../../server/key-problem.ts';
import { zoneFlag } from '../moments.ts';
import { askNode, NodeError, nodeFlags, type SameTopic } from '../node-request.ts';
import { plainCommand } from '../plain-command.ts';
import { escaped } from '../print/escapes.ts';
import { nodeFilterOf } from './query/zoned.ts';
import { csvDump, type DumpEntry } from './row-files/csv-dump.ts';
import { shown } from './row-files/row.ts';
import { factsJson, factsMember } from './row-files/row-facts.ts';
import { filterFlags, notJsonNote, sinceNotes } from './where.ts';

type DumpFlags = ValuesOf<typeof nodeFlags> & { readonly where: string | undefined };

interface TablesJson {
  readonly tables: ReadonlyArray<{
    readonly table: string;
    readonly format: { readonly value: string };
    readonly keep?: string;
    readonly newestSchema?: true;
  }>;
}

const pageEntries = '10000';
const { node, table, token } = nodeFlags;

export const dumpCommand = plainCommand({
  path: ['dump'],
  summary: 'print a table as JSON lines or CSV, which "load" reads back',
  flags: {
    format: { type: oneOf('jsonl', 'csv'), default: 'jsonl', help: 'Format of the output.' },
    ...filterFlags,
    zone: zoneFlag,
    node,
    table,
    token,
  },
  notes: [
    'A dump has keys and values, with their expiry and content type. For other headers, and for bytes that are not text, use "bitacora export".',
    'It is not a snapshot: it may include or miss writes that happen meanwhile. It fails if the table changes to another topic.',
  ],
  examples: [
    'bitacora dump --table products --format csv > products.csv',
    'bitacora dump | gzip > table.jsonl.gz',
    "bitacora dump --where category=bikes --where 'price<500'",
  ],
  async run({ flags }, { output, note }) {
    const where = await nodeFilterOf({ ...flags, json: false });
    if (flags.zone !== undefined && where === undefined) throw new UsageError('--zone goes with --where or --filter');
    const pages = entryPages({ ...flags, where, json: false }, note);
    for await (const text of flags.format === 'csv' ? csvDump(pages) : jsonLinesDump(pages)) {
      await output.write(output.isTerminal ? escaped(Buffer.from(text), 'terminal', '\n\t') : text);
      if (output.closed.aborted) return;
    }
  },
});

async function* jsonLinesDump(pages: AsyncIterable<readonly DumpEntry[]>): AsyncIterable<string> {
  for await (const entries of pages) {
    const lines = entries.map(({ key, json, facts }) => {
      const more = facts === undefined ? '' : `,"${factsMember}":${facts}`;
      return `{"key":${JSON.stringify(key)},"value":${json}${more}}\n`;
    });
    yield lines.join('');
  }
}

async function* entryPages(flags: DumpFlags, note: (line: string) => void): AsyncIterable<DumpEntry[]> {
  const { tables } = JSON.parse(
    await askNode({ ...flags, table: undefined }, { page: '/tables', query: {} }),
  ) as TablesJson;
  const own = tables.find((each) => each.table === (flags.table ?? each.table));
  const format = own?.format.value;
  const asWritten = own?.newestSchema && own.keep === undefined ? 'true' : undefined;
  if (own?.newestSchema && asWritten === undefined) {
    note('The table keeps only rows, so the dump has the defaults and alias names that "newestSchema" has added.');
  }
  let after: Buffer | undefined;
  let firstPosition = '';
  const sameTopic = {};
  let isEmpty = true;
  let hasNotJson = false;
  let completeSince: string | undefined;
  do {
    const page = new Map(membersOf(await scanPage(flags, { after, asWritten }, firstPosition, sameTopic)));
    const textOf = (name: string): string | undefined => JSON.parse(page.get(name) ?? 'null') ?? undefined;
    firstPosition ||= textOf('position') ?? '';
    const entries = itemsOf(page.get('entries') ?? '[]').map((entry) => new Map(membersOf(entry)));
    isEmpty &&= entries.length === 0;
    hasNotJson ||= page.has('notJson');
    completeSince = textOf('completeSince');
    yield entries.map((entry) => dumpEntry(entry, format === 'string' || (format === 'auto' && !entry.has('schema'))));
    const last = textOf('after');
    const next = last === undefined ? undefined : Buffer.from(last, page.has('afterEncoding') ? 'base64' : 'utf8');
    if (next && after && next.equals(after)) throw new NodeError(`${flags.node} returned the same keys twice`);
    after = next;
  } while (after !== undefined);
  if (isEmpty && flags.where !== undefined) {
    note('No entry matches. "bitacora query" with the same --where may say why.');
  }
  if (hasNotJson) note(notJsonNote);
  for (const line of sinceNotes(completeSince)) note(line);
}

/**
 * Fetches the next page of the table's scan, which begins after the key `after`. `position` has the offsets that the
 * node reported with the first page, or '' for the first request. The node refuses these offsets if the table's topic
 * has changed since, so a dump never mixes two topics.
 */
async function scanPage(
  flags: DumpFlags,
  page: { readonly after: Buffer | undefined; readonly asWritten: string | undefined },
  position: string,
  sameTopic: SameTopic,
): Promise<string> {
  const query = {
    ...page,
    where: flags.where,
    limit: pageEntries,
    consistency: position === '' ? undefined : 'session',
  };
  const headers = position === '' ? {} : { 'bitacora-position': position };
  try {
    return await askNode(flags, { path: '/scan', query, headers, sameTopic });
  } catch (error) {
    if (!(error instanceof NodeError) || error.code !== 'position_unknown') throw error;
    const message =
      'the table changed to another topic, or its topic lost records, so the dump is incomplete: run it again';
    throw new NodeError(message, { code: error.code, cause: error });
  }
}

function dumpEntry(entry: ReadonlyMap<string, string>, isStoredAsText: boolean): DumpEntry {
  const key = JSON.parse(entry.get('key')!) as string;
  if (entry.has('keyEncoding') || entry.has('encoding') || entry.has('decodeError')) {
    const part = entry.has('keyEncoding') ? `the key ${shown(key)} (in base64)` : `the value of ${shown(key)}`;
    const fault = `${part} is bytes, or does not fit the table's format, and a dump cannot carry that`;
    throw new FatalError(`${fault}: copy the topic with "bitacora export"`);
  }
  const json = entry.get('value')!;
  const object = isStoredAsText && json.startsWith('"{') ? compactObject(JSON.parse(json) as string) : undefined;
  return { key, json: object ?? compact(json), isText: object !== undefined, facts: factsOf(key, entry) };
}

function factsOf(key: string, entry: ReadonlyMap<string, string>): string | undefined {
  const expiresAtMs = entry.has('expiresAt') ? Number(entry.get('expiresAt')) : undefined;
  // The content type of a value with a schema describes its encoded bytes, which the dump does not have.
  const stored = entry.has('schema') ? '' : (JSON.parse(entry.get('contentType') ?? '""') as string);
  const contentType = withoutSchemaId(stored) || undefined;
  if (isContentType(contentType)) return factsJson({ expiresAtMs, contentType });
  throw new FatalError(
    `the content type of ${shown(key)} is too long or not ASCII, and a dump cannot carry that: copy the topic with "bitacora export"`,
  );
}

/**
 * Returns `text` if it is valid JSON without extra whitespace, or else undefined. Only such text is unchanged after a
 * dump and a `load`. The caller passes only text that begins with `{`, so the result is a JSON object.
 */
function compactObject(text: string): string | undefined {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  return compact(text) === text ? text : undefined;
}
