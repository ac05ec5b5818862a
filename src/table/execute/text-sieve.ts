import type { DocumentReader } from '../../formats/documents/documents.ts';
import { folded } from '../../formats/documents/fold.ts';
import { hasVerbatimKeys, type RowFormat, showsStored } from '../../formats/documents/shown-row.ts';
import { Sought } from '../../formats/documents/sought.ts';
import type { RecordSieve } from '../../formats/format.ts';
import { tags } from '../../formats/sort-text.ts';
import type { Test } from '../../query/expr.ts';
import { neededBy } from '../../query/expr.ts';
import { type Filter, searchBytesPerTurn } from '../../query/filter.ts';
import { isValueField } from '../../query/undecoded.ts';
import type { PlacedRow } from '../row-bytes.ts';
import { documentIn, typeFor } from '../row-bytes.ts';

/**
 * A quick pre-filter that rules out rows whose stored bytes lack the text of a required `$search` or `$contains`. It
 * decodes nothing.
 */
export class TextSieve {
  /** In a table of records, there is one for each text. Any of them can rule out a record. */
  readonly ofRecords: readonly RecordSieve[] | undefined;
  readonly #sought: readonly Sought[];
  readonly #format: RowFormat;
  readonly #reader: DocumentReader;
  readonly #hasVerbatimKeys: boolean;
  /**
   * This pre-filter treats a row with more bytes than this as a possible match, without searching it. The query
   * searches such a row later, with pauses, so that it does not block the event loop.
   */
  readonly #rowBytesMax: number;

  /**
   * Creates a pre-filter that rules out rows whose stored bytes lack a text that every match of the filter must
   * contain. Returns undefined if the filter has no such text, or if the query goes through a named view. With
   * `takesEquals`, a text that a field must equal counts too, which pays where there are no indexes and columns.
   */
  static of(filter: Filter, format: RowFormat, reader: DocumentReader, takesEquals = false): TextSieve | undefined {
    const { expr, passes, seeksText } = filter;
    if (!(seeksText || takesEquals) || format.view !== undefined) return undefined;
    const sought = neededBy(expr).flatMap((each) => {
      if (each.op === 'search') return each.sought;
      const isStored = isValueField(each.path) && each.path.typeIn(format.value.types) === undefined;
      const text = each.sought ?? (takesEquals ? equalledText(each) : undefined);
      return isStored && text !== undefined ? new Sought(text, true) : [];
    });
    if (sought.length === 0) return undefined;
    return new TextSieve(sought, format, reader, searchBytesPerTurn / passes);
  }

  private constructor(sought: Sought[], format: RowFormat, reader: DocumentReader, rowBytesMax: number) {
    // The longest text is tried first, because it is rarer and faster to search for.
    this.#sought = sought.sort((a, b) => b.text.length - a.text.length);
    this.ofRecords = format.value.sieveFor && sought.map((each) => format.value.sieveFor!(each));
    this.#format = format;
    this.#reader = reader;
    this.#hasVerbatimKeys = hasVerbatimKeys(format);
    this.#rowBytesMax = rowBytesMax;
  }

  rulesOut(entry: PlacedRow & { readonly bytes: number }): boolean {
    if (entry.bytes > this.#rowBytesMax) return false;
    const type = typeFor(this.#reader, entry);
    const { ofRecords } = this;
    for (let i = 0; i < this.#sought.length; i += 1) {
      const lacks = ofRecords
        ? ofRecords[i]!.rulesOutRow(entry.chunk, entry.valueStart, entry.valueEnd, type)
        : this.#lacks(this.#sought[i]!, entry, type);
      if (lacks) return true;
    }
    return false;
  }

  #lacks(sought: Sought, entry: PlacedRow, type: string | undefined): boolean {
    const { value } = this.#format;
    const { chunk, keyStart, valueStart, valueEnd } = entry;
    const firstByte = valueStart < valueEnd ? chunk.bytes[valueStart]! : -1;
    const isStored = sought.isInField
      ? value.documents?.isAsStored(firstByte, type) !== false
      : this.#hasVerbatimKeys && showsStored(value, firstByte, type);
    return (
      isStored &&
      !sought.mayBeInWords(chunk, valueStart, valueEnd) &&
      (sought.isInField || !sought.mayBeInWords(chunk, keyStart, valueStart)) &&
      // Do not rule out a value that is not JSON, because the result has to count it in `notJson`.
      documentIn(this.#reader, entry) !== 'not JSON'
    );
  }
}

/**
 * Returns the text that the test compares a field with, as a search has it, if that is plain ASCII and nothing else.
 */
function equalledText({ condition }: Test): string | undefined {
  const [point, other] = condition?.points ?? [];
  const text = point?.[0] === tags.string && other === undefined ? point.slice(1, -2) : '';
  return /^[ -~]{2,200}$/.test(text) ? folded(text) : undefined;
}
