import type { Format } from '../../formats/format.ts';
import { DocumentReader } from '../../formats/query/documents.ts';
import type { Rows } from '../../store/rows.ts';
import { SortedTexts, TextList } from '../../store/sorted-texts.ts';
import { type FieldIndex, sections } from '../index/field-index.ts';
import { documentIn } from '../index/field-indexes.ts';
import type { Plan, Stretch } from './plan.ts';
import { chained, keyWalk, type Walk } from './walks.ts';

/** Copying takes a turn after so many entries of others. */
const turnEntries = 256;
/** A row is worth so many of them, and one more for each `bytesPerEntry` that it has. */
const [rowEntries, bytesPerEntry] = [4, 64];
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
  /** Entries of others that no copying has answered yet. */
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

  /** A walk has come to a key outside of the prefixes. */
  passOther(): void {
    this.#credit += 1;
  }

  /** Only the index knows which rows lacked their schema when it read them. */
  textsOf({ index, from }: Stretch): SortedTexts {
    return this.#state === 'whole' && from !== sections.unindexed ? this.#copy!.texts.get(index)! : index.texts;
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
    const { rows } = this.#parts;
    this.#copy ??= this.#newCopy();
    const { texts, keys, reader, list } = this.#copy;
    let goesOn = true;
    const isWhole = keys((id) => {
      const entry = rows.valueOf(id);
      const bytes = entry?.bytes ?? bytesPerEntry;
      const document = entry === undefined ? 'not JSON' : documentIn(reader, entry);
      let copied = 0;
      for (const [index, each] of texts) {
        each.addAll(index.writeEntries(document, id, list.clear()));
        copied += each.bytes;
      }
      if (document === 'lacking' || copied > copyBytesMax) this.#state = 'given up';
      this.#credit -= texts.size * (rowEntries + bytes / bytesPerEntry);
      goesOn = this.#goesOn(texts.size * bytes);
      return goesOn && this.#credit > 0 && this.#state === 'copying';
    });
    if (isWhole) this.#state = 'whole';
    else if (this.#state !== 'copying') this.#copy = undefined;
    return goesOn;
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
