import { resolve } from 'node:path';
import { brokerConnectionsMax } from '../runtime/descriptors.ts';
import { FatalError } from '../runtime/errors.ts';
import { isLoopback } from '../runtime/host-port.ts';
import { readOptionFile } from '../runtime/options/option-files.ts';
import { readOptions, type ValuesOf } from '../runtime/options/read-options.ts';
import type { BrokerOptions } from './options.ts';
import { brokerOptions, type embeddedBrokerOptions } from './options.ts';
import type { ListenerOptions, TlsMaterial } from './server/broker-server.ts';

type Values = ValuesOf<typeof brokerOptions>;

/**
 * Returns the options for a broker that a node starts. The broker listens only on localhost. Options that a node does
 * not have get their defaults.
 */
export function embeddedBroker({
  brokerPort,
  dataDir,
  brokerFlush,
  acceptDataLoss,
  accessFile,
}: ValuesOf<typeof embeddedBrokerOptions>): BrokerOptions {
  const defaults = readOptions(brokerOptions, [], {}).values;
  const connectionsMax = Math.min(defaults.connectionsMax, brokerConnectionsMax());
  return brokerOptionsOf({ ...defaults, brokerPort, dataDir, brokerFlush, acceptDataLoss, accessFile, connectionsMax });
}

/**
 * Checks the user's settings and returns the broker's options. Throws a `FatalError` with a one-line message if they
 * are invalid.
 */
export function brokerOptionsOf(values: Values): BrokerOptions {
  const { connectionsMax, requestBytesMax, defaultPartitions, autoCreateTopics } = values;
  const { compactionIntervalMs, retentionIntervalMs, groupDelayMs, diskPercentMax } = values;
  return {
    folder: resolve(values.dataDir, 'log'),
    listeners: listenersOf(values),
    acceptsDataLoss: values.acceptDataLoss,
    flush: values.brokerFlush,
    accessFile: values.accessFile,
    connectionsMax,
    requestBytesMax,
    defaultPartitions,
    autoCreateTopics,
    groupInitialRebalanceDelayMs: groupDelayMs,
    groupSessionMs: values.groupSessionMs,
    compactionIntervalMs,
    retentionIntervalMs,
    diskUsedPercentMax: diskPercentMax,
  };
}

/**
 * For `localhost`, the broker listens on IPv4 and IPv6, since clients may try either. It advertises the IPv4 address.
 */
const loopback = { hosts: ['127.0.0.1', '::1'], advertised: '127.0.0.1' };

function listenersOf(values: Values): ListenerOptions[] {
  const { advertise, accessFile } = values;
  const protocol = accessFile === undefined ? 'PLAINTEXT' : 'SASL_PLAINTEXT';
  const addresses = values.listeners ?? [{ protocol, host: 'localhost', port: values.brokerPort }];
  const tls = tlsOf(values);
  if (advertise !== undefined && advertise.length !== addresses.length) {
    throw new FatalError(
      `BROKER_ADVERTISE has ${advertise.length} addresses for ${addresses.length} listeners: give one for each`,
    );
  }
  return addresses.map(({ protocol, host, port }, index) => {
    const usesTls = protocol.endsWith('SSL');
    const requiresLogin = protocol.startsWith('SASL');
    if (usesTls && tls === undefined) {
      throw new FatalError(`a ${protocol} listener needs BROKER_TLS_CERT_FILE and BROKER_TLS_KEY_FILE`);
    }
    if (requiresLogin && accessFile === undefined) throw new FatalError(`a ${protocol} listener needs ACCESS_FILE`);
    const advertised = advertise?.[index];
    if (advertised === undefined && (host === '0.0.0.0' || host === '::')) {
      throw new FatalError(`clients cannot connect to ${host}: set BROKER_ADVERTISE to an address that they can reach`);
    }
    const hasLogin = requiresLogin || (usesTls && tls?.clientCa !== undefined);
    if (!hasLogin && !isLoopback(host) && !values.allowAnonymous) {
      throw new FatalError(
        `other machines can reach ${protocol}://${host}:${port}, and everybody may read and write there: use SASL_SSL with ` +
          'ACCESS_FILE, or SSL with BROKER_TLS_CLIENT_CA_FILE, or set ALLOW_ANONYMOUS=true',
      );
    }
    const isLocal = host === 'localhost';
    return {
      hosts: isLocal ? loopback.hosts : [host],
      port,
      advertisedHost: advertised?.host ?? (isLocal ? loopback.advertised : host),
      advertisedPort: advertised?.port,
      tls: usesTls ? tls : undefined,
      requiresLogin,
    };
  });
}

function tlsOf({ tlsCertFile, tlsKeyFile, tlsClientCaFile }: Values): TlsMaterial | undefined {
  if (tlsCertFile === undefined && tlsKeyFile === undefined && tlsClientCaFile === undefined) return undefined;
  if (tlsCertFile === undefined || tlsKeyFile === undefined) {
    throw new FatalError('set both BROKER_TLS_CERT_FILE and BROKER_TLS_KEY_FILE, or neither');
  }
  return {
    cert: readOptionFile('BROKER_TLS_CERT_FILE', tlsCertFile),
    key: readOptionFile('BROKER_TLS_KEY_FILE', tlsKeyFile),
    clientCa: tlsClientCaFile === undefined ? undefined : readOptionFile('BROKER_TLS_CLIENT_CA_FILE', tlsClientCaFile),
  };
}
