import { DocumentReader } from '../../../formats/query/documents.ts';
import { SortedTexts, TextList, uint32Text } from '../../../store/sorted-texts.ts';
import { type FieldIndex, sections } from '../../index/field-index.ts';
import { documentIn } from '../../index/field-indexes.ts';
import { keyWalk, type Walk } from '../../index/walk.ts';
import type { Search } from '../search.ts';
import { indexesOf, type Stretch, type Stretches } from './stretches.ts';

/** Copying gets a turn each time that the walk has skipped this many entries of other keys. */
const turnEntries = 256;
/** Copying one entry takes as long as skipping this many. */
const copyCost = 8;
/** Copying the index pays off only if, for each entry within the query's key prefixes, it has more than this many entries outside of them. */
const othersPerOwn = 16;
/** Reading this many bytes of a row takes as long as skipping one entry. */
const bytesPerEntry = 64;
const copyBytesMax = 2 * 1024 * 1024;

const list = new TextList();

/**
 * Speeds up a query with key prefixes when most index entries belong to other keys. While the walk skips such entries, this class builds a copy of the
 * index with only the rows within the prefixes. The walk then continues in the copy. It visits the same rows in the same order, so the result reveals
 * nothing about other keys. The query itself handles rows that change meanwhile.
 */
export class OwnEntries {
  readonly #stretches: Stretches;
  readonly #search: Search;
  /** `#copies` holds the partial copy of each index, and `#keys` iterates over the rows to copy. Both are created when copying begins. */
  #copies: Map<FieldIndex, SortedTexts> | undefined;
  #keys: Walk | undefined;
  #state: 'copying' | 'whole' | 'given up' = 'copying';
  /**
   * The budget for copying, in units of the time that skipping one index entry takes. Skipping an entry of another key adds 1. Finding a row within the
   * prefixes subtracts `othersPerOwn`, because the index then serves well as it is.
   */
  #credit = 0;

  constructor(stretches: Stretches, search: Search) {
    this.#stretches = stretches;
    this.#search = search;
  }

  textsOf({ index }: Stretch): SortedTexts {
    return this.#state === 'whole' ? this.#copies!.get(index)! : index.texts;
  }

  /** Wraps the walk through the index, so that it stops to copy some rows whenever `#credit` has grown large enough. */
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

  /** Copies rows until `#credit` is used up. Returns false if the query has to pause. */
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

  /** Adds a row's index entries to the copies. Returns the work done, in the unit of `#credit`. */
  #copyRow(id: number, reader: DocumentReader): number {
    const entry = this.#search.parts.rows.valueOf(id);
    if (entry === undefined) return 1;
    const document = documentIn(reader, entry);
    // If the row's schema was missing when it was indexed, the index lists it as unindexed, and the copy must do the
    // same. The row itself does not show that, so look in the index.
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
