import { Path } from '../../formats/documents/path.ts';
import { withTypes } from '../../formats/documents/types/types.ts';
import { plain } from '../../formats/format.ts';
import { hasVersions, isFileFormatName } from '../../formats/formats.ts';
import { unkeptField } from '../../formats/kept/kept-fields.ts';
import { includesOf } from '../../node/includable.ts';
import type { TableList, TableSettings } from '../../node/table-settings.ts';
import { unguardedKeyPaths } from '../../query/hints/shadowed-keys.ts';
import { checkHaveFields } from '../../query/include-plan.ts';
import { NamedView, type ViewSettings } from '../../query/named-view.ts';
import { ruleMembers, type WriteKind } from '../../query/write-rule.ts';
import { BitacoraError, FatalError, orError } from '../../runtime/errors.ts';
import { groupBy } from '../../runtime/maps.ts';
import { nameSuggestion, valueIn } from '../../runtime/options/file-options.ts';
import { fixedType } from '../../runtime/options/fixed-settings.ts';
import { boolean, topicName } from '../../runtime/options/option-types.ts';
import { byteSize } from '../../runtime/options/quantities.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';
import type { FileView } from './file-content.ts';
import { jsonOf } from './relation-settings.ts';
import { absenceProblemOf } from './view-absence.ts';
import { reachAmong } from './view-reach.ts';

const names = { type: 'array', minItems: 1, items: { type: ['string', 'number'] } };
const object = { type: 'object' };
const count = { type: 'integer', minimum: 1 };
const size = byteSize(1_024);
const kinds = Object.keys(ruleMembers) as WriteKind[];
const isList = (member: string): boolean => member === 'fields' || member === 'nested';
const ruleSchemaOf = (kind: WriteKind): object => ({
  ...object,
  additionalProperties: false,
  properties: Object.fromEntries(ruleMembers[kind].map((member) => [member, isList(member) ? names : object])),
});
const members = {
  table: { type: ['string', 'number'] },
  where: object,
  fields: names,
  relations: names,
  mayLack: names,
  log: { type: 'boolean' },
  ...Object.fromEntries(kinds.map((kind) => [kind, ruleSchemaOf(kind)])),
  rowBytesMax: count,
  rowsMax: count,
  bytesMax: { type: ['string', 'integer'] },
  strictRepeats: { const: true },
  strictTypes: { const: true },
  companyField: { type: ['string', 'number'] },
  sharedTables: names,
};
/**
 * The key of an inserted row is a text. Whether a registry's schema takes one shows only at an insert. `connect` would
 * spell it like whichever keys the table has, so a retry could get another key.
 */
const textKeyFormats = ['auto', 'string', 'json', 'padded-json', 'msgpack', 'cbor', 'gzip', 'registry'];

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
  const entries = knownEntries(view, `view "${name}"`, Object.keys(members));
  const list = (member: string): string[] => (entries.has(member) ? textsIn(entries.get(member)!) : []);
  const table = entries.get('table')?.text();
  const where = entries.get('where');
  if (table === undefined || !entries.has('fields')) throw view.fault(`view "${name}" needs "table" and "fields"`);
  const settings = {
    name,
    where: where ? jsonOf(where, true, 1) : '{}',
    fields: list('fields'),
    relations: list('relations'),
    ...Object.fromEntries([...entries].flatMap(([member, entry]) => optionalSetting(member, entry))),
  };
  return { table, place, settings };
}

/** Reads a setting of a view that `readView` does not read itself. */
function optionalSetting(member: string, entry: YamlValue): [name: string, value: unknown][] {
  if (member === 'sharedTables' || member === 'mayLack') return [[member, textsIn(entry)]];
  if (member === 'companyField') return [[member, entry.text()]];
  if (member === 'strictRepeats' || member === 'strictTypes') valueIn(entry, fixedType(member));
  if (member === 'rowBytesMax' || member === 'rowsMax') {
    if (!/^[1-9]\d{0,8}$/.test(entry.text())) throw entry.fault(`${member} must be a whole number above 0`);
    return [[member, Number(entry.text())]];
  }
  if (member === 'bytesMax') {
    const bytes = size.parse(entry.text());
    if (bytes === undefined) throw entry.fault(`bytesMax must be ${size.label}`);
    return [[member, bytes]];
  }
  if (member === 'log') {
    const isSet = boolean.parse(entry.text());
    if (isSet === undefined) throw entry.fault(`${member} must be true or false`);
    return [[member, isSet]];
  }
  if (!kinds.includes(member as WriteKind)) return [];
  if (entry.kind !== 'map') throw entry.fault(`"${member}" takes settings, or {} if it needs none`);
  const rule = [...knownEntries(entry, `"${member}"`, ruleMembers[member as WriteKind])].map(([name, value]) => {
    if (!isList(name) && value.kind !== 'map') throw value.fault(`"${name}" takes fields with their values`);
    return [name, isList(name) ? textsIn(value) : jsonOf(value, true, 1)];
  });
  return [[member, Object.fromEntries(rule)]];
}

