import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { expect } from 'chai';
import { createClient } from 'redis';
import { WebSocket } from 'ws';
import { makeCertificate } from '../support/broker/certificate.ts';
import { HttpSocket } from '../support/clients/http-socket.ts';
import { kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile, basic, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

describe(`a node with reader threads, on ${kafkaName}`, () => {
  const folder = mkdtempSync(join(tmpdir(), 'bitacora-threads-'));
  const rights = { all: ['read', 'write'], some: ['read:*/a'], counted: ['read', 'limit:requests=1000'] };
  let file: AccessFile;
  let node: NodeProcess;
  let redisPort: number;
  let ca: string;

  before(async function () {
    const kafka = await sharedKafka(this);
    const { cert, key } = await orSkip(this, makeCertificate(folder, 'node'));
    ca = cert;
    file = new AccessFile(rights);
    redisPort = await freePort();
    node = await NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: freshTopicName('threads'),
      PEERS: '127.0.0.1:1',
      ACCESS_FILE: file.path,
      API_TLS_CERT_FILE: cert,
      API_TLS_KEY_FILE: key,
      READ_THREADS: '1',
      REDIS_PORT: String(redisPort),
    });
    await node.until(async () => node.output.includes('ready: https://127.0.0.1:'));
  });
  after(async () => {
    await node?.kill();
    file?.remove();
    rmSync(folder, { recursive: true });
  });

  const open = async (): Promise<HttpSocket> => {
    const socket = connectTls({ host: '127.0.0.1', port: node.port, rejectUnauthorized: false });
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    return new HttpSocket(socket);
  };
  const send = async (socket: HttpSocket, method: string, path: string, name?: string, body = '') => {
    const login = name === undefined ? '' : `Authorization: ${basic(name).Authorization}\r\n`;
    const length = body === '' ? '' : `Content-Length: ${body.length}\r\n`;
    socket.send(`${method} ${path} HTTP/1.1\r\nHost: x\r\n${login}${length}\r\n${body}`);
    const { status, body: text } = await socket.answer();
    return { status, value: (JSON.parse(text) as { value?: string }).value };
  };
  /** How many reads the threads have responded to. */
  const early = async (protocol: 'http' | 'redis'): Promise<number> => {
    const socket = await open();
    socket.send(`GET /metrics HTTP/1.1\r\nHost: x\r\nAuthorization: ${basic('all').Authorization}\r\n\r\n`);
    const { body } = await socket.answer();
    socket.destroy();
    return Number(new RegExp(`reader_thread_reads_total\\{protocol="${protocol}"\\} (\\d+)`).exec(body)![1]);
  };

  it('lets them respond to reads over HTTP, also between writes on the same connection', async () => {
    const socket = await open();
    const before = await early('http');
    for (let i = 0; i < 20; i += 1) {
      const body = String(i);
      expect((await send(socket, 'PUT', '/rpc?key=a1', 'all', body)).status).to.equal(200);
      for (let read = 0; read < 5; read += 1) {
        expect(await send(socket, 'GET', '/rpc?key=a1', 'all')).to.deep.equal({ status: 200, value: body });
      }
      expect((await send(socket, 'GET', '/rpc?key=none', 'all')).status).to.equal(404);
    }
    socket.destroy();
    // The main thread may say a moment too late that it has responded.
    expect((await early('http')) - before).to.be.within(50, 100);
  });

  it('leaves the reads of a user with a limit to the main thread, which counts them', async () => {
    const socket = await open();
    await send(socket, 'PUT', '/rpc?key=a6&value=v', 'all');
    const before = await early('http');
    for (let i = 0; i < 20; i += 1) expect((await send(socket, 'GET', '/rpc?key=a6', 'counted')).value).to.equal('v');
    socket.destroy();
    expect(await early('http')).to.equal(before);
  });

  it('passes on a WebSocket for live results', async () => {
    const socket = await open();
    const webSocket = new WebSocket(`wss://127.0.0.1:${node.port}/rpc/live`, { rejectUnauthorized: false });
    let lines = '';
    webSocket.on('open', () => webSocket.send(`Bearer ${tokenOf('all')}\n{"queries":{"q":{"prefix":"live"}}}`));
    webSocket.on('message', (line) => {
      lines += line;
    });
    await node.until(async () => lines.includes('"entries":[]'));
    await send(socket, 'PUT', '/rpc?key=live1', 'all', '{}');
    await node.until(async () => lines.includes('"key":"live1"'));
    webSocket.terminate();
    socket.destroy();
  });

  it('takes no body for a request behind one that offers an Upgrade', async () => {
    const socket = await open();
    const fields = `Host: x\r\nAuthorization: ${basic('all').Authorization}\r\n`;
    const value = `GET /rpc?key=a1 HTTP/1.1\r\n${fields}\r\n`;
    const offer = `GET /health/live HTTP/1.1\r\n${fields}Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n`;
    socket.send(`${offer}PUT /rpc?key=log HTTP/1.1\r\n${fields}Content-Length: ${value.length}\r\n\r\n`);
    await socket.answer();
    socket.send(value);
    expect(JSON.parse((await socket.answer()).body)).to.include({ key: 'log' });
    expect(await send(socket, 'GET', '/rpc?key=log', 'all')).to.deep.equal({ status: 200, value });
    socket.destroy();
  });

  it('responds to a client that has finished sending', async () => {
    const socket = await open();
    const written = send(socket, 'PUT', '/rpc?key=a5', 'all', 'v');
    socket.end();
    expect((await written).status).to.equal(200);
    await socket.closed();
  });

  it('lets them respond to GET of Redis clients, in the order of the commands', async () => {
    const url = `rediss://all:${encodeURIComponent(tokenOf('all'))}@127.0.0.1:${redisPort}`;
    const client = createClient({ url, socket: { tls: true, rejectUnauthorized: false } });
    await client.connect();
    const before = await early('redis');
    for (let i = 0; i < 20; i += 1) {
      const reads = Array.from({ length: 5 }, () => client.get('a2'));
      const set = client.set('a2', String(i));
      const later = Array.from({ length: 5 }, () => client.get('a2'));
      expect(await Promise.all(reads)).to.deep.equal(reads.map(() => (i === 0 ? null : String(i - 1))));
      await set;
      expect(await Promise.all(later)).to.deep.equal(later.map(() => String(i)));
      expect(await client.get('a2')).to.equal(String(i));
    }
    await client.hSet('a-hash', 'field', 'value');
    expect(await client.get('a-hash').catch(({ message }: Error) => message)).to.match(/^WRONGTYPE/);
    client.destroy();
    expect((await early('redis')) - before).to.be.above(20);
  });

  it('lets them respond to no GET after a refused SELECT', async () => {
    const url = `rediss://all:${encodeURIComponent(tokenOf('all'))}@127.0.0.1:${redisPort}`;
    const client = createClient({ url, socket: { tls: true, rejectUnauthorized: false } });
    await client.connect();
    const ask = (...command: string[]) => client.sendCommand(command).catch(({ message }: Error) => message);
    await ask('SET', 'a7', 'v');
    expect(await ask('SELECT', '1')).to.include('out of range');
    for (const command of ['GET a7', 'GET a7', 'RESET', 'GET a7', 'MGET a7 a7', 'EVAL return(1) 0']) {
      const refusal = command === 'RESET' ? 'unknown command' : 'a database that does not exist';
      expect(await ask(...command.split(' ')), command).to.include(refusal);
    }
    const before = await early('redis');
    await ask('SELECT', '0');
    for (let i = 0; i < 20; i += 1) expect(await ask('GET', 'a7')).to.equal('v');
    client.destroy();
    expect(await early('redis')).to.be.above(before);
  });

  it('gives each client what it may read at this moment', async () => {
    const socket = await open();
    await send(socket, 'PUT', '/rpc?key=a3&value=v', 'all');
    await send(socket, 'PUT', '/rpc?key=b3&value=v', 'all');
    const statuses = async (): Promise<number[]> => {
      const responses: number[] = [];
      for (const [key, name] of [['a3', 'all'], ['b3', 'all'], ['a3', 'some'], ['b3', 'some'], ['a3']] as const) {
        responses.push((await send(socket, 'GET', `/rpc?key=${key}`, name)).status);
      }
      return responses;
    };
    expect(await statuses()).to.deep.equal([200, 200, 200, 403, 401]);
    file.write(linesOf({ ...rights, some: ['read:*/b'] }));
    await node.until(async () => (await statuses()).join() === '200,200,403,200,401');
    file.write(linesOf(rights));
    socket.destroy();
  });

  it('streams through them what takes long, and closes when it stops', async () => {
    const headers = basic('all');
    const events = await new Promise<import('node:http').IncomingMessage>((resolve, reject) => {
      const options = {
        host: '127.0.0.1',
        port: node.port,
        path: '/rpc/watch?key=a4',
        headers,
        ca,
        rejectUnauthorized: false,
      };
      request(options, resolve).on('error', reject).end();
    });
    events.setEncoding('utf8');
    let text = '';
    events.on('data', (chunk: string) => {
      text += chunk;
    });
    const ended = new Promise((resolve) => events.once('close', resolve));
    const socket = await open();
    await send(socket, 'PUT', '/rpc?key=a4&value=seen', 'all');
    await node.until(async () => text.includes('"value":"seen"'));
    expect(await node.stop()).to.equal(0);
    await ended;
    await socket.closed();
  });
});

describe(`BITACORA_API_IDLE_TIMEOUT_MS, on ${kafkaName}`, () => {
  for (const threads of ['0', '1']) {
    it(`is announced, and closes an idle connection, with ${threads} reader threads`, async function () {
      const { brokerList } = await sharedKafka(this);
      const node = await NodeProcess.start({
        BROKER_LIST: brokerList,
        KAFKA_TOPIC: freshTopicName('idle'),
        READ_THREADS: threads,
        BITACORA_API_IDLE_TIMEOUT_MS: '1000',
      });
      try {
        await node.ready();
        const socket = await HttpSocket.open(node);
        for (const method of ['PUT', 'GET']) {
          socket.send(`${method} /rpc?key=k${method === 'PUT' ? '&value=v' : ''} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
          const { status, headers } = await socket.answer();
          expect([status, headers['keep-alive']]).to.deep.equal([200, 'timeout=1']);
        }
        await socket.closed();
      } finally {
        await node.kill();
      }
    });
  }
});
