import { expect } from 'chai';
import { WireClientError } from '../../../../src/kafka/connection/client-error.ts';
import type { SaslSend } from '../../../../src/kafka/login/mechanism.ts';
import { mechanismOf } from '../../../../src/kafka/login/mechanisms.ts';
import type { SaslSettings } from '../../../../src/kafka/options.ts';
import { KafkaError } from '../../../../src/kafka/protocol/errors.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { scramServer } from '../../../support/fakes/scram-server.ts';

const alice = { username: 'alice', password: 'open sesame' };
const odd = { username: 'a,b=c', password: 'ünïcode' };
const hashes = { 'scram-sha-256': 'sha256', 'scram-sha-512': 'sha512' } as const;

const authenticate = (settings: SaslSettings, send: SaslSend): Promise<void> =>
  mechanismOf(settings, systemClock).authenticate(send, 'localhost:9092');

/** Logs in at a server that knows both, and may change what it answers. */
async function logIn(
  settings: SaslSettings & { mechanism: keyof typeof hashes },
  change: (reply: string) => string = (reply) => reply,
): Promise<void> {
  const passwords = new Map([alice, odd].map(({ username, password }) => [username, password]));
  const answer = scramServer(hashes[settings.mechanism], passwords);
  const send: SaslSend = async (message) => Buffer.from(change(await answer(message)));
  await authenticate(settings, send);
}

async function failureOf(attempt: Promise<unknown>): Promise<unknown> {
  try {
    await attempt;
  } catch (error) {
    return error;
  }
  throw new Error('it logged in');
}

describe('a login at a broker', () => {
  it('sends the name and the password by plain', async () => {
    const sent: string[] = [];
    await authenticate({ mechanism: 'plain', ...odd }, async (message) => {
      sent.push(message.toString());
      return Buffer.alloc(0);
    });
    expect(sent).to.deep.equal(['\0a,b=c\0ünïcode']);
  });

  for (const mechanism of ['scram-sha-256', 'scram-sha-512'] as const) {
    it(`is let in by ${mechanism}, whatever characters are in the name and the password`, async () => {
      await logIn({ mechanism, ...alice });
      await logIn({ mechanism, ...odd });
    });

    it(`is refused with a wrong password by ${mechanism}`, async () => {
      const failure = await failureOf(logIn({ mechanism, username: 'alice', password: 'open' }));
      expect(failure).to.be.instanceOf(KafkaError);
    });
  }

  for (const [what, change] of Object.entries<(reply: string) => string>({
    'whose nonce does not go on from the client’s': (reply) => reply.replace(/^r=./, 'r=~'),
    'that adds nothing to the nonce': (reply) => reply.replace(/^r=([^,]{32})[^,]+/, 'r=$1'),
    'that asks for too few iterations': (reply) => reply.replace(/i=\d+/, 'i=4095'),
    'that asks for so many iterations that it would keep the node busy': (reply) => reply.replace(/i=\d+/, 'i=1000001'),
    'that asks for no number of iterations': (reply) => reply.replace(/i=\d+/, 'i=many'),
    'without a salt': (reply) => reply.replace(/s=[^,]+,/, ''),
    'that says nothing in the end': (reply) => (reply.startsWith('v=') ? '' : reply),
    'whose proof is another’s': (reply) => reply.replace(/^v=..../, 'v=AAAA'),
    'that has an error in the place of its proof': (reply) => reply.replace(/^v=.*/, 'e=other-error'),
    'that sends what is no text': (reply) => (reply.startsWith('r=') ? '\uFFFD\0' : reply),
  })) {
    it(`does not trust a server ${what}`, async () => {
      const failure = await failureOf(logIn({ mechanism: 'scram-sha-256', ...alice }, change));
      expect(failure).to.be.instanceOf(WireClientError).with.property('kind', 'login-refused');
      expect(String(failure)).not.to.include(alice.password);
    });
  }
});
