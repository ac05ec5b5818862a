import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api';
import { Postgres } from '../../../src/sql/catalogue/postgres.ts';
import { type ColumnType, type CopiedTable, storedType } from '../../../src/sql/copy/shape.ts';
import { Dialect, duckSettings } from '../../../src/sql/dialect/dialect.ts';
import { quoted } from '../../../src/sql/dialect/value.ts';
import { cellsOf } from '../../../src/sql/encoded-rows.ts';
import { SqlError } from '../../../src/sql/sql-error.ts';
import type { Cell, Statement } from '../../../src/sql/statement.ts';

/** Maps each column to its type and values. A short list of values is repeated, and a null follows each round. */
type Columns = Record<string, readonly [ColumnType, ...(string | number)[]]>;

const orders: Columns = {
  id: ['bigint', 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12],
  customer: ['integer', 1, 2, 1, 3, 9],
  price: ['numeric(12,2)', '2.67', '2.68', '-0.50', '100.00', '0.00', '19.99', '1234567890.12'],
  count: ['integer', 3, 0, -7, 2],
  weight: ['double precision', 0.5, 2.5, -1.25, 1024, 3.5, 0],
  note: ['text', 'a b', '', "it's", 'É%_\\', '12', 'null', '\ufeff"x",{y}'],
  paid: ['boolean', 'true', 'false', 'true'],
  at: [
    'timestamptz',
    '2024-03-31 00:30:00+00',
    '2024-10-27 00:30:00.25+00',
    '2024-10-27 01:30:00+00',
    '2023-12-31 23:59:59.999999+00',
    '2024-03-30 01:30:00+00',
  ],
  day: ['date', '2024-01-31', '2024-02-29', '2023-12-31', '2024-02-01'],
  body: [
    'json',
    '{"n":1.10,"tags":["a","b"],"in":{"n":2,"s":"x"}}',
    '{"n":1e3,"tags":[],"s":"é\\n"}',
    '{"n":-0.125,"tags":["b",null,1.50]}',
    '{"n":1.1}',
    '{"n":null}',
  ],
};

const customers: Columns = {
  id: ['integer', 1, 2, 3, 4],
  name: ['text', 'Ana', 'bob', 'Ana'],
  boss: ['integer', 4, 1, 1],
  credit: ['numeric(6,3)', '0.001', '2.675', '100.000', '-1.500'],
};

/**
 * These values are at the edges of their types. Each type has a table such as `int4s`, with the columns `id` and `v`.
 */
const edges: Columns = {
  bool: ['boolean', 'true', 'false'],
  int4: ['integer', 0, 1, -1, 2, 7, -7, 2147483647, -2147483648],
  int8: ['bigint', 0, -1, 3, 300, '9007199254740993', '9223372036854775807', '-9223372036854775808'],
  numeric: ['numeric(20,3)', '0', '2.675', '-2.5', '0.5', '-0.004', '3', '9999.995', '12345678901234567.891'],
  float8: [
    'double precision',
    0,
    '-0.0',
    0.1,
    2.5,
    -0.5,
    -3.5,
    1e-5,
    1e15,
    1e300,
    1e-300,
    1700000000.1234565,
    'NaN',
    'Infinity',
    '-Infinity',
  ],
  text: [
    'text',
    '',
    'a',
    ' aB\u00a0',
    '%',
    '_\\%',
    'a\\',
    'ßÉİǅ👍🏽',
    'true',
    '-12',
    '007',
    '1.50',
    '-0.0',
    '1e3',
    '2024-02-29',
    '2023-02-29',
    '2024-10-27T02:30:00.5',
    '2024-01-01 23:59:59+05:30',
    '2024-01-01T00:00:00Z',
  ],
  date: ['date', '2024-02-29', '2021-01-03', '1969-12-31', '0044-03-15', 'infinity'],
  timestamp: [
    'timestamp',
    '2024-10-27 02:30:00',
    '2024-03-31 02:30:00',
    '2018-11-04 00:30:00',
    '1969-12-31 23:59:59.9995',
    '0044-03-15 12:00:00',
    '12000-01-31 00:00:00',
    '-infinity',
  ],
  timestamptz: [
    'timestamptz',
    '2024-10-27 00:30:00+00',
    '2024-10-27 01:30:00.5+00',
    '2024-03-30 01:30:00+00',
    '2018-11-04 12:00:00+00',
    '1969-12-31 23:59:59.9995+00',
    '1800-01-31 00:00:00+00',
    'infinity',
  ],
  time: ['time', '00:00:00', '23:59:59.5'],
  uuid: ['uuid', '00000000-0000-0000-0000-000000000001', 'ffffffff-0000-0000-0000-000000000000'],
  bytea: ['bytea', '', 'a"b'],
  json: [
    'json',
    '{"a":1.10,"b":{"a":1e3}}',
    '{"a":1,"a":2}',
    '{"a":{"b":[1.0,"x"]}}',
    '{"b":{"a":1}}',
    '{"a":"\\u00e9\\/","\\u0061":"\\"a\\""}',
    '{"a":null}',
    '{"a" : -0 }',
    '{"b":"a","a":"x\\ty"}',
    '{"a":0.1234567890123456789012}',
    '[1,"a",null,{"a":2}]',
    '[1.50,[]]',
    '[]',
    '"a"',
    'null',
  ],
};

