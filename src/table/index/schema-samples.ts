import { crc32 } from 'node:zlib';
import type { Format } from '../../formats/format.ts';
import { framed, schemaIdIn } from '../../formats/schema-id.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { Rows } from '../../store/rows.ts';
import type { IdSet } from '../../store/sorted-texts.ts';

/** Stands for all values that name their schema in the same way. */
export interface SchemaSample {
  /** The bytes of such a value that name the schema, as latin1. */
  readonly framing: string;
  readonly contentType?: string | undefined;
  /** One of the values; -1: none is known. */
  id: number;
  /** The checksum of the JSON that this value means. */
  readonly checksum?: number | undefined;
  /** See `Format.schemaOf`. One value may mean the same under another schema, while others do not. */
  readonly schema?: string | undefined;
}

/** With more, the indexes are not saved. */
const samplesMax = 1_000;

/**
 * Knows which schemas the indexed values have. A saved index needs them before it is loaded, since it has to decode an old value to remove its
 * entries. It also must not be used if the registry now has other schemas under these names.
 */
export class SchemaSamples {
  readonly #rows: Rows;
  readonly #format: Format;
  readonly #samples = new Map<string, SchemaSample>();

  constructor(rows: Rows, format: Format) {
    this.#rows = rows;
    this.#format = format;
  }

  /** Call it for each value that is indexed. */
  note(entry: EntryCursor): void {
    if (this.#format.prepare === undefined || this.#samples.size > samplesMax) return;
    const sample = this.#sampleOf(entry);
    if (sample === undefined) return;
    const name = nameOf(sample);
    if ((this.#samples.get(name)?.id ?? -1) < 0) this.#samples.set(name, sample);
  }

  /** For a snapshot. undefined: there are too many. */
  list(): readonly SchemaSample[] | undefined {
    if (this.#samples.size > samplesMax) return undefined;
    return [...this.#samples].map(([name, sample]) => {
      const entry = sample.id < 0 ? undefined : this.#rows.valueOf(sample.id);
      const now = entry && this.#sampleOf(entry);
      if (now === undefined || nameOf(now) !== name) sample.id = -1;
      const schema = this.#format.schemaOf?.(sample.framing, sample.contentType);
      return { ...sample, schema, checksum: sample.id < 0 ? undefined : this.#checksumOf(sample.id) };
    });
  }

  /** Gets the schemas. Returns whether all are here, and the values that have not changed mean what they meant. */
  async adopt(samples: readonly SchemaSample[], changed: IdSet): Promise<boolean> {
    const format = this.#format;
    for (const { framing, contentType, id, checksum, schema } of samples) {
      await format.prepare?.(framing, contentType);
      if (format.lacksSchema?.(framing, contentType) || format.schemaOf?.(framing, contentType) !== schema)
        return false;
      if (id >= 0 && !changed.has(id) && this.#checksumOf(id) !== checksum) return false;
      const sample = { framing, contentType, id };
      if (!this.#samples.has(nameOf(sample))) this.#samples.set(nameOf(sample), sample);
    }
    return true;
  }

  clear(): void {
    this.#samples.clear();
  }

  #sampleOf(entry: EntryCursor): SchemaSample | undefined {
    const { chunk, valueStart, valueEnd, id } = entry;
    const { bytes } = chunk;
    const contentType = contentTypeIn(entry);
    const firstByte = valueStart < valueEnd ? bytes[valueStart]! : -1;
    if (this.#format.documents?.isAsStored(firstByte, contentType) ?? true) return undefined;
    const value = bytes.subarray(valueStart, valueEnd);
    const data = schemaIdIn(contentType) === undefined ? framed(value, 'globalId')?.data : undefined;
    return { framing: value.toString('latin1', 0, value.length - (data ?? value).length), contentType, id };
  }

  #checksumOf(id: number): number | undefined {
    const value = this.#rows.valueOf(id)?.copy();
    const json = value && this.#format.documents?.comparable(value.latin1, value.contentType);
    return json === undefined ? undefined : crc32(json);
  }
}

function nameOf({ framing, contentType = '' }: SchemaSample): string {
  return `${framing}\n${contentType}`;
}

export function contentTypeIn({ chunk, contentTypeStart, contentTypeEnd }: EntryCursor): string | undefined {
  return contentTypeStart < 0 ? undefined : chunk.bytes.toString('latin1', contentTypeStart, contentTypeEnd);
}
