import { withCommas } from '../../runtime/with-commas.ts';
import { changeableSettings, checkSetting } from '../../sql/service.ts';
import { unsupported } from '../../sql/sql-error.ts';
import { type RecordsMode, recordsSetting, type Settings } from '../../sql/statement.ts';
import { maxStaleMsMax } from '../../table/consistency.ts';
import { failure } from './messages.ts';

interface OwnSetting {
  readonly initial: string;
  /** Returns the value as SHOW gives it, or undefined if it is not valid. It may throw a more helpful `SqlError`. */
  read(value: string): string | undefined;
}

const unitsMs: Readonly<Record<string, number>> = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000, ms: 1 };
const applicationNameMax = 63;
/** Limits the length of a setting's value, because each savepoint keeps the values of all settings. */
const valueLengthMax = 1_000;

/** Parses a duration such as `5s` into milliseconds. Returns NaN if the text is not a duration. */
export function millisecondsOf(text: string): number {
  const [, number, unit = 'ms'] = /^(\d+(?:\.\d+)?) *(d|h|min|s|ms)?$/.exec(text.trim()) ?? [];
  return Math.round(Number(number) * unitsMs[unit]!);
}

const duration: OwnSetting = {
  initial: '0',
  read(value) {
    const ms = millisecondsOf(value);
    if (!(ms < 2 ** 31)) return undefined;
    const [unit, unitMs] = Object.entries(unitsMs).find(([, each]) => ms % each === 0)!;
    return ms === 0 ? '0' : `${ms / unitMs}${unit}`;
  },
};

const isolation: OwnSetting = {
  initial: 'read committed',
  read(value) {
    if (/^(read (un)?committed|repeatable read)$/i.test(value)) return value.toLowerCase();
    // Topics have no common order. A transaction may see a write to one table and miss an earlier write to another,
    // which no serial order of transactions would allow.
    const hint =
      'Tables have no common moment. Use REPEATABLE READ, which keeps each table as it was at its first use.';
    throw unsupported(`The isolation level ${value.toUpperCase()}`, hint);
  },
};

function onOrOff(value: string): string | undefined {
  return /^(on|t(rue)?|y(es)?|1)$/i.test(value) ? 'on' : /^(off|f(alse)?|no?|0)$/i.test(value) ? 'off' : undefined;
}

/** The settings that the session handles itself. They are never passed to the SQL process with a statement. */
export const ownSettings: ReadonlyMap<string, OwnSetting> = new Map<string, OwnSetting>([
  ['application_name', { initial: '', read: (value) => value.slice(0, applicationNameMax).replace(/[^ -~]/g, '?') }],
  [
    'bitacora.consistency',
    {
      initial: 'local',
      read(value) {
        if (/^(local|linearizable)$/i.test(value)) return value.toLowerCase();
        throw unsupported(`The consistency "${value}"`, "Use 'local' or 'linearizable'.");
      },
    },
  ],
  [
    'bitacora.max_stale_ms',
    {
      initial: '0',
      read(value) {
        if (/^\d{1,10}$/.test(value) && Number(value) <= maxStaleMsMax) return String(Number(value));
        throw unsupported(`The age "${value}"`, `Use milliseconds up to ${maxStaleMsMax}, or 0 for no limit.`);
      },
    },
  ],
  [
    recordsSetting,
    {
      initial: 'memory',
      read(value) {
        if (/^(memory|log|complete)$/i.test(value)) return value.toLowerCase();
        throw unsupported(`The value "${value}" of ${recordsSetting}`, "Use 'memory', 'log' or 'complete'.");
      },
    },
  ],
  [
    'client_encoding',
    {
      initial: 'UTF8',
      read(value) {
        // SQL_ASCII asks a PostgreSQL server to send text without converting its encoding. Accept it, because this
        // server never converts text anyway.
        if (/^sql_ascii$/i.test(value)) return 'SQL_ASCII';
        if (/^(utf8|unicode)$/i.test(value.replace(/\W/g, ''))) return 'UTF8';
        throw unsupported(`The encoding "${value}"`, 'Set client_encoding, or PGCLIENTENCODING, to UTF8.');
      },
    },
  ],
  ['statement_timeout', duration],
  // This setting has no effect, because no statement ever waits for a lock.
  ['lock_timeout', duration],
  ['idle_in_transaction_session_timeout', duration],
  [
    'transaction_timeout',
    {
      initial: '0',
      read(value) {
        if (duration.read(value) === '0') return '0';
        throw unsupported('A transaction_timeout', 'Set statement_timeout and idle_in_transaction_session_timeout.');
      },
    },
  ],
  ['transaction_isolation', isolation],
  ['default_transaction_isolation', isolation],
  // A client may turn these two settings off, because some drivers ask for READ WRITE although they only read.
  // Turning them off does not enable writes. Writes are still refused, as if the client lacked the right.
  ['default_transaction_read_only', { initial: 'on', read: onOrOff }],
  ['transaction_read_only', { initial: 'on', read: onOrOff }],
]);

