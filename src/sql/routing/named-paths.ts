// Guesses from a statement's syntax which paths it reads, so that a copy can begin before the columns are known. A
// wrong guess costs another copy, and changes no result.

import type { Node } from 'libpg-query';
import type { Part } from '../copy/shape.ts';
import { elementTexts } from '../dialect/texts.ts';
import { type ColumnPath, type Hop, listHop, pathOperators } from '../paths/path.ts';

/** These columns hold no field, so their paths get no columns. */
const assembledColumns: readonly string[] = ['_rest', '_unfit'];

export class NamedPaths {
  readonly #paths: ColumnPath[] = [];
  /** The columns that the statement names outside a path. */
  readonly #whole = new Set<string>();

  /** `isSource` says that the innermost query around this part of the tree stands in FROM or WITH. */
  visit(part: unknown, isSource = false): void {
    if (typeof part !== 'object' || part === null) return;
    const node = part as Node;
    const isPassedOn = isSource && 'ResTarget' in node && !node.ResTarget.name && 'ColumnRef' in node.ResTarget.val!;
    if (isPassedOn) return;
    const path = pathIn(node);
    if (path === undefined) {
      for (const [name, member] of Object.entries(part)) {
        this.visit(member, /^(subquery|ctequery)$/.test(name) || (isSource && !/^(subselect|larg|rarg)$/.test(name)));
      }
    } else if (path.hops.length === 0 || assembledColumns.includes(path.column)) this.#whole.add(path.column);
    else this.#paths.push(path);
  }

  /** `words` has all names in the statement. */
  partOf(words: ReadonlySet<string>): Pick<Part, 'columns' | 'paths'> {
    const columns = new Set(words);
    for (const { column } of this.#paths) if (!this.#whole.has(column)) columns.delete(column);
    return { columns: words.has('*') ? undefined : columns, paths: this.#paths };
  }
}

/** Returns the path if the node is a column, followed by any number of operators such as `->` with literals. */
function pathIn(node: Node): ColumnPath | undefined {
  if ('ColumnRef' in node) {
    const column = lastName(node.ColumnRef.fields);
    return column === undefined ? undefined : { column, hops: [], isText: false };
  }
  if (!('A_Expr' in node)) return undefined;
  const { kind, name, lexpr, rexpr } = node.A_Expr;
  const operator = lastName(name) ?? '';
  if (kind !== 'AEXPR_OP' || !pathOperators.includes(operator) || !lexpr || !rexpr) return undefined;
  const hop = operator.startsWith('#') ? listHop(itemsIn(rexpr)) : literalIn(rexpr);
  if (hop === undefined) return undefined;
  const before = pathIn(lexpr);
  return before && { column: before.column, hops: [...before.hops, hop], isText: operator.endsWith('>>') };
}

export function lastName(names: readonly Node[] = []): string | undefined {
  const last = names.at(-1);
  return last !== undefined && 'String' in last ? last.String.sval : undefined;
}

function literalIn(node: Node): Hop | undefined {
  if ('TypeCast' in node && lastName(node.TypeCast.typeName!.names) === 'text') {
    return literalIn(node.TypeCast.arg!)?.toString();
  }
  if (!('A_Const' in node)) return undefined;
  const { sval, ival } = node.A_Const;
  return sval ? (sval.sval ?? '') : ival && (ival.ival ?? 0);
}

function itemsIn(node: Node): (string | null)[] {
  if ('A_ArrayExpr' in node) {
    return (node.A_ArrayExpr.elements ?? []).map((item) => literalIn(item)?.toString() ?? null);
  }
  const text = String(literalIn(node));
  return /^\{[^{}]/.test(text) ? elementTexts(text.replace(/,\s+/g, ',')) : [];
}
