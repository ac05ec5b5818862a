import { connector, type Drawn, Draws, operation, pathsOf } from './draws.ts';

/** The schema is the type's name. The bytes are those after the tag, and after the length if there is one. */
interface Proto extends Drawn<string> {
  readonly wireType: 0 | 1 | 2 | 5;
}

interface Field {
  readonly name: string;
  readonly number: number;
  readonly type: Proto;
  readonly label?: 'optional' | 'repeated' | 'map' | 'oneof' | undefined;
  /** How often a usual value has the field. Without it, that is drawn. */
  readonly count?: number;
}

const leaf = (schema: string, wireType: Proto['wireType'], bytes: Proto['bytes']): Proto => ({
  schema,
  wireType,
  paths: [],
  bytes,
});
const varint = (schema: string, value: (draws: Draws) => bigint | number): Proto =>
  leaf(schema, 0, (draws) => draws.varint(value(draws)));
const fixed = (schema: string, bits: 32 | 64): Proto =>
  leaf(schema, bits === 32 ? 5 : 1, (draws) =>
    Buffer.from(BigInt64Array.of(integerOf(draws, schema, bits)).buffer, 0, bits / 8).toString('latin1'),
  );

/** A usual unsigned number has no sign to lose. */
function integerOf(draws: Draws, type: string, bits: number): bigint {
  const number = draws.integer(bits);
  return /^[uf]/.test(type) && number < 0n && !draws.isOdd() ? -number : number;
}

const string = leaf('string', 2, (draws) => draws.text());
const double = leaf('double', 1, (draws) => draws.real(64));
const float = leaf('float', 5, (draws) => draws.real(32));
const bool = varint('bool', (draws) => draws.either([0, 1], [2, 2 ** 32]));
const [int32, int64, uint32, uint64] = ['int32', 'int64', 'uint32', 'uint64'].map((type) =>
  varint(type, (draws) => integerOf(draws, type, Number(type.slice(-2)))),
) as [Proto, Proto, Proto, Proto];
const scalars: readonly Proto[] = [
  string,
  string,
  string,
  int32,
  int32,
  int64,
  int64,
  uint32,
  uint64,
  double,
  float,
  bool,
  ...([32, 64] as const).flatMap((bits) => [
    leaf(`sint${bits}`, 0, (draws) => draws.zigzag(draws.integer(bits))),
    fixed(`fixed${bits}`, bits),
    fixed(`sfixed${bits}`, bits),
  ]),
  leaf('bytes', 2, (draws) => draws.blob()),
  varint('State', (draws) => draws.either([0, 1, 5], [2, -1, 2 ** 32 + 1])),
];

/** Returns a message that the file does not declare. Its fields have the numbers from 1 on. */
function known(schema: string, ...types: readonly Proto[]): Proto {
  return leaf(schema, 2, (draws) =>
    messageBytes(
      draws,
      types.map((type, i) => ({ name: '', number: i + 1, type, count: 1 })),
    ),
  );
}

const within = (low: number, high: number): Proto =>
  varint('', (draws) => (draws.isOdd() ? draws.pick([0, -1, high + 1, 31]) : low + draws.below(high - low + 1)));
