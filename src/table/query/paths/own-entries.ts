import { DocumentReader } from '../../../formats/query/documents.ts';
import { SortedTexts, TextList, uint32Text } from '../../../store/sorted-texts.ts';
import { type FieldIndex, sections } from '../../index/field-index.ts';
import { documentIn } from '../../index/field-indexes.ts';
import { keyWalk, type Walk } from '../../index/walk.ts';
import type { Search } from '../search.ts';
import { indexesOf, type Stretch, type Stretches } from './stretches.ts';

/**
 * A query with key prefixes skips the index entries of rows outside of them. Each time that it has skipped this many, it spends some time on building a smaller
 * index of only its own rows (see `OwnEntries`).
 */
const turnEntries = 256;
/** Adding one entry to the query's own small index takes as long as skipping this many entries in the table's index. */
const copyCost = 8;
/**
 * A query with key prefixes builds a small index of its own rows only if it has to skip more than this many index entries for each row that it finds within the
 * prefixes.
 */
const othersPerOwn = 16;
/** Reading this many bytes of a row takes as long as skipping one index entry. */
const bytesPerEntry = 64;
const copyBytesMax = 2 * 1024 * 1024;

const list = new TextList();

/**
 * Speeds up a query that is limited to key prefixes, when most entries of its index belong to rows outside of the prefixes. While the query skips those
 * entries, this class builds a small index with only the rows within the prefixes. Once that index is complete, the query continues in it.
 *
 * Both indexes yield the query's rows in the same order. The switch thus does not show in the response, where it could tell the client about rows that it may
 * not see. Rows that change meanwhile are handled by the query, not by this class.
 */
export class OwnEntries {
  readonly #stretches: Stretches;
  readonly #search: Search;
  /**
   * `#copies` maps each of the table's indexes to a small index with only the rows within the query's key prefixes. `#keys` iterates over those rows. Both are
   * created when the build begins.
   */
  #copies: Map<FieldIndex, SortedTexts> | undefined;
  #keys: Walk | undefined;
  #state: 'copying' | 'whole' | 'given up' = 'copying';
  /**
   * The time that may be spent on building the small index of the query's own rows. The unit is the time to skip one index entry. Each skipped entry outside of
   * the query's key prefixes adds 1. Each row found within them subtracts `othersPerOwn`, because the table's index then serves well enough.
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
   * Wraps `walk`, the iteration over the table's index. Whenever it has skipped enough entries outside of the query's key prefixes, the wrapper interrupts it,
   * and adds some rows to the small index that will replace the table's.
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

  /** Adds rows to the query's small indexes until the time in `#credit` is used up. Returns false if the query has to pause. */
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

  /** Adds a row to the small indexes that hold only the query's own rows. Returns the work done, where skipping one index entry counts as 1. */
  #copyRow(id: number, reader: DocumentReader): number {
    const entry = this.#search.parts.rows.valueOf(id);
    if (entry === undefined) return 1;
    const document = documentIn(reader, entry);
    // If the row's schema was missing when the table's index took the row, that index lists it as unindexed. The query's small index must do the same, to keep
    // the same order. The row itself does not show this, so look for that entry in the table's index.
    const unindexed = reader.decodes ? sections.unindexed + uint32Text(id) : undefined;
    let cost = 0;
    let copiedBytes = 0;
    for (const [index, copy] of this.#copies!) {
      list.clear();
      if (unindexed !== undefined && index.texts.has(unindexed)) list.pushString(unindexed);
      else if (document === 'lacking') this.#state = 'given up';
      else index.writeEntries(document, id, list);
      copy.addAll(list);
      cost += copyCost * Math.max(1, list.count) + entry.bytes / bytesPerEntry;
      copiedBytes += copy.bytes;
    }
    if (copiedBytes > copyBytesMax) this.#state = 'given up';
    return cost;
  }
}
