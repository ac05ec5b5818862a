import type { Readable } from 'node:stream';
import type { KafkaConnection } from '../kafka/options.ts';
import { kafkaConnection } from '../kafka/settings/kafka-connection.ts';
import { kafkaOptions } from '../kafka/settings/kafka-options.ts';
import { withRenewal } from '../kafka/settings/renewal.ts';
import { type Options, readOptions, takesValue, type ValuesOf } from '../runtime/options/read-options.ts';
import { type ConfigFile, fileOptions, readWithFile } from '../server/config/config-file.ts';
import { options } from '../server/config/options.ts';
import type { Output } from './print/output.ts';
import type { Terminal } from './print/progress-bar.ts';

export interface CliContext {
  /**
   * The environment variables. When a command runs, this also has the options that were set by flags or in CONFIG_FILE,
   * each under the name of its environment variable.
   */
  readonly environment: NodeJS.ProcessEnv;
  readonly stdin: Readable;
  readonly output: Output;
  /** Writes a line to stderr, for text that is meant for people and not for pipes. */
  note(line: string): void;
  /** Standard error, if it is a terminal that can redraw a line. */
  readonly terminal?: Terminal | undefined;
  /** Returns a signal that aborts at the first SIGINT or SIGTERM. A second SIGINT or SIGTERM ends the process. */
  interrupted(): AbortSignal;
}

export interface CommandInput<O> {
  readonly flags: ValuesOf<O>;
  readonly positionals: readonly string[];
  readonly file?: ConfigFile | undefined;
  /**
   * Where each option's value came from (a flag, a variable or the file), by the option's name. An option that has its
   * default value is not listed.
   */
  readonly sources?: ReadonlyMap<string, string>;
  /** The refusals of options that the command's own `read` has gathered. The command must fail with them. */
  readonly refusals?: readonly string[];
}

export interface Command<O = Options, Input = CommandInput<O>> {
  /** The words that name the command, such as `['topics', 'create']`. */
  readonly path: readonly string[];
  readonly summary: string;
  /** The heading under which `bitacora --help` lists the command. The list in commands.ts sets it. */
  readonly task?: string;
  /**
   * The arguments other than flags. `NAME` means one, `NAME...` one or more, `[NAME]` one or none, `[NAME...]` any
   * number, and `KEY [VALUE]` one or two. A command without `takes` accepts no arguments.
   */
  readonly takes?: string;
  readonly flags: O;
  /** Flags that the help does not list one by one, because one of the command's `notes` mentions them as a group. */
  readonly unlistedFlags?: Options;
  /**
   * Returns the names of the options that do not apply, given the names of those that have a flag. Their variables are
   * not read. It throws a `UsageError` if the flags do not combine.
   */
  unusedFlags?(given: readonly string[]): readonly string[];
  /** Whether the command is a server, which runs until it is stopped. */
  readonly isServer?: true;
  /** Paragraphs of the help that a user should read before using the command. */
  readonly notes?: readonly string[];
  readonly examples?: readonly string[];
  /** Reads the options, including a configuration file. A command without `read` gets only flags and variables. */
  readonly read?: typeof readWithFile;
  run(input: Input, context: CliContext): Promise<void>;
}

export const toolConfigFile = {
  ...options.configFile,
  help: 'YAML or JSON file with options, as a node takes it. Flags and variables win over it.',
};

const fileVariables = new Set([...fileOptions.values()].map(({ env }) => env));

/**
 * Defines a command. The types of its flags are inferred for `run`, and then erased so that all commands fit into one
 * list. If a configuration file can set one of the command's options, the flag --config-file is added.
 */
export function command<const O extends Options>(definition: Command<O>): Command {
  const takesFile = Object.values(definition.flags).some((flag) => takesValue(flag) && fileVariables.has(flag.env));
  const flags = takesFile ? { configFile: toolConfigFile, ...definition.flags } : definition.flags;
  return { read: readWithFile, ...definition, flags } as unknown as Command;
}

/** Defines a command that connects to Kafka, and adds the options of the connection to its flags. */
export function kafkaCommand<const O extends Options>(
  definition: Command<O, CommandInput<O> & { readonly connection: KafkaConnection }>,
): Command {
  return command({
    ...definition,
    flags: { ...definition.flags, ...kafkaOptions },
    async run(input, context) {
      const { brokerPort } = readOptions({ brokerPort: options.brokerPort }, [], context.environment).values;
      const note = (line: string): void => context.note(`bitacora: ${line}`);
      const first = kafkaConnection(input.flags, brokerPort, 'bitacora-cli');
      const connection = withRenewal(first, context.environment, { error: note, info: note });
      await definition.run({ ...input, connection }, context);
    },
  });
}
