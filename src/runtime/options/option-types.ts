import { isIP } from 'node:net';
import { isHost, isHostPort } from '../host-port.ts';
import { existingPath, tidied } from './as-typed.ts';

/** How the text of an option becomes a value. */
export interface OptionType<T> {
  /** Describes a valid value in errors and documentation, such as `integer 1..65535`. */
  readonly label: string;
  /** The word that stands for the value in help texts, such as `N` or `FOLDER`. */
  readonly placeholder: string;
  /** Returns undefined if the text is not valid. */
  parse(text: string): T | undefined;
  /**
   * Returns a specific error message for an invalid text, such as what to write instead. If it returns undefined, the
   * error only describes the valid values.
   */
  explain?(text: string): string | undefined;
  readonly isPath?: true;
  /** The type has one valid value, which no code reads. See fixed-settings.ts. */
  readonly isFixed?: true;
  /** The words from which a value is chosen. */
  readonly choices?: readonly string[] | undefined;
}

/** A setting of a command: a flag, and an environment variable if it has `env`. */
export interface Option<T = unknown> {
  readonly type: OptionType<T>;
  readonly help: string;
  /**
   * The name of the environment variable. Users may also write it with the prefix `BITACORA_`. If other programs may
   * use the same name, give a new option a name that includes the prefix. Only the prefixed variable is then read.
   */
  readonly env?: string;
  /** The flag without its dashes, if it is not the option's name in kebab case. */
  readonly flag?: string;
  /** Another name of the flag, without dashes, that users know from elsewhere. */
  readonly alias?: string;
  /** A letter that stands for the flag. */
  readonly short?: string;
  /** The default value, as a user would write it. */
  readonly default?: string;
  /** Shown instead of `default` when the default depends on other options. */
  readonly defaultNote?: string;
  /** Help texts and the manual leave the option out. */
  readonly isUnlisted?: true;
  /** The flag may be repeated. */
  readonly many?: true;
  /** The word after the flag is its value even if it begins with one dash, as in `--sort -price`. */
  readonly mayBeginWithDash?: true;
  /**
   * The value comes from the variable, or from the file that NAME_FILE names. A flag is refused, because everybody on
   * the machine can see it.
   */
  readonly secret?: true;
  /**
   * Keeps the option's value out of error messages, because it may contain a password by mistake. Options that are
   * marked `secret` are hidden anyway.
   */
  readonly hidden?: true;
  /**
   * Set if the option names a file with settings for other options. It reads that file, or throws a `FatalError`. Flags
   * and variables override the file.
   */
  readonly readSettings?: (path: string) => SettingsFile;
}

export interface SettingsFile {
  /** The file's settings. Each is keyed by the name of the environment variable of the option that it sets. */
  readonly settings: ReadonlyMap<string, FileSetting>;
  /** The names of the file's settings that correspond to no option. */
  readonly ignored: readonly string[];
}

export interface FileSetting {
  /** The name that the setting has in the file. */
  readonly name: string;
  /** The setting's value. Reading it may read another file, and throw a `FatalError`. */
  readonly text: string;
}

/** A flag without a value. */
export interface Switch {
  readonly help: string;
  readonly short?: string;
  /** Help texts leave the flag out. */
  readonly isUnlisted?: true;
}

export function text(pattern: RegExp, label: string, placeholder = 'TEXT'): OptionType<string> {
  return { label, placeholder, parse: (value) => (pattern.test(value) ? value : undefined) };
}

export const filePath: OptionType<string> = {
  label: 'path of a readable file',
  placeholder: 'FILE',
  isPath: true,
  parse: (value) => (isEmptyAsTyped(value) ? undefined : existingPath(value)),
};

/**
 * The path of a folder, used exactly as typed. `filePath` removes stray quotes around a path if only the unquoted path
 * exists. That test would not work for a folder, which may not have been created yet.
 */
export const folderPath: OptionType<string> = { ...text(/^.+$/s, 'path of a folder', 'FOLDER'), isPath: true };

/**
 * A password: any text without NUL. No server accepts that character, and it usually means that the password's file is
 * in UTF-16.
 */
export const password: OptionType<string> = text(/^[^\0]+$/, 'non-empty text');

/** Whether the value is empty, or is only the quotes of `NAME=""` or the carriage return of a file from Windows. */
export function isEmptyAsTyped(value: string): boolean {
  return /^(""|'')?\r?$/.test(value);
}

export function integer(min: number, max: number): OptionType<number> {
  return {
    label: `integer ${min}..${max}`,
    placeholder: 'N',
    parse: (value) => {
      const number = /^\d+$/.test(value) ? Number(value) : Number.NaN;
      return number >= min && number <= max ? number : undefined;
    },
  };
}

