import { itemAt, type Path, type Visitor } from '../formats/documents/path.ts';
import {
  type Document,
  documentInText,
  documentOf,
  firstItem,
  isNested,
  missing,
  nextItem,
  openBracket,
} from '../formats/json/bytes.ts';
import { type Expr, neededBy, needsShownRow, type Test } from './expr.ts';

/** The operand of `$elemMatch`. Its tests have whole paths, such as `tags.key` for the field `key` of an item. */
export interface ItemFilter {
  readonly array: Path;
  readonly expr: Expr;
  /** Whether the operand names fields of an item. Otherwise its operators apply to the item itself. */
  readonly hasFields: boolean;
}

const noFields = documentOf('{}');
/** Each implied test costs a further pass over a row. */
const impliedTestsMax = 4;

/** Returns the test of `$elemMatch`: the field is an array, and one of its items meets all conditions. */
export function anyItem(filter: ItemFilter): Test {
  const visit: Visitor = (outer, outerAt, _isSpread, isItem) => {
    if (isItem || outerAt === missing) return false;
    const inText = filter.hasFields ? documentInText(outer, outerAt) : undefined;
    const document = inText ?? outer;
    const at = inText?.start ?? outerAt;
    const { bytes, end } = document;
    if (bytes[at] !== openBracket) return false;
    for (let item = firstItem(bytes, at, end); item !== missing; item = nextItem(bytes, item, end)) {
      if ((!filter.hasFields || isNested(document, item)) && holdsFor(filter, filter.expr, document, item)) return true;
    }
    return false;
  };
  return { op: 'test', path: filter.array, visit, numbers: [] };
}

/**
 * Returns tests that a whole row passes if one of its items matches. Indexes and sieves can use them. Numbers in a path
 * and missing fields mean something else in a row than in an item, so their tests are left out. None has `times`,
 * because the log's excerpts take that for a bound which the filter itself has.
 */
export function impliedTests({ expr }: ItemFilter): Expr[] {
  const isUseful = (test: Test): boolean =>
    (test.condition ?? test.sought) !== undefined &&
    !needsShownRow(test) &&
    test.path.indexes.every((index) => index < 0) &&
    !test.visit(noFields, missing, false);
  return neededBy(expr)
    .flatMap((each) => (each.op === 'test' && isUseful(each) ? { ...each, times: undefined } : []))
    .slice(0, impliedTestsMax);
}

function holdsFor(filter: ItemFilter, expr: Expr, document: Document, item: number): boolean {
  if (expr.op === 'search') throw new Error('$elemMatch has a search');
  if (expr.op !== 'test') {
    const holds = (each: Expr): boolean => holdsFor(filter, each, document, item);
    return expr.op === 'and' ? expr.args.every(holds) : expr.args.some(holds) === (expr.op === 'or');
  }
  const { path, visit, onItemTimes } = expr;
  // Without the table's types, a path gives the values as they were written, which is how responses show them.
  const someWritten = (test: Visitor): boolean => someIn(filter, path, { ...document, types: undefined }, item, test);
  if (expr.isOfShownRow) return someWritten(visit);
  if (someIn(filter, path, document, item, visit)) return true;
  if (onItemTimes === undefined) return false;
  return someIn(filter, path, document, item, onItemTimes.compared) && someWritten(onItemTimes.written);
}

/** Whether `visit` accepts any value to which the path leads within one item. */
function someIn(filter: ItemFilter, path: Path, document: Document, item: number, visit: Visitor): boolean {
  if (!filter.hasFields) {
    const converted = path.converted(document, item);
    return converted === undefined ? visit(document, item, false) : visit(converted, 0, false);
  }
  const depth = filter.array.parts.length;
  if (document.bytes[item] !== openBracket) return path.someFrom({ document, at: item, depth }, visit);
  // As in MongoDB, an item that is an array counts as an object whose fields are named 0, 1 and so on.
  return path.someFrom({ document, at: itemAt(document, item, path.indexes[depth]!), depth: depth + 1 }, visit);
}
