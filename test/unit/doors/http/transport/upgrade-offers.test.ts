import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { expect } from 'chai';
import { metricsServer } from '../../../../../src/cli/metrics-server.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';

const offer = 'Host: x\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n';
const deletion = 'DELETE /rpc?key=kept HTTP/1.1\r\nHost: x\r\n\r\n';
const offeringRead = `GET /rpc?key=kept HTTP/1.1\r\n${offer}\r\n`;
const put = (value: string): string =>
  `PUT /rpc?key=log HTTP/1.1\r\nHost: x\r\nContent-Length: ${value.length}\r\n\r\n${value}`;

describe('a request behind one that offers an Upgrade', () => {
  let node: TestNode;
  before(async () => {
    node = await startReadyNode();
    await ask(node, 'PUT', '/rpc?key=kept&value=v');
  });
  after(() => node.stop());
  afterEach(async () => expect((await ask(node, 'GET', '/rpc?key=kept')).status, 'the other key').to.equal(200));

  /** Opens a connection in memory, on which the server gets each text as one read. TCP could join them. */
  function connectionWith(...reads: string[]): HttpSocket {
    const client: Duplex = new Duplex({ read() {}, write: (_bytes, _encoding, done) => done() });
    const server = new Duplex({
      read() {},
      write(bytes, _encoding, done) {
        client.push(bytes);
        done();
      },
    });
    server.once('close', () => client.push(null));
    client.once('close', () => server.destroy());
    const destroySoon = () => server.end(() => server.destroy());
    node.http.accept(Object.assign(server, { setTimeout() {}, destroySoon }) as unknown as Socket);
    for (const read of reads) server.push(read);
    return new HttpSocket(client);
  }

  const firsts = {
    'no body': offeringRead,
    'a body': `PUT /rpc?key=a HTTP/1.1\r\n${offer}Content-Length: 2\r\n\r\nab`,
    chunks: `PUT /rpc?key=a HTTP/1.1\r\n${offer}Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n`,
    'only a last chunk': `PUT /rpc?key=a HTTP/1.1\r\n${offer}Transfer-Encoding: chunked\r\n\r\n00;x=y\r\n\r\n`,
    trailers: `PUT /rpc?key=a HTTP/1.1\r\n${offer}Transfer-Encoding: chunked\r\n\r\n0\r\nX: y\r\n\r\n`,
  };
  for (const [name, first] of Object.entries(firsts)) {
    it(`is answered as it was sent, wherever the reads end, if the offer has ${name}`, async () => {
      const bytes = first + put(deletion);
      const cutAt = (at: number): string[] => [bytes.slice(0, at + 1), bytes.slice(at + 1)];
      for (const reads of [[...bytes], ...Array.from(bytes, (_, at) => cutAt(at))]) {
        const socket = connectionWith(...reads);
        expect((await socket.answer()).status).to.equal(200);
        expect(JSON.parse((await socket.answer()).body), reads[0]).to.include({ key: 'log' });
        socket.destroy();
      }
      expect(JSON.parse((await ask(node, 'GET', '/rpc?key=log')).text).value).to.equal(deletion);
    });
  }

  it('keeps a body that looks like a plain read', async () => {
    const value = 'GET /rpc?key=kept HTTP/1.1\r\nHost: x\r\n\r\n';
    const socket = await HttpSocket.open(node);
    socket.send(offeringRead + put(value).slice(0, -value.length));
    await socket.answer();
    socket.send(value);
    expect(JSON.parse((await socket.answer()).body)).to.include({ key: 'log' });
    socket.destroy();
  });

  it('is answered although so many requests wait that the connection pauses', async () => {
    const socket = connectionWith((offeringRead + put(deletion)).repeat(200));
    for (let i = 0; i < 400; i += 1) {
      expect(JSON.parse((await socket.answer()).body)).to.include({ key: i % 2 === 0 ? 'kept' : 'log' });
    }
    socket.destroy();
  });

  const malformed = {
    'it is malformed': [offeringRead, 'hello\r\n\r\n'],
    'the offer has a malformed chunk': [`PUT /rpc?key=b HTTP/1.1\r\n${offer}Transfer-Encoding: chunked\r\n\r\nzz\r\n`],
    'the offer has a body of unknown length': [`PUT /rpc?key=b HTTP/1.1\r\n${offer}Transfer-Encoding: gzip\r\n\r\n`],
  };
  for (const [name, reads] of Object.entries(malformed)) {
    it(`ends the connection with 400, and writes nothing, if ${name}`, async () => {
      const { appends } = node.log;
      for (const each of [[...reads, deletion], [reads.join('') + deletion]]) {
        const socket = connectionWith(...each);
        if (reads.length > 1) await socket.answer();
        expect(JSON.parse((await socket.answer()).body)).to.include({ code: 'request_malformed' });
        await socket.closed();
      }
      expect(node.log.appends).to.equal(appends);
    });
  }

  it('is not run, and nothing is written, if the parser ignores the chunks of the offer because of a tab', async () => {
    const { appends } = node.log;
    for (const method of ['PUT', 'DELETE']) {
      const bytes = `${method} /rpc?key=b HTTP/1.1\r\n${offer}Transfer-Encoding: chunked\t\r\nX: 0\r\n\r\n${deletion}`;
      for (let at = 1; at < bytes.length; at += 1) await connectionWith(bytes.slice(0, at), bytes.slice(at)).closed();
    }
    expect(node.log.appends).to.equal(appends);
  });

  it('finds the connection closed at the port for metrics of the commands', async () => {
    const server = metricsServer(node.metrics).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const socket = await HttpSocket.open(server.address() as AddressInfo);
    try {
      socket.send(`GET /metrics HTTP/1.1\r\n${offer}\r\n${put('x')}`);
      expect((await socket.answer()).headers.connection).to.equal('close');
      await socket.closed();
    } finally {
      socket.destroy();
      server.close();
    }
  });
});
