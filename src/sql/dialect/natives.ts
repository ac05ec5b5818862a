import { guarded, type Native } from './fallback.ts';
import { jsonNatives } from './json.ts';
import { jsonbNatives } from './jsonb.ts';
import { arithmetic, asNumeric, castable, commonDigits, decimal, rounding, widened, withDigits } from './numerics.ts';
import { regexpNatives } from './regexps.ts';
import { isAscii, scaleMax } from './texts.ts';
import { timeNatives } from './times.ts';
import { at, duckType, integerTypes } from './value.ts';

type Entry = [signature: string, native: Native];

const cast: Native = ({ type }, a) => `${a}::${duckType(type)}`;

function integerOperator(operator: string): Native {
  return (call, a, b) => {
    const type = duckType(call.type);
    const form = (x: string, y: string) => `${x}::${type} ${operator === '/' ? '//' : operator} ${y}::${type}`;
    // DuckDB overflows when it computes the smallest integer modulo -1. So use DuckDB's `%` unchecked only if the
    // divisor is a constant that is not negative. Otherwise, hand the rows whose divisor is -1 to the embedded
    // PostgreSQL.
    if (operator !== '%' || /^\d/.test(call.args[1]!.constant ?? '')) return form(a, b);
    return guarded(call, (x, y) => [`${y} <> -1`, form(x, y)]);
  };
}

/**
 * Translates an operator on doubles. Very large and very small operands go to PostgreSQL, which reports an error where
 * DuckDB would overflow to infinity or underflow to 0.
 */
function floatOperator(operator: string): Native {
  const isModerate = (x: string) => `(abs(${x}) between 1e-150 and 1e150 or ${x} = 0)`;
  return (call) =>
    guarded(call, (a, b) => [
      `${isModerate(a)} and ${isModerate(b)}${operator === '/' ? ` and ${b} <> 0` : ''}`,
      `${a} ${operator} ${b}`,
    ]);
}

const integers = integerTypes.flatMap((type): Entry[] => [
  ...integerTypes.flatMap((other): Entry[] => [
    ...['+', '-', '*', '/'].map((operator): Entry => [`${operator}(${type},${other})`, integerOperator(operator)]),
    type === other ? [`%(${type},${type})`, integerOperator('%')] : [`${other}(${type})`, cast],
  ]),
  [`-(${type})`, (_, a) => `- ${a}`],
  [`abs(${type})`, (_, a) => `abs(${a})`],
  [`float8(${type})`, cast],
  [`numeric(${type})`, ({ args }) => asNumeric(args[0]!)],
  [`${type}(numeric)`, (call) => cast(call, castable(call.args[0]!, 0))],
  [
    `${type}(float8)`,
    (call) =>
      guarded(call, (a) => [`abs(${a}) < ${{ int2: 3e4, int4: 2e9 }[type] ?? 9e18}`, `${a}::${duckType(type)}`]),
  ],
]);

const floats: Entry[] = [
  ...['+', '-', '*', '/'].map((operator): Entry => [`${operator}(float8,float8)`, floatOperator(operator)]),
  ...['abs', 'floor', 'ceil', 'ceiling', 'trunc'].map((name): Entry => [`${name}(float8)`, (_, a) => `${name}(${a})`]),
  ['-(float8)', (_, a) => `- ${a}`],
  [
    'round(float8)',
    (call) => guarded(call, (a) => [`abs(${a}) < 1e15 and (${a} > 0 or ${a} < -0.5)`, `${a}::bigint::double`]),
  ],
  ['sqrt(float8)', (call) => guarded(call, (a) => [`${a} >= 0`, `sqrt(${a})`])],
  ['float8(float4)', cast],
  ['numeric(float8)', (call) => guarded(call, (a) => [`abs(${a}) between 1e-4 and 1e14`, `printf('%.15g', ${a})`])],
  ['random()', () => 'random()'],
];

