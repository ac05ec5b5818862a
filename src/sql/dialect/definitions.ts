import { getOrAdd } from '../../runtime/maps.ts';
import type { Postgres } from '../catalogue/postgres.ts';

export interface FunctionDefinition {
  readonly name: string;
  readonly schema: string;
  readonly argumentTypes: readonly string[];
  /** The volatility is `i` for immutable, `s` for stable and `v` for volatile. */
  readonly volatility: string;
  /** The names and types of the function's output parameters. */
  readonly outputs: readonly (readonly [name: string, type: string])[];
}

export interface OperatorDefinition {
  readonly name: string;
  readonly functionOid: number;
}

const queries = {
  type: `select to_json(case when typtype = 'c' then 'record' when typcategory = 'A' and
    (select typtype from pg_type where oid = t.typelem) = 'c' then '_record' when typname = 'unknown' then 'text' else typname end)
    from pg_type t where oid = $1`,
  operator: `select json_build_object('name', oprname, 'functionOid', oprcode::int8) from pg_operator where oid = $1`,
  function: `select json_build_object('name', proname, 'schema', (select nspname from pg_namespace where oid = pronamespace),
    'volatility', provolatile,
    'argumentTypes', array(select (select typname from pg_type where oid = type) from unnest(proargtypes) type),
    'outputs', array(select json_build_array(name, (select typname from pg_type where oid = type))
      from unnest(proargnames, proallargtypes, proargmodes) a(name, type, mode) where mode in ('o', 't')))
    from pg_proc where oid = $1`,
};

/** Looks up types, operators and functions in PostgreSQL's catalogue by their OIDs, and caches the results. */
export class Definitions {
  readonly #postgres: Postgres;
  readonly #known = new Map<string, unknown>();

  constructor(postgres: Postgres) {
    this.#postgres = postgres;
  }

  /** Returns the type's name. The name of every row type is `record`. */
  type(oid: number): string {
    return this.#find('type', oid);
  }

  operator(oid: number): OperatorDefinition {
    return this.#find('operator', oid);
  }

  function(oid: number): FunctionDefinition {
    return this.#find('function', oid);
  }

  #find<T>(kind: keyof typeof queries, oid: number): T {
    const find = () =>
      JSON.parse(this.#postgres.rows({ text: queries[kind], parameters: [`${oid}`] })[0]![0] as string);
    return getOrAdd(this.#known, kind + oid, find) as T;
  }
}
