import type { TableList } from '../../node/table-settings.ts';
import type { Include, Link } from '../../query/include.ts';
import { Relations } from '../../query/include-plan.ts';
import type { NamedView } from '../../query/named-view.ts';
import { overlap } from '../../query/write-rule.ts';
import { groupBy } from '../../runtime/maps.ts';

// A view keeps each written row inside itself. But other rows and other views trust the row's fields too: a relation
// links by them, and a view compares them with claims. These checks find the writable fields that would let one company
// reach another in that way.

export interface TableView {
  readonly table: string;
  readonly view: NamedView;
}

/** One end of a relation: the fields by which a table links, and the table and the fields at the other end. */
interface End {
  readonly relation: string;
  readonly table: string;
  readonly fields: readonly string[];
  readonly otherTable: string;
  readonly link: Link;
}

/** Returns a function that says how a writable field of a view reaches across companies, or undefined if none does. */
export function reachAmong(views: readonly TableView[], tables: TableList): (view: TableView) => string | undefined {
  // Views that compare the same fields with claims give the same result, so the check uses only the first of them.
  const alike = groupBy(views, ({ table, view }) => JSON.stringify([table, view.claimed, view.where.pinned]));
  const distinct = [...alike.values()].map(([first]) => first!);
  const viewsByTable = groupBy(distinct, ({ table }) => table);
  const endsByTable = groupBy(endsOf(tables), ({ table }) => table);
  return (each) => reachOf(each, viewsByTable.get(each.table)!, endsByTable.get(each.table) ?? []);
}

/** `views` and `ends` are those of the view's own table. */
function reachOf({ table, view }: TableView, views: readonly TableView[], ends: readonly End[]): string | undefined {
  const { sharedTables = [] } = view.settings;
  const rules = Object.values(view.rules).filter(({ fields }) => fields.length > 0);
  const hasClaims = Object.values(view.rules).some(
    ({ where, check, claimsSet }) => where.hasClaims || check.hasClaims || claimsSet.length > 0,
  );
  // A view without any claim serves a role, whose users belong to no company.
  if (!view.hasClaims && !hasClaims) return undefined;
  for (const { kind, fields, claimsSet, where, check } of rules) {
    const isChosen = (name: string): boolean => fields.some((field) => overlap(field, name));
    /** The client cannot give these fields another company's value. */
    const pinned = [
      ...view.where.pinned,
      ...check.pinned,
      ...claimsSet,
      ...where.pinned.filter((name) => !isChosen(name)),
    ];
    const chosenAmong = (names: readonly string[]): string | undefined =>
      names.find((name) => !pinned.includes(name) && isChosen(name));
    const hasPinned = (names: readonly string[]): boolean => names.some((name) => pinned.includes(name));
    for (const { relation, fields: linking, otherTable, link } of ends) {
      const field = chosenAmong(linking);
      if (field === undefined || hasPinned(linking) || sharedTables.includes(otherTable)) continue;
      return `With "${kind}", users choose "${field}", by which the relation ${relation} links "${table}" with "${otherTable}". So they could reach the rows of other companies. ${cureOf(link, pinned[0])} If all users may see and link to all rows of "${otherTable}", add "sharedTables: [${otherTable}]" to the view.`;
    }
    for (const { view: other } of views) {
      const field = chosenAmong(other.claimed);
      if (field === undefined || hasPinned(other.where.pinned)) continue;
      return `With "${kind}", users choose "${field}", which the view "${other.name}" compares with a claim. So they could put rows into the view of other companies. Move "${field}" into "set", or let each view require the company's field to equal a claim.`;
    }
  }
  return undefined;
}

/** `company` is a field that equals a claim, if the view has one. */
function cureOf({ by, names, parentFields }: Link, company: string | undefined): string {
  const field = company ?? 'company_id';
  const pairs = parentFields.map(({ name }, i) => `${names[i] ?? 'id'}: ${name}`);
  const index = by === 'key' ? `, with an index on [${field}, ${names[0] ?? 'id'}]` : '';
  const pin = company === undefined ? `, and require "${field}" to equal a claim in the view` : '';
  return `Link by the company too, as in "on: { ${field}: ${field}, ${pairs.join(', ')} }"${index}${pin}.`;
}

function endsOf(tables: TableList): End[] {
  const within = (parent: string, includes: readonly Include[], owner: string): End[] =>
    includes.flatMap(({ name, link: own, include = [] }) => {
      const link = own ?? relationsOf(parent).find((each) => each.name === name)?.link;
      if (link === undefined) return [];
      const relation = `"${name}" of table "${owner}"`;
      const namesOf = (paths: Link['parentFields']): string[] => paths.map((path) => path.name);
      return [
        { relation, table: parent, fields: namesOf(link.parentFields), otherTable: link.table, link },
        { relation, table: link.table, fields: namesOf(link.childFields), otherTable: parent, link },
        ...within(link.table, include, owner),
      ];
    });
  const relations = new Map(tables.map((table) => [table.name, new Relations(table.relations).all]));
  const relationsOf = (name: string): readonly Include[] => relations.get(name) ?? [];
  return tables.flatMap(({ name }) => within(name, relationsOf(name), name));
}