function onDecimal(form: (sql: string) => string): Native {
  return (call, a) => {
    const { digits, spelling } = call.args[0]!;
    return digits && { ...at(call.args[0]!, form(a)), spelling: spelling && call.slow(call.args).sql };
  };
}

const numerics: Entry[] = [
  ...(['+', '-', '*', '/'] as const).map(
    (operator): Entry => [
      `${operator}(numeric,numeric)`,
      ({ session, args }) => arithmetic(session, operator, args[0]!, args[1]!),
    ],
  ),
  ...['round', 'trunc', 'floor', 'ceil', 'ceiling'].map((name): Entry => [`${name}(numeric)`, rounding(name)]),
  ['round(numeric,int4)', rounding('round')],
  ['trunc(numeric,int4)', rounding('trunc')],
  ['-(numeric)', onDecimal((a) => `(- ${a})`)],
  ['abs(numeric)', onDecimal((a) => `abs(${a})`)],
  [
    '%(numeric,numeric)',
    ({ args }) => {
      if (!args.every((arg) => arg.digits && !arg.spelling)) return undefined;
      const digits = commonDigits(args);
      return decimal(`(${args.map((arg) => widened(arg, digits)).join(' % ')})`, digits.precision, digits.scale);
    },
  ],
  [
    'numeric(numeric,int4)',
    ({ args: [value, modifier] }) => {
      const { precision, scale } = digitsOf(Number(modifier!.constant));
      if (!(precision <= 38 && scale <= Math.min(precision, scaleMax))) return undefined;
      return withDigits(value!, { precision, scale });
    },
  ],
  [
    'float8(numeric)',
    (call, a) => {
      const { digits } = call.args[0]!;
      // A direct cast would round twice if the DECIMAL has more digits than a double holds, so such a value is cast
      // through text.
      if (digits) return digits.precision <= 15 ? `${a}::double` : `${a}::varchar::double`;
      return guarded(call, (text) => [`length(${text}) < 300`, `${text}::double`]);
    },
  ],
];

/** Decodes the type modifier of `numeric(precision, scale)`. */
function digitsOf(modifier: number): { precision: number; scale: number } {
  return { precision: modifier < 4 ? Number.NaN : (modifier - 4) >> 16, scale: (modifier - 4) & 0xffff };
}

function like(not: string, ignoresCase: boolean): Native {
  return (call, a, b) => {
    const pattern = call.args[1]!.constant;
    const form = (x: string, y: string) =>
      ignoresCase ? `lower(${x}) ${not} like lower(${y})` : `${x} ${not} like ${y}`;
    if (typeof pattern === 'string' && !pattern.includes('\\')) return form(a, b);
    return guarded(call, (x, y) => [`not ends_with(${y}, '\\')`, `${form(x, y)} escape '\\'`]);
  };
}

const substring: Native = (call, ...args) => {
  if (call.args.slice(1).every((arg) => Number(arg.constant) > 0)) return `substring(${args.join(', ')})`;
  return guarded(call, (text, start, count) => [
    count ? `${start} > 0 and ${count} >= 0` : `${start} > 0`,
    `substring(${text}, ${start}${count ? `, ${count}` : ''})`,
  ]);
};

