import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import * as expected from '../../support/judges/demo-answers.ts';
import { CliProcess, program } from '../../support/nodes/cli-process.ts';
import { Demo } from '../../support/nodes/demo.ts';
import { until } from '../../support/until.ts';

describe('bitacora demo', function () {
  this.timeout(180_000);
  let folder: string;
  /** Stands for the user's own Kafka or node. */
  let stranger: Server;
  let strangerPort: string;
  let connections = 0;
  const leftOver = async () => (await readdir(folder, { recursive: true })).sort();
  const usersFiles = ['bitacora.yaml', 'data'];

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-beside-demo-'));
    await mkdir(join(folder, 'data'));
    await writeFile(join(folder, 'bitacora.yaml'), 'kafkaTopic: real\n');
    stranger = createServer((socket) => {
      connections += 1;
      socket.destroy();
    });
    await once(stranger.listen(0, '127.0.0.1'), 'listening');
    strangerPort = String((stranger.address() as AddressInfo).port);
  });

  after(async () => {
    stranger.close();
    await rm(folder, { recursive: true, force: true });
  });

  describe('beside the settings of a real node', () => {
    let demo: Demo;
    /** Returns the command of a link as a shell gets it, with this build in the place of `npx bitacora`. */
    const commandOf = (title: string) =>
      demo.tour.questions
        .find((question) => question.title === title)!
        .command.replace(/^npx bitacora/, `exec "${process.execPath}" "${program}"`);
    const shell = () => ({ env: { PATH: process.env.PATH, BROKER_LIST: `127.0.0.1:${strangerPort}` } });
    const cellsOf = (text: string) =>
      text
        .trim()
        .split('\n')
        .slice(1)
        .map((line) => line.trim().split(/ {2,}/));
    const run = async (title: string, more = '') =>
      (await promisify(execFile)('sh', ['-c', commandOf(title) + more], shell())).stdout;

    before(async () => {
      demo = await Demo.start(undefined, {
        TMPDIR: folder,
        HOME: folder,
        DATA_DIR: join(folder, 'data'),
        CONFIG_FILE: join(folder, 'bitacora.yaml'),
        BROKER_LIST: `127.0.0.1:${strangerPort}`,
        BROKER_PORT: strangerPort,
        API_PORT: strangerPort,
        OTEL_TRACES_EXPORTER: 'console',
        PEERS: `127.0.0.1:${strangerPort}`,
      });
    });
    after(() => demo?.stop());

    it('shows a command that finds the order', async () => {
      const { order, customer } = expected.lostOrder(demo.shop());
      const rows = cellsOf(await run('Find an order'));
      expect(rows).to.have.length(1);
      expect(rows[0]).to.include.members([order.id, 'failed', String(order.total), customer.email]);
    });

    it('shows a command that finds the worst hour', async () => {
      const [at, service, count] = cellsOf(await run('Errors by the hour'))[0]!;
      const { groups } = expected.errorsByHour(demo.shop());
      const worst = groups.filter(([, errors]) => errors === groups[0]![1]);
      expect(worst).to.deep.include([`${at!.slice(0, 13)} ${service}`, Number(count)]);
    });

    it('shows a command that joins', async () => {
      expect(cellsOf(await run('Join two tables'))).to.deep.equal(expected.greatestLosses(demo.shop()));
    });

    it('shows a command that follows the total', async () => {
      const live = spawn('sh', ['-c', commandOf('A live total')], shell());
      let text = '';
      live.stdout.on('data', (chunk) => (text += chunk));
      await until(() => text.split('\n\n').length > 2).finally(() => live.kill());
      for (const table of text.split('\n\n').slice(0, 2)) {
        const [count, sum] = cellsOf(table)[0]!;
        expect(Number(count)).to.equal(expected.paidOrdersWith(demo.shop(), sum!));
      }
    });

    it('shows a command that undoes the deploy', async () => {
      const right = expected.rightPrices(demo.shop());
      expect(await expected.pricesIn(demo)).to.not.deep.equal(right);
      await run('Undo the deploy', ' --yes');
      expect(await expected.pricesIn(demo)).to.deep.equal(right);
      await expected.expectAllSales(demo);
    });

    it('has touched neither that Kafka nor that folder, and leaves nothing after two signals', async () => {
      expect((await readdir(folder)).filter((name) => name.startsWith('bitacora-demo-'))).to.have.length(1);
      demo.process.child.kill('SIGINT');
      demo.process.child.kill('SIGTERM');
      const { code, stdout, stderr } = await demo.process.result();
      expect([code, String(stdout)]).to.deep.equal([0, `${demo.url}\n`]);
      expect(stderr).to.match(/^This is a demo of a shop\. All its data is made up\..*\n.*\n$/);
      expect(await leftOver()).to.deep.equal(usersFiles);
      expect(connections).to.equal(0);
    });
  });

  it('leaves nothing if its terminal is closed during the start', async () => {
    const started = new CliProcess({ brokerList: '' }, ['demo', '--port', '0'], { TMPDIR: folder });
    await until(async () => (await leftOver().catch(() => [])).some((path) => path.endsWith('.log')));
    started.child.kill('SIGHUP');
    await started.result();
    expect(started.child.signalCode).to.equal('SIGHUP');
    expect(await leftOver()).to.deep.equal(usersFiles);
  });

  it('refuses a port that is in use, and leaves nothing', async () => {
    const refused = new CliProcess({ brokerList: '' }, ['demo', '--port', strangerPort], { TMPDIR: folder });
    const { code, stderr } = await refused.result();
    expect([code, stderr]).to.deep.equal([1, `bitacora: port ${strangerPort} is in use: set --port to another one\n`]);
    expect(await leftOver()).to.deep.equal(usersFiles);
  });
});
