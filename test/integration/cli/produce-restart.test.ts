import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { freePort } from '../../support/kafka/ports.ts';
import { CliProcess, outputOf } from '../../support/nodes/cli-process.ts';

describe('bitacora produce and export while the broker restarts', function () {
  this.timeout(120_000);
  const processes: CliProcess[] = [];
  let folder: string;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-produce-'));
  });

  after(async () => {
    for (const { child } of processes) child.kill('SIGKILL');
    await Promise.all(processes.map((each) => each.result()));
    await rm(folder, { recursive: true });
  });

  it('wait for the broker, and write and read each record once', async () => {
    const port = String(await freePort());
    const kafka = { brokerList: `127.0.0.1:${port}` };
    const start = (...argv: string[]): CliProcess => processes[processes.push(new CliProcess(kafka, argv)) - 1]!;
    const startBroker = (): CliProcess => start('broker', '--port', port, '--data-dir', folder);
    const broker = startBroker();
    await broker.shows(`:${port}`);
    await outputOf(kafka, ['topics', 'create', 'lines', '--partitions', '1']);
    const producer = start('produce', 'lines', '--key', 'k');
    producer.child.stdin!.write('before\n');
    await outputOf(kafka, ['consume', 'lines', '--from-beginning', '--max-messages', '1']);
    const exporter = start('export', '--topic', 'lines', '--follow');
    await exporter.shows('before');

    broker.child.kill('SIGKILL');
    await broker.result();
    producer.child.stdin!.end('after\n');
    await startBroker().shows(`:${port}`);

    const { code, stderr } = await producer.result();
    expect([code, stderr]).to.deep.equal([0, '2 records written to lines\n']);
    expect(await outputOf(kafka, ['consume', 'lines', '--from-beginning', '--exit'])).to.equal('before\nafter\n');
    exporter.child.kill('SIGINT');
    expect(await exporter.result()).to.deep.include({ code: 0, stderr: '2 records exported from lines\n' });
  });
});
