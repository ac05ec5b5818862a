import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { freePort } from '../kafka/ports.ts';
import { program } from '../nodes/cli-process.ts';
import { until } from '../until.ts';
import type { Step } from './code-blocks.ts';

const examples = fileURLToPath(new URL('../../../examples', import.meta.url));

/** What pages call and a test must not: the program is installed and built, and only one machine is there. */
const programs = {
  bitacora: `exec "${process.execPath}" "${program}" "$@"`,
  npm: 'case "$*" in start) exec bitacora start ;; "run demo") exec bitacora demo --port "$API_PORT" ;; esac',
  npx: 'if [ "$1" = bitacora ]; then exec "$@"; fi; exit 127',
  git: `if [ "$1" = clone ]; then mkdir "$3" && ln -s "${examples}" "$3/examples"; fi`,
  hostname: 'echo localhost',
};

/** The ports that pages name, which stand for free ones. */
const portPattern = /(?<![\d.])(?:6379|6380|8072|808\d|818\d|9092)(?!\d)/g;
const apiPort = 8082;
const demoPort = 8072;

interface Running {
  readonly child: ChildProcess;
  output: string;
}

/**
 * Does what a page says, as somebody who has only the page: one command after the other, and each server in a terminal
 * of its own.
 */
export class Reader {
  readonly folder: string;
  readonly #ports = new Map<string, number>();
  /** By the port in the page. A server that starts on the port of another takes its place, as after Ctrl-C. */
  readonly #servers = new Map<string, Running>();
  readonly #watches: { readonly running: Running; readonly expected: string }[] = [];
  /** What stands for examples of the page, such as the address of a Kafka. */
  readonly meanings: Record<string, string>;
  #currentFolder: string;
  #token = '';
  /** Runs the latest command. */
  #shell: ChildProcess | undefined;

  private constructor(folder: string, meanings: Record<string, string>) {
    this.folder = folder;
    this.#currentFolder = folder;
    this.meanings = meanings;
  }

  static async start(meanings: Record<string, string>): Promise<Reader> {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-reader-'));
    await mkdir(join(folder, 'bin'));
    for (const [name, script] of Object.entries(programs)) {
      await writeFile(join(folder, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o700 });
    }
    await writeFile(join(folder, '.curlrc'), 'silent\nshow-error\nfail-with-body\n');
    return new Reader(folder, meanings);
  }

