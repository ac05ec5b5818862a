// The shapes of statements follow the chapter "Queries" of PostgreSQL's manual. Each statement has exactly one right
// result.
import { literal } from '../debezium/changes.ts';
import { shuffled } from '../model/seeds.ts';
import type { Random } from '../protocol/mutations.ts';
import * as grammar from './grammar.ts';
import { conditionals, constants, forms, type Kind, samples, words, zones } from './grammar.ts';
import type { Question } from './judge.ts';

export interface Term {
  readonly sql: string;
  readonly kind: Kind;
}

/** Holds a FROM clause. Rows that are equal in `keys` are equal in all columns. */
interface Source {
  readonly sql: string;
  readonly columns: readonly Term[];
  readonly keys: readonly string[];
}

interface Query {
  readonly sql: string;
  readonly kinds: readonly Kind[];
}

type Select = (start: string, terms: readonly Term[], rest: string) => Query;
type Aggregates = typeof grammar.aggregates;

/** Equal values of these kinds also look alike, so it does not matter which one a group or a sort takes. */
const plainKinds: readonly Kind[] = ['int', 'int', 'text', 'text', 'bool', 'date', 'ts', 'tstz'];
const sortedKinds: readonly Kind[] = [...plainKinds, 'num', 'num', 'float', 'big', 'time'];
const allKinds: readonly Kind[] = [
  ...sortedKinds,
  'text',
  'approx',
  'approx',
  'interval',
  'json',
  'jsonb',
  'ints',
  'texts',
];
const casts = { text: 'text', big: 'bigint', float: 'float8', date: 'date', time: 'time', doc: 'json' };
const typeNames: Partial<Record<Kind, string>> = { ...casts, num: 'numeric', ts: 'timestamp', tstz: 'timestamptz' };

const sqlOf = (terms: readonly Term[]): string[] => terms.map(({ sql }) => sql);
const positionsOf = (items: readonly unknown[]): string[] => items.map((_, i) => String(i + 1));

/** Returns the term in a plain kind or with a fixed scale, so that further expressions may use it. */
function settled(term: Term): Term {
  if (plainKinds.includes(term.kind)) return term;
  if (['num', 'float', 'approx'].includes(term.kind)) return { sql: `round((${term.sql})::numeric, 2)`, kind: 'num' };
  return { sql: `(${term.sql})::text`, kind: 'text' };
}

/** Draws statements over tables that all have the columns `id`, `ref` and `_key`. */
export class Statements {
  readonly #random: Random;
  readonly #tables: Readonly<Record<string, readonly Term[]>>;
  readonly #ctes: string[] = [];
  #aliases = 0;

  constructor(random: Random, tables: Readonly<Record<string, readonly Term[]>>) {
    this.#random = random;
    this.#tables = tables;
  }

  draw(): Question {
    const { sql, kinds } = this.#query(false);
    const isOrdered = kinds.every((kind) => sortedKinds.includes(kind)) && !this.#oneIn(4);
    const ctes = this.#ctes.splice(0).join(', ');
    const recursive = ctes.includes('walk') ? 'RECURSIVE ' : '';
    const text = `${ctes && `WITH ${recursive}${ctes} `}${sql}${isOrdered ? this.#orderAndLimit(kinds) : ''}`;
    const isInexact = (_: string, i: number): boolean => kinds[i] === 'approx' || kinds[i] === 'float';
    return { ...this.#withParameters(text), zone: this.#random.pick(zones), isOrdered, isInexact };
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }

  #some<T>(countMax: number, make: () => T): T[] {
    return Array.from({ length: 1 + this.#random.below(countMax) }, make);
  }

  /** Turns constants that have a cast, or whose type follows from a comparison, into parameters. */
  #withParameters(text: string): { sql: string; parameters: string[] } {
    const parameters = [] as string[];
    const replaced = new Map<string, string>();
    if (!this.#oneIn(3)) return { sql: text, parameters };
    const replace = (all: string, before = '', value: string, cast = ''): string => {
      if (!before && !cast) return all;
      if (!replaced.has(all)) replaced.set(all, `${before}$${parameters.push(value.replaceAll("''", "'"))}${cast}`);
      return replaced.get(all)!;
    };
    return { sql: text.replace(/( [=<>]+ |LIKE )?'((?:[^']|'')*)'(::\w+(?:\[\])?)?/g, replace), parameters };
  }

  /** Makes the choices of a form, and fills its holes. */
  #fill(form: string, source: Source, depth = 1, T: Kind = 'int'): string {
    const random = this.#random;
    let same = '';
    const chosen = form.replace(/«(.*?)»/g, (_, choices: string) => random.pick(choices.split('|')));
    return chosen.replace(/\{([a-zA-Z]+)\}/g, (hole, name: string) => {
      if (name === 'same') return same;
      if (name === 'order') return this.#directed([this.#term(source, sortedKinds, 0).sql, ...source.keys]);
      if (name in words) return random.pick(words[name]!);
      if (name !== 'T' && !(name in forms)) return hole;
      same = this.#expression(name === 'T' ? T : (name as Kind), source, depth);
      return same;
    });
  }

