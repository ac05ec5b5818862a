import { flagsOf, UsageError } from '../runtime/options/read-options.ts';
import { type Command, command } from './command.ts';

const scripts = {
  bash: bashScript,
  zsh: (commands: readonly Command[]) =>
    `autoload -U compinit bashcompinit && compinit && bashcompinit\n${bashScript(commands)}`,
  fish: fishScript,
};

/** `commands` is a function, because the list of all commands includes this one. */
export function completionCommand(commands: () => readonly Command[]): Command {
  return command({
    path: ['completion'],
    summary: 'print a script that completes commands and options in bash, zsh or fish',
    takes: 'SHELL',
    flags: {},
    examples: ["echo 'source <(bitacora completion bash)' >> ~/.bashrc", 'bitacora completion fish | source'],
    async run({ positionals: [shell = ''] }, { output }) {
      if (!Object.hasOwn(scripts, shell)) {
        throw new UsageError(`expected bash, zsh or fish, not ${JSON.stringify(shell)}`);
      }
      await output.write(scripts[shell as keyof typeof scripts](commands()));
    },
  });
}

/**
 * Returns each incomplete command with the words that may follow it. For example, `topics` may be followed by `create`
 * or `list`.
 */
function nextWords(commands: readonly Command[]): [before: string, words: string][] {
  const befores = new Set(commands.flatMap(({ path }) => path.map((_, i) => path.slice(0, i).join(' '))));
  return [...befores].map((before) => {
    const depth = before.split(' ').filter(Boolean).length;
    const next = commands
      .filter(({ path }) => path.slice(0, depth).join(' ') === before)
      .map(({ path }) => path[depth]);
    return [before, [...new Set(next)].join(' ')];
  });
}

function flagWords({ flags }: Command): string {
  const names = Object.entries(flags).flatMap(([name, option]) => ('secret' in option ? [] : flagsOf(name, option)));
  return ['--help', ...names].join(' ');
}

/** Returns the completion script for bash. Where no command or flag matches, the shell completes file names. */
function bashScript(commands: readonly Command[]): string {
  return `_bitacora() {
  local word="\${COMP_WORDS[COMP_CWORD]}" words=
  case "\${COMP_WORDS[*]:1:$((COMP_CWORD - 1))}|$word" in
${commands.map((each) => `    '${each.path.join(' ')}'*'|-'*) words='${flagWords(each)}' ;;`).join('\n')}
${nextWords(commands)
  .map(([before, words]) => `    '${before}|'*) words='${words}' ;;`)
  .join('\n')}
  esac
  COMPREPLY=($(compgen -W "$words" -- "$word"))
}
complete -o default -F _bitacora bitacora
`;
}

function fishScript(commands: readonly Command[]): string {
  const rule = (options: string, pattern: string, words: string) =>
    `complete -c bitacora ${options}-n 'string match -q -- "${pattern}" (string join " " (commandline -opc))' -a '${words}'\n`;
  return [
    ...commands.map((each) => rule('', `bitacora ${each.path.join(' ')}*`, flagWords(each))),
    ...nextWords(commands).map(([before, words]) => rule('-f ', `bitacora ${before}`.trim(), words)),
  ].join('');
}