  async follow(steps: readonly Step[]): Promise<void> {
    for (const step of steps) await this.do(step);
    for (const { running, expected } of this.#watches) {
      // These come if the later steps take 15 s.
      const events = () => running.output.replace(/^\{"event":"bookmark".*\n/gm, '');
      await until(() => linesOf(events()) >= linesOf(expected) || running.child.exitCode !== null);
      expect(await this.#shown(events())).to.equal(withoutChance(expected));
    }
  }

  async do({ command, output }: Step): Promise<void> {
    const text = await this.meant(command);
    if (/\bnpm (start|run demo)|\bbitacora (start|broker|explore)/.test(command)) await this.#serve(command, text);
    else if (command.endsWith(' --live')) await this.#glance(text);
    else if (output !== undefined && /curl -N|bitacora watch/.test(command)) await this.#watch(text, output);
    else await this.#run(text, output);
    // Each command has a shell of its own, but people stay where they are.
    const [, entered] = /^cd (\S+)$/m.exec(command) ?? [];
    if (entered !== undefined) this.#currentFolder = join(this.#currentFolder, entered);
  }

  async close(): Promise<void> {
    this.#shell?.kill('SIGKILL');
    const all = [...this.#servers.values(), ...this.#watches.map(({ running }) => running)];
    await Promise.all(all.map((running) => end(running, 'SIGKILL')));
    await rm(this.folder, { recursive: true, force: true });
  }

  /** The free port that stands for one of the page. */
  async port(inPage: number | string): Promise<number> {
    const known = this.#ports.get(String(inPage));
    if (known !== undefined) return known;
    const port = await freePort();
    this.#ports.set(String(inPage), port);
    return port;
  }

  async #run(text: string, output: string | undefined): Promise<void> {
    const environment = await this.#environment(apiPort);
    const options = { cwd: this.#currentFolder, env: environment };
    const [error, stdout, stderr] = await new Promise<[Error | null, string, string]>((resolve) => {
      this.#shell = execFile('sh', ['-c', text], options, (...result) => resolve(result));
    });
    if (output !== undefined) expect(await this.#shown(stdout), text).to.equal(withoutChance(output));
    else if (error !== null) throw new Error(`${text} failed: ${stdout}${stderr}`);
    this.#token = /^bitacora_\S{43}$/m.exec(stdout)?.[0] ?? this.#token;
  }

  async #serve(command: string, text: string): Promise<void> {
    const [, port = String(command === 'npm run demo' ? demoPort : apiPort)] = /\bAPI_PORT=(\d+)/.exec(command) ?? [];
    const former = this.#servers.get(port);
    if (former !== undefined) await end(former, 'SIGINT');
    const server = await this.#spawn(text, Number(port));
    this.#servers.set(port, server);
    await until(() => {
      if (/ready: |listens at |#token=|Open the console/.test(server.output)) return true;
      if (server.child.exitCode !== null) throw new Error(`${command} ended:\n${server.output}`);
      return false;
    });
  }

  async #watch(text: string, expected: string): Promise<void> {
    const running = await this.#spawn(text, apiPort);
    this.#watches.push({ running, expected });
    await until(() => running.output !== '' || running.child.exitCode !== null);
  }

  /** Runs a live query until it has printed a second result, and then presses Ctrl-C. */
  async #glance(text: string): Promise<void> {
    const running = await this.#spawn(text, apiPort);
    try {
      await until(() => running.output.split('\n\n').length > 2 || running.child.exitCode !== null);
      expect(running.child.exitCode, running.output).to.equal(null);
    } finally {
      await end(running, 'SIGINT');
    }
  }

  async #spawn(text: string, port: number): Promise<Running> {
    const environment = await this.#environment(port);
    const options = { cwd: this.#currentFolder, env: environment, detached: true } as const;
    const child = spawn('sh', ['-c', text], { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
    const running: Running = { child, output: '' };
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        running.output += chunk.toString();
      });
    }
    return running;
  }

  async #environment(port: number): Promise<NodeJS.ProcessEnv> {
    return {
      PATH: `${join(this.folder, 'bin')}:${process.env.PATH}`,
      HOME: this.folder,
      TMPDIR: this.folder,
      API_PORT: String(await this.port(port)),
      AVRO_PORT: String(await this.port(port + 100)),
      BROKER_PORT: String(await this.port(9092)),
      BITACORA_URL: `http://localhost:${await this.port(port)}`,
    };
  }

  /** A text of the page with the ports, addresses and token that this reader has. */
  async meant(command: string): Promise<string> {
    let text = command;
    for (const [inPage, here] of Object.entries(this.meanings)) text = text.replaceAll(inPage, here);
    for (const port of new Set(command.match(portPattern))) {
      text = text.replaceAll(new RegExp(`(?<=[:=])${port}(?!\\d)`, 'g'), String(await this.port(port)));
    }
    return text.replaceAll('TOKEN', this.#token);
  }

  async #shown(output: string): Promise<string> {
    let text = output;
    // A timestamp may begin with the digits of a port.
    for (const [inPage, port] of this.#ports) text = text.replaceAll(new RegExp(`:${port}(?!\\d)`, 'g'), `:${inPage}`);
    return withoutChance(text);
  }
}

const linesOf = (text: string) => text.trimEnd().split('\n').length;

/** Ends all processes of a terminal. */
async function end({ child }: Running, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const closed = once(child, 'close');
  process.kill(-child.pid!, signal);
  await closed;
}

/** Without what differs from run to run: times, and the names of nodes and events. */
function withoutChance(text: string): string {
  return text
    .replaceAll(/"timestamp":\d{13}/g, '"timestamp":TIME')
    .replaceAll(/"(node|instance|id)":"[^"]+"/g, '"$1":NAME')
    .trimEnd();
}
