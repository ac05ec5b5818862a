import { parseArgs } from 'node:util';
import { FatalError } from '../errors.ts';
import { existingPath, mayHaveSecret, oddities, tidied } from './as-typed.ts';
import { optionText, readOptionBytes } from './option-files.ts';
import { isEmptyAsTyped, type Option, type OptionType, type SettingsFile, type Switch } from './option-types.ts';
import { foreignHint, nameIn, prefixed, variablesOf, withoutServiceLinks } from './variable-names.ts';

/** Options by name. As a flag, an option has the same name in kebab case, unless it has a `flag`. */
export type Options = Readonly<Record<string, Option | Switch>>;

type ValueOf<O> = O extends { readonly type: OptionType<infer T> }
  ? O extends { readonly many: true }
    ? readonly T[]
    : O extends { readonly default: string }
      ? T
      : T | undefined
  : boolean;

/** The values of options; undefined for those that have no default and are not set. */
export type ValuesOf<O> = { readonly [Name in keyof O]: ValueOf<O[Name]> };

/** An error in the arguments of the command line. */
export class UsageError extends FatalError {}

export function takesValue(option: Option | Switch): option is Option {
  return 'type' in option;
}

/** `nullValue` → `--null-value`. */
export function flagOf(name: string, option: Option | Switch): string {
  const flag = takesValue(option) ? option.flag : undefined;
  return `--${flag ?? name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** The flag, and its alias if it has one. */
export function flagsOf(name: string, option: Option | Switch): string[] {
  const alias = takesValue(option) ? option.alias : undefined;
  return [flagOf(name, option), ...(alias === undefined ? [] : [`--${alias}`])];
}

export interface ReadOptions<O> {
  readonly values: ValuesOf<O>;
  readonly positionals: readonly string[];
  /**
   * Warnings about values that look like mistakes but are used as they are, and about the ignored settings of a file.
   */
  readonly warnings: readonly string[];
  /**
   * A copy of the environment in which each option's variable has the value that took effect, even if a flag or a file
   * set it. Reading the options from this copy gives the same values.
   */
  readonly variables: NodeJS.ProcessEnv;
  /** Where each value comes from, by the name of its option. Defaults are absent. */
  readonly sources: ReadonlyMap<string, string>;
  /**
   * The variable names of the options that were set by a flag or in the environment, rather than by a file or a
   * default.
   */
  readonly given: ReadonlySet<string>;
  /** The refusals that `withRefusals` has gathered. */
  readonly refusals?: readonly string[];
}

/** A setting of a configuration file that stands in for a variable. */
export interface FileVariable {
  /** Where the setting stands, such as `bitacora.yaml, line 3: apiPort`. */
  readonly source: string;
  readonly text: string;
}

/** The arguments other than flags. */
export function readPositionals(options: Options, argv: readonly string[]): readonly string[] {
  return readFlags(options, argv).positionals;
}

/** Returns the names of the options that the arguments set by a flag. It reads no variable and parses no value. */
export function givenFlags(options: Options, argv: readonly string[]): string[] {
  return [...readFlags(options, argv).flagTexts.keys()];
}

/**
 * Reads a single option that is needed before the others can be read. Returns its value and the flag or variable that
 * set it, or undefined if it is unset.
 */
export function readOption(
  options: Options,
  name: string,
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
): { readonly value: unknown; readonly source: string } | undefined {
  const option = options[name] as Option;
  const text = readFlags(options, argv).flagTexts.get(name)?.at(-1);
  const setting: Setting | undefined =
    text === undefined ? inEnvironment(option, environment, []) : { source: flagOf(name, option), texts: [text] };
  return setting && { value: parseValue(option, setting, []), source: setting.source };
}

/**
 * Reads options from the flags, the environment and `file`, in that order of precedence. A variable with the prefix
 * `BITACORA_` overrides one without it. An empty variable counts as unset. An invalid flag throws a `UsageError`, and
 * an invalid variable a `FatalError`. The message is one line that says what is wrong and what was expected.
 */
export function readOptions<const O extends Options>(
  options: O,
  argv: readonly string[],
  wholeEnvironment: NodeJS.ProcessEnv,
  file: ReadonlyMap<string, FileVariable> = new Map(),
): ReadOptions<O> {
  const { flagTexts, positionals } = readFlags(options, argv);
  const values: Record<string, unknown> = {};
  const warnings: string[] = [];
  const envs = Object.values(options).flatMap((option) => (takesValue(option) && option.env) || []);
  const environment = withoutServiceLinks(envs, wholeEnvironment, warnings);
  const variables = { ...environment };
  const sources = new Map<string, string>();
  const given = new Set<string>();
  const unset: (readonly [string, Option])[] = [];
  for (const [name, option] of Object.entries(options)) {
    const texts = flagTexts.get(name) ?? [];
    if (!takesValue(option)) {
      values[name] = texts.length > 0;
      continue;
    }
    const flag = flagOf(name, option);
    if (option.secret && texts.length > 0) {
      throw new UsageError(`${flag} would show the secret to everybody on this machine: set ${secretPlaces(option)}`);
    }
    const flagged = texts.map((text) => parseValue(option, { source: flag, texts: [text] }, warnings));
    // A flag may be repeated only if its option takes many values, or can also be set by an environment variable. In
    // the second case the last flag wins, because scripts append a flag to override such a setting.
    if (flagged.length > 1 && !option.many && !option.env) {
      throw new UsageError(`${flag} is given ${flagged.length} times`);
    }
    if (option.env) dropPrefix(option.env, option, environment, variables);
    if (option.env && texts.length > 0) {
      variables[option.env] = texts.at(-1);
      given.add(option.env);
      sources.set(name, flag);
    }
    if (option.many) values[name] = flagged;
    else if (flagged.length > 0) values[name] = flagged.at(-1);
    else {
      const { env = '' } = option;
      const own = inEnvironment(option, environment, warnings);
      if (own !== undefined) for (const each of variablesOf(env, option)) given.add(each);
      const setting = own ?? inConfigFile(option, file, warnings);
      if (setting !== undefined) {
        values[name] = parseValue(option, setting, warnings);
        sources.set(name, setting.source);
      } else {
        values[name] = option.default === undefined ? undefined : option.type.parse(option.default);
        unset.push([name, option]);
      }
    }
  }
  for (const [env, { text }] of file) {
    if (!given.has(env) && isEmptyAsTyped(variables[env] ?? '')) variables[env] = text;
  }
  for (const [name, option] of Object.entries(options)) {
    if (!takesValue(option) || option.readSettings === undefined || values[name] === undefined) continue;
    const settings = option.readSettings(values[name] as string);
    const found = inSettingsFile(`${option.env}`, settings, options, unset, warnings);
    Object.assign(values, found);
    for (const each of Object.keys(found)) sources.set(each, `${option.env}`);
  }
  return { values: values as ValuesOf<O>, positionals, warnings, variables, sources, given };
}

/**
 * Returns the values that a settings file gives to the options in `unset`, which nothing else has set. `source` is the
 * variable that names the file.
 */
function inSettingsFile(
  source: string,
  { settings, ignored }: SettingsFile,
  options: Options,
  unset: readonly (readonly [string, Option])[],
  warnings: string[],
): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  const names = new Set(ignored);
  for (const [env, setting] of settings) {
    const [name, option] = unset.find(([, each]) => each.env === env) ?? [];
    if (name !== undefined && option !== undefined) {
      // Hide the value in errors. Its line may have been joined with the next one by mistake, and that line may have a
      // secret.
      values[name] = parseValue(
        { ...option, hidden: true },
        { source: `${setting.name} in ${source}`, texts: [setting.text] },
        [],
      );
    } else {
      const isSet = Object.values(options).some((each) => takesValue(each) && each.env === env);
      names.add(isSet ? `${setting.name} (${env} is set)` : setting.name);
    }
  }
  if (names.size > 0) warnings.push(`these settings in ${source} are ignored: ${[...names].join(', ')}`);
  return values;
}

/** Names the two variables that can hold a secret, for an error message. */
export function secretPlaces({ env }: Option): string {
  return `${env}, or ${env}_FILE to the path of a file with it`;
}

/** The text that the user has given for an option. */
interface Setting {
  /** The flag or variable that has set the option. */
  readonly source: string;
  /** The candidate texts to parse, starting with the most literal one. */
  readonly texts: readonly [string, ...string[]];
}

/**
 * If an option is set as `BITACORA_NAME`, renames that variable to `NAME` in `variables`, so that later code has to
 * check only one name. For a secret, it also renames `BITACORA_NAME_FILE` to `NAME_FILE`.
 */
function dropPrefix(env: string, option: Option, environment: NodeJS.ProcessEnv, variables: NodeJS.ProcessEnv): void {
  if (nameIn(environment, env, option) === env) return;
  for (const name of variablesOf(env, option)) {
    variables[name] = environment[prefixed(name)];
    delete variables[prefixed(name)];
  }
}

function inEnvironment(option: Option, environment: NodeJS.ProcessEnv, warnings: string[]): Setting | undefined {
  if (option.env === undefined) return undefined;
  const env = nameIn(environment, option.env, option);
  return inVariable(env, option, environment) ?? inSecretFile(env, option, environment, warnings);
}

function inVariable(env: string, { type }: Option, environment: NodeJS.ProcessEnv): Setting | undefined {
  const text = environment[env];
  if (!text || (isEmptyAsTyped(text) && type.parse(text) === undefined)) return undefined;
  return { source: env, texts: [text] };
}

function inConfigFile(
  option: Option,
  file: ReadonlyMap<string, FileVariable>,
  warnings: string[],
): Setting | undefined {
  const direct = file.get(option.env ?? '');
  if (direct !== undefined) return { source: direct.source, texts: [direct.text] };
  const path = option.secret && file.get(`${option.env}_FILE`);
  return path ? { ...secretIn(path.source, path.text, warnings), source: path.source } : undefined;
}

function inSecretFile(
  env: string,
  { secret }: Option,
  environment: NodeJS.ProcessEnv,
  warnings: string[],
): Setting | undefined {
  const source = `${env}_FILE`;
  const path = secret && environment[source];
  return !path || isEmptyAsTyped(path) ? undefined : secretIn(source, path, warnings);
}

function secretIn(source: string, path: string, warnings: string[]): Setting {
  const found = existingPath(path);
  const bytes = readOptionBytes(source, found);
  warnings.push(...warningsAbout(source, found, true));
  const decoded = optionText(source, found, bytes).replace(/^[\r\n]+|[\r\n]+$/g, '');
  // Return two candidates for the secret, of which the first valid one is used. The first is the file's exact text
  // without its last line break. The second is decoded (from UTF-16, for example) and has no blank lines around it. The
  // exact text comes first because other nodes may sign their requests with it, and a cleaned-up secret would not match
  // theirs.
  return { source: `the text in ${source}`, texts: [bytes.toString('utf8').replace(/\r?\n$/, ''), decoded] };
}

function readFlags(options: Options, argv: readonly string[]) {
  const names = new Map(
    Object.entries(options).flatMap(([name, option]) => flagsOf(name, option).map((flag) => [flag, name])),
  );
  const known = [...names].map(([flag, name]) => {
    const { short } = options[name]!;
    return [
      flag.slice(2),
      { type: takesValue(options[name]!) ? 'string' : 'boolean', ...(short && { short }) },
    ] as const;
  });
  const flagTexts = new Map<string, string[]>();
  const { tokens, positionals } = parseArgs({
    args: [...argv],
    options: Object.fromEntries(known),
    strict: false,
    tokens: true,
  });
  for (const token of tokens) {
    if (token.kind !== 'option') continue;
    const { rawName: flag, value, inlineValue } = token;
    const name = names.get(`--${token.name}`);
    if (name === undefined) throw new UsageError(`unknown option ${flag}${suggestion(flag, [...names.keys()])}`);
    if (!takesValue(options[name]!)) {
      if (value !== undefined) throw new UsageError(`${flag} takes no value`);
    } else if (value === undefined) throw new UsageError(`${flag} needs a value`);
    else if (!inlineValue && looksLikeFlag(value, options[name] as Option)) {
      throw new UsageError(`${flag} needs a value; write ${flag}=VALUE if it starts with a dash`);
    }
    flagTexts.set(name, [...(flagTexts.get(name) ?? []), value ?? '']);
  }
  return { flagTexts, positionals };
}

function looksLikeFlag(value: string, { mayBeginWithDash }: Option): boolean {
  return mayBeginWithDash ? value.startsWith('--') : /^-(?!\d+$)./.test(value);
}

/** Returns the arguments without the values that only look like flags, such as the `-v` of `--sort -v`. */
export function withoutDashedValues(options: Options, argv: readonly string[]): string[] {
  const flags = Object.entries(options).flatMap(([name, option]) =>
    takesValue(option) && option.mayBeginWithDash ? flagsOf(name, option) : [],
  );
  return argv.filter((word, at) => word.startsWith('--') || !flags.includes(argv[at - 1] ?? ''));
}

/**
 * Parses an option's value, or throws if it is invalid. It first tries the text as typed, and then without surrounding
 * white space and quotes. So a value that is valid as typed is never changed.
 */
export function parseValue(
  { type, env, secret, hidden }: Option,
  { source, texts }: Setting,
  warnings: string[],
): unknown {
  const tidy = tidied(texts.at(-1)!);
  for (const text of [...texts, tidy]) {
    const value = type.parse(text);
    if (value === undefined) continue;
    // Warn only for options that have a variable. The other flags carry data, such as a key, in which quotes or spaces
    // may be intended.
    if (value === text && env !== undefined) warnings.push(...warningsAbout(source, text, type.isPath === true));
    return value;
  }
  const [text] = texts;
  const shown =
    secret || hidden || mayHaveSecret(text)
      ? '(hidden)'
      : JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}…` : text);
  const Fault = source.startsWith('--') ? UsageError : FatalError;
  const message = `${source} is ${shown}: ${type.explain?.(tidy) ?? `expected ${type.label}`}${foreignHint(source)}`;
  if (!type.isFixed || gatheredRefusals === undefined) throw new Fault(message);
  gatheredRefusals.push(message);
  return undefined;
}

