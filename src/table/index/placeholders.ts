import type { NoDocument } from '../../formats/documents/documents.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { nextTurn, stepUnits, WorkBudget } from '../../runtime/turns.ts';
import { uint32Text } from '../../store/sorted-texts.ts';
import { type FieldIndex, sections } from './field-index.ts';
import type { IndexParts } from './index-builder.ts';

type PlaceholdersOptions = IndexParts & {
  /** Whether memory has the whole topic, and the table is in use. */
  isComplete(): boolean;
  documentOf(id: number): Document | NoDocument;
};

/**
 * Indexes the rows that got a placeholder entry because they came before their schema. Even one placeholder keeps
 * queries from going by the index alone.
 */
export class Placeholders {
  /** Set this when an index may have got a placeholder. */
  mayExist = false;
  readonly #options: PlaceholdersOptions;
  #replacing: Promise<void> | undefined;

  constructor(options: PlaceholdersOptions) {
    this.#options = options;
  }

  /**
   * Starts to replace placeholders with real index entries, in later turns of the event loop. It fetches no schema.
   * Returns a promise of the replacement that is under way, if there is one.
   */
  replaceSoon(indexes: readonly FieldIndex[]): Promise<void> | undefined {
    if (this.mayExist) {
      this.#replacing ??= this.#replace(indexes).finally(() => {
        this.#replacing = undefined;
      });
    }
    return this.#replacing;
  }

  async #replace(indexes: readonly FieldIndex[]): Promise<void> {
    this.mayExist = false;
    for (const index of indexes) {
      if (!index.texts.mayBeginWith(sections.unindexed.charCodeAt(0))) continue;
      for (let id: number | undefined = 0; id !== undefined; ) {
        await nextTurn();
        id = this.#options.isComplete() && index.isBuilt ? this.#replaceSome(index, id) : undefined;
        this.#options.memory?.takeBack();
      }
    }
  }

  /** Works for one turn. Returns the id from which to go on, or undefined at the end or at a missing schema. */
  #replaceSome(index: FieldIndex, firstId: number): number | undefined {
    const { rows, clock, documentOf } = this.#options;
    const budget = new WorkBudget(clock);
    let id = firstId;
    do {
      const [placeholder] = index.texts.from(sections.unindexed + uint32Text(id));
      if (placeholder === undefined) return undefined;
      id = Buffer.from(placeholder, 'latin1').readUInt32BE(1);
      const document = documentOf(id);
      if (typeof document === 'object' && index.entriesOf(document)[0] !== sections.unindexed) {
        // The row counts as changed, so that running queries and snapshots do not miss it when its entry moves.
        rows.changing(id);
        rows.changed(id, false);
      } else if (this.#lacksSchema(index, id, document)) {
        this.mayExist = true;
        return undefined;
      }
      id += 1;
    } while (budget.spend(stepUnits));
    return id;
  }

  #lacksSchema({ readsKey }: FieldIndex, id: number, document: Document | NoDocument): boolean {
    if (typeof document === 'object') return readsKey && document.key?.fault === 'lacking';
    const { rows, format } = this.#options;
    const value = rows.valueOf(id)?.copy();
    return value !== undefined && format.lacksSchema?.(value.latin1, value.contentType) === true;
  }
}
