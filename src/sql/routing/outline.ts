import type { Outline, Refusal } from '../direct/plan.ts';
import type { Route } from './route.ts';
import { treesOf } from './split.ts';

type Tree = ReturnType<typeof treesOf>[number]['node'];
type Select = Extract<Tree, { SelectStmt: unknown }>['SelectStmt'];

const simpleClauses = /^(targetList|fromClause|whereClause|sortClause|limit(Count|Offset|Option)|op)$/;
const simpleNodes =
  /^(ResTarget|ColumnRef|String|A_(Star|Const|Expr|ArrayExpr)|RangeVar|BoolExpr|NullTest|List|ParamRef|TypeCast|SortBy)$/;

/**
 * Judges by its syntax alone whether the node may be able to answer a statement. That spares other statements an
 * analysis, for which the process would have to read the whole table. `constant` means that it selects only literals.
 */
export function outlineOf({ text, relations, hasBrokenName }: Route): Outline | Refusal | 'constant' {
  const refusal = (why: string): Refusal => ({ kind: 'refusal', why });
  const outer = selectIn(treesOf(text)[0]!.node);
  const select = relations.length === 0 ? outer : summarisedIn(outer);
  const { targetList = [], whereClause, sortClause, limitCount, limitOffset } = select;
  const selects = (...kinds: string[]): boolean =>
    targetList.every((each) => 'ResTarget' in each && kinds.some((kind) => kind in each.ResTarget.val!));
  const isPlain = Object.keys(select).every((clause) => simpleClauses.test(clause)) && !hasBrokenName;
  const [relation, other] = relations;
  if (relation === undefined) {
    const hasClauses = (select.fromClause ?? whereClause ?? sortClause ?? limitCount ?? limitOffset) !== undefined;
    const isConstant = isPlain && !hasClauses && targetList.length > 0 && selects('A_Const');
    return isConstant ? 'constant' : refusal('The statement reads no table.');
  }
  if (other !== undefined) return refusal('The statement reads several tables.');
  if ((relation.schema ?? 'public') !== 'public' || /^pg_|~/.test(relation.name)) {
    return refusal('The statement reads the catalogue, or a table with a very long name.');
  }
  if (
    !isPlain ||
    !selects('ColumnRef', 'A_Const') ||
    membersIn(select).some(([name]) => /^[A-Z]/.test(name) && !simpleNodes.test(name))
  ) {
    return refusal('The statement does more than select, compare and sort columns.');
  }
  // ORDER BY may name a selected column by its place or its alias.
  const leading = [whereClause, limitCount && sortClause && [sortClause, targetList]];
  const names = membersIn(leading).flatMap(([name, value]) =>
    name === 'sval' && typeof value === 'string' ? value : [],
  );
  return { kind: 'outline', table: relation.name, names: [...new Set(names)] };
}

function selectIn(node: Tree | undefined): Select {
  return node !== undefined && 'SelectStmt' in node ? node.SelectStmt : {};
}

/** Returns the query whose rows a statement counts or tests with EXISTS, or else the statement itself. */
function summarisedIn(select: Select): Select {
  const [target, other] = select.targetList ?? [];
  const value = target !== undefined && other === undefined && 'ResTarget' in target && target.ResTarget.val;
  if (!value) return select;
  if ('SubLink' in value && value.SubLink.subLinkType === 'EXISTS_SUBLINK') return selectIn(value.SubLink.subselect);
  if (!('FuncCall' in value) || !membersIn(value.FuncCall.funcname).some(([, name]) => name === 'count')) return select;
  const [source] = select.fromClause ?? [];
  return source && 'RangeSubselect' in source
    ? selectIn(source.RangeSubselect.subquery)
    : { ...select, targetList: [] };
}

/** Lists the members of all objects in a part of the tree, apart from those inside constants. */
function membersIn(part: unknown): [name: string, value: unknown][] {
  const members = Object.entries(part ?? {});
  // The list grows meanwhile.
  for (const [name, value] of members) {
    if (typeof value === 'object' && name !== 'A_Const') members.push(...Object.entries(value ?? {}));
  }
  return members;
}
