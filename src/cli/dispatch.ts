import { FatalError } from '../runtime/errors.ts';
import {
  givenFlags,
  readOptions,
  readPositionals,
  suggestion,
  UsageError,
  withoutDashedValues,
} from '../runtime/options/read-options.ts';
import { printable } from '../runtime/terminal-text.ts';
import { packageVersion } from '../runtime/version.ts';
import type { CliContext, Command } from './command.ts';

/**
 * The value of `takes` for a command whose optional argument is the path of a configuration file. The argument then
 * counts as --config-file.
 */
export const configFileArgument = '[CONFIG_FILE]';

const helpWords = ['--help', '-h'];
const versionWords = ['--version', '-v'];

/**
 * Inserts the default command `start` if the arguments are empty or begin with a flag other than --help or --version.
 */
export function withDefault(argv: readonly string[]): readonly string[] {
  const [first] = argv;
  const isBare = first === undefined || (first.startsWith('-') && ![...helpWords, ...versionWords].includes(first));
  return isBare ? ['start', ...argv] : argv;
}

/** Whether the arguments ask only for the version, which needs no command. */
export function isVersionAlone(words: readonly string[]): boolean {
  return words.length === 1 && versionWords.includes(words[0]!);
}

/**
 * Runs the command that the arguments name. Returns the exit code: 0 for success, 2 for wrong arguments, or else the
 * error's own, which is usually 1.
 */
export async function dispatch(
  commands: readonly Command[],
  argv: readonly string[],
  context: CliContext,
): Promise<number> {
  const { output } = context;
  // Escape control characters in notes, because notes quote text from servers, files and keys.
  const note = (line: string): void => context.note(printable(line));
  const words = withDefault(argv);
  const command = commands.find(({ path }) => path.every((word, i) => words[i] === word));
  const group = commands.some(({ path }) => path.length > 1 && path[0] === words[0]) ? words.slice(0, 1) : [];
  const path = command?.path ?? group;
  const rest = words.slice(path.length);
  // After `--`, nothing is a flag.
  const flags = withoutDashedValues(
    command?.flags ?? {},
    rest.includes('--') ? rest.slice(0, rest.indexOf('--')) : rest,
  );
  try {
    if (flags.some((word) => helpWords.includes(word)) || (command === undefined && rest[0] === 'help')) {
      const { commandHelp, overview } = await import('./help.ts');
      await output.write(command === undefined ? overview(commands, group) : commandHelp(command));
    } else if (flags.some((word) => versionWords.includes(word))) await output.line(packageVersion());
    else if (command === undefined) throw unknownCommand(commands, group, rest[0]);
    else await run(command, rest, { ...context, note });
    return 0;
  } catch (error) {
    if (!(error instanceof FatalError)) throw error;
    note(`bitacora: ${error.message}`);
    if (!(error instanceof UsageError)) return error.exitCode;
    note(`Run "${['bitacora', ...path, '--help'].join(' ')}" for help.`);
    // A server exits with 1 for any reason that keeps it from starting, even for wrong arguments.
    return command?.isServer ? 1 : 2;
  }
}

function unknownCommand(commands: readonly Command[], group: readonly string[], word: string | undefined): UsageError {
  const inGroup = commands.filter(({ path }) => group.every((name, i) => path[i] === name));
  const words = [...new Set(inGroup.map(({ path }) => path[group.length]!))];
  if (word === undefined) return new UsageError(`"${group.join(' ')}" needs a command: ${words.join(', ')}`);
  const hint = suggestion(word, words) || `; expected ${words.join(', ')}`;
  return new UsageError(`unknown command ${JSON.stringify([...group, word].join(' '))}${hint}`);
}

async function run(command: Command, argv: readonly string[], context: CliContext): Promise<void> {
  const [path] = command.takes === configFileArgument ? readPositionals(command.flags, argv) : [];
  const words = path === undefined ? argv : [`--config-file=${path}`, ...argv];
  const unused = command.unusedFlags?.(givenFlags(command.flags, words)) ?? [];
  const used = Object.fromEntries(Object.entries(command.flags).filter(([name]) => !unused.includes(name)));
  const { environment } = context;
  const read = command.read?.(used, words, environment) ?? {
    ...readOptions(used, words, environment),
    file: undefined,
  };
  const { values: flags, positionals, warnings, variables, file, sources, refusals = [] } = read;
  for (const warning of warnings) context.note(`bitacora: warning: ${warning}`);
  const { takes = '' } = command;
  const name = command.path.join(' ');
  if (/^[^[]/.test(takes) && positionals.length === 0) throw new UsageError(`"${name}" needs ${takes}`);
  const surplus = takes.includes('...') ? undefined : positionals[takes.split(' ').filter(Boolean).length];
  if (surplus !== undefined) throw new UsageError(`"${name}" does not take ${JSON.stringify(surplus)}`);
  await command.run({ flags, positionals, file, sources, refusals }, { ...context, environment: variables });
}
