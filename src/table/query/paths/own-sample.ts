import { DocumentReader } from '../../../formats/query/documents.ts';
import type { FieldIndex } from '../../index/field-index.ts';
import { documentIn } from '../../index/field-indexes.ts';
import type { Search } from '../search.ts';
import { keyWalk } from '../walk.ts';
import { isSorted, type Stretches } from './stretches.ts';

const [sampledRowsMax, sampledBytesMax] = [32, 64 * 1024];
/** A sorted walk ends at the limit, so it may cover this many times more rows than another. */
const sortedFactor = 8;
/** The fractions of its multiples are spread evenly from the start. */
const goldenPart = (Math.sqrt(5) - 1) / 2;

/** The first rows of a private view, which stand for the table when indexes are compared. They are read when they are first needed. */
export class OwnSample {
  readonly #search: Search;
  readonly #entries = new Map<FieldIndex, string[]>();

  constructor(search: Search) {
    this.#search = search;
  }

  costOf(stretches: Stretches): number {
    // A client's first records may lie anywhere, so a table of records has no sample.
    if (this.#search.query.view.recordKeys !== undefined) return 0;
    let rows = this.#countIn(stretches);
    // If the sample has a match in neither index, the index with more different values is likely to have fewer matches.
    for (const index of indexesOf(stretches)) rows += 1 / (new Set(this.#entriesIn(index)).size + 1);
    return isSorted(stretches) ? rows / sortedFactor : rows;
  }

  #countIn(stretches: Stretches): number {
    return countCovered(stretches, (index) => this.#entriesIn(index));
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
    let [count, bytes] = [0, 0];
    keyWalk(
      rows,
      query.view.prefixes,
    )((id) => {
      const entry = rows.valueOf(id);
      count += 1;
      bytes += entry?.bytes ?? 0;
      const document = entry && documentIn(reader, entry);
      if (typeof document === 'object') entries.push(...index.entriesOf(document));
      return count < sampledRowsMax && bytes < sampledBytesMax;
    });
    this.#entries.set(index, entries);
    return entries;
  }
}

/** Estimates how many entries the stretches have in the view. Fields often rise with the key, so its rows are spread over all of the view's keys. */
export function ownEntryCount({ parts: { rows, format }, query: { view } }: Search, stretches: Stretches): number {
  const counts = view.prefixes.map((prefix) => rows.countWithin(prefix));
  const keys = counts.reduce((sum, count) => sum + count, 0);
  const reader = new DocumentReader(format);
  let [sampled, bytes, covered] = [0, 0, 0];
  for (; sampled < Math.min(keys, sampledRowsMax) && bytes < sampledBytesMax; sampled += 1) {
    let [at, rank] = [0, Math.floor((((sampled + 1) * goldenPart) % 1) * keys)];
    while (rank >= counts[at]!) rank -= counts[at++]!;
    const entry = rows.valueOf(rows.idWithin(view.prefixes[at]!, rank));
    bytes += entry?.bytes ?? 0;
    const document = entry && documentIn(reader, entry);
    if (typeof document === 'object') covered += countCovered(stretches, (index) => index.entriesOf(document));
  }
  return (keys * covered) / Math.max(1, sampled);
}

function countCovered(stretches: Stretches, entriesIn: (index: FieldIndex) => readonly string[]): number {
  return indexesOf(stretches).reduce((sum, index) => {
    const covers = (entry: string) =>
      stretches.some((each) => each.index === index && entry >= each.from && entry < each.to);
    return sum + entriesIn(index).filter(covers).length;
  }, 0);
}

function indexesOf(stretches: Stretches): FieldIndex[] {
  return [...new Set(stretches.map(({ index }) => index))];
}
