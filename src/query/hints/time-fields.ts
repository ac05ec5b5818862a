import { visitLeaves } from '../../formats/documents/types/leaves.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import { timeMarkAt } from '../../formats/documents/value-text.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { isClock, timeForms } from '../../formats/times/time.ts';

/** Finds the fields of the rows that compare as points in time. A field maps to true if all its times are dates. */
export function timesIn(rows: Iterable<Document>, types: FieldTypes | undefined): Map<string, boolean> {
  const hasOnlyDates = new Map<string, boolean>();
  for (const row of rows) {
    visitLeaves(row, (field, document, at) => {
      const converted = types?.get(field)?.convert(document, at);
      const mark = converted === undefined ? timeMarkAt(document, at) : timeMarkAt(converted, 0);
      const form = timeForms[mark - 1];
      if (form !== undefined && !isClock(form)) {
        hasOnlyDates.set(field, form === 'date' && hasOnlyDates.get(field) !== false);
      }
    });
  }
  return hasOnlyDates;
}
