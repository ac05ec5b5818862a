import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { makeCertificate } from '../support/broker/certificate.ts';
import { kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

describe(`nodes with TLS and access control, on ${kafkaName}`, () => {
  const login = ['-u', `shop:${tokenOf('shop')}`];
  const nodes: NodeProcess[] = [];
  const folder = mkdtempSync(join(tmpdir(), 'bitacora-tls-'));
  let file: AccessFile | undefined;
  let certificate: string;

  const curl = async (path: string, ...more: readonly string[]): Promise<string> => {
    const url = `https://127.0.0.1:${nodes[0]!.port}${path}`;
    return (await promisify(execFile)('curl', ['--silent', '--cacert', certificate, ...more, url])).stdout;
  };

  before(async function () {
    const kafka = await sharedKafka(this);
    const { cert, key } = await orSkip(this, makeCertificate(folder, 'node'));
    certificate = cert;
    file = new AccessFile({ shop: ['read', 'write'] });
    const ports = [await freePort(), await freePort()];
    const environment = {
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: freshTopicName('access'),
      API_HOST: '0.0.0.0',
      NODENAME: '127.0.0.1',
      PEERS: ports.map((port) => `127.0.0.1:${port}`).join(),
      ACCESS_FILE: file.path,
      CLUSTER_SECRET: 'a secret of both nodes',
      PEER_TIMEOUT_MS: '60000',
      API_TLS_CERT_FILE: cert,
      API_TLS_KEY_FILE: key,
      NODE_EXTRA_CA_CERTS: cert,
    };
    for (const port of ports) nodes.push(await NodeProcess.start({ ...environment, API_PORT: String(port) }));
    for (const node of nodes) await node.until(async () => node.output.includes('ready: https://127.0.0.1:'));
  });
  after(async () => {
    await Promise.all(nodes.map((node) => node.kill()));
    file?.remove();
    rmSync(folder, { recursive: true });
  });

  it('let curl log in', async () => {
    expect(await curl('/rpc?key=city', '-X', 'PUT', '-d', 'Sevilla')).to.include('"code":"login_required"');
    expect(await curl('/rpc?key=city', ...login, '-X', 'PUT', '-d', 'Sevilla')).to.include('"offset":0');
    expect(await curl('/rpc?key=city', ...login)).to.include('"value":"Sevilla"');
    expect(await curl('/rpc?key=city')).to.include('"code":"login_required"');
  });

  it('ask each other for keys', async () => {
    const metrics = () => curl('/metrics', ...login);
    // The first node started before the second, and asks every two seconds whether it is there.
    await nodes[0]!.until(async () => (await metrics()).includes('bitacora_cluster_members{state="reachable"} 1\n'));
    expect(await curl('/rpc?key=never', ...login)).to.include('"code":"key_not_found"');
    expect(await metrics()).to.match(/^bitacora_peer_requests_total\{outcome="answered"\} [1-9]/m);
  });
});
