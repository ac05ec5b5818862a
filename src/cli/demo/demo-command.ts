import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { prepareThread } from '../../broker/hosted-broker.ts';
import { FatalError } from '../../runtime/errors.ts';
import { integer } from '../../runtime/options/option-types.ts';
import { exitWhenIdle, limitStopping, stopSignals } from '../../runtime/process-end.ts';
import { command } from '../command.ts';
import { noBrowserFlag, openBrowser } from '../open-browser.ts';

/** The default port differs from a node's, so that no program takes the demo for the node that has its data. */
const defaultPort = 8072;

export const demoCommand = command({
  path: ['demo'],
  summary: 'try the console and the commands on a made-up shop',
  flags: {
    port: {
      type: integer(0, 65535),
      defaultNote: `${defaultPort}, or a free one if that is taken`,
      help: 'Port of the console, on 127.0.0.1. 0: any free one.',
    },
    ...noBrowserFlag,
  },
  notes: [
    'The demo starts a broker and a node of its own in a temporary folder, and deletes that when it stops. It ignores variables such as BROKER_LIST and DATA_DIR, so it touches none of your data. See docs/QUICKSTART.md.',
  ],
  async run({ flags }, { environment, output, note }) {
    const signal = stopping();
    const folder = temporaryFolder();
    // Node.js aborts with a failed assertion if it exits after its terminal has gone. So the signal ends the process,
    // once the folder is deleted.
    if (process.platform !== 'win32') process.once('SIGHUP', () => process.on('exit', hangUp));
    // The broker's thread loads its modules while this thread loads those of the node.
    prepareThread();
    const { runDemo } = await import('./demo.ts');
    const onReady = async ({ url, brokerList }: { url: string; brokerList: string }): Promise<void> => {
      note('This is a demo of a shop. All its data is made up. Ctrl-C stops it, and deletes the data.');
      note(`Kafka clients connect to ${brokerList}. Open the console at:`);
      await output.line(url);
      await output.flush();
      if (process.stdout.isTTY && !flags.noBrowser) openBrowser(url, environment);
    };
    await runDemo({ folder, port: flags.port, defaultPort, signal, onReady });
    await exitWhenIdle(0);
  },
});

/**
 * Returns a signal that aborts when the user stops the demo or closes its terminal. A second Ctrl-C does not end the
 * process, as it does for other commands, because that would leave the folder behind.
 */
function stopping(): AbortSignal {
  const controller = new AbortController();
  for (const name of new Set([...stopSignals, 'SIGHUP' as const])) process.on(name, () => controller.abort());
  controller.signal.addEventListener('abort', () => limitStopping());
  return controller.signal;
}

function hangUp(): void {
  process.removeAllListeners('SIGHUP');
  process.kill(process.pid, 'SIGHUP');
}

/** Creates a folder that is deleted when the process ends, also after an error. */
function temporaryFolder(): string {
  try {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-demo-'));
    process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
    return folder;
  } catch (error) {
    const advice = 'set TMPDIR to a folder in which you may write';
    throw new FatalError(`cannot create a temporary folder (${(error as Error).message}): ${advice}`, { cause: error });
  }
}
