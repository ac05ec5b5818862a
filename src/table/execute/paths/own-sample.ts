import { DocumentReader } from '../../../formats/documents/documents.ts';
import type { FieldIndex } from '../../index/field-index.ts';
import { keyWalk, type Walk } from '../../index/walk.ts';
import { documentIn } from '../../row-bytes.ts';
import type { Search } from '../search.ts';
import { indexesOf, isSorted, type Stretches } from './stretches.ts';

const sampledRowsMax = 32;
const sampledBytesMax = 64 * 1024;
/**
 * The cost of an index that is in the query's sort order is divided by this factor, because reading can stop at the
 * query's limit.
 */
const sortedFactor = 8;
/**
 * The golden ratio's fraction. The fractional parts of its multiples spread evenly between 0 and 1, even the first few.
 */
const goldenPart = (Math.sqrt(5) - 1) / 2;

/**
 * Maps each index to the index entries of a few sampled rows. The rows are taken only from those that the client may
 * see.
 */
type Sample = Map<FieldIndex, string[]>;

/**
 * Returns a function that estimates the cost of each candidate set of index ranges, for a client that is limited to key
 * prefixes. The choice of index must reveal nothing about other rows, so the estimate uses only a sample: the first
 * rows that the client may see. They are read when a cost is first needed.
 */
export function ownCostsOf(search: Search): (choices: readonly Stretches[]) => number[] {
  const { view } = search.query;
  const sample: Sample = new Map();
  const costOf = (stretches: Stretches): number => {
    addTo(sample, stretches, search, keyWalk(search.parts.rows, view));
    let rows = countCovered(stretches, sample);
    // Add a fraction of a row to break ties between candidate indexes, as when no sampled row matches. The fraction is
    // smaller for an index with more distinct values, because that index is likely to have fewer matches.
    for (const index of indexesOf(stretches)) rows += 1 / (new Set(sample.get(index)).size + 1);
    return isSorted(stretches) ? rows / sortedFactor : rows;
  };
  // `isScattered` is true if the client is limited to key prefixes in a table of records. Its records can then lie
  // anywhere in the table, and finding a sample of them would take too long. So skip the sampling, and give every
  // candidate index the cost 0.
  return (choices) => choices.map((each) => (view.isScattered ? 0 : costOf(each)));
}

/**
 * Estimates how many entries in the index ranges `stretches` belong to rows within the query's key prefixes. It samples
 * rows within the prefixes, counts their index entries that fall into the ranges, and scales up. The sample is spread
 * evenly over the keys, because field values often rise with the key.
 */
export function ownEntryCount(search: Search, stretches: Stretches): number {
  const { rows } = search.parts;
  const { prefixes } = search.query.view;
  const counts = prefixes.map((prefix) => rows.countWithin(prefix));
  const keys = counts.reduce((sum, count) => sum + count, 0);
  const sample: Sample = new Map();
  let drawn = 0;
  addTo(sample, stretches, search, (examine) => {
    while (drawn < keys) {
      let at = 0;
      let rank = Math.floor(((++drawn * goldenPart) % 1) * keys);
      while (rank >= counts[at]!) rank -= counts[at++]!;
      if (!examine(rows.idWithin(prefixes[at]!, rank))) return false;
    }
    return true;
  });
  return (keys * countCovered(stretches, sample)) / Math.max(1, drawn);
}

/**
 * Samples the first few rows that `walk` visits, and stores their index entries in `sample`. It does so for each index
 * that occurs in the ranges `stretches` and is not in `sample` yet.
 */
function addTo(sample: Sample, stretches: Stretches, { parts: { rows, format } }: Search, walk: Walk): void {
  const lacking = indexesOf(stretches).filter((index) => !sample.has(index));
  if (lacking.length === 0) return;
  for (const index of lacking) sample.set(index, []);
  // Use a separate reader, because the run's reader may decode only the parts of a row that the query names.
  const reader = new DocumentReader(format);
  let count = 0;
  let bytes = 0;
  walk((id) => {
    const entry = rows.valueOf(id);
    bytes += entry?.bytes ?? 0;
    const document = entry && documentIn(reader, entry);
    if (typeof document === 'object') {
      for (const index of lacking) sample.get(index)!.push(...index.entriesOf(document));
    }
    return ++count < sampledRowsMax && bytes < sampledBytesMax;
  });
}

function countCovered(stretches: Stretches, sample: Sample): number {
  return indexesOf(stretches).reduce((sum, index) => {
    const covers = (entry: string) =>
      stretches.some((each) => each.index === index && entry >= each.from && entry < each.to);
    return sum + sample.get(index)!.filter(covers).length;
  }, 0);
}