  #expression(kind: Kind, source: Source, depth: number): string {
    const random = this.#random;
    const columns = source.columns.filter((column) => column.kind === kind);
    const isLeaf = depth <= 0 || forms[kind].length === 0 || this.#oneIn(3);
    if (isLeaf && columns.length > 0 && !this.#oneIn(6)) return random.pick(columns).sql;
    if (isLeaf && kind in constants) return this.#fill(random.pick(constants[kind]!), source);
    if (isLeaf && kind in samples) {
      const value = random.pick(samples[kind as keyof typeof samples]);
      const isBare = !(kind in typeNames) || (kind === 'num' && value.includes('.'));
      return `(${isBare ? value : `${literal(value)}::${typeNames[kind]}`})`;
    }
    const isConditional = sortedKinds.includes(kind) && this.#oneIn(7);
    return `(${this.#fill(random.pick(isConditional ? conditionals : forms[kind]), source, depth - 1, kind)})`;
  }

  /** The expression uses a column if it can, because ORDER BY and GROUP BY take a constant for a position. */
  #term(source: Source, kinds: readonly Kind[], depth = 2): Term {
    for (let tries = 0; tries < 20; tries += 1) {
      const kind = this.#random.pick(kinds);
      const sql = this.#expression(kind, source, depth);
      if (source.columns.some((column) => sql.includes(column.sql))) return { sql, kind };
    }
    return { sql: `(${source.columns[0]!.sql} IS NULL)`, kind: 'bool' };
  }

  #directed(keys: readonly string[]): string {
    const directions = ['', '', '', ' DESC', ' DESC', ' NULLS FIRST', ' DESC NULLS LAST'];
    return keys.map((key) => key + this.#random.pick(directions)).join(', ');
  }

  #orderAndLimit(kinds: readonly Kind[]): string {
    const limit = this.#random.pick(['', '', '', ' LIMIT 10', ' LIMIT 5 OFFSET 2', ' FETCH FIRST 7 ROWS ONLY']);
    return ` ORDER BY ${this.#directed(shuffled(this.#random, positionsOf(kinds)))}${limit}`;
  }

  #table(): Source & { readonly alias: string } {
    const [name, own] = this.#random.pick(Object.entries(this.#tables));
    const alias = `t${++this.#aliases}`;
    const columns = own.map(({ sql, kind }) => ({ sql: `${alias}.${sql}`, kind }));
    return { sql: `${this.#oneIn(8) ? 'public.' : ''}${name} ${alias}`, alias, columns, keys: [`${alias}.id`] };
  }

  /** Names a subquery or a function, and its columns. */
  #named(sql: string, kinds: readonly Kind[]): Source {
    const alias = `t${++this.#aliases}`;
    const columns = kinds.map((kind, i) => ({ sql: `${alias}.c${i}`, kind }));
    return { sql: `${sql} AS ${alias} (${kinds.map((_, i) => `c${i}`)})`, columns, keys: sqlOf(columns) };
  }

  #derived(): Source {
    const { sql, kinds } = this.#query(true);
    const text = `(${sql}${this.#oneIn(4) ? this.#orderAndLimit(kinds) : ''})`;
    if (this.#oneIn(2)) return this.#named(text, kinds);
    const name = `w${++this.#aliases}`;
    this.#ctes.push(`${name} AS ${this.#oneIn(5) ? 'MATERIALIZED ' : ''}${text}`);
    return this.#named(name, kinds);
  }

  #source(isInner: boolean): Source {
    if (!isInner && this.#oneIn(4)) return this.#derived();
    const first = this.#table();
    let source: Source = first;
    for (let joins = this.#random.pick([0, 0, 0, 1, 1, 2]); joins > 0; joins -= 1) {
      source = this.#join(source, first.alias);
    }
    return source;
  }

  #join(left: Source, a: string): Source {
    const table = this.#table();
    const b = table.alias;
    const joined = (form: string, right: Source): Source => {
      const both = { sql: '', columns: [...left.columns, ...right.columns], keys: [...left.keys, ...right.keys] };
      return { ...both, sql: `${left.sql} ${this.#fill(form, both).replace('@@', () => right.sql)}` };
    };
    const lateral = (form: string, ...kinds: Kind[]): Source =>
      joined(
        this.#oneIn(2) ? 'CROSS JOIN LATERAL @@' : 'LEFT JOIN LATERAL @@ ON true',
        this.#named(this.#fill(form, left, 0), kinds),
      );
    if (!this.#oneIn(4)) {
      const on = `«${a}.ref = ${b}.id|${a}.id = ${b}.ref|${a}.ref = ${b}.ref»`;
      return joined(`«|INNER|LEFT|LEFT|RIGHT|FULL» JOIN @@ ON ${on}«|| AND {bool}»`, table);
    }
    return this.#random.pick([
      () => joined(`«|LEFT» JOIN @@ ON ${a}.id «<|>=» ${b}.ref AND ${b}.id < 4`, table),
      () => joined(`«|LEFT» JOIN @@ ON ${a}.name «=|IS NOT DISTINCT FROM» ${b}.name`, table),
      () => joined(left.keys.length === 1 ? '«|LEFT|FULL» JOIN @@ USING (ref)' : `JOIN @@ ON ${b}.id = 1`, table),
      () =>
        joined(
          `LEFT JOIN @@ ON ${a}.ref = t${this.#aliases + 1}.c0`,
          this.#named("(VALUES (1, 'one'), (2, NULL))", ['int', 'text']),
        ),
      () =>
        lateral(
          `(SELECT ${b}.id, ${b}.name FROM ${table.sql} WHERE ${b}.ref = ${a}.id ORDER BY 1 DESC LIMIT 2)`,
          'int',
          'text',
        ),
      () =>
        lateral("«unnest({texts})|json_array_elements_text({doc}->'tags')|jsonb_object_keys({doc}::jsonb)»", 'text'),
      () => lateral("«unnest({texts})|jsonb_array_elements_text({doc}::jsonb->'tags')» WITH ORDINALITY", 'text', 'int'),
      () => lateral('«json_each_text({doc})|jsonb_each_text({doc}::jsonb)»', 'text', 'text'),
      () => lateral(`generate_series(1, ${a}.id % 3)`, 'int'),
    ])();
  }

  /** Returns a condition with a subquery, which may refer to the outer row. */
  #subquery(outer: Source): string {
    const inner = this.#table();
    const [own, other] = [outer, inner].map((source) => this.#fill('{int}', source, 0));
    const from = this.#fill(`FROM ${inner.sql} WHERE «{bool}|${inner.alias}.ref = ${own}»`, inner);
    const { sql: aggregate } = this.#aggregate(inner, { int: grammar.aggregates.int! });
    const tests = [
      `{not} EXISTS (SELECT 1`,
      `${own} {not} IN (SELECT ${other}`,
      `${own} {is} «ANY|ALL» (SELECT ${other}`,
    ];
    return `${this.#fill(this.#random.pick([...tests, `${own} {is} (SELECT @@`]), outer).replace('@@', () => aggregate)} ${from})`;
  }

  #from(source: Source): string {
    // Many conditions hold for no row, and an empty result proves little.
    const orSome = source.keys[0]!.endsWith('.id') && !this.#oneIn(3) ? ` OR ${source.keys[0]} % 3 = 0` : '';
    const conditions = [
      ...(this.#oneIn(2) ? [`(${this.#term(source, ['bool']).sql}${orSome})`] : []),
      ...(this.#oneIn(6) ? [this.#subquery(source)] : []),
    ];
    return `FROM ${source.sql}${conditions.length > 0 ? ` WHERE ${conditions.join(this.#oneIn(3) ? ' OR ' : ' AND ')}` : ''}`;
  }

  #aggregate(source: Source, all: Aggregates = this.#oneIn(3) ? grammar.groupAggregates : grammar.aggregates): Term {
    const choices = Object.entries(all).flatMap(([kind, own]) => own.map((form) => ({ kind: kind as Kind, form })));
    const { kind, form } = this.#random.pick(choices);
    const filter = !/^(round|\()/.test(form) && this.#oneIn(6) ? ' FILTER (WHERE {bool})' : '';
    return { sql: this.#fill(form + filter, source), kind };
  }

  #window(source: Source): Term {
    const key = (): string => this.#term(source, plainKinds, 1).sql;
    const over = (rest: string): string =>
      ` OVER (${this.#oneIn(2) ? `PARTITION BY ${key()} ` : ''}${this.#fill(rest, source, 0)})`;
    const rows = `ORDER BY {order} ROWS BETWEEN «UNBOUNDED|2|1» PRECEDING AND «CURRENT ROW|1 FOLLOWING|UNBOUNDED FOLLOWING»`;
    const peers = `ORDER BY ${this.#directed([key()])}`;
    const value = this.#term(source, sortedKinds, 1);
    const call = (form: string, kind: Kind, rest: string): Term => ({
      sql: this.#fill(form, source, 0, kind) + over(rest),
      kind,
    });
    const frames = [
      '',
      '',
      peers,
      'ORDER BY {order}',
      rows,
      `${rows}«| EXCLUDE CURRENT ROW»`,
      `${peers} GROUPS 1 PRECEDING`,
      'ORDER BY {int} + 0 RANGE BETWEEN 2 PRECEDING AND 1 FOLLOWING',
      "ORDER BY «{date}|{tstz}» RANGE '1 day' PRECEDING",
    ];
    const aggregate = (): Term => {
      const { sql, kind } = this.#aggregate(source, grammar.aggregates);
      return { sql: sql + over(this.#random.pick(frames)), kind };
    };
    return this.#random.pick([
      aggregate,
      aggregate,
      () => call('«row_number()|row_number()|ntile(3)»', 'int', 'ORDER BY {order}'),
      () =>
        this.#oneIn(3)
          ? call('«percent_rank|cume_dist»()', 'approx', peers)
          : call('«rank|dense_rank»()', 'int', peers),
      () => call('«lag|lead»({T}«||, 2|, 1, {T}»)', value.kind, 'ORDER BY {order}'),
      () =>
        call(
          '«first_value({T})|last_value({T})|nth_value({T}, 2)»',
          value.kind,
          this.#oneIn(2) ? rows : 'ORDER BY {order}',
        ),
    ])();
  }

  /** The columns of an inner query are `settled`. */
  #query(isInner: boolean): Query {
    const random = this.#random;
    const select: Select = (start, terms, rest) => {
      const all = isInner ? terms.map(settled) : terms;
      const items = all.map(({ sql }, i) => sql + random.pick(['', ` AS v${i}`, ` AS "Value ${i}"`]));
      return { sql: `SELECT ${start}${items.join(', ')} ${rest}`, kinds: all.map(({ kind }) => kind) };
    };
    const from = (make: (source: Source, clause: string) => Query) => (): Query => {
      const source = this.#source(isInner);
      return make(source, this.#from(source));
    };
    const terms = (source: Source, kinds = allKinds, countMax = 3): Term[] =>
      this.#some(countMax, () => this.#term(source, kinds));
    const aggregates = (source: Source): Term[] => this.#some(3, () => this.#aggregate(source));
    const rows = from((source, clause) => select('', terms(source), clause));
    const windows = from((source, clause) =>
      select('', [...terms(source, plainKinds, 1), ...this.#some(2, () => this.#window(source))], clause),
    );
    const groups = from((source, clause) => {
      const keys = terms(source, plainKinds, 2);
      const values = aggregates(source);
      const results = { sql: '', keys: [], columns: values.map(settled) };
      const having = this.#oneIn(4)
        ? ` HAVING ${this.#oneIn(2) ? 'count(*) > 1' : this.#term(results, ['bool'], 1).sql}`
        : '';
      const share: Term = { sql: 'count(*) / sum(count(*)) OVER ()', kind: 'approx' };
      const more = random.pick([[], [], [], [share], [this.#term(results, sortedKinds, 1)]]);
      return select('', [...keys, ...values, ...more], `${clause} GROUP BY ${positionsOf(keys)}${having}`);
    });
    const others = [
      from((source, clause) => select('', aggregates(source), clause)),
      from((source, clause) => select('DISTINCT ', terms(source, plainKinds), clause)),
      from((source, clause) => {
        const keys = [0, 1].map(() => this.#term(source, plainKinds, 0));
        const [a, b] = sqlOf(keys);
        const sets = random.pick([
          `ROLLUP (${a}, ${b})`,
          `CUBE (${a}, ${b})`,
          `GROUPING SETS ((${a}), (${b}), ())`,
          `${a}, ROLLUP (${b})`,
        ]);
        return select(
          '',
          [...keys, { sql: `grouping(${a}, ${b})`, kind: 'int' }, ...aggregates(source)],
          `${clause} GROUP BY ${sets}`,
        );
      }),
      from((source, clause) => {
        const key = this.#term(source, plainKinds, 1);
        const order = `${this.#directed([key.sql])}, ${this.#fill('{order}', source)}`;
        const { sql, kinds } = select(
          `DISTINCT ON (${key.sql}) `,
          [key, ...terms(source)],
          `${clause} ORDER BY ${order}`,
        );
        return { sql: `SELECT * FROM (${sql}) AS firsts`, kinds };
      }),
      from((source, clause) => {
        const inner = this.#table();
        const own = this.#fill('{int}', source, 0);
        const isFirst = this.#oneIn(3);
        const { sql, kind } = isFirst ? this.#term(inner, sortedKinds, 1) : this.#aggregate(inner);
        const rest = `WHERE ${inner.alias}.ref ${random.pick(['=', '=', '<'])} ${own}${isFirst ? ` ORDER BY ${inner.keys} LIMIT 1` : ''}`;
        return select(
          '',
          [...terms(source, plainKinds, 1), { sql: `(SELECT ${sql} FROM ${inner.sql} ${rest})`, kind }],
          clause,
        );
      }),
      (): Query => {
        const kinds = this.#some(2, () => random.pick<Kind>([...plainKinds, 'num']));
        const side = from((source, clause) =>
          select(
            '',
            kinds.map((kind) => ({ sql: this.#expression(kind, source, 1), kind })),
            clause,
          ),
        );
        const operator = (): string =>
          random.pick(['UNION', 'INTERSECT', 'EXCEPT', 'UNION']) + random.pick([' ', ' ALL ']);
        return { sql: [side().sql, ...this.#some(2, () => operator() + side().sql)].join(' '), kinds };
      },
      (): Query => random.pick([this.#calendar, this.#walk, this.#lookUp]).call(this, select),
    ];
    return random.pick([rows, rows, rows, rows, groups, groups, groups, groups, windows, windows, ...others])();
  }

  /** Dashboards fill the gaps of a series in this way. */
  #calendar(select: Select): Query {
    const table = this.#table();
    const days = this.#named("generate_series('2024-03-29'::timestamptz, '2024-04-02', '1 day')", ['tstz']);
    const on = `date_trunc('day', ${this.#fill('«{tstz}|{date}»', table, 0)}) = ${days.keys}`;
    return select(
      '',
      [...days.columns, this.#aggregate(table)],
      `FROM ${days.sql} LEFT JOIN ${table.sql} ON ${on} GROUP BY 1`,
    );
  }

  #walk(select: Select): Query {
    const { sql, alias: t } = this.#table();
    const name = `walk_${t}`;
    const step = `SELECT ${t}.id, depth + 1, path || '/' || ${t}.id FROM ${sql} JOIN ${name} ON ${t}.ref = ${name}.id WHERE depth < 3`;
    const union = this.#random.pick(['UNION', 'UNION ALL']);
    this.#ctes.push(`${name} (id, depth, path) AS (SELECT id, 0, id::text FROM ${sql} WHERE id < 4 ${union} ${step})`);
    const source = this.#named(name, ['int', 'int', 'text']);
    return select('', source.columns, this.#from(source));
  }

  #lookUp(select: Select): Query {
    const table = this.#table();
    const key = this.#fill(table.sql.includes('customers') ? '{"id":«1|2|3|99»}' : '«1|2|3|99|01»', table);
    return select(
      '',
      this.#some(3, () => this.#term(table, allKinds)),
      `FROM ${table.sql} WHERE _key = '${key}'`,
    );
  }
}
