import {
  connector,
  connectTimes,
  type Drawn,
  type Draws,
  decimalName,
  operation,
  pathsOf,
  timeTextName,
  utf8,
  variableDecimalName,
} from './draws.ts';

type Avro = Drawn<unknown>;
type Field = readonly [name: string, type: Avro];

const leaf = (schema: unknown, bytes: Avro['bytes']): Avro => ({ schema, paths: [], bytes });
const counted = (draws: Draws, bytes: string): string => draws.zigzag(bytes.length) + bytes;
const textOf = (schema: unknown, text: (draws: Draws) => string): Avro =>
  leaf(schema, (draws) => counted(draws, text(draws)));

const nothing = leaf('null', () => '');
const int = leaf('int', (draws) => draws.zigzag(draws.integer(32)));
const long = leaf('long', (draws) => draws.zigzag(draws.integer(64)));
const string = textOf('string', (draws) => draws.text());
const primitives: readonly Avro[] = [
  int,
  long,
  string,
  leaf('boolean', (draws) => draws.either(['\0', '\x01'], ['\x02', '\x80\0'])),
  leaf('double', (draws) => draws.real(64)),
  leaf('float', (draws) => draws.real(32)),
  textOf('bytes', (draws) => draws.blob()),
];
const times = [
  ['date', 'date', 0, 32],
  ['time-millis', 'clock', 3, 32],
  ['time-micros', 'clock', 6, 64],
  ...(['timestamp', 'local-timestamp'] as const).flatMap((name) =>
    (['millis', 'micros', 'nanos'] as const).map((unit, i) => [`${name}-${unit}`, 'moment', 3 + 3 * i, 64] as const),
  ),
] as const;

function time(draws: Draws): Avro {
  const isConnect = draws.oneIn(2);
  const [name, kind, digits, bits] = isConnect ? draws.pick(connectTimes) : draws.pick(times);
  const type = draws.either([bits === 32 ? 'int' : 'long'], ['int', 'long']);
  return leaf({ type, [isConnect ? 'connect.name' : 'logicalType']: name }, (draws) =>
    draws.zigzag(draws.time(kind, digits, bits)),
  );
}

function decimal(draws: Draws): Avro {
  const scale = draws.scale();
  const size = draws.either([4, 8], [0, 1, 16]);
  const logical = { logicalType: 'decimal', precision: draws.either([9, 38], [0, 2]), scale };
  const ofConnect = { 'connect.name': decimalName, 'connect.parameters': { scale: String(scale) } };
  const digits = (draws: Draws): string => draws.unscaled();
  if (draws.oneIn(4)) {
    return leaf({ type: 'fixed', name: draws.typeName(), size, ...logical }, (draws) => draws.unscaled(size));
  }
  if (!draws.isOdd()) {
    return textOf({ type: 'bytes', ...draws.pick([logical, ofConnect, { ...logical, ...ofConnect }]) }, digits);
  }
  const { schema, bytes } = record(draws, [
    ['scale', leaf('int', (draws) => draws.zigzag(draws.scale()))],
    ['value', textOf('bytes', digits)],
  ]);
  return leaf({ ...(schema as object), 'connect.name': variableDecimalName }, bytes);
}

const scalars: readonly ((draws: Draws) => Avro)[] = [
  ...[...primitives, int, long, string, string].map((type) => () => type),
  time,
  time,
  time,
  decimal,
  decimal,
  (draws) => textOf({ type: 'string', 'connect.name': timeTextName(draws) }, (draws) => draws.timeText()),
  (draws) =>
    textOf(
      { type: 'string', ...draws.pick([{ logicalType: 'uuid' }, { 'connect.name': 'io.debezium.data.Json' }]) },
      (draws) => draws.text(),
    ),
  (draws) =>
    leaf({ type: 'enum', name: draws.typeName(), symbols: ['NEW', 'PAID', 'SENT'] }, (draws) =>
      draws.zigzag(draws.either([0, 1, 2], [3, -1])),
    ),
  (draws) => leaf({ type: 'fixed', name: draws.typeName(), size: 3 }, (draws) => draws.unscaled(3)),
];

function record(draws: Draws, fields: readonly Field[], name = draws.typeName()): Avro {
  return {
    schema: { type: 'record', name, fields: fields.map(([name, { schema }]) => ({ name, type: schema })) },
    paths: pathsOf(fields),
    bytes: (draws) => fields.map(([, type]) => type.bytes(draws)).join(''),
  };
}

