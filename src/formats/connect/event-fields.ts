import { holdsPlaceholder, placeholderText } from '../documents/placeholders.ts';
import { Field, type FieldReader, holds } from '../fields/field.ts';
import { openBrace, quote } from '../json/bytes.ts';
import { recipeWith, withRecipe } from '../programs/recipe.ts';
import { kindOfOp, signNames } from './change-events.ts';

/**
 * Creates a reader that fills the fields under `root` from a stored value. If the reader fills an object's children, it
 * must set that object's `holds` to `holds.members`. With `isForRows`, it should decline a value whose schema is that
 * of change events, because such an event may lack every member that would mark it.
 */
export type ReaderOf = (root: Field, isForRows?: boolean) => FieldReader | undefined;

const nullJson = Buffer.from('null');

/**
 * Returns a field reader for the row in a Debezium value. The row is the member `after` of a change event, or else the
 * value itself.
 */
export function rowReader(root: Field, readerOf: ReaderOf): FieldReader | undefined {
  const columns = root.children;
  // Debezium writes an unavailable hstore as an object with a member named `placeholderText`. Only the plain decoder
  // handles a path to that member.
  if (columns === undefined || columns.some((column) => column.child(placeholderText))) return undefined;
  // Any value may be a placeholder, which a summary must count as null. Only the whole value shows that.
  for (const column of columns.filter(({ isSummarized }) => isSummarized)) {
    column.needsOnlyKind = false;
    column.children = undefined;
  }
  let first = eventReader(root, readerOf);
  let second = unwrappedReader(root, readerOf);
  const reader: FieldReader = (bytes, start, end, contentType) => {
    if (!first?.(bytes, start, end, contentType)) {
      root.clear();
      if (!second?.(bytes, start, end, contentType)) return false;
      // A topic mostly has values of only one kind, so the reader that succeeded is tried first next time.
      [first, second] = [second, first];
    }
    for (let i = 0; i < columns.length; i += 1) {
      const column = columns[i]!;
      if (column.holds === holds.json && holdsPlaceholder(column.json)) setNull(column);
    }
    return true;
  };
  return withRecipe(reader, () => recipeWith(first, { hasPlaceholders: true }));
}

function eventReader(root: Field, readerOf: ReaderOf): FieldReader | undefined {
  const after = new Field('after', root.children);
  const op = new Field('op');
  const source = new Field('source', []);
  const read = readerOf(root.alias([after, source, op]));
  if (read === undefined) return undefined;
  const reader: FieldReader = (bytes, start, end, contentType) => {
    after.holds = op.holds = source.holds = holds.nothing;
    const isRead = read(bytes, start, end, contentType);
    const letter = isRead && isObject(source) && after.holds !== holds.nothing ? letterIn(op) : undefined;
    if (letter === undefined) return false;
    if (kindOfOp(letter) === 'row') return after.holds === holds.members;
    root.clear();
    setNull(root);
    return true;
  };
  return withRecipe(reader, () => recipeWith(read, { signs: [after, source, op] }));
}

/** Reads values that are the row itself, as `ExtractNewRecordState` writes them. */
function unwrappedReader(root: Field, readerOf: ReaderOf): FieldReader | undefined {
  const signs = signNames.map((name) => root.child(name) ?? new Field(name, []));
  const members = [...new Set([...root.children!, ...signs])];
  const row = root.alias(members);
  const read = readerOf(row, true);
  if (read === undefined) return undefined;
  /**
   * Some member names, such as `ts_ms`, `data` and `__deleted`, can mark a value as a change event, a deletion or a
   * Debezium heartbeat. `sign` is such a member of the value that was just read. Returns true if the member marks
   * nothing in this value, and is only an ordinary column.
   */
  const isHarmless = (sign: Field): boolean => {
    if (sign.name === 'ts_ms') return members.some((member) => member !== sign && member.holds !== holds.nothing);
    if (sign.name === 'data') return !isObject(sign);
    const { bytes, start } = sign.json;
    if (sign.name === 'after') return !isObject(sign) && !(sign.holds === holds.json && bytes[start] === nullJson[0]);
    // `__deleted` marks no deletion if its JSON is `false` or `"false"`. To test that, skip an opening quote, and
    // compare the next byte with `f` (0x66).
    return (
      sign.name === '__deleted' && sign.holds === holds.json && bytes[start + Number(bytes[start] === quote)] === 0x66
    );
  };
  const reader: FieldReader = (bytes, start, end, contentType) => {
    row.clear();
    if (!read(bytes, start, end, contentType) || row.holds !== holds.members) return false;
    for (let i = 0; i < signs.length; i += 1) {
      if (signs[i]!.holds !== holds.nothing && !isHarmless(signs[i]!)) return false;
    }
    return true;
  };
  return withRecipe(reader, () => recipeWith(read, { suspects: signs }));
}

function letterIn({ holds: held, json: { bytes, start, end } }: Field): string | undefined {
  const code = held === holds.json && end - start === 3 && bytes[start] === quote ? bytes[start + 1]! : 0;
  return code >= 0x61 && code <= 0x7a ? String.fromCharCode(code) : undefined;
}

function isObject({ holds: held, json }: Field): boolean {
  return held === holds.members || (held === holds.json && json.bytes[json.start] === openBrace);
}

function setNull(field: Field): void {
  field.setJson(nullJson, 0, nullJson.length);
}
