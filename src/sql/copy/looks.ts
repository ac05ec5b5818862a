import {
  addToSample,
  emptySample,
  type FieldSample,
  type Look,
  likelyLook,
  sampledValue,
} from '../../formats/documents/types/field-sample.ts';
import { visitLeaves } from '../../formats/documents/types/leaves.ts';
import { amountLimits } from '../../formats/documents/types/stray-numbers.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { addRepeatedPaths } from '../../formats/json/repeated-names.ts';
import { isPlainWithin } from '../../formats/numbers.ts';
import { valuesIn } from '../../formats/vectors/values.ts';
import type { Vector } from '../../formats/vectors/vectors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { isSampled, pathKey, type Run, sampleStep, type VectorBatch } from '../../table/feed/vector-batch.ts';

interface Seen extends FieldSample {
  /** The number of values that are short enough for amounts, minus the number of the others. */
  amountLead: number;
  /** The layout of the field's times, such as `0000-00-00T00:00:00Z`. It is empty if they differ in that. */
  layout: string | undefined;
}

const fieldsMax = 2_000;
/** Objects and arrays each count as a level. The attributes of OpenTelemetry's spans are at the level 10. */
const depthMax = 12;

/** Learns from a sample of a table's rows what its fields hold, so that hints can name the type that a field needs. */
export class Looks {
  /** A key that is a JSON object, as Debezium's keys are. It is undefined if the last sampled key is no such object. */
  objectKey: string | undefined;
  /** The paths of the names that an object in a sampled row has twice. */
  readonly repeated = new Set<string>();
  readonly #fields = new Map<string, Seen>();
  /** Counts all rows, whether they are sampled or not. */
  rowCount = 0;

  get typing() {
    return { objectKey: this.objectKey, fields: this.#fields, repeated: this.repeated, rowCount: this.rowCount };
  }

  set typing({ objectKey, fields, repeated, rowCount }) {
    for (const path of repeated) this.repeated.add(path);
    this.objectKey = objectKey;
    for (const [field, seen] of fields) this.#fields.set(field, seen);
    this.rowCount = rowCount;
  }

  /** The paths of the sampled fields, such as `address.city`. */
  get paths(): string[] {
    return [...this.#fields.keys()];
  }

  /** Counts a row, and returns whether it belongs to the sample. The caller must then pass it to `add`. */
  wantsNext(): boolean {
    this.rowCount += 1;
    return isSampled(this.rowCount);
  }

  add(key: string, row: Document): void {
    this.objectKey = key.startsWith('{"') ? key : undefined;
    addRepeatedPaths(row, this.repeated);
    visitLeaves(row, (field, document, at) => this.#see(field, document, at), depthMax);
  }

  /** Counts the rows of a run, and adds what the vectors have of the sampled ones. */
  addRun({ vectors }: VectorBatch, { from, to, source }: Run): void {
    for (let i = from + sampleStep - 1 - (this.rowCount % sampleStep); i < to; i += sampleStep) {
      for (const { path, vector } of outermostAt(vectors, i)) {
        const value = valuesIn(vector, source.isTyped);
        value.start = vector.offsets[i]!;
        value.end = vector.offsets[i + 1]!;
        visitLeaves(value, (field, document, at) => this.#see(field, document, at), depthMax, path);
      }
    }
    this.rowCount += to - from;
  }

  #see(field: string, document: Document, at: number): void {
    if (this.#fields.size === fieldsMax && !this.#fields.has(field)) return;
    const seen = getOrAdd(this.#fields, field, () => ({ ...emptySample(), amountLead: 0, layout: undefined }));
    const value = sampledValue(document, at);
    addToSample(seen, value);
    const { text, look, isQuoted, isPlaceholder } = value;
    if (isPlaceholder) return;
    const start = isQuoted ? at + 1 : at;
    seen.amountLead += isPlainWithin(document.bytes, start, start + text.length, amountLimits) ? 1 : -1;
    const layout = /^\d{4}[-/]\d\d[-/]\d\d/.test(text) ? text.replace(/(?<![T ].*[-+].*)\d/g, '0') : '';
    if (look === 'time') seen.layout = layout === (seen.layout ?? layout) ? layout : '';
  }

  of(path: string): Look | undefined {
    return likelyLook(this.#fields.get(path) ?? emptySample());
  }

  /** Returns what the sample shows of the field, or undefined if no sampled row has it. */
  textsOf(path: string): Readonly<Pick<Seen, 'example' | 'placeholder'>> | undefined {
    return this.#fields.get(path);
  }

  /** Whether at least half of the values in a field of numbers look like amounts, and not like floats. */
  hasMostlyAmounts(path: string): boolean {
    return (this.#fields.get(path)?.amountLead ?? 0) >= 0;
  }

  /** Whether the field's times all have one layout and zone, so that they sort as text as they do as times. */
  sortsAsText(path: string): boolean {
    return Boolean(this.#fields.get(path)?.layout);
  }
}

/** Lists the values that the vectors have for a row. Paths may stop at the same value, or within that of another. */
function outermostAt(vectors: VectorBatch['vectors'], row: number) {
  const values = new Map<string, { path: string[]; vector: Vector }>();
  for (const [key, vector] of vectors) {
    if (vector.offsets[row] === vector.offsets[row + 1]) continue;
    const path = (JSON.parse(key) as string[]).slice(0, vector.depths[row]);
    values.set(pathKey(path), { path, vector });
  }
  return [...values.values()].filter(({ path }) => !path.some((_, depth) => values.has(pathKey(path.slice(0, depth)))));
}
