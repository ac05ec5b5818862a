import { expect } from 'chai';
import { encodeKeys, parseAnswers } from '../../../src/cluster/lookup-calls.ts';
import { sha256 } from '../../../src/cluster/owner-calls.ts';
import { Peer, type RequestOutcome } from '../../../src/cluster/peer.ts';
import { protocol } from '../../../src/cluster/protocol.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import type { PeerAnswer } from '../../../src/table/peers.ts';
import { ask } from '../../support/clients/http-client.ts';
import { startReadyNode, type TestNode } from '../../support/nodes/http-node.ts';
import { putIn } from '../../support/rigs/table-writes.ts';
import { until } from '../../support/until.ts';

const topic = '-/test';

describe('asking a peer for many keys', () => {
  const anyBytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)).toString('latin1');
  const medium = Array.from({ length: 140 }, (_, i) => `medium${i}`);
  let node: TestNode;

  before(async () => {
    node = await startReadyNode({ partitions: 2, valueBytesMax: 100_000 });
    const put = (key: string, value: string, options = {}) =>
      putIn(node.table, Buffer.from(key, 'latin1'), Buffer.from(value, 'latin1'), { wait: 'applied', ...options });
    await put(anyBytes, anyBytes, { contentType: 'text/x', expiresAtMs: 4_000_000_000_000 });
    await put('blank', '');
    await put('large', 'x'.repeat(20_000));
    await put('too large', 'x'.repeat(60_000));
    await Promise.all(medium.map((key) => put(key, key.padEnd(16_000))));
  });

  after(() => node.stop());

  /** Returns the answer for each key, and the outcome of each request. */
  async function asked(keys: readonly string[]) {
    const requests: RequestOutcome[] = [];
    const limits = { timeoutMs: 30_000, valueBytesMax: 50_000, tls: false, secret: undefined, clock: systemClock };
    const peer = new Peer(`127.0.0.1:${node.port}`, {
      ...limits,
      onOutcome: (each) => requests.push(each),
      onReachChange: () => {},
    });
    const reports: [number, PeerAnswer | undefined][] = [];
    peer.ask({ keys, topic }, (answer, places) => {
      for (const place of places) reports.push([place, answer]);
    });
    await until(() => reports.length >= keys.length).finally(() => peer.close());
    reports.sort(([a], [b]) => a - b);
    expect(reports.map(([place]) => place)).to.deep.equal([...keys.keys()]);
    return { answers: reports.map(([, answer]) => answer), requests };
  }

  it('takes one request, and gives the answers that single look-ups give', async () => {
    const keys = ['none', anyBytes, 'blank', 'neither'];
    const together = await asked(keys);
    const alone = await Promise.all(keys.map((key) => asked([key])));
    expect(together.requests).to.have.length(1);
    expect(together.answers).to.deep.equal(alone.flatMap(({ answers }) => answers));
    expect(together.answers.map((answer) => answer!.value?.latin1)).to.deep.equal([undefined, anyBytes, '', undefined]);
  });

  it('lets no large or refused key fail the others', async () => {
    const { answers, requests } = await asked(['large', 'too large', '', 'blank', 'k'.repeat(65_536)]);
    const told = answers.map((answer) => (answer === undefined ? 'failed' : (answer.value?.latin1.length ?? 'absent')));
    expect(told).to.deep.equal([20_000, 'failed', 'failed', 0, 'absent']);
    expect(requests).to.have.members(['answered', 'answered', 'too_large', 'malformed']);
  });

  it('asks again for the values that do not fit the response', async () => {
    const { answers, requests } = await asked(medium);
    expect(answers.map((answer) => answer!.value!.latin1.trim())).to.deep.equal(medium);
    expect(requests).to.have.length(1 + 140 - Math.floor(2 ** 21 / 16_000));
  });

  it('keeps to the limits of a request, beyond which the peer refuses it', async () => {
    const many = Array.from({ length: 1_002 }, (_, i) => `none${i}`);
    const long = Array.from({ length: 6 }, (_, i) => String(i).padEnd(60_000));
    for (const keys of [many, long]) {
      const { answers, requests } = await asked(keys);
      expect(requests).to.deep.equal(['answered', 'answered']);
      expect(answers.every((answer) => answer?.caughtUp && answer.value === undefined)).to.equal(true);
    }
    const wrong = ['{"keys":"YQ==","lengths":[2]}', '{"keys":"YQ==","lengths":[2,-1]}', '{"lengths":[]}'];
    for (const body of [encodeKeys(many), encodeKeys(long), ...wrong.map((text) => Buffer.from(text))]) {
      const response = await ask(node, 'POST', `/rpc/cluster/look-ups?protocol=${protocol}&sha256=${sha256(body)}`, {
        body,
      });
      expect(response.json().code).to.equal('request_malformed');
    }
  });

  it('is refused if it comes from a node of another protocol, as every POST between nodes is', async () => {
    const body = encodeKeys(['blank']);
    for (const path of ['', '/keys', '/look-ups']) {
      for (const version of ['', `&protocol=${protocol + 1}`]) {
        const response = await ask(node, 'POST', `/rpc/cluster${path}?sha256=${sha256(body)}${version}`, { body });
        expect(response.json()).to.include({ status: 503, code: 'partition_unavailable' });
      }
    }
  });

  it('refuses a response that no node would send', () => {
    const headers = { 'bitacora-position': '0:5', 'bitacora-caught-up': 'true', 'bitacora-topic': topic };
    const parsed = (text: string, changes = {}) => {
      const raw = { status: 200, headers: { ...headers, ...changes }, body: Buffer.from(text) };
      return parseAnswers(raw, { keys: ['a', 'b'], topic });
    };
    const body = (row: string, skipped = '', bytes = 'v') => `{"values":[[${row}]],"skipped":[${skipped}]}\n${bytes}`;
    const good = '0,0,4,1,null,null,1';
    expect(parsed(body(good, '1'))).to.have.deep.property('skipped', [1]);
    expect(parsed(body(good), { 'bitacora-topic': 'other/test' })).to.equal('foreign');
    const rows = [
      '2,0,4,1,null,null,1',
      '0,0,5,1,null,null,1',
      '0,1,0,1,null,null,1',
      '0,0,4,"1",null,null,1',
      '0,0,4,1,-1,null,1',
      '0,0,4,1,null,7,1',
      '0',
    ];
    const texts = ['', '{}\n', 'null\n', body(good, '0'), body(good, '1,1'), body(good, '', ''), body(good, '', 'vv')];
    for (const text of [...texts, ...rows.map((row) => body(row))]) expect(parsed(text), text).to.equal('malformed');
  });
});
