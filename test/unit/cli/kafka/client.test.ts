import { expect } from 'chai';
import kafkajs from 'kafkajs';
import { isLoginFault, protocolAnswer } from '../../../../src/cli/kafka/kafkajs-admin.ts';

/** The classes as they are at run time: their published types leave out most of what their constructors take. */
const classes = kafkajs as unknown as Record<string, new (...args: unknown[]) => Error>;
const make = (name: string, ...args: unknown[]): Error =>
  new (classes[name] ?? expect.fail(`no class ${name}`))(...args);

const broker = (type: string, code: number, retriable: boolean) =>
  make('KafkaJSProtocolError', { type, code, retriable, message: `the broker says ${type}` });
const afterRetries = (error: Error) => make('KafkaJSNumberOfRetriesExceeded', error, { retryCount: 5, retryTime: 100 });
const notRetriable = (error: Error & { cause?: unknown }) =>
  make('KafkaJSNonRetriableError', error, { cause: error.cause ?? error });
const connection = (message: string, code: string) =>
  make('KafkaJSConnectionError', message, { broker: 'broker:9092', code });

describe('kafkajs errors', () => {
  describe('the broker’s answer', () => {
    const timedOut = broker('REQUEST_TIMED_OUT', 7, true);
    const tooLarge = broker('MESSAGE_TOO_LARGE', 10, false);

    it('is found in the error itself', () => {
      expect(protocolAnswer(timedOut)).to.deep.equal({ type: 'REQUEST_TIMED_OUT', retriable: true });
      expect(protocolAnswer(tooLarge)).to.deep.equal({ type: 'MESSAGE_TOO_LARGE', retriable: false });
      expect(protocolAnswer(broker('UNKNOWN', -1, false))?.type).to.equal('UNKNOWN');
    });

    it('is found however often kafkajs has wrapped it', () => {
      expect(protocolAnswer(afterRetries(timedOut))).to.deep.equal({ type: 'REQUEST_TIMED_OUT', retriable: true });
      expect(protocolAnswer(notRetriable(tooLarge))?.type).to.equal('MESSAGE_TOO_LARGE');
      expect(protocolAnswer(notRetriable(afterRetries(timedOut)))?.type).to.equal('REQUEST_TIMED_OUT');
    });

    it('is found in the subclasses', () => {
      const outOfRange = { type: 'OFFSET_OUT_OF_RANGE', code: 1, retriable: false, message: 'm' };
      const error = make('KafkaJSOffsetOutOfRange', outOfRange, { topic: 't', partition: 0 });
      expect(protocolAnswer(error)?.type).to.equal('OFFSET_OUT_OF_RANGE');
    });

    for (const [what, error] of [
      ['a refused connection', connection('connect ECONNREFUSED', 'ECONNREFUSED')],
      ['a closed connection', make('KafkaJSConnectionClosedError', 'Closed connection', { host: 'h', port: 1 })],
      ['a request that timed out here', make('KafkaJSRequestTimeoutError', 'Request Produce timed out', {})],
      ['a refused connection after retries', afterRetries(connection('connect ECONNREFUSED', 'ECONNREFUSED'))],
      ['a failed login', make('KafkaJSSASLAuthenticationError', 'SASL PLAIN authentication failed')],
      ['an error of Node.js', Object.assign(new Error('reset'), { code: 'ECONNRESET' })],
      ['an error of another library', Object.assign(new Error('x'), { type: 'system', code: 'ECONNRESET' })],
      ['no error at all', undefined],
      ['something thrown that is no error', { type: 'UNKNOWN', code: -1 }],
    ] as const) {
      it(`is not in ${what}`, () => {
        expect(protocolAnswer(error)).to.equal(undefined);
      });
    }

    it('is looked for in an error that is its own cause, and given up', () => {
      const error = new Error('round and round');
      error.cause = error;
      expect(protocolAnswer(error)).to.equal(undefined);
    });
  });

  describe('a login that failed', () => {
    const cases: ReadonlyArray<[what: string, error: unknown, isLoginFault: boolean]> = [
      ['a refused connection', afterRetries(connection('connect ECONNREFUSED', 'ECONNREFUSED')), false],
      ['a refused topic', notRetriable(broker('TOPIC_AUTHORIZATION_FAILED', 29, false)), false],
      ['a wrong password', notRetriable(make('KafkaJSSASLAuthenticationError', 'SASL PLAIN failed')), true],
      [
        'a certificate nobody vouches for',
        afterRetries(connection('self-signed certificate', 'DEPTH_ZERO_SELF_SIGNED_CERT')),
        true,
      ],
      ['a certificate of another host', connection('no match', 'ERR_TLS_CERT_ALTNAME_INVALID'), true],
      ['something thrown that is no error', 'a string', false],
    ];
    for (const [what, error, expected] of cases) {
      it(`is ${expected ? '' : 'not '}seen in ${what}`, () => {
        expect(isLoginFault(error)).to.equal(expected);
      });
    }
  });
});
