import { BitacoraError } from '../runtime/errors.ts';
import { type ApicurioManner, apicurioCodec, apicurioFramingBytes } from './apicurio.ts';
import { attempt, type Codec, jsonLengthMaxOf, MismatchError, type Part } from './codec.ts';
import { declaresEvents, type EventJson, NoRowError, rowOf } from './connect/change-events.ts';
import { rowReader } from './connect/event-fields.ts';
import type { DeclaredFields } from './declared.ts';
import { type Change, editJson, editWith, notJson } from './edit.ts';
import { inflated } from './encodings/gzip.ts';
import type { Field, FieldReader } from './fields/field.ts';
import { type Framing, framedReader } from './fields/framed.ts';
import { foreignFraming } from './foreign-framing.ts';
import {
  type Bytes,
  type Documents,
  type Encoded,
  type Form,
  type Format,
  jsonMember,
  type Likeness,
  type Misfit,
  plain,
} from './format.ts';
import { glueByte, glueFramingBytes, inflatedBeginning, refuseGlueWrite } from './glue.ts';
import { apicurioFields, apicurioName, type IdHeaders, idHeadersIn, keySchemaIdIn } from './id-headers.ts';
import { jsonColumnsOf } from './kept/json-columns.ts';
import { latestOf, pathOf, subjectsOfType } from './registry/paths.ts';
import { type Answer, isAbsent, type Schema, type SchemaRegistry } from './registry.ts';
import { RegistrySpellings } from './registry-spellings.ts';
import { type Choice, type Target, written, writtenAsOne } from './registry-writer.ts';
import { confluentHeaderIn, framed, framingOf, type SchemaName, schemaIdIn } from './schema-id.ts';
import { firstMessage, UnframedKeys } from './unframed-keys.ts';
import { UsedSchemas } from './used-schemas.ts';
import { alwaysVerbatim, anySchemaMayMakeUp, verbatimWithoutEscapes } from './verbatim.ts';
import { Fill } from './versions/fill.ts';
import { filledReader } from './versions/filled-fields.ts';
import { isUnknown, NewestTypes, type Unknown, type Version, versionAmong } from './versions/newest-types.ts';
import type { RowType } from './versions/shape.ts';

/** The size limit for decoding. A larger value would block other requests for too long. */
export const decodedBytesMax = 1024 * 1024;

/** The number of leading bytes that are examined to find a value's schema and type. */
export const typeBytesMax = 512;
/**
 * Type names are cut to this length, because the title of a JSON Schema may have any length, and each row repeats it.
 */
const typeLengthMax = 1_000;

/** A framing begins with byte 0 or 1, so a value that begins with this byte or a higher one has no framing. */
const unframedByteMin = 2;
/**
 * The lowest first byte of a Protobuf message. If data begins with a lower byte, it begins with the message indexes of
 * Confluent's framing.
 */
const protobufTagMin = 8;

export interface RegistryFormatOptions {
  readonly part: Part;
  /** Whether the bytes are the keys of records. A table of records decodes those as values, so `part` does not tell. */
  readonly hasKeys?: boolean;
  /**
   * The subject whose latest schema is used for writes, and for bytes that name no schema. Requests by id include it,
   * so that the registry knows the context.
   */
  readonly subject: string;
  readonly registry: SchemaRegistry;
  /**
   * True for the format `auto`, in which schemas are optional. Bytes that name no schema are then read as plain data,
   * and the registry need not have the table's subject.
   */
  readonly isAuto: boolean;
  /** Set if Kafka Connect has written the bytes. With `debezium`, they may be change events. */
  readonly dialect?: 'connect' | 'debezium' | undefined;
  /** Whether values of older schemas are read with the defaults and new names of their type's newest schema. */
  readonly fills?: boolean;
  readonly misfit: Misfit;
}

/** One possible way to read the bytes: decode `data` with the schema at `path`. */
interface Candidate {
  readonly path: string;
  readonly name: SchemaName;
  readonly data: Buffer;
  readonly isCompressed?: boolean | undefined;
  readonly isUnframedKey?: true;
  /** How the value is framed and encoded. It is set only if one of Apicurio's serializers has written the value. */
  readonly apicurio?: ApicurioManner & Pick<Target, 'framing'> & { readonly isInHeaders: boolean };
}

interface Decoded {
  json: string;
  readonly schema: Schema;
  /** The codec with which the bytes were decoded. */
  readonly codec: Codec;
  readonly candidate: Candidate;
}

type ReaderFor = (example: Omit<Decoded, 'json'>, fill: Fill | undefined) => FieldReader | undefined;

