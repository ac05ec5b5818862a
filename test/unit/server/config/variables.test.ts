import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { commands } from '../../../../src/cli/commands.ts';
import { kafkaSettings } from '../../../../src/embed/kafka-settings.ts';
import { FatalError } from '../../../../src/runtime/errors.ts';
import { fileNameOf } from '../../../../src/runtime/options/file-options.ts';
import { integer } from '../../../../src/runtime/options/option-types.ts';
import { readOptions, takesValue } from '../../../../src/runtime/options/read-options.ts';
import { prefixed, variablePrefix } from '../../../../src/runtime/options/variable-names.ts';
import { traceSettings } from '../../../../src/runtime/trace-settings.ts';
import { nodeConfig } from '../../../../src/server/config/config.ts';
import { readWithFile } from '../../../../src/server/config/config-file.ts';
import { options } from '../../../../src/server/config/options.ts';

/** The variables that count without the prefix too. */
const plainNames = `
  ACCEPT_DATA_LOSS ACCESS_FILE ALLOWED_ORIGINS ALLOW_ANONYMOUS ALLOW_RETENTION API_HOST API_PORT API_TLS_CERT_FILE
  API_TLS_CLIENT_CA_FILE API_TLS_KEY_FILE AVRO_PORT BROKER_ADVERTISE BROKER_AUTO_CREATE_TOPICS
  BROKER_COMPACTION_INTERVAL_MS BROKER_CONNECTIONS_MAX BROKER_DEFAULT_PARTITIONS BROKER_DISK_PERCENT_MAX BROKER_FLUSH
  BROKER_GROUP_DELAY_MS BROKER_LIST BROKER_LISTENERS BROKER_METRICS_PORT BROKER_PORT BROKER_REQUEST_BYTES_MAX
  BROKER_RETENTION_INTERVAL_MS BROKER_TLS_CERT_FILE BROKER_TLS_CLIENT_CA_FILE BROKER_TLS_KEY_FILE CLUSTER_NAME
  CLUSTER_SECRET CONFIG_FILE CREATE_TOPIC DATA_DIR DEFAULT_TABLE INDEXES KAFKA_CLIENT_ID KAFKA_COMPRESSION
  KAFKA_CONFIG_FILE KAFKA_PARTITIONS KAFKA_RACK KAFKA_REQUEST_BYTES_MAX KAFKA_SASL_AWS_REGION KAFKA_SASL_EXTENSIONS
  KAFKA_SASL_MECHANISM KAFKA_SASL_PASSWORD KAFKA_SASL_SCOPE KAFKA_SASL_TOKEN_CA_FILE KAFKA_SASL_TOKEN_FILE
  KAFKA_SASL_TOKEN_URL KAFKA_SASL_USERNAME KAFKA_SSL KAFKA_SSL_CA_FILE KAFKA_SSL_CERT_FILE KAFKA_SSL_KEYSTORE_FILE
  KAFKA_SSL_KEYSTORE_PASSWORD KAFKA_SSL_KEY_FILE KAFKA_SSL_KEY_PASSWORD KAFKA_SSL_TRUSTSTORE_PASSWORD KAFKA_TOPIC
  KEEP KEEP_FIELDS KEEP_PAST KEY_FORMAT LOG_LEVEL MEMORY_MAX MISS_LOOKUP NODENAME ORDERED_INDEX OTEL_EXPORTER_OTLP_ENDPOINT
  OTEL_EXPORTER_OTLP_TRACES_ENDPOINT PARTITIONER PEERS PEER_TIMEOUT_MS READY_FROM_SNAPSHOT READY_LAG_MAX_MS READ_ONLY
  READ_THREADS READ_TIMEOUT_MS RECORD_AUTHOR REDIS_ALLOW_FLUSH REDIS_ATOMIC_MSET REDIS_PORT REDIS_SPLIT_TRANSACTIONS REDIS_TRANSACTION_MAX_MS REPLICAS ROWS
  SCHEMA_REGISTRY_APICURIO_ID SCHEMA_REGISTRY_CA_FILE SCHEMA_REGISTRY_CERT_FILE SCHEMA_REGISTRY_IDENTITY_POOL
  SCHEMA_REGISTRY_KEY_FILE SCHEMA_REGISTRY_KEY_PASSWORD SCHEMA_REGISTRY_LOGICAL_CLUSTER SCHEMA_REGISTRY_PASSWORD
  SCHEMA_REGISTRY_SCOPE SCHEMA_REGISTRY_TOKEN SCHEMA_REGISTRY_TOKEN_CA_FILE SCHEMA_REGISTRY_TOKEN_URL
  SCHEMA_REGISTRY_URL SCHEMA_REGISTRY_USERNAME SHARD SINCE SNAPSHOT_INTERVAL_MS VALUE_BYTES_MAX VALUE_FORMAT
  SCHEMA_REGISTRY_GLUE_REGION WRITE_TIMEOUT_MS ZOOKEEPER_HOST
`.split(/\s+/);

