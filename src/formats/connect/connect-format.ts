import { isUtf8 } from 'node:buffer';
import { attempt, jsonText, MismatchError, type Part } from '../codec.ts';
import type { DeclaredFields } from '../declared.ts';
import { type Change, editJson, editWith } from '../edit.ts';
import type { Field, FieldReader } from '../fields/field.ts';
import {
  asUtf8,
  type Bytes,
  type Documents,
  type Encoded,
  type Form,
  type Format,
  jsonMember,
  type Likeness,
  type Misfit,
  type RecordKind,
  refusal,
} from '../format.ts';
import { glueByte } from '../glue.ts';
import { compact, isJson, oneInteger } from '../json/text.ts';
import { jsonSpelling } from '../json-spelling.ts';
import { jsonColumnsOf } from '../kept/json-columns.ts';
import { recipeOf, withRecipe } from '../programs/recipe.ts';
import { decodedBytesMax, type RegistryFormat } from '../registry-format.ts';
import { beginsFramed, schemaIdIn } from '../schema-id.ts';
import type { Spellings } from '../spelling.ts';
import type { UsedSchemas } from '../used-schemas.ts';
import { alwaysVerbatim, anySchemaMayMakeUp, verbatimWithoutEscapes } from '../verbatim.ts';
import type { SeenSchemas } from '../versions/seen-schemas.ts';
import { type EventJson, isSurelyRow, mayBeBareEvent, recordKindOf, rowOf } from './change-events.ts';
import { converterReader } from './converter-fields.ts';
import { type Envelope, Envelopes } from './envelopes.ts';
import { rowReader } from './event-fields.ts';
import { checkReadable } from './readable.ts';

export interface ConnectFormatOptions {
  readonly part: Part;
  /**
   * Whether Debezium wrote the values. Each value may then be either a change event or a row that was already extracted
   * from its event.
   */
  readonly isDebezium: boolean;
  /** The format for bytes that name a schema. It is undefined if there is no registry. */
  readonly framed: RegistryFormat | undefined;
  /** Knows the newest embedded schemas. It is set only if values of older ones are to be filled. */
  readonly newest?: SeenSchemas | undefined;
  readonly misfit: Misfit;
}

const envelopeBytesMin = '{"schema":null,"payload":0}'.length;

/**
 * The format of Kafka Connect's converters: JSON with or without an embedded schema, or bytes that name a schema of the
 * registry.
 */
export class ConnectFormat implements Format {
  readonly spellings: Spellings | undefined;
  readonly followsStored = true;
  readonly documents: Documents = {
    isAsStored: () => false,
    shown: (latin1, contentType) => this.#document(latin1, contentType, 'shown'),
    comparable: (latin1, contentType) => this.#document(latin1, contentType, 'queried'),
    fieldReader: (root) => this.#fieldReader(root),
    verbatimTest: (sought) => {
      if (anySchemaMayMakeUp(sought.text)) return undefined;
      const { isDebezium, framed, newest } = this.#options;
      const unframed = isDebezium ? verbatimWithoutEscapes : alwaysVerbatim;
      return byFraming(framed?.documents.verbatimTest?.(sought), newest?.mayMakeUp(sought.text) ? undefined : unframed);
    },
  };
  readonly #options: ConnectFormatOptions;
  readonly #envelopes = new Envelopes();
  readonly #jsonColumns = new WeakMap<Envelope, ReadonlySet<string>>();
  #keysHaveSchemas = false;

  constructor(options: ConnectFormatOptions) {
    const { part, framed } = options;
    this.#options = options;
    if (part === 'value') return;
    const spellings: Spellings = {
      of: (key) => {
        if (this.#isFramed(key[0], undefined)) {
          const spelling = framed?.spellings?.of(key);
          this.#keysHaveSchemas ||= typeof spelling === 'object';
          return spelling;
        }
        const envelope = this.#envelopeOf(key);
        this.#keysHaveSchemas ||= envelope !== undefined;
        return envelope ?? jsonSpelling;
      },
      prepare: (key) => framed!.spellings!.prepare(key),
      isGlue: framed?.isGlue,
    };
    if (framed !== undefined) framed.spellings!.onChange = () => spellings.onChange?.();
    this.spellings = spellings;
  }

  prepare(latin1: string, contentType?: string): Promise<unknown> | undefined {
    return this.#options.framed?.prepare(latin1, contentType);
  }

  lacksSchema(latin1: string, contentType?: string): boolean {
    return this.#options.framed?.lacksSchema(latin1, contentType) ?? false;
  }

  lackedSchema(latin1: string, contentType?: string): string | undefined {
    return this.#options.framed?.lackedSchema(latin1, contentType);
  }

  newestProblem(latin1: string, contentType?: string): string | undefined {
    return this.#options.framed?.newestProblem(latin1, contentType);
  }

  typeOf(value: Buffer, contentType: string | undefined): string | undefined {
    return this.#isFramed(value[0], contentType) ? this.#options.framed?.typeOf(value, contentType) : undefined;
  }