const texts: Entry[] = [
  ['~~(text,text)', like('', false)],
  ['!~~(text,text)', like('not', false)],
  ['~~*(text,text)', like('', true)],
  ['!~~*(text,text)', like('not', true)],
  ['||(text,text)', (_, a, b) => `${a} || ${b}`],
  ['length(text)', (_, a) => `length(${a})::integer`],
  ['char_length(text)', (_, a) => `length(${a})::integer`],
  ['octet_length(text)', (_, a) => `strlen(${a})::integer`],
  ['lower(text)', (_, a) => `lower(${a})`],
  ['upper(text)', (call) => guarded(call, (a) => [isAscii(a), `upper(${a})`])],
  ['strpos(text,text)', (_, a, b) => `strpos(${a}, ${b})::integer`],
  ['position(text,text)', (_, a, b) => `strpos(${a}, ${b})::integer`],
  ['starts_with(text,text)', (_, a, b) => `starts_with(${a}, ${b})`],
  ['replace(text,text,text)', (_, a, b, c) => `replace(${a}, ${b}, ${c})`],
  ['left(text,int4)', (call) => guarded(call, (a, count) => [`${count} >= 0`, `left(${a}, ${count})`])],
  ['right(text,int4)', (call) => guarded(call, (a, count) => [`${count} >= 0`, `right(${a}, ${count})`])],
  ['btrim(text)', (_, a) => `trim(${a}, ' ')`],
  ['md5(text)', (_, a) => `md5(${a})`],
  ['text(bool)', cast],
  ['int4(bool)', cast],
  [
    'split_part(text,text,int4)',
    (call) =>
      guarded(call, (a, b, n) => [
        `coalesce(${b} <> '' and ${n} > 0, false)`,
        `case when ${a} is not null then split_part(${a}, ${b}, ${n}) end`,
      ]),
  ],
  ...['substring', 'substr'].flatMap((name): Entry[] => [
    [`${name}(text,int4)`, substring],
    [`${name}(text,int4,int4)`, substring],
  ]),
];

const day = '[1-9]\\d{3}-\\d\\d-\\d\\d';
const dayAndTime = `${day}[T ]([01]\\d|2[0-3]):[0-5]\\d:[0-5]\\d(\\.\\d{1,6})?`;

/** For each type, a pattern of the texts that DuckDB and PostgreSQL parse alike. */
const usualTexts: Readonly<Record<string, string>> = {
  bool: 'true|false',
  int4: '-?\\d{1,9}',
  int8: '-?\\d{1,18}',
  float8: '-?\\d{1,30}(\\.\\d{1,30})?',
  numeric: '(-?[1-9]\\d{0,99}|0)(\\.\\d{1,99})?|-0\\.0{0,99}[1-9]\\d{0,99}',
  date: day,
  timestamp: dayAndTime,
  timestamptz: `${dayAndTime}(Z|[-+](0\\d|1[0-4])(:[0-5]\\d)?)`,
};

const fromTexts = Object.entries(usualTexts).map(
  ([type, pattern]): Entry => [
    `::${type}(text)`,
    (call) =>
      guarded(call, (text) => {
        const isValid = /date|time/.test(type)
          ? ` and (try_cast(left(${text}, 10) as date) is not null or ${text} is null)`
          : '';
        return [`regexp_full_match(${text}, '${pattern}')${isValid}`, `${text}::${duckType(type)}`];
      }),
  ],
);

const series: Native = ({ args, type }, start, end, step = '1') =>
  /^-?[1-9]/.test(args[2] ? (args[2].constant ?? '') : '1')
    ? `generate_series(${start}, ${end}, ${step})::${duckType(type)}`
    : undefined;

const arrays: Entry[] = [
  ['unnest(anyarray)', ({ args }) => (args[0]!.remote || args[0]!.constant ? undefined : args[0])],
  ['cardinality(anyarray)', ({ args }, a) => (args[0]!.remote ? undefined : `len(${a})::integer`)],
  ...['int4', 'int8'].flatMap((type): Entry[] => [
    [`generate_series(${type},${type})`, series],
    [`generate_series(${type},${type},${type})`, series],
  ]),
];

/**
 * The calls that DuckDB computes without PostgreSQL, by signature, such as `lower(text)` or `+(int4,int4)`. A signature
 * that begins with `::` is a cast through text. Each entry must give PostgreSQL's result for all inputs.
 */
export const natives: ReadonlyMap<string, Native> = new Map([
  ...integers,
  ...floats,
  ...numerics,
  ...texts,
  ...fromTexts,
  ...arrays,
  ...timeNatives,
  ...jsonNatives,
  ...jsonbNatives,
  ...regexpNatives,
]);
