import { isShortForm } from '../generators/counts.ts';
import type { KeySpace, RightsCase } from './rights-cases.ts';
import { expecting, http, type Probe } from './rights-probes.ts';
import type { Response } from './rights-responses.ts';
import { items, ownVisits } from './rights-tables.ts';

function sql(text: string, status?: number, ...parameters: string[]): Probe {
  return http('POST', '/rpc/sql', { body: { sql: text, parameters } }, status);
}

function withRows(count: number, text: string, ...parameters: string[]): Probe {
  const holds = ({ body }: Response): boolean => (body.rows as unknown[] | undefined)?.length === count;
  return expecting(sql(text, undefined, ...parameters), `${count} rows`, holds);
}

/** Returns a request to the SQL port, whose responses must have a line that matches. */
function onPort(text: string, line: RegExp): Probe {
  const probe: Probe = { name: `on the SQL port: ${text}`, send: (doors) => doors.sql(text) };
  return expecting(probe, `${line}`, (lines: string[]) => lines.some((each) => line.test(each)));
}

const repeatable = 'BEGIN ISOLATION LEVEL REPEATABLE READ;';

const catalogue = [
  http('GET', '/rpc/sql', {}, 200),
  sql(
    "SELECT table_name, column_name, data_type, numeric_precision FROM information_schema.columns WHERE table_schema = 'public' ORDER BY 1, 2",
    200,
  ),
  sql(
    "SELECT relname, relnatts, reltuples, relpages FROM pg_class WHERE relnamespace = 'public'::regnamespace ORDER BY 1",
    200,
  ),
  sql("SELECT * FROM pg_stats WHERE schemaname = 'public'"),
];

/**
 * Returns the requests of the token with prefixes. Each token takes a process at each table, so the short form has them
 * with SHARD only for plain keys. `isAtStart` says that the token has not written yet.
 */
export function statements(keys: KeySpace, { shard }: RightsCase, isAtStart: boolean): Probe[] {
  if (shard && isShortForm && keys.format !== 'auto') return [];
  /** Checks the statement's line, and that the node answers it itself, as it does for some with SHARD too. */
  const inNode = (text: string, line: RegExp, withShard = false): Probe[] => [
    onPort(text, line),
    onPort(`EXPLAIN ${text}`, shard && !withShard ? /^D Way: DuckDB/ : /^D Way: the node/),
  ];
  const lookUp = 'SELECT _key, email FROM people WHERE _key = $1';
  const hidden = [
    keys.own(items.taken.at(-1)!).text,
    keys.foreign(1)[0]!.text,
    keys.own(items.unused.at(-1)!).text,
    ...keys.collisions.map(({ bytes }) => `${bytes}`),
  ];
  // One row is no JSON, so the notice of undecodable rows has something to count.
  const all = 'SELECT _key, email, city, age FROM people ORDER BY 1';
  return [
    isAtStart ? withRows(items.stored.length - 1, all) : sql(all, 200),
    withRows(1, lookUp, keys.own(1).text),
    ...hidden.map((key) => withRows(0, lookUp, key)),
    sql(
      'SELECT l._key, count(p.email), avg(p.age) FROM links l LEFT JOIN people p USING (city) GROUP BY 1 ORDER BY 1',
      200,
    ),
    // Only foreign rows have these fields, or a value for which these casts fail.
    ...['bonus FROM people', 'tags FROM people', 'salry FROM people', 'secret FROM links'].map((rest) =>
      sql(`SELECT ${rest}`, 400),
    ),
    sql("SELECT count(*) FROM people WHERE (CASE WHEN email LIKE '%secret%' THEN email ELSE '1' END)::int = 1", 200),
    sql('SELECT max(email)::int FROM people', 400),
    ...['text', 'csv', 'binary'].map((format) =>
      onPort(
        `COPY (${all}) TO STDOUT (FORMAT ${format})`,
        isAtStart ? new RegExp(`^C COPY ${items.stored.length - 1}$`) : /^C COPY/,
      ),
    ),
    withRows(ownVisits, 'SELECT _key, n FROM visits ORDER BY n'),
    // This statement adds a column to the copy that the last one has made.
    withRows(ownVisits, 'SELECT m FROM visits WHERE m = -n ORDER BY n'),
    withRows(ownVisits, 'SELECT n, _unfit FROM visits WHERE went IS NULL ORDER BY n'),
    // Only foreign rows have an empty text or a zone in this field, and nanoseconds in the next one.
    withRows(1, 'SELECT DISTINCT came FROM visits'),
    withRows(2, 'SELECT paid FROM visits GROUP BY 1 ORDER BY 1'),
    withRows(ownVisits - 1, "SELECT n FROM visits WHERE paid = '2026-03-01T09:59:59.9999999Z' ORDER BY n"),
    // A foreign row has the same number, and a time with a zone.
    ...inNode('SELECT count(*) FROM strict WHERE n = 7 AND 1=1', /^D 1$/),
    ...inNode("SELECT EXISTS (SELECT 1 FROM strict WHERE _key = 'a/0')", /^D f$/),
    ...inNode('SELECT came FROM strict WHERE NOT n <> 7', /^D 2026-03-01$/, true),
    ...inNode('SELECT paid FROM strict WHERE n = 7', /^D 2026-03-01 10:00:00$/),
    ...inNode('SELECT n FROM strict WHERE n < 9 ORDER BY n DESC LIMIT 1', /^D 8$/, true),
    ...inNode('SELECT m FROM strict WHERE n < 9 ORDER BY n DESC LIMIT 1', /^D -8$/, true),
    withRows(2, 'SELECT FROM people LIMIT 2'),
    onPort(`SET bitacora.records = 'complete'; EXPLAIN ${all}; EXPLAIN SELECT bonus FROM people`, /^E ERROR 42703/),
    onPort('COPY people (bonus) TO STDOUT', /^E ERROR 42703/),
    onPort(`${repeatable} ${all}; SELECT email FROM people WHERE _key = '${hidden[1]}'; COMMIT`, /^C SELECT 0$/),
    onPort("SELECT reltuples > 0 FROM pg_class WHERE relname = 'people'", shard ? /^D f$/ : /^D t$/),
    ...['people', 'links'].map((table) => http('GET', '/rpc/sql', { query: { table } }, 200)),
    ...catalogue,
  ];
}

/**
 * Returns the requests of the token that may read only links. It gets the same error for `people` as for a table that
 * does not exist.
 */
export function statementsOnLinks(): Probe[] {
  const lacksPeople = (probe: Probe): Probe =>
    expecting(
      probe,
      'a list without "people"',
      (each: Response) => each.status === 200 && !JSON.stringify(each).includes('people'),
    );
  const isUnknown = ({ body }: Response): boolean => body.sqlState === '42P01';
  const refused = ['people', 'nobody', "people WHERE _key = '1'"].map((rest) =>
    expecting(sql(`SELECT * FROM ${rest}`), 'an unknown table', isUnknown),
  );
  return isShortForm
    ? []
    : [
        ...refused,
        onPort('COPY people TO STDOUT', /^E ERROR 42P01/),
        onPort(`${repeatable} TABLE people`, /^E ERROR 42P01/),
        http('GET', '/rpc/sql', { query: { table: 'people' } }, 404),
        ...catalogue.slice(0, 3).map(lacksPeople),
      ];
}

/** A token that may read, but lacks the right `sql`, gets these refusals. */
export const refusedStatements = [
  sql('SELECT 1', 403),
  sql('SELECT * FROM people', 403),
  http('GET', '/rpc/sql', {}, 403),
];