function union(branches: readonly Avro[], choose = (draws: Draws): number => draws.below(branches.length)): Avro {
  return {
    schema: branches.map(({ schema }) => schema),
    paths: branches.flatMap(({ paths }) => paths),
    bytes(draws) {
      const index = draws.isOdd() && draws.oneIn(8) ? draws.pick([-1, branches.length]) : choose(draws);
      return draws.zigzag(index) + (branches[index]?.bytes(draws) ?? '');
    },
  };
}

/** A block with a negative count also says how many bytes it has. */
function blocks(draws: Draws, item: () => string): string {
  const block = (): string => {
    const items = draws.upTo(3, item);
    const count = items.length;
    const bytes = items.join('');
    if (count === 0 || !draws.isOdd()) return count === 0 ? '' : draws.zigzag(count) + bytes;
    return draws.zigzag(-count) + draws.zigzag(bytes.length + draws.pick([0, 0, 0, 1])) + bytes;
  };
  return `${block()}${draws.isOdd() ? block() : ''}\0`;
}

function anyType(draws: Draws, levels: number): Avro {
  const choice = levels === 0 ? 9 : draws.below(10);
  if (choice === 0) return avroRecord(draws, levels - 1);
  if (choice > 2) return draws.isOdd() && draws.oneIn(4) ? nothing : draws.pick(scalars)(draws);
  const item = optional(draws, anyType(draws, levels - 1));
  if (choice === 1 || draws.oneIn(2)) {
    return {
      schema: { type: 'array', items: item.schema },
      paths: item.paths,
      bytes: (draws) => blocks(draws, () => item.bytes(draws)),
    };
  }
  const entry = (draws: Draws): string =>
    counted(draws, draws.either(['a', 'b', 'id'], ['a.b', utf8('é"'), '\xff'])) + item.bytes(draws);
  return {
    schema: { type: 'map', values: item.schema },
    paths: pathsOf([['a', item]]),
    bytes: (draws) => blocks(draws, () => entry(draws)),
  };
}

function optional(draws: Draws, type: Avro): Avro {
  if (draws.isOdd()) return union(draws.shuffled([type, draws.pick(primitives), nothing]));
  return draws.oneIn(2) ? type : union(draws.shuffled([nothing, type]));
}

/** An odd record may have a name twice, a type that it names twice, or itself in a field. */
export function avroRecord(draws: Draws, levels = 2, name = draws.typeName()): Avro {
  const names = draws.fieldNames(levels === 2, ['a.b', 'a.id', 'é', '$record']);
  const fields = names.map((name): Field => [name, optional(draws, anyType(draws, levels))]);
  if (draws.isOdd()) fields.push([draws.pick(names), draws.pick(primitives)]);
  if (draws.isOdd()) {
    fields.push([
      'next',
      union([nothing, { schema: name, paths: names, bytes: (draws) => type.bytes(draws) }], (draws) =>
        Number(draws.oneIn(4)),
      ),
    ]);
  }
  if (levels > 0 && draws.oneIn(6)) {
    const sharedName = draws.typeName();
    const shared = avroRecord(draws, 0, sharedName);
    fields.push(['home', shared], ['work', { ...shared, schema: sharedName }]);
  }
  const type = record(draws, fields, name);
  return type;
}

export function avroRow(draws: Draws): Avro {
  const row = avroRecord(draws, 2, 'Row');
  return draws.isOdd() && draws.oneIn(2) ? draws.pick([union([row, nothing, avroRecord(draws, 1)]), string, int]) : row;
}

/** Returns Debezium's envelope, with the paths of its row. An odd one lacks some members. */
export function avroEvent(draws: Draws): Avro {
  const row = avroRecord(draws, 2, 'Value');
  const maybe = (type: Avro): Avro => union([nothing, type]);
  const source = record(draws, [
    ['version', string],
    [draws.either(['connector'], ['other']), textOf('string', connector)],
    ['ts_ms', long],
    ['snapshot', maybe(string)],
  ]);
  const after = draws.isOdd() ? string : { ...row, schema: 'Value' };
  const others: Field[] = [
    ['after', union([nothing, after], (draws) => Number(!draws.isOdd()))],
    ['source', draws.either([source], [maybe(source), string])],
    ['op', textOf('string', operation)],
    ['ts_ms', maybe(long)],
    ['transaction', maybe(record(draws, [['id', string]]))],
  ];
  const kept = others.filter(() => !draws.isOdd());
  return {
    ...record(draws, [['before', maybe(row)], ...(draws.isOdd() ? draws.shuffled(kept) : kept)], 'Envelope'),
    paths: row.paths,
  };
}
