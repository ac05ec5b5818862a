import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { expect } from 'chai';
import { ResponseOutbox } from '../../../../../src/doors/http/transport/outbox.ts';
import { isTurnDue, nextTurn } from '../../../../../src/runtime/turns.ts';
import { settled } from '../../../../support/fakes/fake-clock.ts';
import { until } from '../../../../support/until.ts';

/** A socket whose operating system takes bytes at once, or else only at `drain`. */
class FakeSocket extends Writable {
  sent = '';
  drain: (() => void) | undefined;
  readonly #isFull: boolean;

  constructor(isFull: boolean) {
    super();
    this.#isFull = isFull;
  }

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    const take = (): void => {
      this.sent += bytes.toString();
      done();
    };
    if (this.#isFull) this.drain = take;
    else take();
  }
}

describe('the outbox of HTTP responses', () => {
  const outbox = new ResponseOutbox();
  beforeEach(() => until(() => !isTurnDue(), { pause: nextTurn }));

  function send(text: string, mayHold: boolean, isFull = false): FakeSocket {
    const socket = new FakeSocket(isFull);
    const at = outbox.reserve(text.length);
    outbox.bytes.write(text, at);
    outbox.send(socket as unknown as Socket, text.length, mayHold);
    return socket;
  }

  it('sends a held response at the end of the turn', async () => {
    const socket = send('a', true);
    expect(socket.sent).to.equal('');
    await settled();
    expect(socket.sent).to.equal('a');
  });

  it('sends it at once if long work would run before that', async () => {
    const turn = nextTurn();
    expect(send('a', true).sent).to.equal('a');
    await turn;
  });

  it('keeps the bytes for which a socket waits', async () => {
    const texts = Array.from({ length: 500 }, (_, i) => `${i},`.repeat(1 + ((i * 37) % 900)));
    const sockets: FakeSocket[] = [];
    for (const [i, text] of texts.entries()) {
      sockets.push(send(text, i % 3 > 0, i % 7 === 0));
      if (i % 50 === 49) await settled();
    }
    for (const socket of sockets) socket.drain?.();
    expect(sockets.filter(({ sent }, i) => sent !== texts[i])).to.have.length(0);
  });
});
