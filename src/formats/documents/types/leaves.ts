import {
  type Document,
  documentInText,
  firstItem,
  isNested,
  missing,
  nextItem,
  openBrace,
  skipString,
  unescaped,
  valueAfter,
} from '../../json/bytes.ts';

const itemsMax = 4;
const valuesMax = 1_000;
const nameLengthMax = 200;

/**
 * Visits the scalar values of a valid document in their order, each with its path. It skips some values of a large or
 * deeply nested document. `path` leads to the document, if that is a part of a row.
 */
export function visitLeaves(
  row: Document,
  visit: (field: string, document: Document, at: number) => void,
  depthMax = 6,
  path: readonly string[] = [],
): void {
  let left = valuesMax;
  const enter = (field: string, document: Document, at: number, depth: number): void => {
    const { bytes, end } = document;
    left -= 1;
    if (!isNested(document, at)) {
      const inner = documentInText(document, at);
      if (inner !== undefined) enter(field, inner, inner.start, depth);
      else if (field !== '') visit(field, document, at);
      return;
    }
    const isObject = bytes[at] === openBrace;
    if (depth >= depthMax || (!isObject && field === '')) return;
    let item = firstItem(bytes, at, end);
    for (let i = 0; item !== missing && left > 0 && (isObject || i < itemsMax); i += 1) {
      let name = field;
      if (isObject) {
        const nameEnd = skipString(bytes, item, end);
        const own = unescaped(bytes, item, nameEnd).toString();
        name = own === '' ? '' : field === '' ? own : `${field}.${own}`;
        item = valueAfter(bytes, nameEnd, end);
      }
      if (name !== '' && name.length <= nameLengthMax) enter(name, document, item, depth + 1);
      else left -= 1;
      item = nextItem(bytes, item, end);
    }
  };
  enter(path.join('.'), row, row.start, path.length);
}
