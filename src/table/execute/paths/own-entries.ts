import { DocumentReader } from '../../../formats/documents/documents.ts';
import { SortedTexts, TextList, uint32Text } from '../../../store/sorted-texts.ts';
import { type FieldIndex, sections } from '../../index/field-index.ts';
import { keyWalk, type Walk } from '../../index/walk.ts';
import { documentIn } from '../../row-bytes.ts';
import type { Search } from '../search.ts';
import { indexesOf, type Stretch, type Stretches } from './stretches.ts';

/**
 * A query that is limited to key prefixes must skip the index entries of all other rows. Each time that it has skipped
 * this many, it spends some time on building a small index of only the rows within its prefixes (see `OwnEntries`).
 */
const turnEntries = 256;
/**
 * Adding one entry to the small index that `OwnEntries` builds takes as long as skipping this many entries in the
 * table's index.
 */
const copyCost = 8;
/**
 * The table's index also has entries for rows outside a query's key prefixes, which the query must skip. If it skips
 * more than this many for each row that it finds, it builds a small index of only the rows within its prefixes.
 */
const othersPerOwn = 16;
/** Reading this many bytes of a row takes as long as skipping one index entry. */
const bytesPerEntry = 64;
const copyBytesMax = 2 * 1024 * 1024;

const list = new TextList();

/**
 * Speeds up a query that is limited to key prefixes, when most entries that it reads in the table's index belong to
 * rows outside the prefixes. While the query skips those entries, this class builds a small index of only the rows
 * within the prefixes. Once the small index is complete, the query continues there.
 *
 * Both indexes yield the query's rows in the same order, so the client cannot notice the switch. Otherwise it could
 * infer that many rows are hidden from it. Rows that change meanwhile are handled by the query, not by this class.
 */
export class OwnEntries {
  readonly #stretches: Stretches;
  readonly #search: Search;
  /**
   * `#copies` maps each of the table's indexes to a small index with only the rows within the query's key prefixes.
   * `#keys` iterates over those rows. Both are created when the build begins.
   */
  #copies: Map<FieldIndex, SortedTexts> | undefined;
  #keys: Walk | undefined;
  #state: 'copying' | 'whole' | 'given up' = 'copying';
  /**
   * How much work may now be spent on building a small index of only the rows within the query's key prefixes. The unit
   * is the work of skipping one entry in the table's index. Each entry that the query skips, because its row is outside
   * the prefixes, adds 1. Each row within the prefixes subtracts `othersPerOwn`, so nothing is built while the query
   * finds rows often enough.
   */
  #credit = 0;

  constructor(stretches: Stretches, search: Search) {
    this.#stretches = stretches;
    this.#search = search;
  }

  textsOf({ index }: Stretch): SortedTexts {
    return this.#state === 'whole' ? this.#copies!.get(index)! : index.texts;
  }

  /**
   * Wraps `walk`, the query's iteration over the table's index. Whenever the query has skipped enough entries outside
   * its key prefixes, the wrapper interrupts the iteration, and continues to build the small index of the rows within
   * the prefixes.
   */
  beside(walk: Walk): Walk {
    return (examine) => {
      let goesOn = true;
      const untilDue: typeof examine = (id, first) => {
        const { examined } = this.#search;
        goesOn = examine(id, first);
        this.#credit += this.#search.examined > examined ? -othersPerOwn : 1;
        return goesOn && !this.#isDue;
      };
      do {
        if (this.#isDue && !this.#takeTurn()) return false;
        if (walk(untilDue)) return true;
      } while (goesOn && this.#isDue);
      return false;
    };
  }

  get #isDue(): boolean {
    return this.#credit >= turnEntries && this.#state === 'copying';
  }

  /**
   * Continues to build the small indexes of the rows within the query's key prefixes, until the work allowed by
   * `#credit` is used up. Returns false if the query has to pause.
   */
  #takeTurn(): boolean {
    const { rows, format } = this.#search.parts;
    const reader = new DocumentReader(format);
    this.#copies ??= new Map(indexesOf(this.#stretches).map((index) => [index, new SortedTexts()]));
    this.#keys ??= keyWalk(rows, this.#search.query.view);
    let goesOn = true;
    const isWhole = this.#keys((id) => {
      const cost = this.#copyRow(id, reader);
      this.#credit -= cost;
      goesOn = this.#search.goesOn(cost * bytesPerEntry);
      return goesOn && this.#credit > 0 && this.#state === 'copying';
    });
    if (isWhole) this.#state = 'whole';
    else if (this.#state !== 'copying') this.#copies = undefined;
    return goesOn;
  }

  /**
   * Adds a row to the small indexes that this class builds. Returns the work done, in units of skipping one entry in
   * the table's index.
   */
  #copyRow(id: number, reader: DocumentReader): number {
    const entry = this.#search.parts.rows.valueOf(id);
    if (entry === undefined) return 1;
    const document = documentIn(reader, entry);
    // If a row's schema was missing when the table's index added the row, the row's entry is in the index's section
    // `unindexed`. The smaller copy of the index that is built here must have the same entry, so that both yield rows
    // in the same order. The row may be decodable by now, so the only way to tell is to look for that entry in the
    // table's index.
    const unindexed = sections.unindexed + uint32Text(id);
    let cost = 0;
    let copiedBytes = 0;
    for (const [index, copy] of this.#copies!) {
      list.clear();
      if ((reader.decodes || index.readsKey) && index.texts.has(unindexed)) list.pushString(unindexed);
      else if (index.cannotRead(document)) this.#state = 'given up';
      else index.writeEntries(document, id, list);
      copy.addAll(list);
      cost += copyCost * Math.max(1, list.count) + entry.bytes / bytesPerEntry;
      copiedBytes += copy.bytes;
    }
    if (copiedBytes > copyBytesMax) this.#state = 'given up';
    return cost;
  }
}