const nanos = varint('', (draws) => draws.either([0, 120_000_000, 123_456_000, 1], [-1, 999_999_999, 1e9]));
const timestamp = known(
  'google.protobuf.Timestamp',
  varint('', (draws) => draws.time('moment', 0, 64)),
  nanos,
);
const digits = leaf('', 2, (draws) => draws.unscaled());
const scale = varint('', (draws) => draws.scale());
const knownTypes: readonly Proto[] = [
  timestamp,
  timestamp,
  timestamp,
  ...Object.entries({
    Int32: int32,
    Int64: int64,
    UInt64: uint64,
    String: string,
    Double: double,
    Float: float,
    Bool: bool,
  }).map(([name, type]) => known(`google.protobuf.${name}Value`, type)),
  known('confluent.type.Decimal', digits, within(1, 38), scale),
  known('confluent.type.Decimal', digits, within(1, 38), scale),
  known('google.type.Date', within(1, 9_999), within(1, 12), within(1, 28)),
  known('google.type.TimeOfDay', within(0, 23), within(0, 59), within(0, 59), nanos),
];
const rareTypes: readonly Proto[] = [
  known('google.protobuf.Duration', int32, nanos),
  known('google.protobuf.Value', within(0, 0), double),
  known('google.protobuf.Empty'),
  known('google.protobuf.FieldMask', string),
  known('google.protobuf.Any', string, string),
  known('VariableScaleDecimal', scale, digits),
];
const imports = [
  ...['timestamp', 'wrappers', 'duration', 'struct', 'empty', 'field_mask', 'any'].map(
    (name) => `google/protobuf/${name}`,
  ),
  'google/type/date',
  'google/type/timeofday',
  'confluent/type/decimal',
];

function tagged(draws: Draws, number: number, wireType: number, bytes: string): string {
  return draws.varint(8 * number + wireType) + (wireType === 2 ? draws.varint(bytes.length) : '') + bytes;
}

/** Returns each occurrence of the field. An odd field comes twice, or with another type. */
function occurrences(draws: Draws, { number, type, label, count }: Field): string[] {
  const one = ({ wireType, bytes } = type): string => tagged(draws, number, wireType, bytes(draws));
  if (draws.isOdd() && draws.oneIn(6)) return [one(draws.pick(scalars))];
  if (label === 'map') {
    const key = leaf('', 2, (draws) => draws.either(['a', 'b', 'id'], ['a.b', '', '1', '__proto__', '\xff']));
    return draws.upTo(2, () => one(known('', key, type)));
  }
  if (label === 'repeated' && (type.wireType === 2 || draws.isOdd())) return draws.upTo(3, one);
  if (label === 'repeated') {
    return draws.upTo(draws.isOdd() ? 3 : 1, () =>
      tagged(draws, number, 2, draws.upTo(3, () => type.bytes(draws)).join('')),
    );
  }
  return Array.from({ length: draws.isOdd() ? draws.below(3) : (count ?? Number(!draws.oneIn(4))) }, () => one());
}

function messageBytes(draws: Draws, fields: readonly Field[]): string {
  const choices = fields.filter(({ label }) => label === 'oneof');
  const chosen = draws.isOdd() ? choices : [draws.pick(choices)];
  const parts = fields.flatMap((field) =>
    field.label !== 'oneof' || chosen.includes(field) ? occurrences(draws, field) : [],
  );
  // Protobuf merges two messages that follow each other.
  if (draws.isOdd()) parts.push(messageBytes(new Draws(draws.random), fields));
  if (draws.isOdd()) {
    // These are unknown fields: a scalar, and a group.
    const { wireType, bytes } = draws.pick(scalars);
    parts.push(
      draws.oneIn(4)
        ? tagged(draws, 99, 3, tagged(draws, 99, 4, ''))
        : tagged(draws, draws.pick([99, 99, 0, 2 ** 29]), wireType, bytes(draws)),
    );
  }
  return (draws.isOdd() ? draws.shuffled(parts) : parts).join('');
}

/** Draws the messages of one file. */
class ProtoFile {
  readonly #draws: Draws;
  readonly #hasDeclaredNames: boolean;
  readonly #isProto2: boolean;
  /** The message that was declared last comes first. */
  readonly #messages = ['message VariableScaleDecimal { optional int32 scale = 1; optional bytes value = 2; }'];

  /** `hasDeclaredNames`: rows have `unit_price`, and not `unitPrice`. */
  constructor(draws: Draws, hasDeclaredNames: boolean) {
    this.#draws = draws;
    this.#hasDeclaredNames = hasDeclaredNames;
    this.#isProto2 = draws.oneIn(6);
  }