/** Holds the same rows in DuckDB and in PGlite, which then says what a statement must give. */
export class Judge {
  postgres!: Postgres;
  dialect!: Dialect;
  readonly tables: CopiedTable[] = [];
  #instance!: DuckDBInstance;
  #connection!: DuckDBConnection;

  async start(): Promise<void> {
    this.postgres = await Postgres.start();
    this.#instance = await DuckDBInstance.create(':memory:', { threads: '2' });
    this.#connection = await this.#instance.connect();
    for (const [name, value] of Object.entries(duckSettings)) {
      await this.#connection.run(`set global ${name} = '${value}'`);
    }
    this.dialect = await Dialect.start(this.postgres, this.#instance);
    await this.add('orders', orders, 12);
    await this.add('customers', customers, 4);
    this.postgres.define('alter table customers add primary key (id)');
    for (const [name, column] of Object.entries(edges)) {
      await this.add(`${name}s`, { id: ['integer', ...column.keys()], v: column }, column.length);
    }
  }

  async close(): Promise<void> {
    this.#connection.closeSync();
    this.#instance.closeSync();
    await this.postgres.stop();
  }

  /** Returns the rows that the dialect gives, or its error. */
  async actual(statement: Statement): Promise<Cell[][] | SqlError> {
    try {
      const result = await this.dialect.run(statement, this.tables, this.#connection);
      const rows: Cell[][] = [];
      try {
        for (let chunk = await result.next(); chunk; chunk = await result.next()) {
          rows.push(...cellsOf({ length: 0, bytes: chunk }));
        }
      } finally {
        result.close();
      }
      return rows;
    } catch (error) {
      if (error instanceof SqlError) return error;
      throw error;
    }
  }

  expected(statement: Statement): Cell[][] | SqlError {
    try {
      return this.postgres.rows(statement);
    } catch (error) {
      if (error instanceof SqlError) return error;
      throw error;
    }
  }

  /** Returns whether DuckDB hands any row of the statement to PostgreSQL. */
  async fallsBack(statement: Statement): Promise<boolean> {
    const { postgres } = this;
    const { evaluating } = postgres;
    let isCalled = false;
    postgres.evaluating = (call, isUrgent) => {
      isCalled ||= call.text.includes('json_to_recordset($1)');
      return evaluating.call(postgres, call, isUrgent);
    };
    await this.actual(statement).finally(() => {
      postgres.evaluating = evaluating;
    });
    return isCalled;
  }

  /** Describes how the dialect differs from PostgreSQL. The order counts if the statement ends with ORDER BY. */
  async difference(statement: Statement): Promise<string | undefined> {
    const expected = this.expected(statement);
    const actual = await this.actual(statement);
    const linesOf = (outcome: Cell[][] | SqlError) => {
      if (outcome instanceof SqlError) return [`error ${outcome.fault.state}`];
      const lines = outcome.map((row) => JSON.stringify(row));
      return /order by [^()]*$/.test(statement.text) ? lines : lines.sort();
    };
    const wanted = linesOf(expected);
    const found = linesOf(actual);
    const errors = [expected, actual].flatMap((outcome) =>
      outcome instanceof SqlError ? `${outcome.message} ${outcome.fault.detail ?? ''}` : [],
    );
    // An error of the class 42 means that the test's statement is wrong.
    if (wanted.join() === found.join() && !wanted[0]?.startsWith('error 42')) return undefined;
    const only = (lines: string[], others: string[]) =>
      lines
        .filter((line) => !others.includes(line))
        .slice(0, 3)
        .join(' ');
    return `${statement.text} ${statement.settings?.timezone ?? ''}\n  wanted ${only(wanted, found)}\n  found  ${only(found, wanted)} ${errors.join(' ')}`;
  }

  async add(name: string, columns: Columns, count: number): Promise<void> {
    const entries = Object.entries(columns);
    const cell = ([, ...values]: Columns[string], row: number) => values[row % (values.length + 1)];
    const rows = Array.from({ length: count }, (_, row) =>
      entries.map(([, column]) => (cell(column, row) === undefined ? 'null' : quoted(`${cell(column, row)}`))),
    );
    const values = rows.map((row) => `(${row.join()})`).join();
    const relation = `copy_${name}`;
    this.postgres.define(`create table ${name} (${entries.map(([column, [type]]) => `"${column}" ${type}`).join()});
      insert into ${name} values ${values}; grant select on ${name} to reader`);
    await this.#connection.run(`create table ${relation} (${entries.map(([, [type]], index) => `c${index + 1} ${storedType(type)}`).join()});
      insert into ${relation} values ${values}`);
    const storedNames = entries.map((_, index) => `c${index + 1}`);
    this.tables.push({
      name,
      relation,
      storedNames,
      columns: entries.map(([column, [type]]) => ({ name: column, type })),
    });
  }
}
