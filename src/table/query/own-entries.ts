import type { Format } from '../../formats/format.ts';
import { DocumentReader } from '../../formats/query/documents.ts';
import type { Rows } from '../../store/rows.ts';
import { SortedTexts, TextList, uint32Text } from '../../store/sorted-texts.ts';
import { type FieldIndex, sections } from '../index/field-index.ts';
import { documentIn } from '../index/field-indexes.ts';
import type { Plan, Stretch } from './plan.ts';
import { chained, keyWalk, type Walk } from './walks.ts';

/** Copying takes a turn after so many entries of others. */
const turnEntries = 256;
/** To copy an entry takes as long as to pass over so many. */
const copyCost = 8;
/** A copy is of use only if there are more entries of others than this for each of the query's own. */
const othersPerOwn = 16;
/** To read so many bytes of a row takes as long as to pass over one entry. */
const bytesPerEntry = 64;
const copyBytesMax = 2 * 1024 * 1024;

interface Copy {
  readonly texts: ReadonlyMap<FieldIndex, SortedTexts>;
  readonly keys: Walk;
  readonly reader: DocumentReader;
  readonly list: TextList;
}

/**
 * For a query with prefixes, most entries of an index may be those of other keys. While it passes over them, this makes the entries of its
 * own rows anew, and the walk then goes on in those. It comes to the same rows in the same order, so the result tells nothing of others.
 * Rows that change meanwhile are the query's own concern.
 */
export class OwnEntries {
  readonly #plan: Plan;
  readonly #prefixes: readonly Buffer[];
  readonly #parts: { readonly rows: Rows; readonly format: Format };
  readonly #goesOn: (bytes: number) => boolean;
  #copy: Copy | undefined;
  #state: 'copying' | 'whole' | 'given up' = 'copying';
  /** The work that copying may still take, in entries of others. Each one that a walk passes over adds to it. */
  #credit = 0;

  /** `goesOn` hears of work on a row with so many bytes, and tells whether the slice goes on. */
  constructor(
    plan: Plan,
    prefixes: readonly Buffer[],
    parts: { readonly rows: Rows; readonly format: Format },
    goesOn: (bytes: number) => boolean,
  ) {
    this.#plan = plan;
    this.#prefixes = prefixes;
    this.#parts = parts;
    this.#goesOn = goesOn;
  }

  /** A walk has come to a row. */
  pass(isOwn: boolean): void {
    this.#credit += isOwn ? -othersPerOwn : 1;
  }

  textsOf({ index }: Stretch): SortedTexts {
    return this.#state === 'whole' ? this.#copy!.texts.get(index)! : index.texts;
  }

  /** The same walk, which takes turns with copying. */
  beside(walk: Walk): Walk {
    return (examine) => {
      let goesOn = true;
      const untilDue: typeof examine = (id, first) => {
        goesOn = examine(id, first);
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

  /** Returns whether the slice goes on. */
  #takeTurn(): boolean {
    this.#copy ??= this.#newCopy();
    let goesOn = true;
    const isWhole = this.#copy.keys((id) => {
      const cost = this.#copyRow(id, this.#copy!);
      this.#credit -= cost;
      goesOn = this.#goesOn(cost * bytesPerEntry);
      return goesOn && this.#credit > 0 && this.#state === 'copying';
    });
    if (isWhole) this.#state = 'whole';
    else if (this.#state !== 'copying') this.#copy = undefined;
    return goesOn;
  }

  /** Returns the cost, in entries of others. */
  #copyRow(id: number, { texts, reader, list }: Copy): number {
    const entry = this.#parts.rows.valueOf(id);
    if (entry === undefined) return 1;
    const document = documentIn(reader, entry);
    // Only the index knows whether the row lacked its schema when it was read.
    const unindexed = reader.decodes ? sections.unindexed + uint32Text(id) : undefined;
    let cost = 0;
    let copiedBytes = 0;
    for (const [index, copy] of texts) {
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

  #newCopy(): Copy {
    const { rows, format } = this.#parts;
    const indexes = new Set(this.#plan.map(({ index }) => index));
    return {
      texts: new Map([...indexes].map((index) => [index, new SortedTexts()])),
      keys: chained(this.#prefixes.map((prefix) => keyWalk(rows, prefix, prefix, () => false))),
      reader: new DocumentReader(format),
      list: new TextList(),
    };
  }
}
