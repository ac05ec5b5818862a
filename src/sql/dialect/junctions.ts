// Joins conditions with AND or OR. The time and memory that DuckDB needs to plan such a list grow with the square of
// its length. So a long list is rewritten as IN, or split into short groups that DuckDB cannot merge again.

import { getOrAdd } from '../../runtime/maps.ts';
import { tooLarge } from '../routing/size.ts';
import { comparisonKeys, operate } from './calls.ts';
import type { Translation } from './translation.ts';
import type { Node } from './tree.ts';
import { hasVolatile, type Value } from './value.ts';

export interface JunctionContext {
  readonly translation: Translation;
  /** Set if the condition only chooses rows or a branch, so that NULL has the same effect as false. */
  readonly isFilter: boolean;
  translate(node: Node): Value;
}

/** A list with up to this many conditions is left as it is. */
const plainLengthMax = 100;
/**
 * The memory that one condition is assumed to need. DuckDB takes about this much for a comparison of `numeric` values,
 * and does not count it against its limit.
 */
const conditionBytes = 48 * 2 ** 10;

/** Throws if `count` conditions would not fit into the SQL process's memory. `bytesMax` is DuckDB's memory limit. */
export function checkConditions(count: number, bytesMax: number): void {
  const countMax = Math.floor(bytesMax / conditionBytes);
  if (count <= countMax) return;
  const hint = 'Join a list of values, as in IN (VALUES (1, 2), (3, 4)), or raise BITACORA_SQL_MEMORY_MAX.';
  throw tooLarge('conditions, because more would not fit into the memory of the SQL process', countMax, hint);
}

/** Returns the SQL of a condition. */
export function conditionSql(node: Node, context: JunctionContext): string {
  const operator = operatorOf(node);
  if (operator === undefined || context.translation.fold(node)) {
    context.translation.conditionCount += 1;
    return context.translate(node).sql;
  }
  const operands = operandsOf(node, operator);
  if (operands.length <= plainLengthMax) {
    return `(${operands.map((operand) => conditionSql(operand, context)).join(` ${operator} `)})`;
  }
  // Repeat the join conditions outside the nested groups, where DuckDB can see them. Otherwise it would try all pairs
  // of rows.
  const joins = context.isFilter ? joinsIn(operands, operator, context) : [];
  return `(${[inParts(withLists(operands, operator, context), operator, context.isFilter), ...joins].join(' and ')})`;
}

function operatorOf(node: Node): string | undefined {
  return node.kind === 'BOOLEXPR' && node.name('boolop') !== 'not' ? node.name('boolop') : undefined;
}

/**
 * Lists the operands, flattening nested lists with the same operator. PostgreSQL turns `(a, b) IN (...)` into such
 * nested lists.
 */
function operandsOf(node: Node, operator: string): Node[] {
  const operands: Node[] = [];
  const waiting = [node];
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    if (operatorOf(next) !== operator) operands.push(next);
    else for (const operand of next.list('args').toReversed()) waiting.push(operand);
  }
  return operands;
}

/** Returns the comparisons of two columns that each matching row must pass. */
function joinsIn(operands: readonly Node[], operator: string, { translate }: JunctionContext): string[] {
  const isColumn = (node: Node): boolean =>
    node.kind === 'VAR' ||
    (/^(FUNCEXPR|OPEXPR|RELABELTYPE|COERCEVIAIO)$/.test(node.kind) && node.children().some(isColumn));
  const joinsOf = (nodes: readonly Node[]): string[] =>
    nodes
      .filter((node) => node.kind === 'OPEXPR' && node.list('args').every(isColumn))
      .slice(0, plainLengthMax)
      .map(translate)
      .flatMap((value) => (hasVolatile(value) ? [] : value.sql));
  if (operator === 'and') return joinsOf(operands);
  let common: string[] | undefined;
  for (const operand of operands) {
    const own = joinsOf(operandsOf(operand, 'and'));
    common = common?.filter((sql) => own.includes(sql)) ?? own;
    if (common.length === 0) break;
  }
  return common!;
}

/** Translates the operands. `a = 1 OR a = 2` becomes one IN, and `a <> 1 AND a <> 2` becomes one NOT IN. */
function withLists(operands: readonly Node[], operator: string, context: JunctionContext): string[] {
  const { translation } = context;
  const [comparison, listing] = operator === 'or' ? ['=', 'in'] : ['<>', 'not in'];
  const terms = new Map<string | Node, { sql: string; items: string[] }>();
  for (const operand of operands) {
    const oid = operand.number('opno');
    const isCandidate = operand.kind === 'OPEXPR' && translation.definitions.operator(oid).name === comparison;
    if (!isCandidate || translation.fold(operand)) {
      terms.set(operand, { sql: conditionSql(operand, context), items: [] });
      continue;
    }
    const args = operand.list('args').map(context.translate);
    const [subject, item] = args[0]!.constant === undefined ? [0, 1] : [1, 0];
    const keys = args[item]!.constant && !hasVolatile(args[subject]!) && comparisonKeys(translation, oid, args);
    if (!keys || !terms.has(`${oid} ${keys[subject]}`)) translation.conditionCount += 1;
    if (!keys) terms.set(operand, { sql: operate(translation, oid, args, operand).sql, items: [] });
    else getOrAdd(terms, `${oid} ${keys[subject]}`, () => ({ sql: keys[subject]!, items: [] })).items.push(keys[item]!);
  }
  return [...terms.values()].map(({ sql, items }) =>
    items.length > 0 ? `(${sql} ${listing} (${items.join(', ')}))` : sql,
  );
}

/** Joins conditions in nested parts. In a filter, CASE keeps DuckDB from computing conditions that it does not need. */
function inParts(sqls: readonly string[], operator: string, isFilter: boolean): string {
  if (sqls.length <= plainLengthMax) return `(${sqls.join(` ${operator} `)})`;
  const parts: string[] = [];
  for (let at = 0; at < sqls.length; at += plainLengthMax / 2) {
    const part = sqls.slice(at, at + plainLengthMax / 2).join(` ${operator} `);
    parts.push(isFilter ? `(case when ${part} then true else false end)` : `coalesce(${part}, null::boolean)`);
  }
  return inParts(parts, operator, isFilter);
}
