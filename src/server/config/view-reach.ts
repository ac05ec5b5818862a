import type { TableList } from '../../node/table-settings.ts';
import type { Include, Link } from '../../query/include.ts';
import { Relations } from '../../query/include-plan.ts';
import type { NamedView } from '../../query/named-view.ts';
import { overlap, personalClaims } from '../../query/write-rule.ts';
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
  const { sharedTables = [], companyField } = view.settings;
  const rules = Object.values(view.rules).filter(({ fields }) => fields.length > 0);
  const hasClaims = Object.values(view.rules).some(
    ({ where, check, claimsSet }) => where.hasClaims || check.hasClaims || claimsSet.length > 0,
  );
  // A view without any claim serves a role, whose users belong to no company.
  if (!view.hasClaims && !hasClaims) return undefined;
  for (const rule of rules) {
    const { kind, fields, claimsSet, where, check } = rule;
    const isChosen = (name: string): boolean => fields.some((field) => overlap(field, name));
    const tested = [...view.where.pinned, ...check.pinned, ...where.pinned.filter((name) => !isChosen(name))];
    /** The client cannot give these fields another company's value. */
    const pinned = [...new Set([...tested, ...claimsSet])];
    const isUser = (name: string): boolean =>
      rule.claimSetIn(name) === 'sub' || [view.where, check, where].some((each) => each.pinnedToUser.includes(name));
    // Any field that equals a claim may be the company. A claim that is only stored, such as a role, counts if a view
    // tests it, or if no better field is known.
    const isTested = (name: string): boolean =>
      tested.includes(name) || views.some((each) => each.view.where.pinned.includes(name));
    const candidates = pinned.filter((name) => !isUser(name));
    const isPersonal = (name: string): boolean => personalClaims.has(rule.claimSetIn(name));
    const guessed = candidates.filter(
      (name) => isTested(name) || !(isPersonal(name) || candidates.some((each) => isTested(each) && !isPersonal(each))),
    );
    const company = companyField === undefined ? guessed : [companyField];
    const keepsToCompany = (names: readonly string[]): boolean =>
      names.some((name) => pinned.includes(name) && isUser(name)) ||
      (company.length > 0 && company.every((name) => pinned.includes(name) && names.includes(name)));
    const choice =
      company.length > 1
        ? ` If one of ${company.map((name) => `"${name}"`).join(', ')} alone tells companies apart, name it in the view's "companyField".`
        : '';
    const chosenAmong = (names: readonly string[]): string | undefined =>
      names.find((name) => !pinned.includes(name) && isChosen(name));
    for (const { relation, fields: linking, otherTable, link } of ends) {
      const field = chosenAmong(linking);
      if (field === undefined || keepsToCompany(linking) || sharedTables.includes(otherTable)) continue;
      return `With "${kind}", users choose "${field}", by which the relation ${relation} links "${table}" with "${otherTable}". So they could reach the rows of other companies. ${cureOf(link, company.length > 0 ? company : pinned.slice(0, 1), pinned)}${choice} If all users may see and link to all rows of "${otherTable}", add "sharedTables: [${otherTable}]" to the view.`;
    }
    for (const { view: other } of views) {
      const field = chosenAmong(other.claimed);
      if (field === undefined || keepsToCompany(other.where.pinned)) continue;
      return `With "${kind}", users choose "${field}", which the view "${other.name}" compares with a claim. So they could put rows into the view of other companies. Move "${field}" into "set", or let each view require the company's field to equal a claim.${choice}`;
    }
  }
  return undefined;
}

/** `company` lists the fields that may name the company, and `pinned` those that equal a claim. */
function cureOf({ by, names, parentFields }: Link, company: readonly string[], pinned: readonly string[]): string {
  const fields = company.length > 0 ? company : ['company_id'];
  const added = fields.filter((field) => !names.includes(field));
  const pairs = [
    ...added.map((field) => `${field}: ${field}`),
    ...parentFields.map(({ name }, i) => `${names[i] ?? 'id'}: ${name}`),
  ];
  const index = by === 'key' ? `, with an index on [${[...added, ...(names[0] ? names : ['id'])].join(', ')}]` : '';
  const pin = pinned.includes(fields[0]!) ? '' : `, and require "${fields[0]}" to equal a claim in the view`;
  return `Link by the company too, as in "on: { ${pairs.join(', ')} }"${index}${pin}.`;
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