/**
 * The settings that are reported to the client at its start, and whenever they change. `server_version` must match
 * PGlite's version. A pooler can keep only these settings apart for its clients.
 */
const reported: Settings = {
  application_name: '',
  'bitacora.consistency': 'local',
  'bitacora.max_stale_ms': '0',
  [recordsSetting]: 'memory',
  client_encoding: 'UTF8',
  DateStyle: 'ISO, MDY',
  default_transaction_read_only: 'on',
  in_hot_standby: 'off',
  integer_datetimes: 'on',
  IntervalStyle: 'postgres',
  is_superuser: 'off',
  server_encoding: 'UTF8',
  server_version: '19.0',
  standard_conforming_strings: 'on',
  TimeZone: 'UTC',
};

export function reportedOf(values: Settings): [name: string, value: string][] {
  return Object.entries(reported).map(([name, initial]) => [name, values[name.toLowerCase()] ?? initial]);
}

/** Returns the settings that are passed to the SQL process with a statement. */
export function sharedOf(values: Settings): Settings {
  return Object.fromEntries(Object.entries(values).filter(([name]) => !ownSettings.has(name)));
}

/**
 * Checks a setting, and returns its value as SHOW gives it. Returns undefined if only PostgreSQL can check it. Throws a
 * `SqlError`.
 */
export function ownValueOf(name: string, value: string): string | undefined {
  if (value.length > valueLengthMax) {
    throw failure('54000', `The value of a setting may have ${withCommas(valueLengthMax)} characters.`);
  }
  const setting = ownSettings.get(name);
  if (setting === undefined && changeableSettings.has(name)) return undefined;
  if (setting === undefined) {
    const names = new Set([...ownSettings.keys(), ...changeableSettings.keys()]);
    const hint = `These settings can be changed: ${[...names].sort().join(', ')}.`;
    throw failure('55P02', `parameter "${name}" cannot be changed`, hint);
  }
  const shown = setting.read(value);
  if (shown === undefined) throw failure('22023', `invalid value for parameter "${name}": "${value}"`);
  return shown;
}

/**
 * Returns the settings in a start-up message, and the server's default `records`. Throws a `SqlError` for an invalid
 * one. This starts no SQL process, so settings that are not in `ownSettings` are validated by PostgreSQL only later.
 */
export function startSettings(parameters: ReadonlyMap<string, string>, records?: RecordsMode): Settings {
  const named = [...parameters].filter(([name]) => !/^(user|database|options|_pq_\..*)$/.test(name));
  const values: Record<string, string> = records === undefined ? {} : { [recordsSetting]: records };
  for (const [written, value] of [...optionsOf(parameters.get('options') ?? ''), ...named]) {
    const name = written.toLowerCase();
    const own = ownValueOf(name, value);
    const usual = name === 'datestyle' ? value.toUpperCase().replace(/^ISO$/, reported.DateStyle!) : value;
    if (own === undefined) checkSetting(name, usual);
    values[name] = own ?? usual;
  }
  return values;
}

/**
 * Parses the start-up parameter `options`, which has settings such as `-c name=value` and `--name=value`. A backslash
 * escapes a space.
 */
function* optionsOf(text: string): Generator<[name: string, value: string]> {
  const words = (text.match(/(?:\\.|[^\s\\])+/gs) ?? []).map((word) => word.replace(/\\(.)/gs, '$1'));
  while (words.length > 0) {
    const word = words[0] === '-c' ? words.splice(0, 2).join('') : words.shift()!;
    const [, name, value] = /^-[c-]([^=]+)=(.*)$/s.exec(word) ?? [];
    if (name === undefined) {
      throw failure('42601', `invalid option: ${word}`, 'Write -c NAME=VALUE.');
    }
    yield [name.replaceAll('-', '_'), value!];
  }
}
