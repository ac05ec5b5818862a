import { integer } from '../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { counted } from '../../runtime/with-commas.ts';
import { askNode, NodeError, nodeFlags } from '../node-request.ts';
import { plainCommand } from '../plain-command.ts';
import { printableJson } from '../print/escapes.ts';
import { type RowSchema, schemaOf, typeScriptOf } from './row-types.ts';

type Flags = ValuesOf<typeof nodeFlags> & { readonly sample: number };

interface PageJson {
  readonly entries: readonly { readonly value: unknown }[];
  readonly after?: string;
  readonly notJson?: number;
  readonly types?: Readonly<Record<string, readonly string[]>>;
}

const pageRows = 1_000;

export const typesCommand = plainCommand({
  path: ['types'],
  summary: "print the row types of a node's tables and views, as TypeScript or JSON Schema",
  flags: {
    sample: { type: integer(1, 100_000), default: '1000', help: 'Read up to this many rows of each table.' },
    ...nodeFlags,
    table: { ...nodeFlags.table, help: 'Table or view to describe. Default: all that the token may read.' },
    json: { help: 'Print JSON Schema in place of TypeScript. Without --table, the types are in $defs.' },
  },
  notes: [
    'The command reads the first rows that the token may read. If they have a schema, that adds the top-level fields that they lack. The rows decide what is nested in a field, and whether a field may be absent or null. A comment on each type says what it rests on.',
  ],
  examples: ['bitacora types > rows.ts', 'bitacora types --table orders --json > orders.schema.json'],
  async run({ flags }, { output, note }) {
    const types = new Map<string, RowSchema>();
    for (const table of flags.table === undefined ? await tableNames(flags) : [flags.table]) {
      try {
        types.set(typeName(table, types), await describe({ ...flags, table }));
      } catch (error) {
        if (!(error instanceof NodeError)) throw error;
        if (error.code !== 'access_denied' || flags.table !== undefined) throw error;
        note(printable(`"${table}" is left out. ${error.message}`));
      }
    }
    const schema = flags.table === undefined ? { $defs: Object.fromEntries(types) } : [...types.values()][0];
    const text = flags.json
      ? JSON.stringify({ $schema: 'https://json-schema.org/draft/2020-12/schema', ...schema }, null, 2)
      : [...types]
          .map(([name, row]) => `/** ${row.description} */\nexport type ${name} = ${typeScriptOf(row)};`)
          .join('\n\n');
    for (const line of text.split('\n')) await output.line(printableJson(line));
  },
});

async function tableNames(flags: Flags): Promise<string[]> {
  const { tables, viewsLackingClaims = [] } = JSON.parse(await askNode(flags, { page: '/tables', query: {} })) as {
    tables: { table: string }[];
    viewsLackingClaims?: string[];
  };
  // The node refuses to query a view whose claims the token lacks, and its error names the claim.
  return [...tables.map(({ table }) => table), ...viewsLackingClaims];
}

/** Turns `shop.orders` into `ShopOrdersRow`, with a number at the end if that name is taken. */
function typeName(table: string, taken: ReadonlyMap<string, unknown>): string {
  const words = table.split(/[^A-Za-z\d]+/).map((word) => word.charAt(0).toUpperCase() + word.slice(1));
  const base = `${words.join('').replace(/^\d/, '_$&')}Row`;
  let name = base;
  for (let number = 2; taken.has(name); number += 1) name = base + number;
  return name;
}

/**
 * Infers the row type of a table from a sample. The sample is read by queries, so the type reveals nothing that rights
 * or a view hide.
 */
async function describe(flags: Flags): Promise<RowSchema> {
  const rows: unknown[] = [];
  const declared = new Map<string, readonly string[]>();
  let after: string | undefined;
  let hasOthers = false;
  do {
    const query = { limit: String(Math.min(pageRows, flags.sample - rows.length)), after, types: 'true' };
    const page = JSON.parse(await askNode(flags, { path: '/query', query })) as PageJson;
    for (const { value } of page.entries) rows.push(value);
    for (const [name, types] of Object.entries(page.types ?? {})) {
      declared.set(name, [...new Set([...(declared.get(name) ?? []), ...types])]);
    }
    hasOthers ||= page.notJson !== undefined;
    after = page.after;
  } while (after !== undefined && rows.length < flags.sample);
  const count = counted(rows.length, 'row');
  const source = `${declared.size > 0 ? 'its schema and ' : ''}a sample of ${count}`;
  const others = hasOthers ? ' Values that are not JSON are left out.' : '';
  const description = `A row of "${flags.table}", from ${source}. Other rows may differ.${others}`;
  return { description, ...schemaOf(rows, declared) };
}