  fieldsOf(value: Buffer, contentType: string | undefined): DeclaredFields | undefined {
    const { framed, isDebezium, newest } = this.#options;
    if (this.#isFramed(value[0], contentType)) return framed?.fieldsOf(value, contentType);
    const envelope = this.#envelopeOf(value);
    return envelope && (newest?.fillOf(envelope)?.declared(isDebezium) ?? envelope.fields(isDebezium));
  }

  async latestFields(): Promise<DeclaredFields | undefined> {
    return this.#options.framed?.latestFields();
  }

  get schemas(): UsedSchemas | undefined {
    return this.#options.framed?.schemas;
  }

  members(latin1: string, contentType?: string): string {
    const { part, framed, misfit } = this.#options;
    if (this.#isFramed(latin1.charCodeAt(0), contentType)) {
      return (
        framed?.members(latin1, contentType) ??
        misfit(part, latin1, 'It seems to name a schema: set SCHEMA_REGISTRY_URL.')
      );
    }
    if (latin1.length > decodedBytesMax) return misfit(part, latin1, `It has more than ${decodedBytesMax} bytes.`);
    const usual =
      part === 'value' ? undefined : oneInteger.test(latin1) ? latin1 : this.#envelopes.plainPayloadOf(latin1);
    if (usual !== undefined) return jsonMember(part, usual);
    try {
      const json = this.#unframed(latin1, 'shown');
      return jsonMember(part, part === 'key' ? compact(json) : json);
    } catch (error) {
      return misfit(part, latin1, (error as Error).message);
    }
  }

  /** Returns the kind of a record. If the value names a schema, `prepare` must have fetched it. */
  kindOf(bytes: Buffer, contentType: string | undefined): RecordKind {
    const event =
      !this.#isFramed(bytes[0], contentType) && isSurelyRow(bytes) ? undefined : this.#eventOf(bytes, contentType);
    return event === undefined ? 'row' : recordKindOf(event);
  }

  mayBeBareEvent(bytes: Buffer, contentType: string | undefined): boolean {
    const event = this.#eventOf(bytes, contentType);
    return event === undefined ? this.lacksSchema(bytes.toString('latin1'), contentType) : mayBeBareEvent(event);
  }

  #eventOf(bytes: Buffer, contentType: string | undefined): EventJson | undefined {
    if (this.#isFramed(bytes[0], contentType)) {
      return this.#options.framed?.eventOf(bytes.toString('latin1'), contentType);
    }
    const opened = attempt(() => this.#envelopes.open(bytes));
    return opened && { json: opened.payload, isDeclared: opened.envelope?.isOfEvents };
  }

  jsonColumns(value: Buffer, contentType: string | undefined): ReadonlySet<string> | undefined {
    const { framed, isDebezium, newest } = this.#options;
    if (this.#isFramed(value[0], contentType)) return framed?.jsonColumns(value, contentType);
    const envelope = this.#envelopeOf(value);
    if (envelope === undefined) return undefined;
    if (!this.#jsonColumns.has(envelope)) {
      this.#jsonColumns.set(envelope, jsonColumnsOf(envelope.schema, [], isDebezium));
    }
    const own = this.#jsonColumns.get(envelope)!;
    return newest?.fillOf(envelope)?.jsonColumns(own, isDebezium) ?? own;
  }

  bytesOf(text: Buffer, form: Form): Buffer | Promise<Buffer>;
  bytesOf(text: Buffer, form: Form, likeness: Likeness | undefined): Encoded | Promise<Encoded>;
  bytesOf(text: Buffer, form: Form, likeness?: Likeness): Encoded | Promise<Encoded> {
    const { part, framed } = this.#options;
    if (part === 'value' && framed?.isGlue) return framed.bytesOf(text, form, likeness);
    const like = likeness?.stored ?? likeness?.others[0];
    if (like !== undefined && framed !== undefined && this.#isFramed(like.latin1.charCodeAt(0), like.contentType)) {
      return framed.bytesOf(text, form, likeness);
    }
    try {
      if (part === 'key') return this.#keyOf(text);
      const bytes = asUtf8(text, form);
      const json = jsonText(bytes);
      const example = Buffer.from(like?.latin1 ?? '', 'latin1');
      const envelope = this.#envelopeOf(example);
      const isWhole = envelope === undefined || this.#envelopeOf(bytes) !== undefined;
      return isWhole ? this.#readable(bytes) : this.#readableLike(envelope.wrap(json, example), example);
    } catch (error) {
      throw refusal(part, error);
    }
  }

  checkWritable(): void {
    this.#options.framed?.checkWritable();
  }

  edit(stored: Bytes, change: Change): Buffer {
    this.checkWritable();
    const { framed } = this.#options;
    if (framed !== undefined && this.#isFramed(stored.latin1.charCodeAt(0), stored.contentType)) {
      return framed.edit(stored, change);
    }
    const bytes = Buffer.from(stored.latin1, 'latin1');
    const { envelope, payload } = attempt(() => this.#envelopes.open(bytes)) ?? {};
    if (envelope === undefined) return editJson(stored, change);
    const read = (): string => envelope.type.show(payload!, 'shown');
    return editWith(read, change, (json) => this.#readableLike(envelope.wrap(json, bytes), bytes));
  }

  /**
   * Returns a newly encoded value, `bytes`, after checking that Kafka Connect's `JsonConverter` could read it. Throws
   * if the converter could not. The value embeds a schema that was copied from the stored value `example`.
   *
   * If `example` fails the check too, `bytes` is accepted anyway. The topic then already has a value that stops the
   * converter, so the check would protect no consumer.
   */
  #readableLike(bytes: Buffer, example: Buffer): Buffer {
    try {
      return this.#readable(bytes);
    } catch (error) {
      if (attempt(() => this.#readable(example)) === undefined) return bytes;
      throw error;
    }
  }

  /** Returns the bytes, or throws a `MismatchError` if Connect's converter could not read them. */
  #readable(bytes: Buffer): Buffer {
    const opened = this.#envelopeOf(bytes) && this.#envelopes.open(bytes);
    if (opened?.envelope !== undefined) checkReadable(opened.envelope.schema, JSON.parse(opened.payload));
    return bytes;
  }

  /**
   * Encodes a key when there is no stored key to imitate. A key that brings its own schema, embedded or as a registry
   * id, stays unchanged. Any other key causes a `MismatchError` if the table's keys have schemas.
   */
  #keyOf(text: Buffer): Buffer {
    if (this.#isFramed(text[0], undefined) || this.#envelopeOf(text) !== undefined) return text;
    if (this.#keysHaveSchemas) throw new MismatchError('it does not fit their schema');
    if (!isUtf8(text)) throw new MismatchError('it is not UTF-8');
    return isJson(text.toString('utf8')) ? text : Buffer.from(JSON.stringify(text.toString('utf8')));
  }

  #document(latin1: string, contentType: string | undefined, view: 'shown' | 'queried'): string | undefined {
    if (!this.#isFramed(latin1.charCodeAt(0), contentType)) {
      return latin1.length > decodedBytesMax ? undefined : attempt(() => this.#unframed(latin1, view));
    }
    return this.#options.framed?.documents[view === 'shown' ? 'shown' : 'comparable'](latin1, contentType);
  }

  #fieldReader(root: Field): FieldReader {
    const readerOf = (field: Field, isForRows = false): FieldReader =>
      converterReader(field, this.#envelopes, this.#options.newest, isForRows);
    const readUnframed = this.#options.isDebezium ? rowReader(root, readerOf) : readerOf(root);
    return byFraming(this.#options.framed?.documents.fieldReader?.(root), readUnframed);
  }

  /** Returns the JSON of bytes that name no schema of the registry. Throws if they cannot be decoded. */
  #unframed(latin1: string, view: 'shown' | 'queried'): string {
    const { envelope, payload } = this.#envelopes.open(Buffer.from(latin1, 'latin1'));
    const { isDebezium, newest } = this.#options;
    const own = envelope?.type.show(payload, view) ?? payload;
    const json = (envelope && newest?.fillOf(envelope)?.apply(own, view)) ?? own;
    return isDebezium ? rowOf({ json, isDeclared: envelope?.isOfEvents }, view) : json;
  }

  #isFramed(first: number | undefined, contentType: string | undefined): boolean {
    return isFramed(first, contentType) || (first === glueByte && this.#options.framed?.isGlue === true);
  }

  #envelopeOf(bytes: Buffer): Envelope | undefined {
    const known = this.#envelopes.recognize(bytes);
    if (known !== undefined || bytes.length < envelopeBytesMin || !bytes.includes('"payload"')) return known;
    return attempt(() => this.#envelopes.open(bytes).envelope);
  }
}

/**
 * Whether a header or the first byte names a schema of the registry. A framing begins with byte 0 or 1, which JSON
 * never does.
 */
export function isFramed(first: number | undefined, contentType: string | undefined): boolean {
  return first! < 2 || schemaIdIn(contentType) !== undefined;
}

/** Returns a reader that passes each value to one of two readers, depending on whether the value names a schema. */
function byFraming(readFramed: FieldReader | undefined, readUnframed: FieldReader | undefined): FieldReader {
  let lastType: string | undefined;
  let namesSchema = false;
  let read: FieldReader | undefined;
  const reader: FieldReader = (bytes, start, end, contentType) => {
    if (contentType !== lastType) {
      lastType = contentType;
      namesSchema = schemaIdIn(contentType) !== undefined;
    }
    read = namesSchema || beginsFramed(bytes, start, end) ? readFramed : readUnframed;
    return start < end && end - start <= decodedBytesMax && (read?.(bytes, start, end, contentType) ?? false);
  };
  return withRecipe(reader, () => recipeOf(read));
}