describe('environment variables', () => {
  let folder: string;
  let files = 0;
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'variables-'));
  });
  after(() => rmSync(folder, { recursive: true }));

  function fileWith(text: string): string {
    files += 1;
    const path = join(folder, `${files}.yaml`);
    writeFileSync(path, text);
    return path;
  }

  function start(environment: NodeJS.ProcessEnv, ...argv: string[]) {
    const read = readWithFile(options, argv, environment);
    return { ...read, config: nodeConfig(read.values, read.file) };
  }

  it('of a new option have the prefix, unless its author has decided otherwise', () => {
    const all = commands.flatMap(({ flags }) => Object.values(flags).filter(takesValue));
    const undecided = all
      .flatMap(({ env }) => env ?? [])
      .filter((env) => !env.startsWith(variablePrefix) && !plainNames.includes(env));
    const advice = `If other programs may use such a name, begin the option's env with ${variablePrefix}. Otherwise add it to plainNames`;
    expect([...new Set(undecided)], advice).to.deep.equal([]);
  });

  describe('with the prefix', () => {
    it('win over plain ones and the file, but not over flags, also when the options are read again', () => {
      const CONFIG_FILE = fileWith('apiPort: 1\n');
      const environment = {
        BITACORA_CONFIG_FILE: CONFIG_FILE,
        CONFIG_FILE: 'none',
        API_PORT: 'x',
        BITACORA_API_PORT: '3',
      };
      for (const [argv, port, source] of [
        [[], 3, 'BITACORA_API_PORT'],
        [['--api-port=4'], 4, '--api-port'],
      ] as const) {
        const { values, sources, variables, file } = start(environment, ...argv);
        expect([values.apiPort, sources.get('apiPort'), variables.API_PORT]).to.deep.equal([
          port,
          source,
          String(port),
        ]);
        expect(file!.overridden).to.include('API_PORT');
        expect(readOptions(options, [], variables).values.apiPort).to.equal(port);
      }
    });

    it('win over both plain forms of a secret', () => {
      const plain = 'a secret of another program';
      const own = 'a secret of this program';
      for (const environment of [
        { CLUSTER_SECRET: plain, BITACORA_CLUSTER_SECRET_FILE: fileWith(own) },
        { CLUSTER_SECRET_FILE: fileWith(plain), BITACORA_CLUSTER_SECRET: own },
      ]) {
        const { values, variables } = start(environment);
        expect([values.clusterSecret, start(variables).values.clusterSecret]).to.deep.equal([own, own]);
      }
    });

    it('do not count if they are empty, or if Kubernetes has set them for a service', () => {
      for (const BITACORA_API_PORT of ['', '""', 'tcp://10.0.0.1:80']) {
        expect(start({ BITACORA_API_PORT, API_PORT: '2' }).values.apiPort).to.equal(2);
      }
    });

    it('are ignored with a warning, like the plain ones, if they have the address of a service', () => {
      const names = ['API_PORT', 'REDIS_PORT', 'BITACORA_SQL_PORT', 'BITACORA_AVRO_PORT'];
      const { values, warnings } = start(Object.fromEntries(names.map((name) => [name, 'tcp://10.0.0.1:80'])));
      expect(values).to.include({ apiPort: 8082, redisPort: undefined, sqlPort: undefined });
      expect(warnings.map((warning) => warning.split(' is ignored')[0])).to.have.members(names);
    });

    it('count for the library and for traces', () => {
      const { brokers, clientId } = kafkaSettings({
        BITACORA_BROKER_LIST: 'a:1',
        BROKER_LIST: 'b:2',
        BITACORA_KAFKA_CLIENT_ID: 'c',
      });
      expect([brokers, clientId]).to.deep.equal([['a:1'], 'c']);
      const environment = {
        OTEL_TRACES_EXPORTER: 'none',
        BITACORA_OTEL_TRACES_EXPORTER: 'console',
        BITACORA_OTEL_SERVICE_NAME: 'db',
      };
      const traces = traceSettings(start({}).config, environment, expect.fail)!;
      expect([traces.printsSpans, traces.variables.OTEL_SERVICE_NAME]).to.deep.equal([true, 'db']);
    });

    it('are the only form of an option that names them so', () => {
      const table = { limit: { env: 'BITACORA_LIMIT', type: integer(1, 9), help: '' } };
      const limitWith = (environment: NodeJS.ProcessEnv) => readOptions(table, [], environment).values.limit;
      expect([limitWith({ LIMIT: '1' }), limitWith({ BITACORA_LIMIT: '2' })]).to.deep.equal([undefined, 2]);
      expect(fileNameOf(table.limit.env)).to.equal('limit');
    });
  });

  describe('of other programs', () => {
    for (const setting of [
      'ROWS=50',
      'KEEP=7',
      'SINCE=2026-01-01',
      'SINCE=24h',
      'KEEP_FIELDS=a,b',
      'CLUSTER_NAME=arn:aws:eks:eu/prod',
      'INDEXES=[1]',
      'KAFKA_COMPRESSION=zstd',
    ]) {
      it(`stop the start, and the error says to unset ${setting}`, () => {
        const [env, text] = setting.split('=') as [string, string];
        expect(() => start({ [env]: text })).to.throw(FatalError, new RegExp(`^${env} is .*unset it`));
      });
    }

    it('stop the start if they name a file of their own in CONFIG_FILE', () => {
      for (const text of ['server:\n  port: 80\n', '{"port":80}', '[main]\nport = 80\n']) {
        const CONFIG_FILE = fileWith(text);
        expect(() => start({ CONFIG_FILE })).to.throw(FatalError, 'If CONFIG_FILE is meant for another program');
      }
    });

    it('do not matter beside the prefixed ones', () => {
      const { config } = start({ CLUSTER_NAME: 'arn:aws:eks:eu/prod', [prefixed('CLUSTER_NAME')]: 'shop' });
      expect(config.clusterName).to.equal('shop');
    });
  });
});