let gatheredRefusals: string[] | undefined;

/** Runs `read`, and returns the refusals of fixed settings with its result, instead of throwing the first one. */
export function withRefusals<T extends object>(read: () => T): T & { readonly refusals: readonly string[] } {
  const refusals: string[] = [];
  gatheredRefusals = refusals;
  try {
    return { ...read(), refusals };
  } finally {
    gatheredRefusals = undefined;
  }
}

function warningsAbout(source: string, text: string, isPath: boolean): string[] {
  const found = oddities(text, isPath).join(' and ');
  if (found === '') return [];
  return [
    `${source} has ${found}. That counts as part of the ${isPath ? 'path' : 'value'}: remove it unless you mean it`,
  ];
}

/** Returns a hint such as `; did you mean --api-port?` if a known word looks like `word`, or ends in it. */
export function suggestion(word: string, known: readonly string[]): string {
  return didYouMean(nearestNames(word, known));
}

export function didYouMean(names: readonly string[]): string {
  return names.length === 0 ? '' : `; did you mean ${names.join(' or ')}?`;
}

/** Returns the known names that are nearest to a misspelt word. Pass `known` in lower case, with hyphens. */
export function nearestNames(word: string, known: readonly string[]): string[] {
  const written = word.toLowerCase().replaceAll('_', '-');
  const ending = written.replace(/^-+/, '-');
  const nearest = known
    .map((candidate) => ({ candidate, edits: candidate.endsWith(ending) ? 0 : editsBetween(written, candidate) }))
    .filter(({ edits }) => edits <= Math.min(3, written.length / 2))
    .sort((a, b) => a.edits - b.edits);
  return nearest.filter(({ edits }) => edits === nearest[0]!.edits).map(({ candidate }) => candidate);
}

/**
 * Returns the edit distance: how many letters must be inserted, removed, replaced or swapped with the next (optimal
 * string alignment).
 */
export function editsBetween(from: string, to: string): number {
  let before: number[] = [];
  let row = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (const [index, letter] of [...from].entries()) {
    const next = [index + 1];
    for (let column = 0; column < to.length; column += 1) {
      const replaced = row[column]! + (letter === to[column] ? 0 : 1);
      const isSwap = letter === to[column - 1] && from[index - 1] === to[column];
      const swapped = isSwap ? before[column - 1]! + 1 : replaced;
      next.push(Math.min(replaced, swapped, row[column + 1]! + 1, next[column]! + 1));
    }
    before = row;
    row = next;
  }
  return row[to.length]!;
}
