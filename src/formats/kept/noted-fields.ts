import { type Field, type FieldReader, holds } from '../fields/field.ts';
import { jsonReader } from '../fields/json-fields.ts';
import { scratch } from '../fields/scratch.ts';
import { putTimeText } from '../fields/times.ts';
import { quote, skipString } from '../json/bytes.ts';
import { isFailure, noteMark, queriedRow } from './row-note.ts';

/**
 * Returns a field reader for rows stored with `keep: rows`. Such a row has a note: a list of edits that turn its JSON
 * into the form that queries compare (see row-note.ts). The reader applies only the edits to wanted values. It leaves
 * the row to the plain decoder if an edit lies inside a wanted value, or does anything other than convert a string.
 */
export function notedReader(root: Field): FieldReader {
  const readStored = jsonReader(root);
  const fields = allFields(root);
  return (bytes, start, end, note = noteMark) => {
    if (isFailure(note) || !readStored(bytes, start, end, undefined)) return false;
    for (let i = noteMark.length, at = start; i < note.length; i += 1) {
      let gap = 0;
      for (let code = note.charCodeAt(i); code >= 0x30 && code <= 0x39; code = note.charCodeAt(++i)) {
        gap = gap * 10 + code - 0x30;
      }
      // Advance by `gap` characters. They are counted in UTF-16 code units, as in a JavaScript string, but the row is
      // stored in UTF-8.
      for (; gap > 0 && at < end; at += 1) {
        const byte = bytes[at]!;
        gap -= byte < 0x80 ? 1 : byte < 0xc0 ? 0 : byte < 0xf0 ? 1 : 2;
      }
      const rule = note[i]!;
      if (bytes[at] !== quote || rule === '+' || rule === '=') return false;
      const after = skipString(bytes, at, end);
      for (const field of fields) {
        const { json } = field;
        if (field.holds !== holds.json || json.bytes !== bytes || at < json.start || at >= json.end) continue;
        if (at > json.start) return false;
        applyRule(field, rule, bytes, at, after);
      }
      at = after;
    }
    return true;
  };
}

function applyRule(field: Field, rule: string, bytes: Buffer, start: number, end: number): void {
  if (rule === 'n') field.setJson(bytes, start + 1, end - 1);
  else if (!'dlzt'.includes(rule) || !putTimeText(field, bytes, start + 1, end - 1)) {
    const first = scratch.end;
    scratch.addAscii(queriedRow(bytes.toString('latin1', start, end), `${noteMark}0${rule}`));
    field.setWritten(first);
  }
}

function allFields(field: Field): Field[] {
  return [field, ...(field.children ?? []).flatMap(allFields)];
}
