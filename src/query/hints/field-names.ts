import { Path } from '../../formats/documents/path.ts';
import {
  type Document,
  documentInText,
  firstItem,
  missing,
  nextItem,
  openBrace,
  openBracket,
  skipString,
  unescaped,
  valueAfter,
} from '../../formats/json/bytes.ts';
import { editsBetween } from '../../runtime/options/read-options.ts';

const namesMax = 500;
const nameLengthMax = 100;
const levelsMax = 6;
/** Only this many items of an array are read, because its items mostly have the same fields. */
const itemsMax = 4;
/** At most this many members and items of one document are read. */
const stepsMax = 2_000;
const suggestionsMax = 3;
/**
 * Limits the work of one search for similar names to a few milliseconds. Each edit distance counts as the product of
 * the two names' lengths.
 */
const editWorkMax = 100_000;

/** The names of the fields in some documents, as a filter would write them. */
export class FieldNames {
  readonly #names = new Set<string>();
  #steps = 0;

  /** Collects the field names of a document, which must be valid JSON. */
  add(document: Document): void {
    this.#steps = 0;
    this.#addInside(document, document.start, '', 0);
    for (const name of ['$record.key', '$record.value']) {
      const outer = Path.of(name).outerRoot(document);
      if (outer === undefined) continue;
      this.#addInside(outer, Path.of('$record').reach(outer).at, '$record.', 1);
    }
  }

  has(name: string): boolean {
    return this.#names.has(name);
  }

  /**
   * Returns the names that the user may have meant: those with other punctuation or capitals, at another level, or with
   * a typo.
   */
  like(name: string): string[] {
    if (name.length > nameLengthMax) return [];
    const wanted = bare(name);
    const wantedEnd = bare(lastPart(name));
    const editsMax = Math.min(2, Math.floor(lastPart(name).length / 3));
    let work = 0;
    const distanceOf = (known: string): number => {
      const text = bare(known);
      if (text === wanted) return 0;
      if (bare(lastPart(known)) === wantedEnd) return 0.5;
      if (Math.abs(text.length - wanted.length) > editsMax || work > editWorkMax) return Number.POSITIVE_INFINITY;
      work += text.length * wanted.length;
      return editsBetween(wanted, text);
    };
    const near = [...this.#names]
      .filter((known) => known !== name)
      .map((known) => ({ known, distance: distanceOf(known) }))
      .filter(({ distance }) => distance < editsMax + 1);
    const best = Math.min(...near.map(({ distance }) => distance));
    const names = near.filter(({ distance }) => distance === best).map(({ known }) => known);
    return names.sort().slice(0, suggestionsMax);
  }

  #addInside(document: Document, start: number, above: string, level: number): void {
    const { bytes, end } = document;
    if (level === levelsMax) return;
    const inner = documentInText(document, start);
    if (inner !== undefined) {
      this.#addInside(inner, inner.start, above, level);
    } else if (bytes[start] === openBracket) {
      let item = firstItem(bytes, start, end);
      for (let i = 0; i < itemsMax && item !== missing && this.#goesOn(); i += 1, item = nextItem(bytes, item, end)) {
        this.#addInside(document, item, above, level + 1);
      }
    } else if (bytes[start] === openBrace) {
      for (let member = firstItem(bytes, start, end); member !== missing && this.#goesOn(); ) {
        const nameEnd = skipString(bytes, member, end);
        const name = above + unescaped(bytes, member, nameEnd).toString();
        const value = valueAfter(bytes, nameEnd, end);
        if (name.length <= nameLengthMax) {
          this.#names.add(name);
          this.#addInside(document, value, `${name}.`, level + 1);
        }
        member = nextItem(bytes, value, end);
      }
    }
  }

  #goesOn(): boolean {
    this.#steps += 1;
    return this.#steps <= stepsMax && this.#names.size < namesMax;
  }
}

function bare(name: string): string {
  return name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, '') || name;
}

function lastPart(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1) || name;
}
