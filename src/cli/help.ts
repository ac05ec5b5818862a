import { kafkaOptions } from '../kafka/settings/kafka-options.ts';
import { flagOf, type Options, takesValue } from '../runtime/options/read-options.ts';
import type { Command } from './command.ts';

const widthMax = 110;

/** Returns the help of one command, such as the output of `bitacora topics create --help`. */
export function commandHelp(command: Command): string {
  const { path, summary, takes, isServer, unlistedFlags = {}, notes = [], examples = [] } = command;
  const flags = Object.fromEntries(
    Object.entries(command.flags).filter(([name, flag]) => !(name in unlistedFlags || flag.isUnlisted)),
  );
  // The options for the connection to Kafka get their own section, because all commands other than servers share them.
  const isShared = (name: string) => !isServer && name in kafkaOptions;
  const own = Object.fromEntries(Object.entries(flags).filter(([name]) => !isShared(name)));
  const usage = ['bitacora', ...path, takes, Object.keys(flags).length > 0 && '[OPTIONS]'].filter(Boolean);
  return [
    `bitacora ${path.join(' ')}: ${summary}`,
    '',
    `Usage: ${usage.join(' ')}`,
    ...notes.flatMap((note) => ['', ...wrap(note, '')]),
    ...(Object.keys(own).length > 0 ? ['', 'Options:', ...optionLines(own)] : []),
    ...(examples.length > 0 ? ['', 'Examples:', ...examples.map((example) => `  ${example}`)] : []),
    ...(Object.keys(flags).some(isShared) ? ['', 'Connection to Kafka:', ...optionLines(kafkaOptions)] : []),
    '',
  ].join('\n');
}

/**
 * Returns the output of `bitacora --help`. With a `group` such as `topics`, it lists only the commands of that group.
 */
export function overview(commands: readonly Command[], group: readonly string[]): string {
  const listed = commands.filter(({ path }) => group.every((word, i) => path[i] === word));
  const names = listed.map(({ path, takes = '' }) => `${path.join(' ')} ${takes}`.trim());
  const width = Math.max(...names.map((name) => name.length));
  const name = ['bitacora', ...group].join(' ');
  const headingOf = ({ task }: Command): string => (group.length === 0 && task) || 'Commands';
  return [
    ...(group.length === 0
      ? [
          'bitacora is a database over Kafka topics: it keeps them in memory as tables, for look-ups, queries, SQL and live results.',
          'It also has tools for any Kafka.',
          '',
        ]
      : []),
    `Usage: ${name} COMMAND [OPTIONS]`,
    ...listed.flatMap((command, i) => [
      ...(i > 0 && headingOf(command) === headingOf(listed[i - 1]!) ? [] : ['', `${headingOf(command)}:`]),
      `  ${names[i]!.padEnd(width)}  ${command.summary}`,
    ]),
    '',
    `Run "${name} COMMAND --help" for the options of a command.`,
    ...(group.length === 0 ? ['Run "bitacora --version" for the version.'] : []),
    '',
  ].join('\n');
}

function optionLines(options: Options): string[] {
  return Object.entries(options).flatMap(([name, option]) => {
    const short = option.short === undefined ? '' : `-${option.short}, `;
    const flag = `  ${short}${flagOf(name, option)}`;
    if (!takesValue(option)) return [flag, ...wrap(option.help, '      ')];
    const { type, env, alias, many, secret, defaultNote, default: fallback = defaultNote } = option;
    const more = `${many ? ' Can be repeated.' : ''}${fallback ? ` Default: ${fallback}.` : ''}${alias ? ` Also --${alias}.` : ''}`;
    if (secret) {
      return [`  ${env}=${type.placeholder}  (or ${env}_FILE=FILE; not a flag)`, ...wrap(option.help + more, '      ')];
    }
    const variable = env === undefined ? '' : `  (or ${env})`;
    return [`${flag} ${type.placeholder}${variable}`, ...wrap(option.help + more, '      ')];
  });
}

export function wrap(text: string, indent: string, columns = widthMax): string[] {
  const lines = [''];
  for (const word of text.split(' ')) {
    const line = lines.at(-1)!;
    if (line !== '' && indent.length + line.length + 1 + word.length > columns) lines.push(word);
    else lines[lines.length - 1] = line === '' ? word : `${line} ${word}`;
  }
  return lines.map((line) => indent + line);
}
