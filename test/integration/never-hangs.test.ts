import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, writeSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { systemClock, withDeadline } from '../../src/runtime/clock.ts';
import { checksLimits } from '../support/judges/limits.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic } from '../support/kafka/topics.ts';
import { program } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

/** A process ends within 15 s. On a busy machine, the tests only see that it ends. */
const promisedMs = checksLimits ? 15_000 : 45_000;
const totals = fileURLToPath(new URL('../../examples/totals.js', import.meta.url));

describe('a process never hangs [limits]', function () {
  this.timeout(90_000);
  const cleanups: (() => unknown)[] = [];
  let folder: string;

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-hang-'));
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    await rm(folder, { recursive: true, force: true });
  });

  function open(path: string, flags: number): number {
    const fd = openSync(path, flags);
    cleanups.push(() => closeSync(fd));
    return fd;
  }

  function fullPipe(): number {
    const path = join(folder, 'pipe');
    execFileSync('mkfifo', [path]);
    const fd = open(path, constants.O_RDWR | constants.O_NONBLOCK);
    expect(() => {
      for (;;) writeSync(fd, Buffer.alloc(4096));
    }).to.throw('EAGAIN');
    return open(path, constants.O_WRONLY);
  }

  function start(argv: readonly string[], output: number | 'pipe', command = process.execPath): ChildProcess {
    const env = { PATH: process.env.PATH, DATA_DIR: folder, LOG_LEVEL: 'debug' };
    const child = spawn(command, argv, { env, stdio: ['pipe', output, output] });
    const exited = once(child, 'exit');
    cleanups.push(() => child.kill('SIGKILL') && exited);
    return child;
  }

  async function launchBroker(): Promise<EmbeddedBroker> {
    const broker = await EmbeddedBroker.launch();
    cleanups.push(() => broker.stop());
    return broker;
  }

  async function nodeArguments(port: number): Promise<string[]> {
    const ports = { '--api-port': port, '--avro-port': await freePort(), '--broker-port': await freePort() };
    return [program, 'start', ...Object.entries(ports).flat().map(String)];
  }

  /** The body of the first successful response. */
  const answer = (port: number, path: string, init?: RequestInit): Promise<string> =>
    until(async () => {
      const asked = fetch(`http://127.0.0.1:${port}${path}`, { ...init, signal: AbortSignal.timeout(5_000) });
      const response = await asked.catch(() => undefined);
      return response?.ok ? response.text() : undefined;
    });

  async function exitCodeAfterSigterm(child: ChildProcess, pid = child.pid!): Promise<unknown> {
    const exited = once(child, 'exit');
    process.kill(pid, 'SIGTERM');
    return (await withDeadline(exited, promisedMs, systemClock))?.[0] ?? 'did not end in good order';
  }

  const outputs = { 'a full pipe': fullPipe, 'a full disk': () => open('/dev/full', constants.O_WRONLY) };
  for (const [name, output] of Object.entries(outputs)) {
    (process.platform === 'linux' ? describe : describe.skip)(`with its output on ${name}`, () => {
      it('a node with its broker serves, counts what it drops, and stops', async () => {
        const port = await freePort();
        const child = start(await nodeArguments(port), output());
        await answer(port, '/health/ready');
        await answer(port, '/rpc?key=a&value=1', { method: 'PUT' });
        const dropped = /^bitacora_dropped_log_lines_total (\d+)$/m.exec(await answer(port, '/metrics'))![1];
        // Lines wait for the reader of a pipe.
        expect(Number(dropped) > 0).to.equal(output !== fullPipe);
        expect(await exitCodeAfterSigterm(child)).to.equal(0);
      });

      it('the broker serves and stops', async () => {
        const port = await freePort();
        const child = start([program, 'broker', '--port', '0', '--metrics-port', String(port)], output());
        expect(await answer(port, '/metrics')).to.include('bitacora_dropped_log_lines_total');
        expect(await exitCodeAfterSigterm(child)).to.equal(0);
      });

      it('a stream runs and stops', async () => {
        const broker = await launchBroker();
        const port = await freePort();
        await createTopic(broker, 'orders');
        const child = start(
          [program, 'stream', totals, '--broker-list', broker.brokerList, '--port', `${port}`],
          output(),
        );
        await answer(port, '/health');
        expect(await exitCodeAfterSigterm(child)).to.equal(0);
      });
    });
  }

  (process.platform === 'linux' ? it : it.skip)(
    'a node serves and stops on a terminal that Ctrl-S has paused',
    async () => {
      const port = await freePort();
      const words = [process.execPath, ...(await nodeArguments(port))].map((word) => `'${word}'`).join(' ');
      const terminal = start(['-qec', `echo $$; read go; exec ${words}`, '/dev/null'], 'pipe', 'script');
      const pid = Number(String((await once(terminal.stdout!, 'data'))[0]));
      cleanups.push(() => terminal.exitCode === null && process.kill(pid, 'SIGKILL'));
      let shown = '';
      terminal.stdout!.on('data', (chunk) => {
        shown += chunk;
      });
      terminal.stdin!.write('\u0013\n');
      await answer(port, '/health/ready');
      expect(shown).to.not.include('starting bitacora');
      expect(await exitCodeAfterSigterm(terminal, pid)).to.equal(0);
    },
  );

  it('a node stops within 15 s while Kafka is frozen and clients stall, and keeps every acknowledged write', async () => {
    const broker = await launchBroker();
    const redisPort = await freePort();
    const environment = {
      BROKER_LIST: broker.brokerList,
      KAFKA_TOPIC: 'a,b',
      DATA_DIR: folder,
      CLUSTER_SECRET: 's'.repeat(32),
      API_PORT: String(await freePort()),
      REDIS_PORT: String(redisPort),
      SNAPSHOT_INTERVAL_MS: '200',
      WRITE_TIMEOUT_MS: '60000',
    };
    const node = await NodeProcess.start(environment);
    cleanups.push(() => node.kill());
    await node.ready();
    const put = (table: string, key: string, headers = {}) =>
      node.fetch(`/rpc?table=${table}&key=${key}`, { method: 'PUT', body: key, headers });
    expect((await put('a', 'owned', { 'if-none-match': '*' })).status).to.equal(200);
    await node.until(async () => node.output.includes('wrote a snapshot: 1 keys'));
    expect((await put('b', 'plain')).status).to.equal(200);

    broker.pause();
    const unanswered = [put('a', 'late'), put('b', 'late')].map((write) =>
      write.then(
        ({ status }) => status,
        () => 'cut',
      ),
    );
    const stall = async (port: number, text: string): Promise<void> => {
      const socket: Socket = connect(port, '127.0.0.1').on('error', () => {});
      cleanups.push(() => socket.destroy());
      await new Promise((resolve) => socket.write(text, resolve));
    };
    await stall(node.port, 'PUT /rpc?key=half HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 9\r\n\r\nhalf');
    await stall(redisPort, 'SET redis late\r\n');
    await node.status();
    expect(await withDeadline(node.stop(), promisedMs, systemClock), node.output).to.equal(0);
    expect(await Promise.all(unanswered)).to.not.include(200);

    broker.resume();
    const again = await NodeProcess.start(environment);
    cleanups.push(() => again.kill());
    await again.ready();
    expect((await again.tables())[0]!.startedFrom?.place).to.equal('snapshot');
    expect((await again.fetch('/rpc?table=a&key=owned')).status).to.equal(200);
    expect((await again.fetch('/rpc?table=b&key=plain')).status).to.equal(200);
  });
});
