import { SqlError, unsupported } from './sql-error.ts';

interface Rule {
  /** Matches the supported values, as PostgreSQL shows them. Other values would make results wrong. */
  readonly values: RegExp;
  readonly example: string;
}

/**
 * These settings steer PostgreSQL's planner, or concern writes and objects that do not exist here. No result changes.
 */
const harmless =
  `check_function_bodies cursor_tuple_fraction enable_hashjoin enable_mergejoin enable_nestloop enable_seqscan
  jit max_parallel_workers_per_gather plan_cache_mode random_page_cost restrict_nonsystem_relation_kind row_security
  synchronize_seqscans synchronous_commit`.split(/\s+/);

/**
 * The settings that a client may change, by their names in lower case. A setting without a rule may have any value that
 * PostgreSQL accepts.
 */
export const changeableSettings: ReadonlyMap<string, Rule | undefined> = new Map([
  ['bytea_output', { values: /^hex$/, example: 'hex' }],
  ['client_encoding', { values: /^(UTF8|UNICODE)$/, example: 'UTF8' }],
  ['client_min_messages', undefined],
  ['datestyle', { values: /^ISO\b/, example: 'ISO' }],
  ['extra_float_digits', { values: /^[123]$/, example: '1' }],
  ['intervalstyle', { values: /^postgres$/, example: 'postgres' }],
  ['search_path', undefined],
  ['standard_conforming_strings', { values: /^on$/, example: 'on' }],
  ['timezone', undefined],
  ...harmless.map((name): [string, Rule | undefined] => [name, undefined]),
]);

/** Throws a `SqlError` if clients may not change the setting, or if `value` is given and is not supported. */
export function checkSetting(name: string, value?: string): void {
  if (!changeableSettings.has(name)) {
    const hint = `These settings can be changed: ${[...changeableSettings.keys()].join(', ')}.`;
    throw new SqlError({ state: '55P02', message: `parameter "${name}" cannot be changed`, hint });
  }
  const rule = changeableSettings.get(name);
  if (value === undefined || rule === undefined || rule.values.test(value)) return;
  throw unsupported(`The value "${value}" of ${name}`, `Set it to ${rule.example}.`);
}

/** PostgreSQL holds `Statement.ownSettings` as JSON in a setting of this name. */
export const ownSettingsName = 'bitacora.own_settings';
