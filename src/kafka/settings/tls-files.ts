import { createPrivateKey, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { FatalError } from '../../runtime/errors.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import type { TlsSettings } from '../options.ts';
import { kafkaOptions } from './kafka-options.ts';
import { readPem } from './stores/pem.ts';
import { type Password, TlsFile } from './stores/tls-file.ts';

type Values = ValuesOf<typeof kafkaOptions>;

const fileNames = ['kafkaSslCaFile', 'kafkaSslCertFile', 'kafkaSslKeyFile', 'kafkaSslKeystoreFile'] as const;
const passwordNames = ['kafkaSslTruststorePassword', 'kafkaSslKeystorePassword', 'kafkaSslKeyPassword'] as const;

/**
 * Reads the files of the KAFKA_SSL options, whatever their format. `checkTls` checks those that are PEM. Throws a
 * `FatalError`.
 */
export function tlsOf(values: Values): TlsSettings | undefined {
  if (!values.kafkaSsl) {
    const name = [...fileNames, ...passwordNames].find((each) => values[each] !== undefined);
    if (name === undefined) return undefined;
    throw new FatalError(`${kafkaOptions[name].env} is set, but KAFKA_SSL is not true: set both or neither`);
  }
  const [trustPassword, storePassword, keyPassword] = passwordNames.map((name) => {
    const { env } = kafkaOptions[name];
    const property = env.replace('KAFKA_', '').replaceAll('_', '.').toLowerCase();
    return { name: `${env} (${property})`, text: values[name] };
  }) as [Password, Password, Password];
  const [ca, cert, key, store] = fileNames.map((name) => {
    const { env } = kafkaOptions[name];
    const value = values[name];
    if (value === undefined) return undefined;
    return name === 'kafkaSslCaFile'
      ? new TlsFile(env, value, trustPassword)
      : new TlsFile(env, value, storePassword, keyPassword);
  });
  if (store !== undefined && (cert ?? key) !== undefined) {
    throw new FatalError(
      'KAFKA_SSL_KEYSTORE_FILE has the client certificate and its key: unset it, or KAFKA_SSL_CERT_FILE and KAFKA_SSL_KEY_FILE',
    );
  }
  if ((cert === undefined) !== (key === undefined)) {
    throw new FatalError('KAFKA_SSL_CERT_FILE and KAFKA_SSL_KEY_FILE belong together: set both or neither');
  }
  return { ...(ca && authorities(ca)), ...store?.identity(), ...(cert && key && identity(cert, key)) };
}

function authorities(file: TlsFile): TlsSettings {
  if (file.text !== undefined) return { ca: file.text };
  // Java trusts each certificate of a trust store, also one that another authority has signed.
  return { ca: file.certificates().join(''), allowPartialTrustChain: true };
}

function identity(cert: TlsFile, key: TlsFile): TlsSettings {
  const isPlainPem = cert.text !== undefined && key.text?.includes('ENCRYPTED') === false;
  return isPlainPem ? { cert: cert.text, key: key.text } : key.identity(cert);
}

/**
 * Validates the certificates and the key, and throws a `FatalError` if one is unusable. Without this check, Node.js
 * would silently skip a damaged authority, and a bad key would make each connection fail.
 */
export function checkTls({ ca, cert, key }: TlsSettings): void {
  const check = (env: string, expected: string, isValid: () => boolean): void => {
    if (!succeeds(isValid)) throw new FatalError(`${env} is incomplete or damaged: expected ${expected}`);
  };
  const hasCertificates = (text: string) => () =>
    readPem(text).certificates.map((pem) => new X509Certificate(pem)).length > 0;
  if (ca !== undefined) check('KAFKA_SSL_CA_FILE', 'certificates in PEM, PKCS12 or JKS format', hasCertificates(ca));
  if (cert === undefined || key === undefined) return;
  check('KAFKA_SSL_CERT_FILE', 'a certificate in PEM format', hasCertificates(cert));
  check('KAFKA_SSL_KEY_FILE', 'a private key in PEM format', () => createPrivateKey(key).type === 'private');
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    throw new FatalError('KAFKA_SSL_KEY_FILE is not the key of KAFKA_SSL_CERT_FILE: use a pair that belongs together');
  }
  try {
    createSecureContext({ cert, key });
  } catch (cause) {
    throw new FatalError(`the client certificate for Kafka cannot be used: ${(cause as Error).message}`, { cause });
  }
}

function succeeds(attempt: () => boolean): boolean {
  try {
    return attempt();
  } catch {
    return false;
  }
}
