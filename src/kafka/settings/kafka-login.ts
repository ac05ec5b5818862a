import { FatalError } from '../../runtime/errors.ts';
import { readOptionFile } from '../../runtime/options/option-files.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import type { AwsLogin, OAuthLogin, SaslSettings } from '../options.ts';
import { kafkaOptions } from './kafka-options.ts';

type Values = ValuesOf<typeof kafkaOptions>;

/** Maps each option that belongs to only one SASL mechanism to that mechanism. */
const mechanismByOption = {
  kafkaSaslTokenUrl: 'oauthbearer',
  kafkaSaslTokenCaFile: 'oauthbearer',
  kafkaSaslTokenFile: 'oauthbearer',
  kafkaSaslScope: 'oauthbearer',
  kafkaSaslExtensions: 'oauthbearer',
  kafkaSaslAwsRegion: 'aws-msk-iam',
} as const;

const mskRegion = /\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?\.?:\d+$/;

/**
 * Returns the settings of the login to Kafka, if there is one. Throws a `FatalError` with a one-line message if the
 * options are invalid.
 */
export function saslOf(values: Values, brokers: readonly string[]): SaslSettings | undefined {
  const { kafkaSaslMechanism: mechanism, kafkaSaslUsername: username, kafkaSaslPassword: password } = values;
  for (const name of Object.keys(mechanismByOption) as (keyof typeof mechanismByOption)[]) {
    const needed = mechanismByOption[name];
    if (values[name] === undefined || mechanism === needed) continue;
    throw new FatalError(`${kafkaOptions[name].env} is set: set KAFKA_SASL_MECHANISM=${needed}, or unset it`);
  }
  if (mechanism === 'oauthbearer') return oauthLogin(values);
  if (mechanism === 'aws-msk-iam') return awsLogin(values, brokers);
  if (mechanism === undefined && username === undefined && password === undefined) return undefined;
  if (mechanism === undefined || username === undefined || password === undefined) {
    throw new FatalError(
      'KAFKA_SASL_MECHANISM, KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD belong together: set all three or none',
    );
  }
  return { mechanism, username, password };
}

function oauthLogin(values: Values): OAuthLogin {
  const { kafkaSaslTokenUrl: tokenUrl, kafkaSaslTokenFile: tokenFile, kafkaSaslTokenCaFile: caFile } = values;
  const login = { mechanism: 'oauthbearer', extensions: values.kafkaSaslExtensions } as const;
  if (tokenFile !== undefined) {
    const others = ['TokenUrl', 'TokenCaFile', 'Scope', 'Username', 'Password'] as const;
    const other = others.find((name) => values[`kafkaSasl${name}`] !== undefined);
    if (other === undefined) return { ...login, tokenFile };
    const { env } = kafkaOptions[`kafkaSasl${other}`];
    throw new FatalError(
      `KAFKA_SASL_TOKEN_FILE and ${env} are both set, but a token in a file needs no ${env}: unset one`,
    );
  }
  const { kafkaSaslUsername: username, kafkaSaslPassword: password } = values;
  if (tokenUrl === undefined || username === undefined || password === undefined) {
    throw new FatalError(
      'KAFKA_SASL_MECHANISM is oauthbearer: set KAFKA_SASL_TOKEN_URL, with the id and the secret of the client in ' +
        'KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD, or set KAFKA_SASL_TOKEN_FILE',
    );
  }
  if (caFile !== undefined && !tokenUrl.startsWith('https:')) {
    throw new FatalError(
      'KAFKA_SASL_TOKEN_CA_FILE is set, but KAFKA_SASL_TOKEN_URL does not begin with https: correct one',
    );
  }
  const tokenCa = caFile && readOptionFile(kafkaOptions.kafkaSaslTokenCaFile.env, caFile);
  return { ...login, tokenUrl, tokenCa, scope: values.kafkaSaslScope, username, password };
}

function awsLogin(values: Values, brokers: readonly string[]): AwsLogin {
  const region =
    values.kafkaSaslAwsRegion ?? brokers.flatMap((broker) => mskRegion.exec(broker.toLowerCase())?.[1] ?? [])[0];
  if (region === undefined) {
    throw new FatalError(
      'KAFKA_SASL_MECHANISM is aws-msk-iam, but the names in BROKER_LIST have no region: set KAFKA_SASL_AWS_REGION',
    );
  }
  const { kafkaSaslUsername: username, kafkaSaslPassword: password } = values;
  if ((username === undefined) !== (password === undefined)) {
    throw new FatalError(
      'with aws-msk-iam, KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD are the id and the secret of an access key: set both or neither',
    );
  }
  const login = { mechanism: 'aws-msk-iam', region } as const;
  return username === undefined ? login : { ...login, username, password };
}
