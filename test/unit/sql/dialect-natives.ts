import { SqlError } from '../../../src/sql/sql-error.ts';
import type { Settings } from '../../../src/sql/statement.ts';
import type { Judge } from './dialect-judge.ts';

/** An argument is a constant, or an expression of the column `v` of a table with edge values. */
type Argument = string | readonly [table: string, expression: string];

const quote = (texts: string, separator = ' ') => texts.split(separator).map((text) => `'${text}'`);
const units = quote('milliseconds second minute hour day week month quarter year');
const fields = quote('epoch second minute hour day dow isodow doy week month quarter year isoyear');
const zones = quote('UTC Europe/Madrid America/Sao_Paulo +02');
const patterns = quote('^a (\\d+)-(.) \\w$');
const spans = quote('1 mon,-1 day,90 minutes,7 days,1 year -2 days 1 sec', ',').map((text) => `${text}::interval`);

const byType: Readonly<Record<string, readonly Argument[]>> = {
  int2: [['int4s', '(v % 32768)::int2']],
  float4: [['numerics', 'v::float4']],
  numeric: [
    ['numerics', 'v'],
    ['float8s', 'v::numeric'],
    ['numerics', '(v / -7)'],
  ],
  interval: [['int4s', `(v % 100 * interval '1 mon -1 day 1.5 sec')`], ['int4s', `(v * interval '0.5 sec')`], ...spans],
  anyarray: [['int4s', 'case when v <> 0 then array[v, null] when v = 0 then array[1] end']],
  jsonb: [['jsons', 'v']],
  _text: quote('{a} {a,b} {b,a} {a,b,0} {}'),
};

/**
 * Many natives take only a constant in one place. The first entry that matches a signature gives the arguments by their
 * places.
 */
const bySignature: readonly (readonly [RegExp, Record<number, readonly Argument[]>])[] = [
  [/^date_trunc/, { 0: units, 2: zones.slice(2) }],
  [/^(extract|date_part)/, { 0: fields }],
  [/^timezone/, { 0: zones }],
  [/^to_char/, { 1: quote('YYYY-MM-DD"T"HH24:MI:SS.US"Z"|Dy, DD Mon HH12:MI AM|IYYY-IW SS.MS|YYYYMMDDD SSSS', '|') }],
  [/^date_bin/, { 0: spans }],
  [/^->>?\(jsonb?,text/, { 1: quote('a b c') }],
  [/^->>?\(jsonb?,int4/, { 1: ['0', '1', '3', '-1'] }],
  [/^(round|trunc)\(numeric,/, { 1: ['0', '2', '5', '-1'] }],
  [/^numeric\(numeric/, { 1: [`${(6 << 16) + 2 + 4}`, `${(30 << 16) + 4}`] }],
  [/^\/\(numeric/, { 1: [...byType.numeric!, '100.0', '8.0'] }],
  [/^!?~~/, { 1: [['texts', 'v'], ...quote('%a_ %é% _\\\\%')] }],
  [/^regexp_replace/, { 1: patterns, 2: quote('<\\&>'), 3: quote('g i') }],
  [/^(!?~|regexp_|substring\(text,text)/, { 1: patterns, 2: quote('i') }],
  [/^@>/, { 1: quote('{"a":2} {"a":{"b":[1]}} "a"') }],
  [/^generate_series/, { 0: [['int4s', '(v % 5)']], 1: [['int4s', '(v % 9)']], 2: ['2', '-1', '0'] }],
];

function callOf(name: string, args: readonly string[]): string {
  if (name.startsWith('::')) return `${args[0]}${name}`;
  if (/^\w/.test(name)) return `pg_catalog."${name}"(${args.join(', ')})`;
  return args.length === 1 ? `${name} ${args[0]}` : args.join(` ${name} `);
}

/**
 * Compares one call for all combinations of edge values. A combination that fails is compared alone, for it would hide
 * the others.
 */
async function callDifferences(
  judge: Judge,
  call: string,
  tables: readonly string[],
  settings: Settings,
): Promise<string[]> {
  const id = tables.map((table) => `${table.split(' ')[1]}.id * ${100 ** tables.indexOf(table)}`).join(' + ') || '0';
  const from = tables.join(', ') || 'bools';
  const statementOf = (ids?: readonly unknown[]) => {
    // The subquery keeps both engines from computing the call for the other rows.
    const columns = tables.map((table) => table.split(' ')[1]).map((alias) => `${alias}.v ${alias}`);
    const rows = `select ${[`${id} id`, ...columns]} from ${from} where ${ids ? `${id} in (${ids})` : 'true'} limit 9999`;
    return { text: `select *, ${call} from (${rows}) edges`, settings };
  };
  const compare = async (ids: readonly unknown[]): Promise<string[]> => {
    const difference = ids.length > 0 && (await judge.difference(statementOf(ids)));
    if (!difference) return [];
    if (!difference.includes('error 0A000')) return [difference];
    // The documented refusals are for numbers beyond 38 digits and for infinite values.
    if (ids.length === 1) return /38 digits|infinite interval/.test(difference) ? [] : [difference];
    return [...(await compare(ids.slice(0, ids.length / 2))), ...(await compare(ids.slice(ids.length / 2)))];
  };
  const ids = judge.postgres.rows({ text: `select distinct ${id} from ${from}` }).flat();
  const errorOf = (some?: readonly unknown[]) => {
    const outcome = judge.expected(statementOf(some));
    return outcome instanceof SqlError ? outcome.message.replace(/".*/, '') : '';
  };
  const errors = errorOf() ? ids.map((each) => errorOf([each])) : [];
  const differences = await compare(ids.filter((_, index) => !errors[index]));
  for (const error of new Set(errors.filter(Boolean))) {
    differences.push(...(await compare([ids[errors.indexOf(error)]])));
  }
  return differences;
}

/** Describes how the native with this signature differs from PostgreSQL. */
export async function nativeDifferences(judge: Judge, signature: string): Promise<string[]> {
  const [, name, list] = /^(.+)\((.*)\)$/.exec(signature)!;
  const types = list!.split(',').filter(Boolean);
  const special = bySignature.find(([pattern]) => pattern.test(signature))?.[1] ?? {};
  const choices = types.map(
    (type, index): readonly Argument[] => special[index] ?? byType[type] ?? [[`${type}s`, 'v']],
  );
  const combinations = choices.reduce<Argument[][]>(
    (all, next) => all.flatMap((args) => next.map((arg) => [...args, arg])),
    [[]],
  );
  const differences: string[] = [];
  for (const timezone of signature.includes('timestamptz') ? ['UTC', 'Europe/Madrid', 'America/Sao_Paulo'] : ['UTC']) {
    for (const args of combinations) {
      const sqls = args.map((arg, index) => {
        const sql = typeof arg === 'string' ? arg : arg[1].replace(/\bv\b/g, `a${index}`);
        return types[index] === 'anyarray' ? sql : `(${sql})::${types[index]}`;
      });
      const tables = args.flatMap((arg, index) => (typeof arg === 'string' ? [] : `${arg[0]} a${index}`));
      const call = name === 'random' ? 'random() between 0 and 1' : callOf(name!, sqls);
      differences.push(...(await callDifferences(judge, call, tables, { timezone })));
    }
  }
  return differences;
}