export function oneOf<const T extends string>(...choices: readonly T[]): OptionType<T> {
  return {
    label: choices.join(', ').replace(/, ([^,]*)$/, ' or $1'),
    placeholder: choices.join('|'),
    choices,
    parse: (value) => choices.find((candidate) => candidate.toLowerCase() === value.toLowerCase()),
  };
}

export const boolean: OptionType<boolean> = {
  ...oneOf('true', 'false'),
  parse: (value) => (/^(true|yes|on|1)$/i.test(value) ? true : /^(false|no|off|0)$/i.test(value) ? false : undefined),
};

export const onOff: OptionType<'on' | 'off'> = {
  ...oneOf('on', 'off'),
  parse: (value) => {
    const isOn = boolean.parse(value);
    return isOn === undefined ? undefined : isOn ? 'on' : 'off';
  },
};

export const host: OptionType<string> = {
  label: 'host name or IP address',
  placeholder: 'HOST',
  parse: (value) => (isHost(value) ? value : undefined),
};

export const httpUrl: OptionType<string> = {
  label: 'URL such as http://localhost:8081, without a user name',
  placeholder: 'URL',
  parse: (value) =>
    /^https?:\/\/[^\s/@?#]+[^\s@?#]*$/i.test(value) && URL.canParse(value)
      ? value.replace(/^\w+/, (scheme) => scheme.toLowerCase()).replace(/\/+$/, '')
      : undefined,
};

/**
 * Parses `INDEX/TOTAL`, such as `0/3`. The index counts from 0. It may follow a name, as in `bitacora-1/3`, so the name
 * of a StatefulSet's pod works.
 */
export const nodeOfSeveral: OptionType<{ readonly index: number; readonly total: number }> = {
  label: 'a node and how many there are, from 0/3 to 2/3; bitacora-1/3 is 1/3',
  placeholder: 'I/N',
  parse: (value) => {
    const [, index, total] = /^(?:.*-)?(\d{1,4})\/(\d{1,4})$/.exec(value)?.map(Number) ?? [];
    // A pod's name may have an index at or above the total, because that happens while its cluster shrinks.
    const isPod = /^.+-\d+\/[1-9]/.test(value);
    return index !== undefined && total !== undefined && (index < total || isPod) ? { index, total } : undefined;
  },
};

/** A list of origins, in the form that browsers send in the header `Origin`. */
export const originList: OptionType<readonly string[]> = {
  label: 'origin such as https://app.example.com, several separated by commas',
  placeholder: 'ORIGIN,...',
  parse: (value) =>
    listOf(value.toLowerCase(), (entry) => {
      const isOrigin = /^https?:/.test(entry) && URL.canParse(entry) && new URL(entry).origin === entry;
      return isOrigin ? entry : undefined;
    }),
};

/** Parses entries that are separated by commas. Returns undefined unless all are valid. */
export function listOf<T>(value: string, parse: (entry: string) => T | undefined): readonly T[] | undefined {
  const entries = value.split(',').map((entry) => parse(tidied(entry)));
  return entries.includes(undefined) ? undefined : (entries as T[]);
}

/**
 * The pattern of a topic's name. It allows the invalid names "." and "..": excluding them needs a look-ahead, which
 * Helm cannot read in a JSON Schema.
 */
export const topicPattern = '^[A-Za-z0-9._-]{1,241}$';

export const topicName: OptionType<string> = text(
  new RegExp(`^(?!\\.{1,2}$)${topicPattern}`),
  'name of a Kafka topic (1 to 241 of A-Z a-z 0-9 . _ -)',
  'NAME',
);

/** Names of Kafka topics, each once. */
export const topicList: OptionType<readonly [string, ...string[]]> = {
  label: `${topicName.label}, several separated by commas`,
  placeholder: 'TOPIC,...',
  parse: (value) => {
    const names = listOf(value, topicName.parse);
    return names?.length === new Set(names).size ? (names as readonly [string, ...string[]]) : undefined;
  },
};

/**
 * Parses `VALUE`, `TABLE:VALUE,TABLE:VALUE`, or both. A value without a table applies to all other tables, and is
 * stored under the empty name.
 */
export function eachTopic<T>(type: OptionType<T>, valuePattern = '[^:]+'): OptionType<ReadonlyMap<string, T>> {
  const entryPattern = new RegExp(`^(?:([\\w.-]+):)??(${valuePattern})$`);
  return {
    label: `${type.label}; for single tables TABLE:VALUE, several separated by commas`,
    placeholder: '[TABLE:]VALUE,...',
    choices: type.choices,
    parse: (text) => {
      const entries = listOf(text, (entry) => {
        const [, topic = '', name = ''] = entryPattern.exec(entry) ?? [];
        const value = type.parse(name);
        return value === undefined ? undefined : ([topic, value] as const);
      });
      const values = new Map(entries);
      return values.size === entries?.length ? values : undefined;
    },
  };
}

/** `host:port,host:port`, with IPv6 addresses in brackets. */
export const hostPortList: OptionType<readonly string[]> = {
  label: 'host:port, several separated by commas',
  placeholder: 'HOST:PORT,...',
  parse: (value) => listOf(value, (entry) => (isHostPort(entry) ? entry : undefined)),
};

const kafkaPort = 9092;
const zookeeperPort = 2181;

/** Returns the address as `host:port`, and adds `port` if it has none. Returns undefined if it is invalid. */
function withPort(address: string, port: number): string | undefined {
  return [address, `${address}:${port}`].find(isHostPort);
}

/** ZooKeeper's servers, and the path that serves as the root (`/a/b`, or empty). */
export interface ZookeeperConnect {
  readonly hosts: readonly string[];
  readonly chroot: string;
}

/** `host:port,host:port/chroot`, as ZooKeeper's own clients take it. */
export const zookeeperConnect: OptionType<ZookeeperConnect> = {
  label: 'host or host:port, several separated by commas, with an optional /chroot at the end',
  placeholder: 'HOST:PORT,...[/PATH]',
  parse: (value) => {
    const slashAt = value.indexOf('/');
    const [list, chroot] = slashAt < 0 ? [value, ''] : [value.slice(0, slashAt), value.slice(slashAt)];
    const hosts = listOf(list, (entry) => withPort(entry, zookeeperPort));
    if (hosts === undefined || !/^((\/(?!\.{1,2}(\/|$))[\w.-]+)*|\/)$/.test(chroot)) return undefined;
    return { hosts, chroot: chroot === '/' ? '' : chroot };
  },
};

/** Kafka's names for the security of a listener (`security.protocol`). */
export const securityProtocols = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const;
export type SecurityProtocol = (typeof securityProtocols)[number];

const securityProtocol = oneOf(...securityProtocols);

/**
 * Splits `SASL_SSL://host:port` into protocol and address. If the entry does not begin with a known protocol, all of it
 * is returned as the address.
 */
export function splitProtocol(entry: string): { protocol: SecurityProtocol | undefined; address: string } {
  const [, name = '', rest = ''] = /^(\w+):\/\/(.*)$/.exec(entry) ?? [];
  const protocol = securityProtocol.parse(name);
  return { protocol, address: protocol === undefined ? entry : rest };
}

/** Each entry becomes `host:port` or `PROTOCOL://host:port`. */
export const brokerList: OptionType<readonly string[]> = {
  ...hostPortList,
  parse: (value) =>
    listOf(value, (entry) => {
      const { protocol, address } = splitProtocol(entry);
      const whole = withPort(address, kafkaPort);
      return whole === undefined || protocol === undefined ? whole : `${protocol}://${whole}`;
    }),
  explain: (value) => {
    const addresses = value.split(',').map((entry) => splitProtocol(tidied(entry)).address);
    if (addresses.some((address) => address.includes('://'))) return `the protocol must be ${securityProtocol.label}`;
    if (addresses.some((address) => isIP(address) === 6)) {
      return `the end of an IPv6 address may be a port: write the address in brackets, as in [::1]:${kafkaPort}`;
    }
    return undefined;
  },
};

export interface ListenerAddress {
  readonly protocol: SecurityProtocol;
  readonly host: string;
  readonly port: number;
}

/** `PLAINTEXT://host:port`, separated by commas, like Kafka's `listeners`. Port 0 means any free port. */
export const listenerList: OptionType<readonly ListenerAddress[]> = {
  label:
    'PROTOCOL://host:port, several separated by commas; PROTOCOL is one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL',
  placeholder: 'PROTOCOL://HOST:PORT,...',
  parse: (value) =>
    listOf(value, (entry) => {
      const { protocol, address } = splitProtocol(entry);
      const [, host = '', port = ''] = /^(.+):(\d{1,5})$/.exec(address) ?? [];
      const bare = host.replace(/^\[(.*)\]$/, '$1');
      if (protocol === undefined || !isHost(bare) || Number(port) > 65535) return undefined;
      return { protocol, host: bare, port: Number(port) };
    }),
};

export interface Advertised {
  readonly host: string;
  /** If the port is undefined, the listener's own port is advertised. */
  readonly port: number | undefined;
}

/** `host` or `host:port`, one for each listener. */
export const advertisedList: OptionType<readonly Advertised[]> = {
  label: 'host or host:port for each listener, separated by commas',
  placeholder: 'HOST[:PORT],...',
  parse: (value) =>
    listOf(value, (entry) => {
      if (isHost(entry)) return { host: entry, port: undefined };
      if (!isHostPort(entry)) return undefined;
      const colon = entry.lastIndexOf(':');
      return { host: entry.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), port: Number(entry.slice(colon + 1)) };
    }),
};
