import type { Outline, Refusal } from '../direct/plan.ts';
import type { Route } from './route.ts';
import { treesOf } from './split.ts';

const simpleClauses = /^(targetList|fromClause|whereClause|sortClause|limit(Count|Offset|Option)|op)$/;
const simpleNodes =
  /^(ResTarget|ColumnRef|String|A_(Star|Const|Expr|ArrayExpr)|RangeVar|BoolExpr|NullTest|List|ParamRef|TypeCast|SortBy)$/;

/**
 * Judges by its syntax alone whether the node may be able to answer a statement. That spares other statements an
 * analysis, for which the process would have to read the whole table. `constant` means that it selects only literals.
 */
export function outlineOf({ text, relations, hasBrokenName }: Route): Outline | Refusal | 'constant' {
  const refusal = (why: string): Refusal => ({ kind: 'refusal', why });
  const { node } = treesOf(text)[0]!;
  const select = 'SelectStmt' in node ? node.SelectStmt : {};
  const { targetList = [], whereClause, sortClause, limitCount, limitOffset } = select;
  const selects = (kind: string): boolean =>
    targetList.length > 0 && targetList.every((each) => 'ResTarget' in each && kind in each.ResTarget.val!);
  const isPlain = Object.keys(select).every((clause) => simpleClauses.test(clause)) && !hasBrokenName;
  const [relation, other] = relations;
  if (relation === undefined) {
    const hasClauses = (select.fromClause ?? whereClause ?? sortClause ?? limitCount ?? limitOffset) !== undefined;
    return isPlain && !hasClauses && selects('A_Const') ? 'constant' : refusal('The statement reads no table.');
  }
  if (other !== undefined) return refusal('The statement reads several tables.');
  if ((relation.schema ?? 'public') !== 'public' || /^pg_|~/.test(relation.name)) {
    return refusal('The statement reads the catalogue, or a table with a very long name.');
  }
  if (
    !isPlain ||
    !selects('ColumnRef') ||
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

/** Lists the members of all objects in a part of the tree, apart from those inside constants. */
function membersIn(part: unknown): [name: string, value: unknown][] {
  const members = Object.entries(part ?? {});
  // The list grows meanwhile.
  for (const [name, value] of members) {
    if (typeof value === 'object' && name !== 'A_Const') members.push(...Object.entries(value ?? {}));
  }
  return members;
}