/** The format for bytes that were written with the schemas of a registry. */
export class RegistryFormat implements Format {
  readonly spellings: RegistrySpellings | undefined;
  readonly schemas: UsedSchemas;
  readonly followsStored = true;
  readonly isGlue: boolean;
  readonly documents: Documents = {
    isAsStored: (firstByte, contentType) => this.#beginsPlain(firstByte, contentType),
    shown: (latin1, contentType) => this.jsonOf(latin1, contentType),
    comparable: (latin1, contentType) => {
      const found = this.#rowIn(latin1, contentType, 'queried');
      return typeof found === 'object' ? found.json : undefined;
    },
    fieldReader: (root) => {
      const readerOf = (field: Field, isForRows = false): FieldReader =>
        this.#framedReader((example, fill) =>
          isForRows && isOfEvents(example)
            ? undefined
            : filledReader(fill, field, (each) => example.codec.fieldReader?.(each, example.candidate.data)),
        );
      return this.#options.dialect === 'debezium' ? rowReader(root, readerOf) : readerOf(root);
    },
    verbatimTest: ({ text }) => (anySchemaMayMakeUp(text) ? undefined : this.#verbatimTest(text)),
  };
  readonly #options: RegistryFormatOptions;
  readonly #latest: string;
  readonly #unframed: UnframedKeys | undefined;
  readonly #newest: NewestTypes;
  readonly #jsonColumns = new WeakMap<Schema, ReadonlySet<string>>();