  get text(): string {
    const messages = this.#messages.join('\n');
    const used = imports.filter((file) => messages.includes(file.replace(/\/\w+$/, '').replace('/', '.')));
    const head = `syntax = "proto${this.#isProto2 ? 2 : 3}"; package drawn; ${used.map((file) => `import "${file}.proto";`).join(' ')}`;
    return `${head}\n${messages}\nenum State { NEW = 0; PAID = 1; SENT = 5; }`;
  }

  message(name: string, fields: readonly Field[]): Proto {
    const draws = this.#draws;
    const declared = ({ name, number, type: { schema }, label }: Field): string => {
      const usual = this.#isProto2 ? draws.either(['optional'], ['required']) : '';
      const type =
        label === 'map' ? `map<string, ${schema}>` : `${label === 'oneof' ? '' : (label ?? usual)} ${schema}`;
      const options = [
        ...(draws.isOdd() ? [`json_name = "${draws.pick([`${name}_`, `a.${name}`, 'id'])}"`] : []),
        ...(this.#isProto2 && label === undefined && schema === 'int32' && draws.oneIn(2) ? ['default = 7'] : []),
      ];
      return `${type} ${name} = ${number}${options.length === 0 ? '' : ` [${options.join()}]`};`;
    };
    const choices = fields
      .filter(({ label }) => label === 'oneof')
      .map(declared)
      .join(' ');
    const others = fields
      .filter(({ label }) => label !== 'oneof')
      .map(declared)
      .join(' ');
    this.#messages.unshift(`message ${name} { ${others} ${choices && `oneof choice { ${choices} }`} }`);
    const shown = (name: string): string =>
      this.#hasDeclaredNames ? name : name.replace(/_(.)/g, (_, next) => next.toUpperCase());
    const paths = pathsOf(fields.map(({ name, type, label }) => [shown(name) + (label === 'map' ? '.a' : ''), type]));
    return { schema: name, wireType: 2, paths, bytes: (draws) => messageBytes(draws, fields) };
  }

  row(levels = 2, name = this.#draws.typeName()): Proto {
    const draws = this.#draws;
    let number = 0;
    const fields = draws.fieldNames(levels === 2).map((name): Field => {
      number += draws.either([1, 1, 1, 7], [100, 20_000]);
      const choice = draws.below(10);
      const type =
        choice === 0 && levels > 0
          ? this.row(levels - 1)
          : choice < 3
            ? draws.either(knownTypes, rareTypes)
            : draws.pick(scalars);
      const label = draws.oneIn(2)
        ? undefined
        : draws.either(['optional', 'optional', 'repeated', 'oneof'] as const, ['map', 'oneof'] as const);
      return { name, number, type, label };
    });
    return this.message(name, draws.oneIn(4) ? draws.shuffled(fields) : fields);
  }
}

/**
 * Returns a file whose first message is `drawn.Row`. For Debezium, that is the envelope, and the paths are those of its
 * row.
 */
export function protobufRow(draws: Draws, dialect: 'connect' | 'debezium' | undefined): Drawn<string> {
  const file = new ProtoFile(draws, dialect !== undefined);
  const row = file.row(2, dialect === 'debezium' ? 'Value' : 'Row');
  if (dialect !== 'debezium') return { ...row, schema: file.text };
  const source = file.message('Source', [
    { name: 'version', number: 1, type: string },
    { name: draws.either(['connector'], ['other']), number: 2, type: leaf('string', 2, connector), count: 1 },
    { name: 'ts_ms', number: 3, type: int64 },
  ]);
  const fields: Field[] = [
    { name: 'before', number: 1, type: row },
    { name: 'after', number: 2, type: draws.either([row], [string]), count: 1 },
    { name: 'source', number: 3, type: draws.either([source], [string]), count: 1 },
    { name: 'op', number: 4, type: leaf('string', 2, operation), count: 1 },
    { name: 'ts_ms', number: 5, type: int64 },
  ];
  const { bytes } = file.message(
    'Row',
    fields.filter(() => !draws.isOdd()),
  );
  return { schema: file.text, paths: row.paths, bytes };
}
