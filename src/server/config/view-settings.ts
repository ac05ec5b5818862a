import { Path } from '../../formats/documents/path.ts';
import { unkeptField } from '../../formats/kept/kept-fields.ts';
import { includableOf } from '../../node/includable.ts';
import type { TableList } from '../../node/table-settings.ts';
import { parseIncludes } from '../../query/include.ts';
import { checkHaveFields, type Includable, planIncludes, Relations } from '../../query/include-plan.ts';
import { NamedView, type ViewSettings } from '../../query/named-view.ts';
import { BitacoraError, FatalError, orError } from '../../runtime/errors.ts';
import { nameSuggestion } from '../../runtime/options/file-options.ts';
import { topicName } from '../../runtime/options/option-types.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';
import type { FileView } from './file-content.ts';
import { jsonOf } from './relation-settings.ts';

const names = { type: 'array', minItems: 1, items: { type: ['string', 'number'] } };
const members = { table: { type: ['string', 'number'] }, where: { type: 'object' }, fields: names, relations: names };

export const viewsSchema: object = {
  description: 'Views by their names. A view shows some rows and fields of a table. See docs/VIEWS.md.',
  type: ['object', 'null'],
  additionalProperties: {
    type: 'object',
    required: ['table', 'fields'],
    additionalProperties: false,
    properties: members,
  },
};

/** Reads `views` of the configuration file. Throws a `FatalError` that names the line. */
export function readViews(listed: YamlValue | undefined): FileView[] {
  return listed === undefined || listed.kind === 'nothing' ? [] : listed.entries({ apart: true }).map(readView);
}

function readView(view: YamlValue): FileView {
  const { name, place } = view;
  if (topicName.parse(name) === undefined) {
    throw view.fault(`a view cannot be named ${JSON.stringify(name)}: use 1 to 241 of A-Z a-z 0-9 . _ -`);
  }
  const known = Object.keys(members);
  const entries = new Map(view.entries().map((entry) => [entry.name, entry]));
  for (const [member, entry] of entries) {
    if (known.includes(member)) continue;
    const hint = nameSuggestion(member, known) || `; expected ${known.join(', ')}`;
    throw entry.fault(`view "${name}" has the unknown setting ${JSON.stringify(member)}${hint}`);
  }
  const list = (member: string): string[] =>
    entries
      .get(member)
      ?.items()
      .map((item) => item.text()) ?? [];
  const table = entries.get('table')?.text();
  const where = entries.get('where');
  if (table === undefined || !entries.has('fields')) throw view.fault(`view "${name}" needs "table" and "fields"`);
  const settings = {
    name,
    where: where ? jsonOf(where, true, 1) : '{}',
    fields: list('fields'),
    relations: list('relations'),
  };
  return { table, place, settings };
}

/**
 * Validates the views, and returns the tables with their views attached. Throws a `FatalError` for a view that the node
 * cannot serve.
 */
export function withViews(tables: TableList, views: readonly FileView[], isSharded: boolean): TableList {
  for (const { table, place, settings } of views) {
    const problem = isSharded
      ? 'With SHARD, a node keeps only a part of each table. Serve views on a node without SHARD.'
      : orError(() => problemOf(settings, table, tables));
    if (problem === undefined) continue;
    const reason = problem instanceof BitacoraError ? problem.detail : problem;
    throw new FatalError(`${place}: view "${settings.name}" cannot be served. ${reason}`);
  }
  return tables.map(({ views: _, ...table }) => {
    const own = views.filter((view) => view.table === table.name).map(({ settings }) => settings);
    return own.length === 0 ? table : { ...table, views: own };
  }) as unknown as TableList;
}

/**
 * Checks whether the table can have the view, and returns undefined if it can. Otherwise it returns the reason, or
 * throws it as a `BitacoraError`.
 */
function problemOf(settings: ViewSettings, tableName: string, tables: TableList): string | undefined {
  // In the access file, tables, views and the embedded broker's topics share one namespace. A right to the view would
  // therefore also apply to a table or topic of the same name.
  const rival = tables.find(({ name, topic }) => settings.name === name || settings.name === topic);
  if (rival !== undefined) return `Table "${rival.name}" or its topic has that name. Rename the view.`;
  const table = tables.find(({ name }) => name === tableName);
  if (table === undefined) return `There is no table ${JSON.stringify(tableName)}. Name one that this node serves.`;
  if (table.rows === 'records' && settings.fields.includes('$record')) {
    return '"$record" has the whole value of some records, with all hidden fields. Name its parts, such as "$record.time".';
  }
  const { tested } = new NamedView(settings);
  const read = [...new Set([...settings.fields, ...tested])];
  const item = read.find((name) => Path.of(name).indexes.some((index, depth) => depth > 0 && index >= 0));
  if (item !== undefined) return `"${item}" may mean an item of an array. Name the field that has the number in it.`;
  const unkept = unkeptField(table.keep === 'rows' ? table.keepFields : undefined, read);
  if (unkept !== undefined) return `Table "${tableName}" does not keep "${unkept}". Add it to keepFields.`;
  if (settings.relations.length === 0) return undefined;
  const find = (name: string): Includable => {
    const found = tables.find((each) => each.name === name)!;
    return includableOf(found, new Relations(found.relations), false);
  };
  checkHaveFields(planIncludes(parseIncludes(JSON.stringify(settings.relations)), find(tableName), find));
  return undefined;
}
