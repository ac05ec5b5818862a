import { type Path, shown } from '../formats/documents/path.ts';
import { documentOf } from '../formats/json/bytes.ts';
import type { ClaimFilter } from './claim-filter.ts';
import { type Expr, holds } from './expr.ts';
import type { NamedView } from './named-view.ts';
import { overlap, type WriteRule } from './write-rule.ts';

/**
 * Returns a warning if no inserted row can match the view's filter or the rule's check, whatever the client sends and
 * whichever claims it has. `typed` lists the fields whose values the table's `types` convert.
 */
export function insertWarning(
  { name, where, rules: { insert } }: NamedView,
  typed: readonly string[],
): string | undefined {
  if (insert === undefined) return undefined;
  const filters = { '"where" of the view': where, '"check" of the insert': insert.check };
  for (const [title, filter] of Object.entries(filters)) {
    const verdictOn = (expr: Expr) => verdictOf(expr, (path) => fixedRowOf(path, insert, filter, typed));
    if (verdictOn(filter.example.expr) !== false) continue;
    const field = filter.example.fields.find(({ expr }) => verdictOn(expr) === false)?.path.name;
    const start = `No insert through view "${name}" can pass ${title}`;
    if (field === undefined) return `${start}. Correct that filter.`;
    return insert.set.has(field)
      ? `${start}, because "set" gives ${shown(field)} the value ${insert.set.get(field)}. Correct one of them.`
      : `${start}, because it never writes ${shown(field)}. Add that field to its "set" or "fields", unless a schema gives it a fitting default.`;
  }
  return undefined;
}

/** Returns whether all inserted rows match or none does, or undefined if that may depend on the row. */
function verdictOf(expr: Expr, rowFor: (path: Path) => string | undefined): boolean | undefined {
  if (expr.op === 'search') return undefined;
  if (expr.op === 'test') {
    const row = rowFor(expr.path);
    return row === undefined ? undefined : holds(expr, documentOf(row));
  }
  const verdicts = expr.args.map((each) => verdictOf(each, rowFor));
  const deciding = expr.op !== 'and';
  if (verdicts.includes(deciding)) return expr.op === 'or';
  return verdicts.includes(undefined) ? undefined : expr.op !== 'or';
}

/** Returns the JSON of a row that stands for all inserted ones in tests of this field, or undefined if none does. */
function fixedRowOf(path: Path, rule: WriteRule, filter: ClaimFilter, typed: readonly string[]): string | undefined {
  const { name, parts } = path;
  const setting = rule.set.get(name);
  const isWritten = [...rule.fields, ...rule.set.keys()].some((field) => overlap(field, name));
  if (!isWritten || setting === 'null') return '{}';
  const isConstant = setting !== undefined && !setting.startsWith('{');
  if (!isConstant || filter.claimed.includes(name) || typed.includes(name)) return undefined;
  return parts.reduceRight((json, part) => `{${JSON.stringify(part)}:${json}}`, setting);
}
