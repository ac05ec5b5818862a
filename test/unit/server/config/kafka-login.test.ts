import { expect } from 'chai';
import { Kafka } from '../../../../src/embed/kafka.ts';
import type { SaslSettings } from '../../../../src/kafka/options.ts';
import { complaintOf, configOf } from '../../../support/nodes/arguments.ts';

const client = { KAFKA_SASL_USERNAME: 'shop', KAFKA_SASL_PASSWORD: 'hunter2' };
const oauth = { KAFKA_SASL_MECHANISM: 'OAUTHBEARER', KAFKA_SASL_TOKEN_URL: 'http://127.0.0.1/token/?p=1', ...client };
const aws = { KAFKA_SASL_MECHANISM: 'AWS_MSK_IAM', KAFKA_SASL_AWS_REGION: 'eu-west-1' };

describe('the options of a login with a token', () => {
  it('describe an OAuth client', () => {
    const more = { KAFKA_SASL_SCOPE: 'a b', KAFKA_SASL_EXTENSIONS: 'logicalCluster=lkc-1, identityPoolId=pool=1' };
    expect(configOf({ ...oauth, ...more }).kafka.sasl).to.deep.include({
      mechanism: 'oauthbearer',
      tokenUrl: 'http://127.0.0.1/token/?p=1',
      username: 'shop',
      password: 'hunter2',
      scope: 'a b',
      extensions: { logicalCluster: 'lkc-1', identityPoolId: 'pool=1' },
    });
  });

  for (const [broker, region] of [
    ['b-1.demo.abc123.c2.kafka.eu-west-1.amazonaws.com:9098', 'eu-west-1'],
    ['boot-abc123.c1.kafka-serverless.us-gov-west-1.amazonaws.com:9098', 'us-gov-west-1'],
    ['b-1.demo.abc123.c2.kafka.cn-north-1.amazonaws.com.cn:9098', 'cn-north-1'],
  ]) {
    it(`take the region ${region} from the name of a broker`, () => {
      const { sasl } = configOf({ KAFKA_SASL_MECHANISM: 'aws-msk-iam', BROKER_LIST: `SASL_SSL://${broker}` }).kafka;
      expect(sasl).to.deep.equal({ mechanism: 'aws-msk-iam', region });
    });
  }

  for (const [environment, complaint] of [
    [{ KAFKA_SASL_MECHANISM: 'GSSAPI' }, 'Kerberos is not supported; use a listener with plain, scram-sha-256'],
    [{ ...oauth, KAFKA_SASL_TOKEN_URL: '' }, 'set KAFKA_SASL_TOKEN_URL'],
    [{ ...oauth, KAFKA_SASL_USERNAME: '' }, 'with the id and the secret of the client'],
    [{ ...oauth, KAFKA_SASL_TOKEN_URL: 'https://shop:hunter2@127.0.0.1/' }, 'without a user name'],
    [{ ...oauth, KAFKA_SASL_TOKEN_FILE: 'token' }, 'KAFKA_SASL_TOKEN_FILE and KAFKA_SASL_TOKEN_URL are both set'],
    [{ ...oauth, KAFKA_SASL_TOKEN_CA_FILE: 'ca.pem' }, 'does not begin with https'],
    [{ ...oauth, KAFKA_SASL_MECHANISM: 'plain' }, 'KAFKA_SASL_TOKEN_URL is set: set KAFKA_SASL_MECHANISM=oauthbearer'],
    [{ ...aws, KAFKA_SASL_AWS_REGION: '' }, 'set KAFKA_SASL_AWS_REGION'],
    [{ ...aws, KAFKA_SASL_PASSWORD: 'hunter2' }, 'set both or neither'],
  ] as const) {
    it(`are refused with "${complaint}"`, () => {
      expect(complaintOf(environment)).to.include(complaint).and.not.include('hunter2');
    });
  }
});

describe('the library’s option sasl', () => {
  const mechanism = 'oauthbearer';
  const token = () => 'abc';

  for (const [what, sasl, complaint] of [
    ['Kerberos', { mechanism: 'gssapi' }, 'Kerberos is not supported'],
    ['an unknown mechanism', { mechanism: 'aws' }, 'use plain, scram-sha-256'],
    ['a token that is no function', { mechanism, token: 'abc' }, 'needs one of these'],
    ['two sources of tokens', { mechanism, token, tokenFile: 'token' }, 'needs one of these'],
    ['a token URL without a client', { mechanism, tokenUrl: 'http://127.0.0.1/' }, 'needs one of these'],
    ['an extension with a separator', { mechanism, token, extensions: { a: 'b\x01c=d' } }, 'sasl.extensions'],
    ['IAM without a region', { mechanism: 'aws-msk-iam' }, 'sasl.region'],
    ['half of an access key', { mechanism: 'aws-msk-iam', region: 'eu-west-1', username: 'a' }, 'both or neither'],
  ] as const) {
    it(`refuses ${what}`, () => {
      expect(() => new Kafka({ brokers: ['127.0.0.1:1'], sasl: sasl as SaslSettings })).to.throw(TypeError, complaint);
    });
  }
});
