import { execFile } from 'node:child_process';
import { chmod, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { type KafkaCluster, sharedCluster } from '../support/kafka/cluster.ts';
import { clusterFile, serverSettingsOf } from '../support/kafka/compose.ts';
import { ComposeNodes } from '../support/kafka/compose-nodes.ts';
import { javaKafka } from '../support/kafka/java.ts';
import { onKafkaOnly } from '../support/kafka/kafka.ts';

describe('the services of docker/cluster.yaml', () => {
  let cluster: KafkaCluster;
  let compose: ComposeNodes;

  before(async function () {
    onKafkaOnly(this);
    cluster = await sharedCluster(this);
    // Other tests have killed their nodes, which would be reported as missing.
    await cluster.admin(async (admin) => {
      const topics = (await admin.listTopics()).filter((topic) => topic.endsWith('-members'));
      await admin.deleteTopics({ topics });
    });
    compose = await ComposeNodes.start(cluster);
  });

  after(async () => {
    await compose?.stop();
    await cluster?.heal();
  });

  it('read and write with a token, and know each other', async () => {
    const node1 = compose.nodes.get('node1')!;
    const node2 = compose.nodes.get('node2')!;
    expect((await node1.fetch('/rpc?key=city')).status).to.equal(401);
    const added = await compose.exec('node1', ['access', 'add', 'me', 'admin']).result();
    const token = added.stdout.toString().trim();
    for (const node of compose.nodes.values()) node.token = token;
    await node1.until(async () => (await node1.fetch('/rpc?key=city&value=Sevilla', { method: 'PUT' })).ok);
    await node2.until(async () => (await node2.fetch('/rpc?key=city&consistency=linearizable')).ok);
    const answer = await node2.fetch('/rpc?key=city&consistency=linearizable', { headers: { accept: 'text/plain' } });
    expect(await answer.text()).to.equal('Sevilla');
    await node1.until(async () => {
      const { members } = (await (await node1.fetch('/cluster')).json()) as { members: { ready: boolean }[] };
      return members.filter(({ ready }) => ready).length === 3;
    });
    const [partition] = await cluster.until('bitacora', () => true);
    expect(partition!.replicas).to.have.length(3);
  });

  it('have nothing wrong, or "bitacora status" names it', async () => {
    const status = async () => {
      const { code, stdout } = await compose.exec('node1', ['status']).result();
      return { code, text: stdout.toString() };
    };
    await cluster.inSync('bitacora');
    const well = await status();
    expect(well.text).to.match(/^All is well: 3 brokers and 3 nodes\./);
    expect(well.code).to.equal(0);
    const { code, stdout } = await compose.exec('node1', ['doctor']).result();
    expect(stdout.toString()).to.match(/^All is well: 3 brokers and 3 nodes\./);
    expect(code).to.equal(0);

    const frozen = compose.nodes.get('node3')!;
    frozen.pause();
    await cluster.broker(2).kill();
    await cluster.until('bitacora', ({ isr }) => !isr.includes(2));
    const bad = await status();
    expect(bad.text).to.match(new RegExp(`✗ Broker 2 \\(${cluster.broker(2).brokerList}\\) is down. \\d+ partitions`));
    expect(bad.text).to.include(`✗ Node 127.0.0.1:${frozen.port} does not respond.`);
    expect(bad.code).to.equal(1);
  });
});

describe('a controller of docker/cluster.yaml', () => {
  it('writes the settings of its environment, prepares its disk and starts the server', async function () {
    onKafkaOnly(this);
    const { java, classPath } = await javaKafka();
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-controller-'));
    try {
      // Kafka's scripts, as far as the command uses them. The last one only shows what it was given.
      const run = `exec ${java} -XX:TieredStopAtLevel=1 -cp '${classPath}'`;
      const scripts = {
        'kafka-run-class.sh': `${run} "$@"`,
        'kafka-storage.sh': `${run} kafka.tools.StorageTool "$@"`,
        'kafka-server-start.sh': 'cat "$1"',
      };
      await mkdir(join(folder, 'config'));
      for (const [name, line] of Object.entries(scripts)) {
        await writeFile(join(folder, name), `#!/bin/sh\n${line}\n`);
        await chmod(join(folder, name), 0o700);
      }
      const { command, environment } = clusterFile.services.controller2!;
      // Compose turns $$ into $.
      const [program, ...args] = command!.map((text) => text.replaceAll('$$', '$').replaceAll('/opt/kafka', folder));
      const env = { PATH: process.env.PATH, ...environment, KAFKA_LOG_DIRS: join(folder, 'data') };
      const { stdout } = await promisify(execFile)(program!, args, { cwd: folder, env });
      for (const [name, value] of Object.entries(serverSettingsOf('controller2'))) {
        if (name !== 'log.dirs') expect(stdout.split('\n')).to.include(`${name}=${value}`);
      }
      const disk = await readFile(join(folder, 'data/meta.properties'), 'utf8');
      expect(disk).to.include('node.id=102').and.include('directory.id=AVknXfdjOxiVFJTUqmrHlA');
    } finally {
      await rm(folder, { recursive: true });
    }
  });
});
