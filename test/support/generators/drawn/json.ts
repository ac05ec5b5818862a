import { randomJson } from '../random-json.ts';
import {
  base64,
  connector,
  connectTimes,
  type Drawn,
  type Draws,
  decimalName,
  operation,
  pathsOf,
  placeholder,
  timeTextName,
  utf8,
  variableDecimalName,
} from './draws.ts';

/** The schema is that of Kafka Connect. */
export interface Json extends Drawn<object> {
  readonly jsonSchema: object;
}

type Member = readonly [name: string, json: string];

const oddNumbers =
  '-0 -0.0 0e0 1.0 1.50 1e2 1E+2 25e-1 1e400 1e-400 1e22 1e23 0.1234567890123456789 123456789012345.6 0.000000000000001 9007199254740993.0 01 1. .5 +1 - 1e'.split(
    ' ',
  );
const oddValues = [
  '"NaN"',
  '"-Infinity"',
  '"12.50"',
  '"\\ud800"',
  '"\\ud83c\\udf0a"',
  '"\\u0001x"',
  '{}',
  '[]',
  'true',
  `"${placeholder}"`,
  `["${placeholder}"]`,
  `[${[...Buffer.from(placeholder)]}]`,
  `{"${placeholder}":"${placeholder}"}`,
];
/** These members may change what a whole row means. */
const signs: readonly Member[] = [
  ['$record', '{"offset":7}'],
  ['$record', '1'],
  ['$record.key', '"mine"'],
  ['__deleted', '"true"'],
  ['__deleted', 'true'],
  ['__deleted', '"false"'],
  ['op', '"d"'],
  ['schema', 'null'],
];
/** These rows are heartbeats and the like, or the change events of other programs. */
const oddRows = [
  '{"ts_ms":1}',
  '{"id":1,"ddl":"","source":{"connector":"mysql"}}',
  '{"status":"END","id":"1","event_count":1,"data_collections":[]}',
  '{"id":1,"database":"a","table":"b","type":"insert","ts":1,"data":{"id":2}}',
  '{"id":1,"database":"a","table":"b","type":"INSERT","data":[],"isDdl":false}',
  '{"id":1,"table":"a","op_type":"I","op_ts":"","after":{"id":2}}',
  '{"id":1,"data":{},"metadata":{"operation":"load","record-type":"data"}}',
  '{"id":1,"operationType":"insert","documentKey":{}}',
  '{"id":1,"specversion":"1.0","iodebeziumop":"c"}',
  '{"id":1,"op":"c","after":{"id":2}}',
  '{"schema":null,"payload":{"id":1}}',
  '{"payload":{"id":1},"schema":{"type":"struct"}}',
];

