import { isUtf8 } from 'node:buffer';
import { isObject } from '../avro/type.ts';
import { attempt } from '../codec.ts';
import { kindOfOp, rowOf } from '../connect/change-events.ts';
import { type Envelope, Envelopes } from '../connect/envelopes.ts';
import { type ConnectType, connectType } from '../connect/types.ts';
import type { KeptRow, RecordKind } from '../format.ts';
import { valueEnd, withoutSpace } from '../json/text.ts';
import { decodedBytesMax } from '../registry-format.ts';
import type { SeenSchemas } from '../versions/seen-schemas.ts';
import { jsonColumnsOf, openedColumn } from './json-columns.ts';
import type { KeptFields } from './kept-fields.ts';
import { NoteWriter, noteMark, type Rule, ruleOfTime } from './row-note.ts';

const text = String.raw`"[^"\\\0-\x1f]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[^"\\\0-\x1f]*)*"`;
const scalar = String.raw`${text}|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|null|true|false`;
const objectOf = (value: string): string => String.raw`\{(?:${text}:(?:${value})(?:,(?=")|(?=\})))*\}`;
const arrayOf = (item: string): string => String.raw`\[(?:(?:${item})(?:,(?!\])|(?=\])))*\]`;
const flat = objectOf(scalar);
const row = objectOf(`${scalar}|${flat}|${arrayOf(`${scalar}|${flat}`)}`);
const ending = String.raw`(?:,"ts_[mun]s":(?:[1-9]\d*|null)|,"transaction":(?:null|${flat}))*`;
/**
 * Matches a change event as Debezium writes it for an SQL database. Every match is valid JSON that `rowOf` would also
 * treat as an event. One pass of a compiled regular expression is several times faster than a walk through the members.
 */
const usualEvent = new RegExp(
  String.raw`^\{"before":(?:null|${row}),"after":(null|${row}),"source":${flat}${ending},"op":"([a-z])"${ending}\}$`,
);
/**
 * The size limit for payloads that are matched against `usualEvent`. The regular expression needs memory for each
 * member that it passes.
 */
const usualBytesMax = 64 * 1024;
/** Matches a time that begins with a four-digit year or a two-digit hour. */
const usualTime = /^"(?:\d{4}-|\d\d:)/;

interface ConnectColumn {
  /** The column's name as JSON, followed by a colon. */
  readonly label: string;
  readonly type: ConnectType;
  readonly isJson: boolean;
  readonly kept: ReturnType<KeptFields['of']>;
}

/** The columns in the order of the schema, which is the order in which the converter writes them. */
type Columns = readonly ConnectColumn[];

/**
 * Says how to convert the rows of one schema. `after` has the columns of the row inside a change event, and `whole`
 * those of a payload that is itself the row. If one is undefined, such records go to the table's slower format instead.
 */
interface Plan {
  readonly after: Columns | undefined;
  readonly whole: Columns | undefined;
}

/**
 * A fast path that extracts ordinary rows from the JSON of Connect's converter, without decoding the rest of a record.
 */
export class ConnectRows {
  readonly #isDebezium: boolean;
  readonly #fields: KeptFields;
  readonly #newest: SeenSchemas | undefined;
  readonly #envelopes = new Envelopes();
  readonly #plans = new WeakMap<Envelope, Plan>();

  /** With `newest`, it declines the records of older schemas, which the table's format has to fill. */
  constructor(isDebezium: boolean, fields: KeptFields, newest?: SeenSchemas) {
    this.#newest = newest;
    this.#isDebezium = isDebezium;
    this.#fields = fields;
  }

  /**
   * Returns the row to store for a record, or the record's kind if it is not a row. Returns undefined if the record is
   * unusual, so that the table's format must decode it. Do not pass bytes that name a schema of the registry.
   */
  read(bytes: Buffer): KeptRow | Exclude<RecordKind, 'row'> | undefined {
    if (bytes.length > decodedBytesMax) return undefined;
    return (this.#isDebezium ? this.#readEvent(bytes) : undefined) ?? this.#readWhole(bytes);
  }

  #readEvent(bytes: Buffer): ReturnType<ConnectRows['read']> {
    const envelope = this.#envelopes.recognize(bytes);
    const [start, end] = envelope === undefined ? [0, bytes.length] : [envelope.opening.length, bytes.length - 1];
    if (end - start > usualBytesMax) return undefined;
    const payload = bytes.toString('utf8', start, end);
    const event = usualEvent.exec(payload);
    if (event === null || (payload.includes('\ufffd') && !isUtf8(bytes))) return undefined;
    const kind = kindOfOp(event[2]!);
    const after = event[1]!;
    if (kind !== 'row') return kind;
    return after === 'null' ? undefined : this.#rowOf(after, envelope, 'after');
  }

  /**
   * Returns the row of a record whose payload is itself the row, not a change event. It also caches the record's schema
   * for later records.
   */
  #readWhole(bytes: Buffer): KeptRow | undefined {
    const { envelope, payload } = attempt(() => this.#envelopes.open(bytes)) ?? {};
    if (!payload?.startsWith('{')) return undefined;
    const event = this.#isDebezium && { json: payload, isDeclared: envelope?.isOfEvents };
    if (event && attempt(() => rowOf(event)) !== payload) return undefined;
    return this.#rowOf(withoutSpace(payload), envelope, 'whole');
  }