  constructor(options: RegistryFormatOptions) {
    this.#options = options;
    this.schemas = new UsedSchemas(options.registry);
    const { part, hasKeys = part === 'key', isAuto, subject, registry } = options;
    const codecOf = (schema: Schema): Codec => this.#codecOf(schema);
    this.isGlue = registry.isGlue;
    this.#unframed =
      hasKeys && !isAuto && !this.isGlue ? new UnframedKeys(subject, registry, this.schemas, codecOf) : undefined;
    this.spellings = part === 'key' ? new RegistrySpellings(options, this.schemas, this.#unframed) : undefined;
    this.#latest = latestOf(subject);
    this.#newest = new NewestTypes({ subject, registry, schemas: this.schemas, codecOf });
  }

  prepare(latin1: string, contentType?: string): Promise<unknown> | undefined {
    if (this.#isPlain(latin1, contentType)) return undefined;
    const candidates = this.#candidates(latin1, contentType);
    const answers = candidates.map(({ path }) => this.#options.registry.find(path));
    const prepareNewest = () => {
      const version = this.#options.fills ? this.#versionAmong(candidates) : undefined;
      return version && this.#newest.prepare(version);
    };
    if (!answers.some((answer) => answer instanceof Promise)) return prepareNewest();
    return Promise.all(answers).then(() => {
      // The answers may show that a key needs an older version of its subject.
      const { path } = (this.#unframed && this.#candidates(latin1, contentType).at(-1)) ?? candidates.at(-1)!;
      return path === candidates.at(-1)!.path ? prepareNewest() : this.prepare(latin1, contentType);
    });
  }

  lacksSchema(latin1: string, contentType?: string): boolean {
    return this.lackedSchema(latin1, contentType) !== undefined;
  }

  lackedSchema(latin1: string, contentType?: string): string | undefined {
    if (this.#isPlain(latin1, contentType)) return undefined;
    for (const candidate of this.#candidates(latin1, contentType)) {
      const answer = this.#options.registry.known(candidate.path);
      if (isAbsent(answer)) continue;
      if ('problem' in answer) return answer.isFinal ? undefined : candidate.path;
      const fill = this.#fillOf(candidate, answer);
      return isUnknown(fill) ? fill.path : undefined;
    }
    return undefined;
  }

  newestProblem(latin1: string, contentType?: string): string | undefined {
    const version = this.#options.fills ? this.#versionAmong(this.#candidates(latin1, contentType)) : undefined;
    const fill = version && this.#newest.fillOf(version);
    return isUnknown(fill) ? fill.problem : undefined;
  }

  /**
   * Compares the schemas that these framings name, and returns the fills from the earlier ones to the last, as far as
   * rows lack them. A format that does not fill asks for no subject, which a registry may refuse. Never rejects.
   */
  async lackingFills(framings: readonly Bytes[]): Promise<Fill[]> {
    const { registry, fills } = this.#options;
    const seen: Pick<Version, 'schema' | 'id'>[] = [];
    for (const { latin1, contentType } of framings) {
      const [candidate] = this.#candidates(latin1, contentType);
      if (candidate === undefined || candidate.path === this.#latest) continue;
      const schema = await registry.find(candidate.path);
      if ('codec' in schema) seen.push({ schema, id: candidate.name.id });
    }
    // Ids and Glue's versions grow. Other schemas that are named by GUIDs stay in the order in which they were seen.
    seen.sort((a, b) => (a.id ?? a.schema.subjectVersion ?? 0) - (b.id ?? b.schema.subjectVersion ?? 0)).reverse();
    const later: Record<string, RowType[]> = {};
    const lacking: Fill[] = [];
    for (const { schema, id } of seen) {
      const types = this.#newest.typesOf(schema);
      for (const type of types) {
        const newest = type.isInner ? undefined : versionAmong(later[schema.type] ?? [], type);
        const fill = newest && Fill.between(type, newest);
        if (fill === undefined) continue;
        if (!fills || (await this.#newest.isWithheld({ schema, id, name: () => type.name }))) lacking.push(fill);
      }
      later[schema.type] = [...(later[schema.type] ?? []), ...types];
    }
    return lacking;
  }

  /** Returns the version of a value, or undefined if its schema is the latest one or has not been fetched. */
  #versionAmong(candidates: readonly Candidate[]): Version | undefined {
    const { registry } = this.#options;
    const given = candidates.find(({ path }) => !isAbsent(registry.known(path)));
    const schema = given && registry.known(given.path);
    if (schema === undefined || 'problem' in schema || this.#newest.isLatest(schema)) return undefined;
    return this.#versionOf(given!, schema);
  }

  #versionOf(given: Candidate, schema: Schema): Version {
    const name = () => {
      const { codec, candidate } = this.#readerOf(given, schema);
      return attempt(() => typeNameOf(codec, candidate.data));
    };
    return { schema, id: given.name.id, name };
  }

  /** Returns what a value gains from the newest schema of its type, if the format fills values. */
  #fillOf(given: Candidate, schema: Schema): Fill | Unknown | undefined {
    if (!this.#options.fills || this.#newest.isLatest(schema)) return undefined;
    return this.#newest.fillOf(this.#versionOf(given, schema));
  }

  jsonColumns(value: Buffer, contentType: string | undefined): ReadonlySet<string> | undefined {
    const { registry, dialect } = this.#options;
    if (dialect === undefined) return undefined;
    const [candidate] = this.#candidates(value.toString('latin1', 0, typeBytesMax), contentType);
    const schema = candidate && registry.known(candidate.path);
    if (schema === undefined || 'problem' in schema || schema.type === 'PROTOBUF') return undefined;
    if (!this.#jsonColumns.has(schema)) {
      const [own, ...others] = [schema.text, ...schema.references].map((text): unknown => JSON.parse(text));
      this.#jsonColumns.set(schema, jsonColumnsOf(own, others, dialect === 'debezium'));
    }
    const own = this.#jsonColumns.get(schema)!;
    const fill = this.#fillOf(candidate!, schema);
    return fill instanceof Fill ? fill.jsonColumns(own, dialect === 'debezium') : own;
  }

  members(latin1: string, contentType?: string): string {
    const { part, isAuto, misfit, registry } = this.#options;
    const found = this.#isPlain(latin1, contentType) ? undefined : this.#rowIn(latin1, contentType, 'shown');
    if (typeof found === 'object') {
      return jsonMember(part, found.json) + (part === 'key' ? '' : `,"schema":${this.#schemaJson(found)}`);
    }
    // With `auto`, a value of up to 16 bytes is not checked for another registry's framing, because it is more likely a
    // binary number.
    const mayBeForeign = part === 'value' && (!isAuto || latin1.length > 16);
    const problem = (mayBeForeign && foreignFraming(latin1, registry)) || found;
    return problem === undefined ? plain[part].members(latin1) : misfit(part, latin1, problem);
  }

  /** Decodes the bytes to the JSON that responses show. Returns undefined if they cannot be decoded. */
  jsonOf(latin1: string, contentType: string | undefined): string | undefined {
    const found = this.#rowIn(latin1, contentType, 'shown');
    return typeof found === 'object' ? found.json : undefined;
  }

  typeOf(value: Buffer, contentType: string | undefined): string | undefined {
    const name = this.#askCodec(value, contentType, typeNameOf);
    return name?.slice(0, typeLengthMax) || undefined;
  }

  fieldsOf(value: Buffer, contentType: string | undefined): DeclaredFields | undefined {
    const hasEvents = this.#options.dialect === 'debezium';
    return this.#askCodec(value, contentType, (codec, data, schema, given) => {
      const fill = this.#fillOf(given, schema);
      return fill instanceof Fill ? fill.declared(hasEvents) : codec.fieldsOf?.(data, hasEvents);
    });
  }

  async latestFields(): Promise<DeclaredFields | undefined> {
    const { registry, dialect } = this.#options;
    const schema = await registry.find(this.#latest);
    if ('problem' in schema) return undefined;
    return attempt(() => this.#codecOf(schema).fieldsOf?.(firstMessage, dialect === 'debezium'));
  }

  /**
   * Calls `ask` with the value's codec and the first bytes of its data, and returns the result. Returns undefined if
   * there is no codec, or `ask` throws.
   */
  #askCodec<T>(
    value: Buffer,
    contentType: string | undefined,
    ask: (codec: Codec, data: Buffer, schema: Schema, given: Candidate) => T,
  ): T | undefined {
    for (const given of this.#candidates(value.toString('latin1', 0, typeBytesMax), contentType)) {
      const schema = this.schemas.known(given.path);
      if ('problem' in schema) continue;
      const { codec, candidate } = this.#readerOf(given, schema);
      return attempt(() => ask(codec, candidate.data, schema, given));
    }
    return undefined;
  }

  #verbatimTest(text: string): FieldReader {
    return this.#framedReader(({ schema, codec, candidate }, fill) => {
      // The next key without framing may have another version of the schema.
      const mayHaveOtherSchema = this.#unframed !== undefined && candidate.path === this.#latest;
      if (mayHaveOtherSchema || fill?.mayMakeUp(text) || codec.mayMakeUp?.(text, candidate.data) !== false) {
        return undefined;
      }
      return this.#options.dialect === 'debezium' && schema.type === 'JSON' ? verbatimWithoutEscapes : alwaysVerbatim;
    });
  }

  /** Returns a reader for values of any schema. It calls `readerFor` once for each schema and type. */
  #framedReader(readerFor: ReaderFor): FieldReader {
    return framedReader(decodedBytesMax, (value, contentType) => this.#framingOf(readerFor, value, contentType));
  }

  /**
   * Returns the leading bytes that name this value's schema, together with a field reader for the data after them. The
   * caller reuses the result for all values that name the same schema. Returns undefined if the schema is not
   * available. The plain decoder then reads the value, and may fall back to the subject's latest schema.
   */
  #framingOf(readerFor: ReaderFor, value: Buffer, contentType: string | undefined): Framing | undefined {
    const beginning = value.toString('latin1', 0, typeBytesMax);
    const [given] = this.#candidates(beginning, contentType);
    // Keys without framing may have several schemas, which no leading bytes tell apart.
    if (given?.isUnframedKey) return undefined;
    // Field readers and sieves look at the stored bytes, so they must leave compressed values to the plain decoder.
    if (given?.isCompressed) {
      const head = Buffer.from(value.subarray(0, glueFramingBytes));
      return { head, dataAt: head.length, firstByteMin: 0, read: undefined };
    }
    const schema = given && this.schemas.known(given.path);
    if (schema === undefined || 'problem' in schema) return undefined;
    const fill = this.#fillOf(given!, schema);
    if (isUnknown(fill)) return undefined;
    const { codec, candidate } = this.#readerOf(given!, schema);
    const { data, path } = candidate;
    return attempt(() => {
      const headLength = beginning.length - data.length + (codec.headLength?.(data) ?? 0);
      const isBare = path === this.#latest;
      if (headLength < 0 || (isBare && headLength > 0)) return undefined;
      const firstByteMin = !isBare ? 0 : schema.type === 'PROTOBUF' ? protobufTagMin : unframedByteMin;
      // Each branch of a union has its own fill, and may or may not be a change event.
      const { fills, dialect } = this.#options;
      const branchLength = fills || dialect === 'debezium' ? (codec.branchLength?.(data) ?? 0) : 0;
      return {
        head: Buffer.from(value.subarray(0, headLength + branchLength)),
        dataAt: headLength,
        firstByteMin,
        read: readerFor({ schema, codec, candidate }, fill),
      };
    });
  }

  /**
   * Decodes the bytes to JSON, without extracting the row from a change event. Returns undefined if they cannot be
   * decoded.
   */
  eventOf(latin1: string, contentType: string | undefined): EventJson | undefined {
    const found = this.#decode(latin1, contentType);
    return typeof found === 'object' ? eventIn(found) : undefined;
  }

  bytesOf(text: Buffer, form: Form): Buffer | Promise<Buffer>;
  bytesOf(text: Buffer, form: Form, likeness: Likeness | undefined): Encoded | Promise<Encoded>;
  bytesOf(text: Buffer, form: Form, likeness?: Likeness): Encoded | Promise<Encoded> {
    const { part, isAuto, registry } = this.#options;
    // Do not encode bytes that already begin with a schema id. Responses show a key that does not fit its schema as raw
    // bytes, and a client must be able to look it up by those bytes.
    if ((part === 'key' || (isAuto && form === 'text')) && framed(text, registry) !== undefined) return text;
    // Neither Glue nor a sample of the values can tell that a topic's consumers accept a value without framing.
    if (this.isGlue) return isAuto && part === 'key' ? text : refuseGlueWrite();
    if (likeness !== undefined && this.#followsApicurio(likeness)) {
      return this.#encodeLikeApicurio(text, form, likeness);
    }
    if (likeness?.name !== undefined) return this.#encodeAs(text, form, likeness.name, likeness);
    const known = likeness && [likeness.stored ?? [], likeness.others].flat();
    if (known?.some(({ latin1, contentType }) => !this.#isPlain(latin1, contentType))) {
      return this.#encodeLike(text, form, likeness!);
    }
    const answer = registry.find(this.#latest);
    return answer instanceof Promise
      ? answer.then((each) => this.#encode(text, form, each))
      : this.#encode(text, form, answer);
  }

  isExample(firstByte: number, contentType: string | undefined): boolean {
    return this.#options.isAuto || this.#mayNameSchema(firstByte, contentType);
  }

  checkWritable(): void {
    if (this.isGlue) refuseGlueWrite();
  }

  /** Edits a value with its own schema, even if the subject has a later one. */
  edit(stored: Bytes, change: Change): Buffer {
    this.checkWritable();
    const { latin1, contentType } = stored;
    const found = this.#isPlain(latin1, contentType) ? undefined : this.#decode(latin1, contentType);
    if (found === undefined) return editJson(stored, change);
    if (typeof found === 'string') {
      if (!this.lacksSchema(latin1, contentType)) throw notJson(found);
      throw new BitacoraError('schema_unavailable', `${found} Nothing was written. Try again later.`);
    }
    const { json, codec, candidate } = found;
    const as = { name: codec.nameOf?.(candidate.data), like: { codec, bytes: candidate.data }, isEdit: true };
    // The length of the stored value's framing, which the edited value keeps. It is negative for Protobuf that was
    // stored without message indexes, because those were prepended to `candidate.data` for the codec. In that case,
    // `write` below strips them from the edited value.
    const framingBytes = latin1.length - candidate.data.length;
    const write = (changed: string): Buffer => {
      const data = codec.write(changed, as);
      if (framingBytes >= 0) return Buffer.concat([Buffer.from(latin1.slice(0, framingBytes), 'latin1'), data]);
      if (data.subarray(0, -framingBytes).equals(candidate.data.subarray(0, -framingBytes))) {
        return data.subarray(-framingBytes);
      }
      throw new MismatchError('its header names its message in a way that the node cannot write');
    };
    return editWith(() => json, change, write);
  }

  keyHeaders(likeness: () => Promise<Likeness>): Promise<IdHeaders> | undefined {
    return this.#unframed?.areInUse ? likeness().then((each) => this.#keyHeadersLike(each)) : undefined;
  }

  /**
   * Returns the record headers to write with a key, for tables whose keys name their schema in a header. An existing
   * key keeps its own headers. A key without a value gets the headers of another key that has the same schema. For a
   * new key, that is the subject's latest schema.
   */
  async #keyHeadersLike({ key, stored, others }: Likeness): Promise<IdHeaders> {
    const { registry, subject } = this.#options;
    if (stored !== undefined) return idHeadersIn(stored.contentType, 'key');
    const types = new Set(others.map(({ contentType }) => contentType));
    if (types.size === 0 || [...types].some((type) => idHeadersIn(type, 'key').length === 0)) return [];
    const isUnframed = key !== undefined && this.#candidates(key.toString('latin1'), undefined)[0]!.isUnframedKey;
    const own = await (isUnframed ? this.#unframed!.prepare(key) : registry.find(this.#latest));
    for (const type of types) {
      const fields = registry.apicurioId && apicurioFields(type, 'key');
      const name = fields ? apicurioName(fields) : framed(keySchemaIdIn(type) ?? Buffer.alloc(0))?.schema;
      const schema = name && (await registry.find(pathOf(name, subject)));
      if (schema && 'codec' in schema && 'codec' in own && schema.text === own.text) return idHeadersIn(type, 'key');
    }
    const detail = `The keys of this table name their schema in a header, and the node has found none with this key's version of "${subject}". Send the key in base64 in a batch, with its headers.`;
    throw new BitacoraError('schema_unavailable', detail);
  }

  /**
   * Whether a new value must name its schema as Apicurio's serializers do, instead of with Confluent's framing. That is
   * so if the key's current value (`stored`) does. For a new key, it is so if any of the table's other values
   * (`others`) does.
   */
  #followsApicurio({ stored, others }: Likeness): boolean {
    if (this.#options.registry.apicurioId === undefined) return false;
    return (stored === undefined ? others : [stored]).some((value) => this.#isOfApicurio(value));
  }

  #isOfApicurio({ latin1, contentType }: Bytes): boolean {
    const [first] = this.#candidates(latin1.slice(0, apicurioFramingBytes), contentType);
    return first?.apicurio !== undefined && !isAbsent(this.#options.registry.known(first.path));
  }

  /**
   * Encodes a value as Apicurio's serializers do. It tries the schema of the key's current value, and then the schemas
   * of other stored values, the newest first. Only stored values reveal Apicurio's schema ids, because Confluent's API
   * does not return them.
   */
  async #encodeLikeApicurio(text: Buffer, form: Form, { stored, others, name }: Likeness): Promise<Encoded> {
    const idOf = ({ latin1, contentType }: Bytes): number => this.#candidates(latin1, contentType)[0]!.name.id!;
    const newestFirst = others.filter((value) => this.#isOfApicurio(value)).sort((a, b) => idOf(b) - idOf(a));
    const [own] = await this.#choices(stored === undefined ? [] : [stored], undefined, true);
    const all = await this.#choices(newestFirst, undefined, false);
    const isLike = (choice: Choice): boolean => choice[0]!.name === own?.[0]?.name;
    const kept = own && [...own, ...(all.find(isLike) ?? [])];
    const choices = [...(kept ? [kept] : []), ...all.filter((choice) => !kept || !isLike(choice))].filter(
      ([target]) => name === undefined || target!.name === name,
    );
    if (choices.length > 0) {
      const bytes = choices[0] === kept ? attempt(() => written(choices[0]!, text, form, 'value')) : undefined;
      return bytes ?? writtenAsOne(choices, text, form) ?? written(choices[0]!, text, form, 'value');
    }
    // A new value imitates the framing of the table's existing values, and those seemed to have Apicurio's framing.
    // Check that again, now that the registry has been asked for their schemas. If it has no such schemas, the
    // resemblance was a coincidence, so encode the new value in the usual way.
    if (!this.#followsApicurio({ stored, others })) return this.bytesOf(text, form, { stored, others, name });
    const { latin1, contentType } = stored ?? newestFirst[0]!;
    const found = this.#decode(latin1, contentType);
    const detail = `Values of this table are written as Apicurio's serializers have written others. ${typeof found === 'string' ? found : 'None has the type that "recordName" names.'}`;
    throw new BitacoraError(this.lacksSchema(latin1, contentType) ? 'schema_unavailable' : 'value_mismatch', detail);
  }

  #encode(text: Buffer, form: Form, answer: Answer): Encoded {
    const { part, isAuto, subject } = this.#options;
    if ('codec' in answer) return written([this.#target(answer)], text, form, part);
    if (isAuto && isAbsent(answer)) return text;
    const cure = isAuto ? ` If the ${part}s of this table have no schema, set ${part.toUpperCase()}_FORMAT.` : '';
    throw new BitacoraError('schema_unavailable', `There is no schema for "${subject}". ${answer.problem}${cure}`);
  }

  /**
   * Encodes a value for a table that may hold several record types. It first tries the type of the key's current value,
   * then the types of other stored values, and last the subject's latest schema.
   */
  async #encodeLike(text: Buffer, form: Form, { stored, others }: Likeness): Promise<Encoded> {
    const latest = await this.#options.registry.find(this.#latest);
    const [own] = await this.#choices(stored === undefined ? [] : [stored], latest, true);
    const kept = own && attempt(() => written(own, text, form, 'value'));
    if (kept !== undefined) return kept;
    // `isPlain` means that the format is `auto`, and the key's current value has no schema and so no record type to
    // keep. The new value is then not matched against the types of other keys' values. It is written with the subject's
    // latest schema, or without a schema if the subject does not exist.
    const isPlain = stored !== undefined && own === undefined && this.#options.isAuto;
    const hasOneType = 'codec' in latest && (latest.codec.names?.length ?? 1) === 1;
    const choices = isPlain || hasOneType ? [] : await this.#choices(others, latest, false);
    const bytes = writtenAsOne(choices, text, form);
    if (bytes !== undefined) return bytes;
    // No type of a stored value was chosen above. If `expected` is set, it is the type that the client probably meant:
    // that of the key's current value, or else the first one found. Encoding with it fails, with an error that tells
    // the client what does not fit. Otherwise the subject's latest schema is tried.
    const expected = hasOneType
      ? undefined
      : (own ?? (this.#options.isAuto && !('codec' in latest) ? undefined : choices[0]));
    return expected === undefined ? this.#encode(text, form, latest) : written(expected, text, form, 'value');
  }

  /**
   * Encodes a value as the record type `name`. It looks for that type's schema under the subjects TOPIC-value,
   * TOPIC-NAME and NAME (Confluent's three naming strategies). If none has the type, it tries the schemas with which
   * the table's existing values were written.
   */
  async #encodeAs(text: Buffer, form: Form, name: string, { stored, others }: Likeness): Promise<Encoded> {
    const { registry, subject } = this.#options;
    for (const each of subjectsOfType(subject, name)) {
      const answer = await registry.find(latestOf(each));
      if ('problem' in answer && !answer.isFinal) throw new BitacoraError('schema_unavailable', answer.problem);
      if ('codec' in answer && answer.codec.names?.includes(name)) {
        return written([{ ...this.#target(answer), name }], text, form, 'value');
      }
    }
    const choices = await this.#choices([stored ?? [], others].flat(), undefined, false);
    const choice = choices.find(([target]) => target!.name === name);
    if (choice !== undefined) return written(choice, text, form, 'value');
    const detail = `Neither the subject "${subject}" nor one that is named after the record has the type ${JSON.stringify(name.slice(0, 255))}.`;
    throw new BitacoraError('value_mismatch', detail);
  }

  /**
   * Groups the stored values by record type, and returns for each type the schemas to try for a write. The subject's
   * latest schema comes first if it has the type. The schemas of the stored values follow.
   */
  async #choices(values: readonly Bytes[], latest: Answer | undefined, keepsUnions: boolean): Promise<Choice[]> {
    await Promise.all(values.map(({ latin1, contentType }) => this.prepare(latin1, contentType)));
    const choices = new Map<string | undefined, Target[]>();
    for (const { latin1, contentType } of values) {
      const found = this.#isPlain(latin1, contentType) ? undefined : this.#decode(latin1, contentType);
      // A write keeps the record type of the value that it replaces, if the new value fits that type. So refuse the
      // write while the old value's schema is unavailable, because the key might otherwise change its type by accident.
      if (keepsUnions && typeof found === 'string' && this.lacksSchema(latin1, contentType)) {
        throw new BitacoraError('schema_unavailable', found);
      }
      if (typeof found !== 'object') continue;
      const { schema, candidate, codec } = found;
      const { apicurio } = candidate;
      const name = codec.nameOf?.(candidate.data) ?? codec.names?.[0];
      const as = { name, like: keepsUnions ? { codec, bytes: candidate.data } : undefined };
      const isInLatest =
        latest !== undefined && 'codec' in latest && latest.type === schema.type && latest.codec.names?.includes(name!);
      const choice = choices.get(name) ?? (isInLatest ? [{ ...this.#target(latest), ...as }] : []);
      const framing = apicurio?.framing ?? framingOf({ ...candidate.name, id: candidate.name.id ?? schema.id });
      const headers = apicurio?.isInHeaders ? idHeadersIn(contentType, 'value') : undefined;
      choices.set(name, [...choice, { codec, framing, headers, ...as }]);
    }
    return [...choices.values()];
  }

  #target(schema: Schema): Target {
    return { codec: this.#codecOf(schema), framing: framingOf({ id: schema.id }) };
  }

  #codecOf({ codec }: Schema): Codec {
    return this.#options.dialect === undefined ? codec : (codec.forConnect?.() ?? codec);
  }

  /**
   * Decodes the bytes as `#decode` does, and makes a row of them: it fills them from the newest schema, and takes the
   * row out of a change event. Writes must not start from the result.
   */
  #rowIn(latin1: string, contentType: string | undefined, view: 'shown' | 'queried'): Decoded | string | undefined {
    const found = this.#decode(latin1, contentType, view);
    if (typeof found !== 'object') return found;
    const fill = this.#fillOf(found.candidate, found.schema);
    if (isUnknown(fill)) return fill.problem;
    try {
      if (fill !== undefined) found.json = fill.apply(found.json, view);
      if (this.#options.dialect === 'debezium') found.json = rowOf(eventIn(found), view);
      return found;
    } catch (error) {
      return error instanceof NoRowError ? error.message : unfit(error);
    }
  }

  /**
   * Decodes the bytes as they were written. Returns a string with the reason if they cannot be decoded, and undefined
   * if they name no schema.
   */
  #decode(
    latin1: string,
    contentType: string | undefined,
    view: 'shown' | 'queried' = 'shown',
  ): Decoded | string | undefined {
    if (latin1.length > decodedBytesMax) return `It has more than ${decodedBytesMax} bytes.`;
    let problem: string | undefined;
    for (const given of this.#candidates(latin1, contentType)) {
      const schema = this.schemas.known(given.path);
      if ('problem' in schema) {
        problem ??= schema.problem;
        if (isAbsent(schema)) continue;
        break;
      }
      try {
        const whole = given.isCompressed
          ? { ...given, data: inflated(given.data, 'zlib'), isCompressed: false }
          : given;
        const { codec, candidate } = this.#readerOf(whole, schema);
        const { data } = candidate;
        const json = view === 'queried' && codec.queried !== undefined ? codec.queried(data) : codec.read(data);
        // Refuse Protobuf data without framing if it decodes to an empty message. Protobuf skips unknown fields, so the
        // bytes may be something else entirely.
        if (candidate !== whole && given.data.length > 0 && (view === 'shown' ? json : codec.read(data)) === '{}') {
          throw new Error('it has no framing, and none of its fields is in the first message');
        }
        const lengthMax = jsonLengthMaxOf(data.length);
        // The length limit applies to the JSON that responses show, so that queries and reads accept the same values.
        // The JSON for queries may be longer, because it includes default values. If that JSON exceeds the limit,
        // measure the JSON for responses instead.
        if (json.length > lengthMax && (view === 'shown' || codec.read(data).length > lengthMax)) {
          throw new Error(`its JSON has ${json.length} bytes`);
        }
        return { json, schema, codec, candidate };
      } catch (error) {
        return problem ?? unfit(error);
      }
    }
    return problem ?? (this.isGlue && !this.#options.isAuto ? 'It lacks the framing of AWS Glue.' : undefined);
  }

  /**
   * Returns the codec and the data with which to try one way of reading the bytes (`candidate`). The Protobuf codec
   * expects data to begin with Confluent's message indexes, which select a message type of the schema. If a value lacks
   * them, the indexes for the first message type are put in front. Of compressed data, only the beginning is returned.
   */
  #readerOf(candidate: Candidate, schema: Schema): Pick<Decoded, 'codec' | 'candidate'> {
    const { path, data, apicurio } = candidate;
    const codec = this.#codecOf(schema);
    if (candidate.isCompressed) return { codec, candidate: { ...candidate, data: inflatedBeginning(data) } };
    if (apicurio) return { codec: apicurioCodec(codec, schema.type, apicurio), candidate };
    const isUnframed = path === this.#latest && schema.type === 'PROTOBUF' && this.#options.part === 'value';
    const lacksIndexes = isUnframed && (data.length === 0 || data[0]! >= protobufTagMin);
    return { codec, candidate: lacksIndexes ? { ...candidate, data: Buffer.concat([firstMessage, data]) } : candidate };
  }

  /**
   * Returns the JSON for the `schema` member of a response. It includes `recordName` only if the value's type is not
   * the first type in its schema.
   */
  #schemaJson({ schema: { id: ownId, type }, codec, candidate: { name, data } }: Decoded): string {
    const id = name.id ?? ownId;
    const recordName = codec.nameOf?.(data);
    const isOther = recordName !== undefined && recordName !== codec.names?.[0];
    return JSON.stringify({
      ...(id === undefined ? { guid: name.guid } : { id }),
      type,
      ...(isOther && { recordName }),
    });
  }

  /**
   * Whether the bytes need no schema: the format is `auto`, and neither their first byte nor a header names one. This
   * is true for most values of most tables.
   */
  #isPlain(latin1: string, contentType: string | undefined): boolean {
    return this.#beginsPlain(latin1.charCodeAt(0), contentType);
  }

  #beginsPlain(first: number, contentType: string | undefined): boolean {
    return this.#options.isAuto && !this.#mayNameSchema(first, contentType);
  }

  #mayNameSchema(first: number, contentType: string | undefined): boolean {
    return first === 0 || first === 1 || (first === glueByte && this.isGlue) || schemaIdIn(contentType) !== undefined;
  }

  /**
   * Returns the possible ways to read the bytes, the preferred one first. A later one applies only if the registry
   * lacks the earlier one's schema.
   */
  #candidates(latin1: string, contentType: string | undefined): Candidate[] {
    const bytes = Buffer.from(latin1, 'latin1');
    const { subject, registry } = this.#options;
    const fields = registry.apicurioId && apicurioFields(contentType, 'value');
    if (fields !== undefined) {
      const name = apicurioName(fields);
      const message = fields['protobuf.type'];
      const framing = bytes.subarray(0, 0);
      const apicurio = { message, encoding: fields.encoding, framing, isInHeaders: true };
      return [{ path: pathOf(name, subject), name, data: bytes, apicurio }];
    }
    const header = confluentHeaderIn(contentType);
    const inHeader = header && framed(header);
    const inBytes = inHeader ? { ...inHeader, data: Buffer.concat([inHeader.data, bytes]) } : framed(bytes, registry);
    const candidates: Candidate[] = [];
    if (inBytes !== undefined) {
      const { schema: name, data, isCompressed } = inBytes;
      const apicurio = name.apicurio && { framing: bytes.subarray(0, apicurioFramingBytes), isInHeaders: false };
      candidates.push({ path: pathOf(name, subject), name, data, isCompressed, ...(apicurio && { apicurio }) });
    }
    if (this.#options.isAuto || this.isGlue || inHeader !== undefined) return candidates;
    const isFramed = candidates.some(({ path }) => !isAbsent(registry.known(path)));
    const version = isFramed ? undefined : this.#unframed?.versionOf(bytes);
    const bare = { path: this.#latest, name: {}, data: bytes };
    return [...candidates, version ? { ...bare, path: version.path, data: version.data, isUnframedKey: true } : bare];
  }
}

function eventIn(found: Decoded): EventJson {
  return { json: found.json.trim(), isDeclared: isOfEvents(found) };
}

function isOfEvents({ codec, candidate }: Pick<Decoded, 'codec' | 'candidate'>): boolean | undefined {
  return declaresEvents((hasEvents) => codec.fieldsOf?.(candidate.data, hasEvents));
}

function unfit(error: unknown): string {
  return `The value does not fit its schema: ${(error as Error).message}.`;
}

/** Returns the name of the type that the data has. Throws a `MalformedError`. */
function typeNameOf(codec: Codec, data: Buffer): string | undefined {
  return (codec.typeOf ?? codec.nameOf ?? (() => codec.names?.[0]))(data);
}