/** An odd string has an escape that it does not need. */
function quoted(draws: Draws, bytes: string): string {
  const json = JSON.stringify(bytes);
  return draws.isOdd('spelling')
    ? json.replace(/^"[\w$]/, (start) => `"\\u00${start.charCodeAt(1).toString(16)}`).replace('/', '\\/')
    : json;
}

function spaced(draws: Draws, json: string): string {
  return draws.isOdd('spelling') ? draws.pick(['', ' ', '\r\n\t']) + json + draws.pick(['', ' ', '\n']) : json;
}

/** An odd object lacks a member, has one twice, has a path or a sign as a name, or has its members in another order. */
function objectOf(draws: Draws, draw: () => readonly Member[], paths: readonly string[] = []): string {
  const members = draw().filter(() => !draws.isOdd() || draws.oneIn(2));
  if (draws.isOdd()) {
    const [name, json] = draws.pick(draw());
    members.push([draws.oneIn(3) ? name : draws.pick(['a.b', ...paths.filter((path) => path.includes('.'))]), json]);
  }
  if (draws.isOdd('meaning')) members.push(draws.pick(signs));
  const texts = members.map(([name, json]) => `${spaced(draws, quoted(draws, utf8(name)))}:${spaced(draws, json)}`);
  return `{${draws.isOdd() ? draws.shuffled(texts) : texts}}`;
}

function leaf(schema: object, jsonSchema: object, bytes: Json['bytes']): Json {
  return { schema, jsonSchema, paths: [], bytes };
}

function numberJson(draws: Draws, usual: bigint | number): string {
  if (draws.isOdd('number')) {
    return draws.oneIn(2) ? draws.pick(oddNumbers) : `${usual}${draws.pick(['.0', 'e1', 'e-3', '00', '.000001'])}`;
  }
  return Number.isFinite(Number(usual)) ? String(usual) : `"${usual}"`;
}

const text = (draw: (draws: Draws) => string): Json =>
  leaf({ type: 'string' }, { type: 'string' }, (draws) => quoted(draws, draw(draws)));
const integer = (bits: number): Json =>
  leaf({ type: `int${bits}` }, { type: 'integer' }, (draws) => numberJson(draws, draws.integer(bits)));
const string = text((draws) => draws.text());
const named = ({ schema, jsonSchema, bytes }: Json, name: string): Json =>
  leaf({ ...schema, name }, { ...jsonSchema, title: name }, bytes);

function time(draws: Draws): Json {
  const [name, kind, digits, bits] = draws.pick(connectTimes);
  const type = `int${bits}`;
  return named(
    leaf({ type }, { type: 'integer', 'connect.type': type }, (draws) =>
      numberJson(draws, draws.time(kind, digits, bits)),
    ),
    name,
  );
}

function decimal(draws: Draws): Json {
  const parameters = { scale: String(draws.scale()) };
  const isNumeric = draws.oneIn(4);
  const digits = (draws: Draws): string =>
    quoted(draws, draws.isOdd('number') ? base64(draws.unscaled()).replace(/=|A$/, '') : base64(draws.unscaled()));
  if (draws.isOdd()) {
    return named(
      leaf({ type: 'struct' }, { type: 'object' }, (draws) =>
        objectOf(draws, () => [
          ['scale', String(draws.scale())],
          ['value', digits(draws)],
        ]),
      ),
      variableDecimalName,
    );
  }
  const bytes = isNumeric ? (draws: Draws) => numberJson(draws, draws.below(1e6) / 100) : digits;
  return named(
    leaf({ type: 'bytes', parameters }, { type: 'number', 'connect.parameters': parameters }, bytes),
    decimalName,
  );
}

const timeText = text((draws) => draws.timeText());
const scalars: readonly ((draws: Draws) => Json)[] = [
  ...[string, string, string, integer(16), integer(32), integer(64), integer(64)].map((type) => () => type),
  time,
  time,
  decimal,
  decimal,
  (draws) =>
    leaf({ type: draws.pick(['double', 'float']) }, { type: 'number' }, (draws) => numberJson(draws, draws.double())),
  () => leaf({ type: 'boolean' }, { type: 'boolean' }, (draws) => String(draws.oneIn(2))),
  () => leaf({ type: 'bytes' }, { type: 'string' }, (draws) => `"${base64(draws.blob())}"`),
  () => named(string, 'io.debezium.data.Json'),
  (draws) => named(timeText, timeTextName(draws)),
  (draws) => ({ ...timeText, jsonSchema: { type: 'string', format: draws.either(['date-time'], ['date', 'time']) } }),
];

function struct(fields: readonly (readonly [name: string, type: Json])[]): Json {
  return {
    schema: { type: 'struct', fields: fields.map(([field, { schema }]) => ({ ...schema, field })) },
    jsonSchema: {
      type: 'object',
      properties: Object.fromEntries(fields.map(([name, { jsonSchema }]) => [name, jsonSchema])),
    },
    paths: pathsOf(fields),
    bytes: (draws) => objectOf(draws, () => fields.map(([name, type]) => [name, type.bytes(draws)]), pathsOf(fields)),
  };
}

function optional(type: Json, isNull = (draws: Draws): boolean => draws.oneIn(4)): Json {
  return {
    schema: { ...type.schema, optional: true },
    jsonSchema: { oneOf: [{ type: 'null' }, type.jsonSchema] },
    paths: type.paths,
    bytes: (draws) => (isNull(draws) ? 'null' : type.bytes(draws)),
  };
}

/** An odd value does not fit its type, and may be nested about as deeply as JSON may be. */
function anyValue(draws: Draws): string {
  if (!draws.oneIn(8)) return draws.oneIn(2) ? draws.pick(oddValues) : utf8(randomJson(draws.random, 2));
  const levels = 88 + draws.below(14);
  return draws.oneIn(2) ? '['.repeat(levels) + ']'.repeat(levels) : `${'{"a":'.repeat(levels)}1${'}'.repeat(levels)}`;
}

function anyType(draws: Draws, levels: number): Json {
  const choice = levels === 0 ? 9 : draws.below(10);
  let type =
    choice === 0 ? record(draws, levels - 1) : choice < 3 ? anyType(draws, levels - 1) : draws.pick(scalars)(draws);
  const { schema, jsonSchema, paths, bytes } = type;
  if (choice === 1 || (choice === 2 && draws.oneIn(2))) {
    const items = (draws: Draws): string => `[${draws.upTo(3, () => spaced(draws, bytes(draws)))}]`;
    type = {
      schema: { type: 'array', items: schema },
      jsonSchema: { type: 'array', items: jsonSchema },
      paths,
      bytes: items,
    };
  } else if (choice === 2) {
    const map = { type: 'map', keys: string.schema, values: schema };
    type = {
      ...struct([
        ['a', type],
        ['b', type],
      ]),
      schema: map,
      jsonSchema: { type: 'object', additionalProperties: jsonSchema },
    };
  }
  const own = draws.oneIn(3) ? optional(type) : type;
  return { ...own, bytes: (draws) => (draws.isOdd() && draws.oneIn(2) ? anyValue(draws) : own.bytes(draws)) };
}

function record(draws: Draws, levels: number): Json {
  const names = draws.fieldNames(levels === 2, [
    'a.b',
    'a.id',
    'é',
    'Order no.',
    'say "a"',
    '0',
    '$record',
    '__proto__',
  ]);
  if (draws.isOdd()) names.push(draws.pick(names));
  return struct(names.map((name) => [name, anyType(draws, levels)]));
}

/** An odd row may be no object, or JSON in a text. */
export function jsonRow(draws: Draws): Json {
  const row = record(draws, 2);
  const odd = (draws: Draws): string =>
    draws.pick([draws.pick(oddRows), anyValue(draws), JSON.stringify(row.bytes(draws)), '']);
  return { ...row, bytes: (draws) => spaced(draws, draws.isOdd('meaning') ? odd(draws) : row.bytes(draws)) };
}

/** Returns Debezium's envelope, with the paths of its row. */
export function jsonEvent(draws: Draws): Json {
  const row = jsonRow(draws);
  // As in real topics, most events differ after their row only in some digits and letters.
  const time = { ...integer(64), bytes: (draws: Draws) => numberJson(draws, 1e12 + draws.below(1e12)) };
  const source = struct([
    ['version', text((draws) => (draws.isOdd() ? draws.text() : utf8('3.6.1.Final é\x1f')))],
    ['connector', text((draws) => (draws.isOdd('meaning') ? connector(draws) : 'postgresql'))],
    ['ts_ms', time],
    ['sequence', text((draws) => `[null,"${100 + draws.below(900)}"]`)],
    ['snapshot', optional(string, (draws) => !draws.isOdd())],
  ]);
  const event = struct([
    ['before', optional(row, (draws) => !draws.oneIn(3))],
    ['after', optional(row, (draws) => draws.isOdd('meaning'))],
    ['source', { ...source, bytes: (draws) => (draws.isOdd() ? anyValue(draws) : source.bytes(draws)) }],
    ['transaction', optional(struct([['id', string]]), (draws) => !draws.oneIn(8))],
    ['op', text(operation)],
    ['ts_ms', optional(time, (draws) => draws.isOdd())],
  ]);
  return { ...event, paths: row.paths, bytes: (draws) => (draws.isOdd('meaning') ? row : event).bytes(draws) };
}

/** Puts the schema into each value, as Connect's `JsonConverter` does. */
export function withSchema({ schema, paths, bytes }: Json): Drawn<undefined> {
  const json = utf8(JSON.stringify(schema));
  const members = (draws: Draws): Member[] => [
    [
      'schema',
      draws.isOdd() && draws.oneIn(2)
        ? draws.pick(['null', json.replace('int64', 'int32'), json.replace('Date', 'Time')])
        : json,
    ],
    ['payload', bytes(draws)],
  ];
  return { schema: undefined, paths, bytes: (draws) => objectOf(draws, () => members(draws)) };
}
