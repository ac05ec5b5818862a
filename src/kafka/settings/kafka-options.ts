import { boolean, brokerList, filePath, oneOf, password, text } from '../../runtime/options/option-types.ts';
import { byteSize } from '../../runtime/options/quantities.ts';
import type { Options } from '../../runtime/options/read-options.ts';
import { awsRegion, extensionList, mechanismName, tokenUrl } from '../login/settings.ts';
import { compressions, defaultRequestBytesMax, unpackedBytesRange } from '../options.ts';
import { readClientProperties } from './client-properties.ts';

/** How to connect to Kafka: options of a node, of the command-line tools, and of the library's `kafkaSettings`. */
export const kafkaOptions = {
  brokerList: {
    env: 'BROKER_LIST',
    alias: 'bootstrap-server',
    type: brokerList,
    defaultNote: 'localhost:9092, with another port if BROKER_PORT is set',
    help: 'Kafka brokers to connect to first. They name the others. Without a port, it is 9092. SSL:// or SASL_SSL:// before a broker turns TLS on.',
  },
  kafkaConfigFile: {
    env: 'KAFKA_CONFIG_FILE',
    alias: 'command-config',
    type: filePath,
    help: 'A client.properties for Java’s client or librdkafka, with brokers, TLS and login. Flags and variables win over it. A warning names each setting that is ignored. See docs/YOUR-KAFKA.md.',
    readSettings: readClientProperties,
  },
  kafkaClientId: {
    env: 'KAFKA_CLIENT_ID',
    type: text(/^\P{Cc}{1,255}$/u, 'text of 1 to 255 characters'),
    defaultNote: 'bitacora-NODENAME:API_PORT for a node, bitacora-cli for other commands',
    help: 'Names this client in Kafka’s logs, metrics and quotas. Clients with the same id share a quota for that id.',
  },
  kafkaSsl: {
    env: 'KAFKA_SSL',
    type: boolean,
    defaultNote: 'false, unless BROKER_LIST has SSL:// or SASL_SSL://',
    help: 'Connect to Kafka over TLS.',
  },
  kafkaSslCaFile: {
    env: 'KAFKA_SSL_CA_FILE',
    type: filePath,
    help: 'Certificate authorities to trust instead of those that Node.js trusts: a PEM file, or a trust store (PKCS12 or JKS).',
  },
  kafkaSslTruststorePassword: {
    env: 'KAFKA_SSL_TRUSTSTORE_PASSWORD',
    type: password,
    help: 'Password of the trust store.',
    secret: true,
  },
  kafkaSslCertFile: {
    env: 'KAFKA_SSL_CERT_FILE',
    type: filePath,
    help: 'PEM file with a client certificate, if Kafka asks for one (mTLS).',
  },
  kafkaSslKeyFile: {
    env: 'KAFKA_SSL_KEY_FILE',
    type: filePath,
    help: 'PEM file with the private key of the client certificate.',
  },
  kafkaSslKeyPassword: {
    env: 'KAFKA_SSL_KEY_PASSWORD',
    type: password,
    help: 'Password of the private key, if it is encrypted. In a key store, only if the key has a password of its own.',
    secret: true,
  },
  kafkaSslKeystoreFile: {
    env: 'KAFKA_SSL_KEYSTORE_FILE',
    type: filePath,
    help: 'Key store (PKCS12, JKS or PEM) with a client certificate and its key, in place of KAFKA_SSL_CERT_FILE and KAFKA_SSL_KEY_FILE.',
  },
  kafkaSslKeystorePassword: {
    env: 'KAFKA_SSL_KEYSTORE_PASSWORD',
    type: password,
    help: 'Password of the key store.',
    secret: true,
  },
  kafkaSaslMechanism: {
    env: 'KAFKA_SASL_MECHANISM',
    type: mechanismName,
    help: 'SASL mechanism to log in to Kafka. plain and scram need KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD. oauthbearer needs KAFKA_SASL_TOKEN_URL or KAFKA_SASL_TOKEN_FILE. aws-msk-iam needs the npm package aws-msk-iam-sasl-signer-js, which the Docker image has.',
  },
  kafkaSaslUsername: {
    env: 'KAFKA_SASL_USERNAME',
    type: text(/^.+$/s, 'non-empty text'),
    help: 'User name for Kafka. With oauthbearer, the id of the client. With aws-msk-iam, the id of an access key; without one, the AWS SDK looks for credentials in its usual places.',
  },
  kafkaSaslPassword: {
    env: 'KAFKA_SASL_PASSWORD',
    type: password,
    help: 'Password for Kafka, or the secret of the OAuth client or of the access key.',
    secret: true,
  },
  kafkaSaslTokenUrl: {
    env: 'KAFKA_SASL_TOKEN_URL',
    type: tokenUrl,
    help: 'Token endpoint of the OAuth server, for oauthbearer with client credentials. A token is renewed after half of its life.',
    hidden: true,
  },
  kafkaSaslTokenCaFile: {
    env: 'KAFKA_SASL_TOKEN_CA_FILE',
    type: filePath,
    help: 'PEM file with the certificate authorities to trust at KAFKA_SASL_TOKEN_URL instead of those that Node.js trusts.',
  },
  kafkaSaslScope: {
    env: 'KAFKA_SASL_SCOPE',
    type: text(/^.+$/, 'non-empty text'),
    help: 'Scope to ask for at KAFKA_SASL_TOKEN_URL. Several are separated by spaces.',
  },
  kafkaSaslTokenFile: {
    env: 'KAFKA_SASL_TOKEN_FILE',
    type: filePath,
    help: 'File with a token for oauthbearer, which another program renews.',
  },
  kafkaSaslExtensions: {
    env: 'KAFKA_SASL_EXTENSIONS',
    type: extensionList,
    help: 'SASL extensions to send with the token of oauthbearer. Confluent Cloud needs logicalCluster and identityPoolId.',
  },
  kafkaSaslAwsRegion: {
    env: 'KAFKA_SASL_AWS_REGION',
    type: awsRegion,
    defaultNote: 'the region in the names of BROKER_LIST',
    help: 'Region of the MSK cluster, for aws-msk-iam.',
  },
  kafkaRack: {
    env: 'KAFKA_RACK',
    type: text(/^.{1,255}$/s, 'text of 1 to 255 characters'),
    help: 'Rack or zone of this machine, as the brokers have it in broker.rack. Nodes, streams and queries over the log then read from a replica in the same rack, if the brokers have a replica.selector.class. Commands such as consume and export read from the leaders. See docs/PRODUCTION.md.',
  },
  kafkaCompression: {
    env: 'KAFKA_COMPRESSION',
    type: {
      ...oneOf(...compressions),
      explain: (value: string) =>
        /^zstd$/i.test(value)
          ? 'bitacora reads zstd, but does not write it: use lz4, snappy or gzip, or set compression.type=zstd on the topic'
          : undefined,
    },
    defaultNote: 'none',
    help: 'Compression of the record batches that are written to Kafka. All codecs are read, zstd too.',
  },
  kafkaRequestBytesMax: {
    env: 'KAFKA_REQUEST_BYTES_MAX',
    type: byteSize(1),
    defaultNote: String(defaultRequestBytesMax),
    help: 'Records share a request to Kafka only up to this size. A larger record or atomic batch goes alone.',
  },
  kafkaUnpackedBytesMax: {
    env: 'BITACORA_KAFKA_UNPACKED_BYTES_MAX',
    type: byteSize(unpackedBytesRange.min, unpackedBytesRange.max),
    defaultNote: '128Mi',
    help: 'A compressed batch is read only if it unpacks to at most this size. Reading it takes memory outside MEMORY_MAX. See docs/YOUR-KAFKA.md.',
  },
} as const satisfies Options;