  #rowOf(json: string, envelope: Envelope | undefined, place: keyof Plan): KeptRow | undefined {
    if (envelope === undefined) return { value: this.#fields.cut(json, true), note: noteMark };
    if (this.#newest?.fillOf(envelope) !== undefined) return undefined;
    const columns = this.#planOf(envelope)[place];
    return columns && this.#converted(json, columns);
  }

  /**
   * Converts a row for storage. Returns undefined if the row has members that are not in the schema, or not in the
   * schema's order.
   */
  #converted(json: string, columns: Columns): KeptRow | undefined {
    const writer = new NoteWriter();
    let result = '{';
    let at = 1;
    for (const column of columns) {
      const start = at + column.label.length;
      if (json.slice(at, start) !== column.label) continue;
      at = valueEnd(json, start) + 1;
      if (column.kept === undefined) continue;
      const given = json.slice(start, at - 1);
      const label = result.length === 1 ? column.label : `,${column.label}`;
      const value = this.#valueOf(column, given, writer, result.length + label.length);
      if (value !== undefined) result += label + value;
    }
    return at === json.length ? { value: `${result}}`, note: writer.note } : undefined;
  }

  /**
   * Converts a column's value from Connect's JSON (`given`) to the JSON that responses show, which the table stores.
   * `at` is the character index that the result will have in the stored row. If queries compare the value in another
   * form, this adds the needed edits to `writer`. Returns undefined if `keepFields` keeps nothing of the value.
   */
  #valueOf(
    { label, type, isJson, kept }: ConnectColumn,
    given: string,
    writer: NoteWriter,
    at: number,
  ): string | undefined {
    const shown = isJson ? openedColumn(given) : type.show(given, 'shown');
    if (kept === 'part') {
      const cut = (json: string): string => this.#fields.cut(`{${label}${json}}`, true).slice(1 + label.length, -1);
      const part = cut(shown);
      if (part === '') return undefined;
      writer.compare(at, part, isJson ? part : cut(type.show(given, 'queried')));
      return part;
    }
    const rule = isJson ? 'none' : ruleOf(type, given, shown);
    if (rule === undefined) writer.compare(at, shown, type.show(given, 'queried'));
    else if (rule !== 'none') writer.rule(at, shown.length, rule);
    return shown;
  }

  #planOf(envelope: Envelope): Plan {
    let plan = this.#plans.get(envelope);
    if (plan === undefined) {
      const { schema } = envelope;
      const json = jsonColumnsOf(schema, [], this.#isDebezium);
      const fields = fieldsOf(schema);
      // Treat the schema as that of a change event only if `op` is a string and `source` is a struct. Otherwise they
      // might be columns of a plain row.
      const isUsual = fields?.get('op')?.type === 'string' && fieldsOf(fields.get('source')) !== undefined;
      const after = isUsual ? this.#columnsOf(fields!.get('after'), json) : undefined;
      plan = { after, whole: this.#columnsOf(schema, json) };
      this.#plans.set(envelope, plan);
    }
    return plan;
  }

  #columnsOf(schema: unknown, json: ReadonlySet<string>): Columns | undefined {
    const fields = fieldsOf(schema);
    if (fields === undefined) return undefined;
    const columnOf = (name: string, field: unknown): ConnectColumn => ({
      label: `${JSON.stringify(name)}:`,
      type: connectType(field),
      isJson: json.has(name),
      kept: this.#fields.of(name),
    });
    return [...fields].map(([name, field]) => columnOf(name, field));
  }
}

/**
 * Returns the fields of a struct. Returns undefined if the schema is not a struct, or stands for a single value such as
 * a decimal.
 */
function fieldsOf(schema: unknown): Map<string, Readonly<Record<string, unknown>>> | undefined {
  if (!isObject(schema) || !Array.isArray(schema.fields) || connectType(schema).shownAs !== 'struct') return undefined;
  return new Map(schema.fields.filter(isObject).map((field) => [String(field.field), field]));
}

/**
 * Chooses how queries must convert one stored value. The table stores the value as responses show it (`shown`), but
 * queries may compare another form, such as a decimal without its quotes. `given` is the value as Connect wrote it.
 *
 * Returns the code of the conversion, or `none` if no conversion is needed. Returns undefined if the column's type
 * alone does not decide. The caller must then compute the form for queries, and pass both forms to
 * `NoteWriter.compare`.
 */
function ruleOf({ shownAs }: ConnectType, given: string, shown: string): Rule | 'none' | undefined {
  if (given === 'null' || shownAs === 'given') return 'none';
  const isText = shown.startsWith('"');
  switch (shownAs) {
    case undefined:
    case 'struct':
      return undefined;
    case 'number':
      return !isText ? 'none' : shown === given ? undefined : 'n';
    case 'timeText':
      return isText ? 't' : 'none';
    default:
      return shown !== given && usualTime.test(shown) ? ruleOfTime(shownAs) : undefined;
  }
}
