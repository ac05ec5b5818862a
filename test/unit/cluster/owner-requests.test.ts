import { expect } from 'chai';
import { encodeOutcomes, parseShared } from '../../../src/cluster/owner-calls.ts';
import { OwnerRequests } from '../../../src/cluster/owner-requests.ts';
import { PeerRequestError } from '../../../src/cluster/peer-http.ts';
import { NoOutcome, type OwnerCall } from '../../../src/table/peers.ts';
import { writeName } from '../../../src/table/protocol/operation.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { until } from '../../support/until.ts';

const key = Buffer.from('k');
const callIn = (partition: number, more = {}): OwnerCall => ({
  topic: 'c/t',
  partition,
  calls: [{ name: writeName, args: [{ key, value: Buffer.from('v') }] }],
  timeoutMs: 5_000,
  ...more,
});
const outcomeIn = (partition: number) => ({
  result: undefined,
  records: [{ partition, offset: 7, timestampMs: 1, key, isDeletion: false }],
});

describe('the calls that a node forwards to one peer', () => {
  let clock: FakeClock;
  let requests: OwnerRequests;
  let posted: { partitions: number[]; send(text: string): void; fail(error: Error): void }[];

  const nextRequest = (count: number) => until(() => posted[count - 1]);

  beforeEach(() => {
    clock = new FakeClock();
    posted = [];
    requests = new OwnerRequests({
      clock,
      valueBytesMax: 1_000,
      post: (_topic, { onBytes }, body) =>
        new Promise((_, fail) => {
          const partitions = parseShared(JSON.parse(`${body}`))!.map(({ partition }) => partition);
          posted.push({ partitions, send: (text) => onBytes!(Buffer.from(text)), fail });
        }),
    });
  });

  it('share a request, and each ends with its own line', async () => {
    let isApplied = false;
    const all = [callIn(0), callIn(1, { onApplied: () => (isApplied = true) }), callIn(2)];
    const [slow, quick, refused] = all.map((call) => requests.write(call));
    const { partitions, send, fail } = await nextRequest(1);
    expect(partitions).to.deep.equal([0, 1, 2]);
    const line = encodeOutcomes(all[1]!, [outcomeIn(1)], { at: 1, isApplied: true });
    send(line.slice(0, 9));
    send(line.slice(9) + encodeOutcomes(all[2]!, [], { at: 2, isRefused: true }));
    expect([await quick, isApplied, await refused]).to.deep.equal([[outcomeIn(1)], true, 'unsent']);
    fail(new PeerRequestError('failed', 'the connection is lost'));
    expect((await slow)![0]).to.be.instanceOf(NoOutcome);
  });

  it('wait only briefly for a request without a response', async () => {
    void requests.write(callIn(0));
    await nextRequest(1);
    for (const partition of [1, 2]) void requests.write(callIn(partition));
    await clock.pass(3);
    expect((await nextRequest(2)).partitions).to.deep.equal([1, 2]);
  });

  it('do not take on the longer time limit of another', async () => {
    for (const [partition, timeoutMs] of [5_000, 100, 4_990].entries()) {
      void requests.write(callIn(partition, { timeoutMs }));
    }
    await nextRequest(2);
    expect(posted.map(({ partitions }) => partitions)).to.deep.equal([[0, 2], [1]]);
  });

  it('are called unsent only if they were, when the peer is given up', async () => {
    const sent = requests.write(callIn(0));
    await nextRequest(1);
    const waiting = requests.write(callIn(1));
    requests.giveUp();
    expect((await sent)[0]).to.be.instanceOf(NoOutcome);
    expect(await waiting).to.equal('unsent');
  });
});
