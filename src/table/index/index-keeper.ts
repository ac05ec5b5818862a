import { typesText } from '../../formats/documents/types/types.ts';
import { type Format, plain, rowReading, type TableFormat, valueReading } from '../../formats/format.ts';
import type { DumpPart, PartKeeper, PartName } from '../../store/snapshot/snapshot-file.ts';
import { IdSet } from '../../store/sorted-texts.ts';
import type { FieldIndex } from './field-index.ts';
import type { FieldIndexes } from './field-indexes.ts';

/**
 * Increase this with every change to what `FieldIndex.writeEntries` writes for a stored value, to the JSON that a
 * format makes of a value, or to the leaves of `SortedTexts`. Nodes then rebuild their indexes once.
 */
const version = 3;
/** An index on a nested field is one version ahead, because only it has the section `dotted`. */
const nestedVersion = version + 1;
/** The placeholder that a snapshot stores instead of schemas if the table has no registry. */
const noSchemas = 'null';

/** Writes the indexes of a table into its snapshots, and hands them back at a start. */
export class IndexKeeper implements PartKeeper {
  readonly #indexes: FieldIndexes;
  /**
   * Identifies how the table decodes values for indexing, such as the format's name. An index in a snapshot is used
   * only if it was saved with the same text.
   */
  readonly #reading: string;
  /** Identifies how the table decodes keys. Releases without it found no key or bare value under `$record`. */
  readonly #keyReading: string;
  readonly #hasKeySchemas: boolean;
  readonly #schemas: Format['schemas'];
  readonly #types: Format['types'];

  constructor(indexes: FieldIndexes, format: TableFormat) {
    const { value } = format;
    this.#indexes = indexes;
    this.#types = value.types;
    const keys = value.rowKeys ?? plain;
    this.#keyReading = format.hasRecords ? '' : `, keys as ${valueReading(keys)}${keys.value.savedMarker ?? ''}`;
    this.#hasKeySchemas = keys.value.schemas !== undefined;
    this.#schemas = value.prepare && value.schemas;
    this.#reading = value.documents === undefined ? 'as stored' : `as ${rowReading(format)}${value.savedMarker ?? ''}`;
  }

  beginDump(): { readonly parts: readonly DumpPart[]; end(): void } {
    const changed = new IdSet();
    const parts = this.#savable
      .filter(({ isBuilt }) => isBuilt)
      .map((index) => ({ ...this.#nameOf(index), pieces: this.#piecesOf(index, changed, index.clearings) }));
    return { parts, end: parts.length === 0 ? () => {} : this.#indexes.track(changed) };
  }

  get ready(): readonly PartName[] {
    return this.#savable.filter(({ isBuilt }) => isBuilt).map((index) => this.#nameOf(index));
  }

  get wanted(): readonly PartName[] {
    return this.#savable.map((index) => this.#nameOf(index));
  }

  restored({ name }: PartName, pieces: readonly Buffer[]): void {
    const index = this.#savable.find((each) => this.#nameOf(each).name === name);
    const schemas = pieces.at(-1)?.toString();
    if (index === undefined || pieces.length < 2 || schemas === '' || (schemas === noSchemas && this.#schemas)) return;
    const saved = { pieces: pieces.slice(0, -2), schemas: schemas === noSchemas ? undefined : schemas };
    index.restore(saved, new IdSet(pieces.at(-2)!));
  }

  /** A saved index names only the schemas of values, so one that depends on those of keys is built at each start. */
  get #savable(): FieldIndex[] {
    return this.#indexes.all.filter(({ readsKey }) => !(readsKey && this.#hasKeySchemas));
  }

  #nameOf({ fields, paths }: FieldIndex): PartName {
    const types = typesText(this.#types, paths);
    // Releases without the marker read fewer spellings of times, so their indexes lack the others.
    const marker = paths.some((path) => path.typeIn(this.#types)?.isTime) ? ' (times 2)' : '';
    // Fixed types decide the entries of the section `unfit`, even if they convert no value.
    const fixed = paths.map((path) => path.declaredIn(this.#types)?.fixed);
    const checks = fixed.some(Boolean) ? ` checked as ${JSON.stringify(fixed)}` : '';
    const keys = paths.some(({ readsKeyOrValue }) => readsKeyOrValue) ? this.#keyReading : '';
    const name = `index ${JSON.stringify(fields)} ${this.#reading}${types ? ` with ${types}` : ''}${marker}${keys}`;
    return { name: name + checks, version: paths.some(({ parts }) => parts.length > 1) ? nestedVersion : version };
  }

  *#piecesOf(index: FieldIndex, changed: IdSet, clearings: number): Generator<Buffer, void> {
    yield* index.texts.pieces();
    // The saved index is incomplete if it was cleared meanwhile (removed from the settings, given up or built again),
    // or if some values lack their schema.
    const isWhole = clearings === index.clearings && !this.#schemas?.lacksSome;
    yield Buffer.from(changed.bits);
    yield Buffer.from(isWhole ? (this.#schemas?.toText() ?? noSchemas) : '');
  }
}
