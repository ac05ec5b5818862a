import { DocumentReader } from '../../../formats/query/documents.ts';
import type { FieldIndex } from '../../index/field-index.ts';
import { documentIn } from '../../index/field-indexes.ts';
import type { Search } from '../search.ts';
import { keyWalk } from '../walk.ts';
import { isSorted, type Stretches } from './stretches.ts';

const [sampledRowsMax, sampledBytesMax] = [32, 64 * 1024];
/** A sorted walk ends at the limit, so it may cover this many times more rows than another. */
const sortedFactor = 8;

/** The first rows of a private view, which stand for the table when indexes are compared. They are read when they are first needed. */
export class OwnSample {
  readonly #search: Search;
  readonly #entries = new Map<FieldIndex, string[]>();
  #rows = 0;

  constructor(search: Search) {
    this.#search = search;
  }

  costOf(stretches: Stretches): number {
    // A client's first records may lie anywhere, so a table of records has no sample.
    if (this.#search.query.view.recordKeys !== undefined) return 0;
    let rows = this.#countIn(stretches);
    // Of two values that the sample lacks, that of the field with more different values is likely the rarer one.
    for (const index of indexesOf(stretches)) rows += 1 / (new Set(this.#entriesIn(index)).size + 1);
    return isSorted(stretches) ? rows / sortedFactor : rows;
  }

  /** Estimates how many entries the stretches have for each row of the view. */
  partIn(stretches: Stretches): number {
    return this.#countIn(stretches) / Math.max(1, this.#rows);
  }

  #countIn(stretches: Stretches): number {
    return indexesOf(stretches).reduce((sum, index) => {
      const covers = (entry: string) =>
        stretches.some((each) => each.index === index && entry >= each.from && entry < each.to);
      return sum + this.#entriesIn(index).filter(covers).length;
    }, 0);
  }

  #entriesIn(index: FieldIndex): readonly string[] {
    const known = this.#entries.get(index);
    if (known !== undefined) return known;
    const {
      parts: { rows, format },
      query,
    } = this.#search;
    // The run's reader may decode only the parts of a row that the query names.
    const reader = new DocumentReader(format);
    const entries: string[] = [];
    let bytes = 0;
    this.#rows = 0;
    keyWalk(
      rows,
      query.view.prefixes,
    )((id) => {
      const entry = rows.valueOf(id);
      this.#rows += 1;
      bytes += entry?.bytes ?? 0;
      const document = entry && documentIn(reader, entry);
      if (typeof document === 'object') entries.push(...index.entriesOf(document));
      return this.#rows < sampledRowsMax && bytes < sampledBytesMax;
    });
    this.#entries.set(index, entries);
    return entries;
  }
}

function indexesOf(stretches: Stretches): FieldIndex[] {
  return [...new Set(stretches.map(({ index }) => index))];
}