function knownEntries(map: YamlValue, whose: string, known: readonly string[]): Map<string, YamlValue> {
  const entries = new Map(map.entries().map((entry) => [entry.name, entry]));
  for (const [member, entry] of entries) {
    if (known.includes(member)) continue;
    const hint = nameSuggestion(member, known) || `; expected ${known.join(', ')}`;
    throw entry.fault(`${whose} has the unknown setting ${JSON.stringify(member)}${hint}`);
  }
  return entries;
}

function textsIn(list: YamlValue): string[] {
  return list.items().map((item) => item.text());
}

/**
 * Validates the views, and returns the tables with their views attached. Throws a `FatalError` that names each
 * view that the node cannot serve.
 */
export function withViews(tables: TableList, views: readonly FileView[]): TableList {
  const checkEach = (problemIn: (view: FileView, index: number) => string | undefined): void => {
    const refusals = views.flatMap((view, index) => {
      const problem = orError(() => problemIn(view, index));
      if (problem === undefined) return [];
      const reason = problem instanceof BitacoraError ? problem.detail : problem;
      return `${view.place}: view "${view.settings.name}" cannot be served. ${reason}`;
    });
    if (refusals.length > 0) throw new FatalError(refusals.join(' '));
  };
  const byName = new Map(tables.map((table) => [table.name, table]));
  const byTopic = new Map(tables.map((table) => [table.topic, table]));
  const viewsByTable = groupBy(views, ({ table }) => table);
  // A user may write through one view, and include through another.
  const shared = new Map(
    [...viewsByTable].map(([table, own]) => [table, own.flatMap(({ settings }) => settings.sharedTables ?? [])]),
  );
  checkEach(({ table, settings }) => problemOf(settings, table, { byName, byTopic }, shared.get(table)!));
  const all = views.map(({ table, settings }) => ({ table, view: new NamedView(settings) }));
  const reachOf = reachAmong(all, tables);
  checkEach((_, index) => reachOf(all[index]!));
  return tables.map(({ views: _, ...table }) => {
    const own = (viewsByTable.get(table.name) ?? []).map(({ settings }) => settings);
    return own.length === 0 ? table : { ...table, views: own };
  }) as unknown as TableList;
}

/**
 * Checks whether the table can have the view, and returns undefined if it can. Otherwise it returns the reason, or
 * throws it as a `BitacoraError`.
 */
function problemOf(
  settings: ViewSettings,
  tableName: string,
  { byName, byTopic }: Record<'byName' | 'byTopic', ReadonlyMap<string, TableSettings>>,
  sharedTables: readonly string[],
): string | undefined {
  // In the access file, tables, views and the embedded broker's topics share one namespace. A right to the view would
  // therefore also apply to a table or topic of the same name.
  const rival = byName.get(settings.name) ?? byTopic.get(settings.name);
  if (rival !== undefined) return `Table "${rival.name}" or its topic has that name. Rename the view.`;
  const table = byName.get(tableName);
  if (table === undefined) return `There is no table ${JSON.stringify(tableName)}. Name one that this node serves.`;
  if (table.rows === 'records' && settings.fields.includes('$record')) {
    return '"$record" has the whole value of some records, with all hidden fields. Name its parts, such as "$record.time".';
  }
  const showsSome = settings.fields.some((name) => !name.startsWith('$record'));
  if (table.rows === 'records' && showsSome && settings.fields.includes('$record.value')) {
    return '"$record.value" has all of a record that is broken JSON, with the hidden fields. Leave it out, or show it in a view of its own.';
  }
  if (settings.log && table.rows !== 'records') {
    return `"log" needs a table of records, because the log of "${tableName}" has earlier and deleted values. Set "rows: records" there, or leave "log" out.`;
  }
  if (settings.log && settings.where !== '{}') {
    return '"log" does not go with "where", because a query over the log tells the offsets of all records. Leave one of them out.';
  }
  const view = new NamedView(settings);
  const rules = Object.values(view.rules);
  const ruled = rules.flatMap(({ fields, set, where, check }) => [
    ...fields,
    ...set.keys(),
    ...where.tested,
    ...check.tested,
  ]);
  const read = [...new Set([...settings.fields, ...view.tested, ...ruled])];
  const unwritable = writeProblemOf(view, table);
  if (unwritable !== undefined) return unwritable;
  const item = read.find((name) => Path.of(name).indexes.some((index, depth) => depth > 0 && index >= 0));
  if (item !== undefined) return `"${item}" may mean an item of an array. Name the field that has the number in it.`;
  const unkept = unkeptField(table.keep === 'rows' ? table.keepFields : undefined, read);
  if (unkept !== undefined) return `Table "${tableName}" does not keep "${unkept}". Add it to keepFields.`;
  // The value of a record cannot pose as its key.
  const [posed] = table.rows === 'records' ? [] : unguardedKeyPaths(view.where.example);
  if (posed !== undefined) {
    return `A value with its own field "${posed.name}" could pose as another key, and so enter the view. Add "$isKey: true" to that condition at the top of "where", or "$isKey: false" if you mean the value's field.`;
  }
  const unknown = settings.sharedTables?.find((name) => !byName.has(name));
  if (unknown !== undefined) return `"sharedTables" has ${JSON.stringify(unknown)}, which is no table of this node.`;
  const plan = includesOf(settings, tableName, byName);
  checkHaveFields(plan);
  const absence = absenceProblemOf(view, plan);
  if (absence !== undefined) return absence;
  const beyondShared = (includes: typeof plan, isBehindShared: boolean): string[] =>
    includes.flatMap(({ source: { name }, include }) =>
      isBehindShared && !sharedTables.includes(name) ? name : beyondShared(include, sharedTables.includes(name)),
    );
  const [beyond] = beyondShared(plan, false);
  return (
    beyond &&
    `Users choose which rows of a shared table they link to, and "relations" goes on from there to "${beyond}". Remove that relation, or add the table to "sharedTables" if all users may see all its rows.`
  );
}

