import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:https';
import { connect as connectPlain } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls';
import { expect } from 'chai';
import { connect } from '../../../src/client/client.ts';
import { ServerTls } from '../../../src/doors/tls.ts';
import { FatalError } from '../../../src/runtime/errors.ts';
import { AvroRig } from '../../support/avro/avro-rig.ts';
import { makeCertificate } from '../../support/broker/certificate.ts';
import { HttpSocket } from '../../support/clients/http-socket.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { orSkip } from '../../support/kafka/kafka.ts';
import { AccessFile, basic } from '../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../support/nodes/http-node.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { idle, until } from '../../support/until.ts';

describe('a node that speaks TLS', () => {
  const clock = new FakeClock();
  const lines: string[] = [];
  let folder: string;
  let file: AccessFile;
  let tls: ServerTls;
  let node: TestNode;
  let avro: AvroRig;
  let ca: string;
  const read = (name: string) => readFileSync(join(folder, name), 'utf8');
  const certificateOf = (name: string) => ({ cert: read(`${name}.pem`), key: read(`${name}-key.pem`) });
  const place = (name: string) => {
    copyFileSync(join(folder, `${name}.pem`), join(folder, 'cert'));
    copyFileSync(join(folder, `${name}-key.pem`), join(folder, 'key'));
  };

  before(async function () {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-tls-'));
    for (const name of ['node', 'renewed', 'ana', 'bob', 'stranger']) await orSkip(this, makeCertificate(folder, name));
    ca = read('node.pem') + read('renewed.pem');
    place('node');
    writeFileSync(join(folder, 'clients'), read('ana.pem') + read('bob.pem'));
    const [certFile, keyFile, clientCaFile] = ['cert', 'key', 'clients'].map((name) => join(folder, name));
    tls = new ServerTls({ certFile: certFile!, keyFile: keyFile!, clientCaFile, clock, logger: keepingLogger(lines) });
    await tls.run();
    file = new AccessFile({ guest: [] });
    file.write('ana certificate read write\nundefined certificate admin\n');
    node = await startReadyNode({ accessFile: file.path, tls, valueBytesMax: 1_000_000 });
    avro = await AvroRig.start({ accessFile: file.path, tls, valueBytesMax: 1_000_000 });
  });
  after(async () => {
    await avro?.stop();
    await node?.stop();
    await tls?.stop();
    file?.remove();
    rmSync(folder, { recursive: true });
  });

  const ask = (
    method: string,
    path: string,
    options: object,
    body?: string,
  ): Promise<{ status: number; text: string }> =>
    new Promise((resolve, reject) => {
      const sent = request({ host: '127.0.0.1', port: node.port, method, path, ca, ...options }, (response) => {
        let text = '';
        response.on('data', (chunk) => {
          text += chunk;
        });
        response.on('end', () => resolve({ status: response.statusCode!, text }));
      });
      sent.on('error', reject);
      sent.end(body);
    });

  it('serves HTTP on connections that last, with small and large values', async () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1, ca, ...certificateOf('ana') });
    for (const value of ['small', 'x'.repeat(900_000), '']) {
      expect(await ask('PUT', '/rpc?key=k', { agent }, value)).to.include({ status: 200 });
      const headers = { Accept: 'text/plain' };
      expect((await ask('GET', '/rpc?key=k', { agent, headers })).text === value).to.equal(true);
    }
    agent.destroy();
  });

  it('responds to a client that has finished sending', async () => {
    const socket = new HttpSocket(connectTls({ host: '127.0.0.1', port: node.port, ca, ...certificateOf('ana') }));
    node.log.holdAfter(0);
    const appends = node.log.appends;
    socket.send('PUT /rpc?key=k&value=v HTTP/1.1\r\nHost: x\r\n\r\n');
    socket.end();
    await until(() => node.log.appends > appends);
    await ask('GET', '/health/live', {});
    node.log.release();
    expect((await socket.answer()).status).to.equal(200);
    await socket.closed();
  });

  it('takes a certificate for a login, if its name has rights and a trusted authority has signed it', async () => {
    const statusWith = async (options: object) =>
      (await ask('GET', '/rpc?key=none', { agent: false, ...options })).status;
    expect(await statusWith(certificateOf('ana'))).to.equal(404);
    expect(await statusWith(certificateOf('bob'))).to.equal(401);
    expect(await statusWith(certificateOf('stranger'))).to.equal(401);
    expect(await statusWith({})).to.equal(401);
    expect(await statusWith({ ...certificateOf('ana'), headers: basic('guest') })).to.equal(401);
  });

  it('takes no resumed session for a certificate', async () => {
    const open = async (options: ConnectionOptions): Promise<TLSSocket> => {
      const socket = connectTls({ host: '127.0.0.1', port: node.port, ca, ...options });
      await once(socket, 'secureConnect');
      return socket;
    };
    const first = await open({});
    first.write('GET /tables HTTP/1.1\r\nHost: x\r\n\r\n');
    const [session] = (await once(first, 'session')) as [Buffer];
    const second = await open({ session });
    expect(second.isSessionReused()).to.equal(true);
    second.write('GET /tables HTTP/1.1\r\nHost: x\r\n\r\n');
    expect(String((await once(second, 'data'))[0])).to.match(/^HTTP\/1.1 401 /);
    first.destroy();
    second.destroy();
  });

  it('serves Avro clients, which log in with their certificate', async () => {
    const db = await connect({ nodes: [`127.0.0.1:${avro.port}`], tls: { ca, ...certificateOf('ana') } });
    const value = 'x'.repeat(900_000);
    await Promise.all(Array.from({ length: 20 }, (_, i) => db.put(`k${i}`, value)));
    expect((await db.get('k19'))?.value.length).to.equal(value.length);
    await db.close();
    const stranger = await connect({ nodes: [`127.0.0.1:${avro.port}`], tls: { ca } });
    const error = await stranger.get('k').catch((reason: unknown) => reason);
    expect(error).to.include({ code: 'login_required' });
    await stranger.close();
  });

  it('closes connections without TLS', async () => {
    for (const { port } of [node, avro]) {
      const socket = connectPlain(port, '127.0.0.1');
      socket.write('GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n');
      socket.on('error', () => {});
      socket.resume();
      await once(socket, 'close');
    }
    expect((await ask('GET', '/health/live', { agent: false })).status).to.equal(200);
  });

  it('shows new connections a new certificate, and keeps the old one if the new one cannot be used', async () => {
    const nameAt = async (port: number): Promise<string> => {
      const socket = connectTls({ host: '127.0.0.1', port, ca });
      await once(socket, 'secureConnect');
      const { CN } = socket.getPeerCertificate().subject;
      socket.destroy();
      return String(CN);
    };
    const agent = new Agent({ keepAlive: true, maxSockets: 1, ca, ...certificateOf('ana') });
    await ask('GET', '/rpc?key=k', { agent });
    copyFileSync(join(folder, 'renewed.pem'), join(folder, 'cert'));
    await until(
      async () => {
        await clock.pass(1_000);
        return lines.some((line) => line.includes('the previous certificate stays'));
      },
      { pause: idle },
    );
    expect(await nameAt(node.port)).to.equal('node');
    place('renewed');
    await until(
      async () => {
        await clock.pass(1_000);
        return (await nameAt(node.port)) === 'renewed';
      },
      { pause: idle },
    );
    expect(await nameAt(avro.port)).to.equal('renewed');
    expect((await ask('GET', '/rpc?key=k', { agent })).status).to.equal(200);
    agent.destroy();
  });

  it('does not start with files that do not belong together', () => {
    const certFile = join(folder, 'node.pem');
    const keyFile = join(folder, 'ana-key.pem');
    const options = { certFile, keyFile, clientCaFile: undefined, clock, logger: keepingLogger([]) };
    expect(() => new ServerTls(options)).to.throw(FatalError, 'API_TLS_CERT_FILE and API_TLS_KEY_FILE cannot be used');
  });
});
