import { absent, binary, findFolded, possible } from './folded-match';
import { headerLengths, keyLengths, keyStarts, marks, patterns, records, valueLengths, valueStarts } from './layout';
import { hasBinaryKey, hasBinaryValue, isBraced, lacksShift } from './marks';
import { patternBytes, prepare } from './pattern';
import { hasPlainMatch } from './plain-match';
import { after, varintAt } from './records';

const otherPattern = patterns + patternBytes;
let blockEnd: usize = 0;

/** Marks the records whose bytes lack both patterns of the sieve `number`. With `isInField`, only values count. */
export function sieve(count: i32, end: usize, number: i32, isInField: bool): void {
  blockEnd = end;
  prepare(patterns);
  prepare(otherPattern);
  for (let row = 0; row < count; row += 1) {
    let mark = load<i32>(marks + 4 * row);
    // An earlier sieve suffices for JSON. With a schema, only some of the sieves may apply.
    if (mark >> lacksShift !== 0 && (mark & isBraced) !== 0) continue;
    const key = records + usize(load<f64>(keyStarts + 8 * row));
    const inKey = isInField ? absent : findEither(key, key + max(0, load<i32>(keyLengths + 4 * row)));
    if (inKey === possible) continue;
    const value = records + usize(load<f64>(valueStarts + 8 * row));
    const valueEnd = value + max(0, load<i32>(valueLengths + 4 * row));
    const inValue = findEither(value, valueEnd);
    if (inValue === possible) continue;
    if (!isInField && load<i32>(headerLengths + 4 * row) > 0 && !headersLack(valueEnd)) continue;
    if (inKey === binary) mark |= hasBinaryKey;
    if (inValue === binary) mark |= hasBinaryValue;
    store<i32>(marks + 4 * row, mark | (1 << (lacksShift + number)));
  }
}

function findEither(start: usize, end: usize): i32 {
  if (inline.always(hasPlainMatch(patterns, start, end, blockEnd))) return possible;
  const found = inline.always(findFolded(patterns, start, end));
  if (found === possible || load<u16>(otherPattern) === 0) return found;
  return hasPlainMatch(otherPattern, start, end, blockEnd) ? possible : findFolded(otherPattern, start, end);
}

/** Searches the values of headers that `split` has checked. */
function headersLack(start: usize): bool {
  let left = varintAt(start, 4);
  for (let at = after; left > 0; left -= 1) {
    const nameLength = usize(varintAt(at, 4));
    const length = usize(max<i64>(0, varintAt(after + nameLength, 4)));
    at = after + length;
    // A row may show a value that begins with a control character as a number, and shows a binary one in base64.
    if (length > 0 && (load<u8>(after) < 0x20 || findEither(after, at) !== absent)) return false;
  }
  return true;
}
