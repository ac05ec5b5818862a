#!/usr/bin/env node
import { commandsFor } from './cli/command-loaders.ts';
import { dispatch, isVersionAlone, withDefault } from './cli/dispatch.ts';
import { Output } from './cli/print/output.ts';
import { FatalError } from './runtime/errors.ts';
import { stopSignals } from './runtime/process-end.ts';
import { printableLines } from './runtime/terminal-text.ts';

// Data files hold all keys and values, so only their owner may read them.
process.umask(0o077);
const output = new Output(process.stdout);

function interrupted(): AbortSignal {
  const controller = new AbortController();
  const abort = (): void => {
    // Without a listener, the next signal ends the process.
    for (const signal of stopSignals) process.off(signal, abort);
    controller.abort();
  };
  for (const signal of stopSignals) process.on(signal, abort);
  return controller.signal;
}

/** Tunes V8 for a command that may read a whole topic or file. Call it after the command's modules are loaded. */
async function tuneFor(word: string): Promise<void> {
  const isReader = ['search', 'query', 'sql'].includes(word);
  // Imports node:http before V8's flags change, because Node.js then stops using the cached code of its own modules.
  if (word === 'load') await import('node:http');
  if (isReader || word === 'load') (await import('./runtime/garbage.ts')).collectSeldom();
  if (!isReader && word !== 'explore' && word !== 'load') return;
  const { optimizeOnlyHotCode, trustKernels } = await import('./runtime/optimizer.ts');
  optimizeOnlyHotCode();
  if (isReader) trustKernels();
}

try {
  const words = withDefault(process.argv.slice(2));
  const commands = isVersionAlone(words) ? [] : await commandsFor(words[0]!, words);
  await tuneFor(words[0]!);
  const code = await dispatch(commands, words, {
    environment: process.env,
    stdin: process.stdin,
    output,
    note: (line) => void process.stderr.write(`${line}\n`),
    terminal: process.stderr.isTTY && process.env.TERM !== 'dumb' ? process.stderr : undefined,
    interrupted,
  });
  await output.flush().catch((error: unknown) => {
    // Ignore an output error if the command has already failed. It may be the very error that made the command fail,
    // and that has been reported.
    if (code === 0) throw error;
  });
  // After a success, the process is not ended here, because a node keeps running after its command has returned. After
  // a failure, the exit is forced, because a connection that hangs could keep the process alive.
  if (code !== 0) process.exit(code);
} catch (error) {
  // A fault of the environment is reported in one line. A bug in the program is reported with its stack.
  process.stderr.write(
    printableLines(error instanceof FatalError ? `bitacora: ${error.message}\n` : `${(error as Error).stack}\n`),
  );
  process.exit(1);
}