function writeProblemOf({ rules, settings, where }: NamedView, table: TableSettings): string | undefined {
  const { companyField, sharedTables, relations } = settings;
  if (Object.keys(rules).length === 0) {
    // Users may choose the links of a read-only view by writing to its table.
    if (sharedTables !== undefined && relations.length === 0) return '"sharedTables" has no effect here. Leave it out.';
    const idle = (['rowBytesMax', 'rowsMax', 'bytesMax', 'companyField'] as const).find((name) => name in settings);
    return idle && `"${idle}" concerns writes. Add "insert" or "update", or leave it out.`;
  }
  const pinned = Object.values(rules).flatMap((rule) => [
    ...rule.where.pinned,
    ...rule.check.pinned,
    ...rule.claimsSet,
  ]);
  if (companyField !== undefined && ![...where.pinned, ...pinned].includes(companyField)) {
    return `"companyField" is "${companyField}", which the view does not require to equal a claim. Name a field that it does.`;
  }
  if (table.valueFormat === 'debezium') {
    return `Only Debezium writes to table "${table.name}". Let users insert a request into another table, which a service consumes.`;
  }
  if (table.rows === 'records' || table.keep === 'rows') {
    return `Table "${table.name}" takes no writes, because of its setting "${table.rows === 'records' ? 'rows' : 'keep'}". Write through a view of another table.`;
  }
  if (rules.insert !== undefined && !textKeyFormats.includes(table.keyFormat)) {
    return `The key of an inserted row is a text, which the key format ${table.keyFormat} cannot hold. Use a table with the key format auto or string.`;
  }
  for (const rule of Object.values(rules)) rule.checkSet(withTypes(plain.value, table.types).types);
  const loose = looseFieldsOf(settings, table);
  if (loose.length === 0) return undefined;
  return `One user could change the type of ${loose.map((name) => `"${name}"`).join(', ')} in SQL for all users. In "types" of table "${table.name}", declare text, boolean, integer, uuid, decimal(p,s) or a type of times. List a field in "nested" if it takes any JSON.`;
}

/** Returns the fields whose type in SQL depends on the values that users write through the view. */
function looseFieldsOf({ insert, update }: ViewSettings, table: TableSettings): string[] {
  // A write must fit the schema of such a format.
  if (hasVersions(table.valueFormat, false) || isFileFormatName(table.valueFormat)) return [];
  const { types } = withTypes(plain.value, table.types);
  // Objects and arrays are `json`, whatever they hold.
  const columns = [insert, update].flatMap(({ fields = [], nested = [] } = {}) =>
    fields.filter((name) => Path.of(name).parts.length === 1 && !nested.includes(name)),
  );
  return [...new Set(columns)].filter((name) => {
    const type = types?.get(name);
    return type?.fixed === undefined && !type?.isTime;
  });
}
