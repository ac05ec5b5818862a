import avro from 'avsc';

/** Holds each value in PostgreSQL's text form. */
export type Row = Readonly<Record<string, string | null>>;

export interface Table {
  readonly name: string;
  readonly format: 'json' | 'registry' | 'debezium';
  readonly columns: Readonly<Record<string, keyof typeof encodings>>;
}

interface Encoding {
  readonly avro?: unknown;
  /** Connect's type, the name of its logical type, and the parameters of that. */
  readonly connect: readonly [type: string, name?: string, parameters?: object];
  /**
   * Returns the value for Avro and Connect. Without this function, JSON has the text without quotes, and so with all
   * its digits.
   */
  encode?(text: string): unknown;
}

const logical = (type: string, logicalType: string, more = {}): object => ({ type, logicalType, ...more });

function microseconds(text: string): number {
  const [whole, fraction = ''] = text.replace('Z', '').split('.');
  return Date.parse(`${whole}Z`) * 1_000 + Number(fraction.padEnd(6, '0'));
}

function decimal(scale: number): Encoding {
  return {
    avro: logical('bytes', 'decimal', { precision: 15, scale }),
    connect: [
      'bytes',
      'org.apache.kafka.connect.data.Decimal',
      { scale: `${scale}`, 'connect.decimal.precision': '15' },
    ],
    encode(text) {
      const bytes = Buffer.alloc(6);
      bytes.writeIntBE(Math.round(Number(text) * 10 ** scale), 0, 6);
      return bytes;
    },
  };
}

const encodings = {
  int: { avro: 'int', connect: ['int32'], encode: Number },
  big: { connect: ['int64'] },
  num: decimal(3),
  money: decimal(2),
  float: { avro: 'double', connect: ['double'], encode: Number },
  text: { avro: 'string', connect: ['string'], encode: String },
  bool: { avro: 'boolean', connect: ['boolean'], encode: (text) => text === 'true' },
  date: {
    avro: logical('int', 'date'),
    connect: ['int32', 'io.debezium.time.Date'],
    encode: (text) => Date.parse(text) / 86_400_000,
  },
  time: {
    avro: logical('long', 'time-micros'),
    connect: ['int64', 'io.debezium.time.MicroTime'],
    encode: (text) => microseconds(`1970-01-01T${text}`),
  },
  ts: {
    avro: logical('long', 'local-timestamp-micros'),
    connect: ['int64', 'io.debezium.time.MicroTimestamp'],
    encode: microseconds,
  },
  tstz: {
    avro: logical('long', 'timestamp-micros'),
    connect: ['string', 'io.debezium.time.ZonedTimestamp'],
    encode: microseconds,
  },
  doc: { connect: ['string', 'io.debezium.data.Json'] },
} satisfies Record<string, Encoding>;

export function avroSchemaOf({ name, columns }: Table): object {
  const fields = Object.entries(columns).map(([name, kind]) => ({
    name,
    type: ['null', (encodings[kind] as Encoding).avro],
  }));
  return { type: 'record', name, fields };
}

/** Returns a function that encodes a row as the table's producer would, without the product's code. */
export function encoderOf(table: Table, schemaId: number): (row: Row) => string | Buffer {
  const columns = Object.entries(table.columns).map(([name, kind]) => ({
    name,
    kind,
    ...(encodings[kind] as Encoding),
  }));
  if (table.format === 'registry') {
    const type = avro.Type.forSchema(avroSchemaOf(table) as avro.Schema);
    const frame = Buffer.from([0, 0, 0, 0, schemaId]);
    return (row) => {
      const values = columns.map(({ name, encode }) => [name, row[name] === null ? null : encode!(row[name]!)]);
      return Buffer.concat([frame, type.toBuffer(Object.fromEntries(values))]);
    };
  }
  const jsonOf = (row: Row, write: (column: (typeof columns)[number], text: string) => string): string =>
    `{${columns.map((column) => `"${column.name}":${row[column.name] === null ? null : write(column, row[column.name]!)}`)}}`;
  if (table.format === 'json') {
    return (row) => jsonOf(row, ({ kind }, text) => (/text|date|t.?s|time/.test(kind) ? JSON.stringify(text) : text));
  }
  const fields = columns.map(({ name: field, connect: [type, name, parameters] }) => ({
    field,
    type,
    name,
    parameters,
    optional: true,
  }));
  const images = ['before', 'after'].map((field) => ({ field, type: 'struct', fields, optional: true }));
  const source = { field: 'source', type: 'struct', fields: [{ field: 'connector', type: 'string' }] };
  const schema = JSON.stringify({
    type: 'struct',
    name: 'shop.Envelope',
    fields: [...images, source, { field: 'op', type: 'string' }],
  });
  return (row) => {
    const after = jsonOf(row, ({ connect: [type], encode }, text) => {
      const value = type === 'string' ? text : encode?.(text);
      return JSON.stringify(Buffer.isBuffer(value) ? value.toString('base64') : value) ?? text;
    });
    return `{"schema":${schema},"payload":{"before":null,"after":${after},"source":{"connector":"postgresql"},"op":"u"}}`;
  };
}
