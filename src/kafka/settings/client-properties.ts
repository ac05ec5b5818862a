import { isUtf8 } from 'node:buffer';
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { FatalError } from '../../runtime/errors.ts';
import { tidied } from '../../runtime/options/as-typed.ts';
import { optionText, readOptionBytes } from '../../runtime/options/option-files.ts';
import type { FileSetting, SettingsFile } from '../../runtime/options/option-types.ts';
import { byteSize } from '../../runtime/options/quantities.ts';
import { encodingOf } from '../../runtime/text-file.ts';
import { compressions } from '../options.ts';
import { parseJaas } from './jaas.ts';
import { type Property, parseProperties } from './properties.ts';
import { type Password, TlsFile } from './stores/tls-file.ts';

/*
 * Translates a client.properties into the variables of options. Messages name settings and lines, but never show a
 * value.
 */

/**
 * Maps each environment variable to the names of the properties that can supply its value. The first name that the file
 * has is used.
 */
type Names = Readonly<Record<string, readonly string[]>>;

const env = 'KAFKA_CONFIG_FILE';
const bytesMax = 1024 * 1024;
/**
 * Each option inside `sasl.jaas.config` is treated as a separate setting with this prefix, such as
 * `sasl.jaas.config/username`.
 */
const jaas = 'sasl.jaas.config/';

const general: Names = {
  BROKER_LIST: ['bootstrap.servers', 'metadata.broker.list'],
  KAFKA_CLIENT_ID: ['client.id'],
  KAFKA_RACK: ['client.rack'],
};
const requestSizeNames = ['max.request.size', 'message.max.bytes'];
const compressionNames = ['compression.type', 'compression.codec'];
const tls: Names = {
  KAFKA_SSL_CA_FILE: ['ssl.truststore.location', 'ssl.truststore.certificates', 'ssl.ca.location', 'ssl.ca.pem'],
  KAFKA_SSL_TRUSTSTORE_PASSWORD: ['ssl.truststore.password'],
  KAFKA_SSL_CERT_FILE: ['ssl.keystore.certificate.chain', 'ssl.certificate.location', 'ssl.certificate.pem'],
  KAFKA_SSL_KEY_FILE: ['ssl.keystore.key', 'ssl.key.location', 'ssl.key.pem'],
  KAFKA_SSL_KEY_PASSWORD: ['ssl.key.password'],
  KAFKA_SSL_KEYSTORE_FILE: ['ssl.keystore.location'],
  KAFKA_SSL_KEYSTORE_PASSWORD: ['ssl.keystore.password'],
};
const passwordLogin: Names = {
  KAFKA_SASL_USERNAME: [`${jaas}username`, 'sasl.username'],
  KAFKA_SASL_PASSWORD: [`${jaas}password`, 'sasl.password'],
};
/** The settings of an OAuth client. The JAAS options that begin with `oauth.` come from Strimzi. */
const oauthClient: Names = {
  KAFKA_SASL_TOKEN_URL: ['sasl.oauthbearer.token.endpoint.url', `${jaas}oauth.token.endpoint.uri`],
  KAFKA_SASL_USERNAME: [
    'sasl.oauthbearer.client.credentials.client.id',
    'sasl.oauthbearer.client.id',
    `${jaas}clientId`,
    `${jaas}oauth.client.id`,
  ],
  KAFKA_SASL_PASSWORD: [
    'sasl.oauthbearer.client.credentials.client.secret',
    'sasl.oauthbearer.client.secret',
    `${jaas}clientSecret`,
    `${jaas}oauth.client.secret`,
  ],
  KAFKA_SASL_SCOPE: ['sasl.oauthbearer.scope', `${jaas}scope`, `${jaas}oauth.scope`],
  KAFKA_SASL_TOKEN_CA_FILE: ['https.ca.location'],
};
const registry: Names = {
  SCHEMA_REGISTRY_URL: ['schema.registry.url'],
  SCHEMA_REGISTRY_CA_FILE: ['schema.registry.ssl.ca.location'],
};
const registryToken: Names = {
  SCHEMA_REGISTRY_TOKEN: ofRegistry('bearer.auth.token'),
  SCHEMA_REGISTRY_TOKEN_URL: ofRegistry('bearer.auth.issuer.endpoint.url'),
  SCHEMA_REGISTRY_USERNAME: ofRegistry('bearer.auth.client.id'),
  SCHEMA_REGISTRY_PASSWORD: ofRegistry('bearer.auth.client.secret'),
  SCHEMA_REGISTRY_SCOPE: ofRegistry('bearer.auth.scope'),
  SCHEMA_REGISTRY_LOGICAL_CLUSTER: ofRegistry('bearer.auth.logical.cluster'),
  SCHEMA_REGISTRY_IDENTITY_POOL: ofRegistry('bearer.auth.identity.pool.id'),
};
/**
 * For each way to log in to the schema registry, the Kafka login settings that it reuses. `USERNAME` stands for
 * KAFKA_SASL_USERNAME, and so on.
 */
const inheritedBySource: ReadonlyMap<string, readonly string[]> = new Map([
  ['USER_INFO', []],
  ['STATIC_TOKEN', []],
  ['OAUTHBEARER', []],
  ['SASL_INHERIT', ['USERNAME', 'PASSWORD']],
  ['SASL_OAUTHBEARER_INHERIT', ['USERNAME', 'PASSWORD', 'TOKEN_URL', 'SCOPE']],
]);

const awsIdentity = 'remove it, and choose the identity with AWS_PROFILE; a profile can assume a role';
/**
 * The settings that are refused, with advice. Ignoring them would make the client less safe than the file says, or log
 * it in as somebody else.
 */
const refused: Readonly<Record<string, string>> = {
  'ssl.crl.location': 'revoked certificates are not checked; remove it if you accept that',
  [`${jaas}awsProfileName`]: awsIdentity,
  [`${jaas}awsRoleArn`]: awsIdentity,
  [`${jaas}tokenauth`]: 'log in with a user and a password in place of a delegation token',
};
const codecRemark = `bitacora writes only ${compressions.join(', ')}; it reads all codecs`;
/** Explanations for the ignored settings that may surprise a user. */
const remarks: Readonly<Record<string, string>> = {
  'ssl.endpoint.identification.algorithm': 'host names are always checked',
  'enable.ssl.certificate.verification': 'certificates are always checked',
  ...Object.fromEntries(compressionNames.map((name) => [name, codecRemark])),
  ...Object.fromEntries(requestSizeNames.map((name) => [name, 'only the first number of bytes above 0 counts'])),
  acks: 'writes always wait for all in-sync replicas',
};
const mechanismByModule: Readonly<Record<string, string>> = {
  PlainLoginModule: 'plain',
  OAuthBearerLoginModule: 'oauthbearer',
  IAMLoginModule: 'aws-msk-iam',
  Krb5LoginModule: 'gssapi',
};
const knownHandler = /\.(OAuthBearerLogin|JaasClientOauthLogin|IAMClient|IAMOAuthBearerLogin)CallbackHandler$/;
const onlyLibrdkafka =
  /^(sasl\.(mechanisms|username|password|oauthbearer\.method)|ssl\.(ca|key|certificate)\.(location|pem))$/;
const appearsInMessages = /\.location$|^client\.(id|rack)$/;
const onlyJava = /^(sasl\.jaas\.config|ssl\.truststore\..*)$/;

/**
 * Reads a client.properties file, with the setting names of either Java's client or librdkafka. Throws a `FatalError`
 * if it is invalid.
 */
export function readClientProperties(path: string): SettingsFile {
  const file = new ClientProperties(path);
  file.map(general);
  // Ignore an unsupported codec. Writes are correct without compression, and the file may be shared with other clients.
  const isWritten = (name: string): boolean =>
    compressions.some((each) => each === file.peek(name)?.text.toLowerCase());
  file.map({ KAFKA_COMPRESSION: compressionNames.filter(isWritten) });
  // Use `max.request.size` or `message.max.bytes` only if its value is a valid size. Writes work without these
  // settings, so an invalid value must not keep the node from starting.
  const isSize = (name: string): boolean => byteSize(1).parse(tidied(file.peek(name)?.text ?? '')) !== undefined;
  file.map({ KAFKA_REQUEST_BYTES_MAX: requestSizeNames.filter(isSize) });
  const protocol = protocolOf(file);
  if (protocol.endsWith('SSL')) {
    // With `probe`, librdkafka uses the system's certificate authorities, which is the default here.
    if (file.peek('ssl.ca.location')?.text === 'probe') file.take('ssl.ca.location');
    file.map(tls);
    // Accept and ignore the store types, because the format of a key store or trust store is detected from its content.
    file.take('ssl.keystore.type');
    file.take('ssl.truststore.type');
  }
  if (protocol.startsWith('SASL')) mapLogin(file);
  mapRegistry(file);
  return file.finish();
}

function protocolOf(file: ClientProperties): string {
  const setting = file.take('security.protocol');
  const protocol = (
    setting?.text ?? /^(\w+):\/\//.exec(file.settings.get('BROKER_LIST')?.text ?? '')?.[1]
  )?.toUpperCase();
  const expected = 'PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL';
  if (protocol === undefined) {
    // Refuse SASL or TLS settings if `security.protocol` is missing. Other clients would ignore them, and a guess might
    // send a password unencrypted.
    if (!file.unused.some((name) => /^(sasl|ssl)\./.test(name))) return 'PLAINTEXT';
    throw file.fault(`has settings for SASL or TLS, but no security.protocol: add it, with ${expected}`);
  }
  if (!/^(SASL_)?(PLAINTEXT|SSL)$/.test(protocol)) throw file.fault(`has an unknown protocol: expected ${expected}`);
  if (setting !== undefined) file.set('KAFKA_SSL', setting, String(protocol.endsWith('SSL')));
  return protocol;
}

function mapLogin(file: ClientProperties): void {
  const module = file.openJaas();
  const handlers = ['sasl.login.callback.handler.class', 'sasl.client.callback.handler.class'].flatMap(
    (name) => file.take(name) ?? [],
  );
  const unknown = handlers.find(({ text }) => !knownHandler.test(text));
  if (unknown !== undefined) {
    throw file.fault(
      `has a Java class in ${unknown.name}, which cannot run here: remove it, and log in with a password, ` +
        'KAFKA_SASL_TOKEN_URL or KAFKA_SASL_TOKEN_FILE (see docs/YOUR-KAFKA.md)',
    );
  }
  const named = file.take('sasl.mechanism', 'sasl.mechanisms');
  const isAws = handlers.some(({ text }) => /\.IAM\w+$/.test(text));
  // Kerberos is the default of both Java's client and librdkafka.
  const mechanism = isAws ? 'aws-msk-iam' : (named?.text.toLowerCase() ?? mechanismByModule[module] ?? 'gssapi');
  file.set('KAFKA_SASL_MECHANISM', named ?? { name: 'sasl.mechanism (or its default)' }, mechanism);
  if (mechanism === 'oauthbearer') mapOauth(file);
  else if (!mechanism.startsWith('aws')) file.map(passwordLogin);
}

function mapOauth(file: ClientProperties): void {
  if (file.peek('sasl.oauthbearer.method')?.text.toLowerCase() === 'oidc') file.take('sasl.oauthbearer.method');
  const url = file.peek('sasl.oauthbearer.token.endpoint.url');
  if (url?.text.startsWith('file:')) {
    file.take(url.name);
    file.set('KAFKA_SASL_TOKEN_FILE', url, url.text.replace(/^file:(\/\/)?/, ''));
  } else file.map({ KAFKA_SASL_TOKEN_FILE: [`${jaas}oauth.access.token.location`] });
  if (!file.settings.has('KAFKA_SASL_TOKEN_FILE')) {
    file.map(oauthClient);
    for (const prefix of ['ssl.', 'oauth.ssl.']) file.mapTrustStore('KAFKA_SASL_TOKEN_CA_FILE', jaas + prefix);
  }
  const pairs = file.unused.flatMap((name) => {
    const [, extension] = /^sasl\.jaas\.config\/(?:extension_|oauth\.sasl\.extension\.)(.+)$/.exec(name) ?? [];
    return extension === undefined ? [] : `${extension}=${file.take(name)?.text ?? ''}`;
  });
  if (pairs.length > 0) file.set('KAFKA_SASL_EXTENSIONS', { name: `${jaas}extension_*` }, pairs.join());
  else file.map({ KAFKA_SASL_EXTENSIONS: ['sasl.oauthbearer.extensions'] });
}

function ofRegistry(name: string): string[] {
  return [`schema.registry.${name}`, name];
}

function mapRegistry(file: ClientProperties): void {
  file.map(registry);
  file.mapTrustStore('SCHEMA_REGISTRY_CA_FILE', 'schema.registry.ssl.');
  file.mapKeyStore('SCHEMA_REGISTRY_CERT_FILE', 'SCHEMA_REGISTRY_KEY_FILE', 'schema.registry.ssl.');
  for (const name of ['basic', 'bearer'].flatMap((kind) => ofRegistry(`${kind}.auth.credentials.source`))) {
    const inherited = inheritedBySource.get(file.peek(name)?.text.toUpperCase() ?? '');
    if (inherited !== undefined) file.take(name);
    for (const end of inherited ?? []) {
      const setting = file.settings.get(`KAFKA_SASL_${end}`);
      if (setting !== undefined) file.set(`SCHEMA_REGISTRY_${end}`, { name }, setting.text);
    }
  }
  file.map(registryToken);
  if (file.settings.has('SCHEMA_REGISTRY_USERNAME') || file.settings.has('SCHEMA_REGISTRY_TOKEN')) return;
  const user = file.take(...ofRegistry('basic.auth.user.info'));
  if (user === undefined) return;
  const [, name, password] = /^([^:]+):(.+)$/s.exec(user.text) ?? [];
  if (name === undefined || password === undefined) throw file.fault(`needs USER:PASSWORD in ${user.name}`);
  file.set('SCHEMA_REGISTRY_USERNAME', user, name);
  file.set('SCHEMA_REGISTRY_PASSWORD', user, password);
}

/** The settings of a client.properties. Those that are never passed to `take` are reported as ignored. */
class ClientProperties {
  /** The translated settings, by the name of their variable. */
  readonly settings = new Map<string, FileSetting>();
  readonly #path: string;
  readonly #unused: Map<string, Property>;

  constructor(path: string) {
    this.#path = path;
    const bytes = readOptionBytes(env, path);
    if (bytes.length > bytesMax) throw this.fault('is larger than 1 MiB: expected a client.properties');
    // Java reads and writes these files as Latin-1.
    const isLatin1 = encodingOf(bytes).encoding === 'utf-8' && !isUtf8(bytes);
    const text = isLatin1 ? bytes.toString('latin1') : optionText(env, path, bytes);
    const asJava = parseProperties(text, { hasEscapes: true });
    const has = (pattern: RegExp): boolean => asJava.some(({ name }) => pattern.test(name));
    const properties = has(onlyLibrdkafka) && !has(onlyJava) ? parseProperties(text, { hasEscapes: false }) : asJava;
    this.#unused = new Map(properties.map((property) => [property.name, property]));
  }

  get unused(): string[] {
    return [...this.#unused.keys()];
  }

  /** Returns a setting without marking it as used. An empty value counts as unset. */
  peek(name: string): FileSetting | undefined {
    const text = this.#unused.get(name)?.value;
    return text ? { name, text } : undefined;
  }

  take(...names: readonly string[]): FileSetting | undefined {
    const setting = names.map((name) => this.peek(name)).find((each) => each !== undefined);
    if (setting === undefined) return undefined;
    this.#unused.delete(setting.name);
    if (this.#unused.has('config.providers') && /\$\{[^}]*:[^}]*\}/.test(setting.text)) {
      throw this.fault(
        `uses config.providers in ${setting.name}, which is not supported: write the value there, or remove the setting and set its variable (see docs/YOUR-KAFKA.md)`,
      );
    }
    if (appearsInMessages.test(setting.name) && /(password|secret|token|user\.info)\s*=/i.test(setting.text)) {
      throw this.fault(`has another setting in the value of ${setting.name}: put each setting on a line of its own`);
    }
    return setting;
  }

  set(variable: string, { name }: Pick<FileSetting, 'name'>, text: string): void {
    this.settings.set(variable, { name, text });
  }

  map(names: Names): void {
    for (const [variable, candidates] of Object.entries(names)) {
      const setting = this.take(...candidates);
      if (setting === undefined) continue;
      this.set(variable, setting, setting.name.endsWith('.location') ? this.#resolvePath(setting.text) : setting.text);
    }
  }

  /** Converts a trust store to PEM, for an option that takes only PEM. */
  mapTrustStore(variable: string, prefix: string): void {
    this.#mapStore(`${prefix}truststore`, [], { [variable]: (store) => store.certificates().join('') });
  }

  /** Converts a key store to a certificate and a key in PEM, for options that take only PEM. */
  mapKeyStore(certVariable: string, keyVariable: string, prefix: string): void {
    this.#mapStore(`${prefix}keystore`, [`${prefix}key.password`], {
      [certVariable]: (store) => store.identity().cert,
      [keyVariable]: (store) => store.identity().key,
    });
  }

  /**
   * Maps a Java key store or trust store to bitacora's TLS settings. `store` is the prefix of the store's properties.
   * `parts` maps the name of each bitacora setting to a function that extracts its value from the store. The store's
   * file is opened lazily, when such a value is first needed.
   */
  #mapStore(store: string, keyPassword: readonly string[], parts: Record<string, (store: TlsFile) => string>): void {
    const location = this.take(`${store}.location`);
    if (location === undefined) return;
    this.take(`${store}.type`);
    const { name, text } = location;
    const passwords = [`${store}.password`, ...keyPassword].map((each) => ({
      name: each,
      text: this.take(each)?.text,
    }));
    const open = (): TlsFile => new TlsFile(`${name} in ${env}`, this.#resolvePath(text), ...(passwords as [Password]));
    for (const [variable, part] of Object.entries(parts)) {
      this.settings.set(variable, {
        name,
        get text() {
          return part(open());
        },
      });
    }
  }

  /**
   * Parses `sasl.jaas.config`, and adds each of its options as a separate setting. Returns the login module's name, or
   * an empty string if the setting is absent.
   */
  openJaas(): string {
    const setting = this.take('sasl.jaas.config');
    if (setting === undefined) return '';
    const config = parseJaas(setting.text);
    if (config === undefined) {
      throw this.fault(
        'has a sasl.jaas.config that cannot be read: expected CLASS required NAME="VALUE" ...; on one line, or with \\ at the end of each line but the last',
      );
    }
    for (const [option, value] of config.options) {
      this.#unused.set(jaas + option, { name: jaas + option, value, line: 0, hasSeparator: true });
    }
    return config.module;
  }

  finish(): SettingsFile {
    const unsupported = Object.keys(refused).find((name) => ![undefined, 'false'].includes(this.peek(name)?.text));
    if (unsupported !== undefined) {
      throw this.fault(`has ${unsupported}, which is not supported: ${refused[unsupported]}`);
    }
    if (this.settings.size === 0) throw this.fault('has no setting for a connection: expected a client.properties');
    const ignored = [...this.#unused.values()].map(({ name, line, hasSeparator }) => {
      // The warning about ignored settings names a setting only if its line looks like `some.name=value`. Any other
      // line is reported by its line number, because it may be part of a secret that was split across lines.
      const isName = hasSeparator && (name.startsWith(jaas) || /^[a-z]+(\.[a-z0-9_-]+)*$/.test(name));
      if (!isName) return `line ${line}`;
      return Object.hasOwn(remarks, name) ? `${name} (${remarks[name]})` : name;
    });
    return { settings: this.settings, ignored };
  }

  fault(predicate: string): FatalError {
    return new FatalError(`${env} (${JSON.stringify(this.#path)}) ${predicate}`);
  }

  /**
   * Resolves a path from the properties file, such as that of a certificate. A relative path is tried in the working
   * folder first, as in other clients. It is then tried beside the properties file, because hosted Kafka services
   * deliver those files together.
   */
  #resolvePath(path: string): string {
    const beside = resolve(dirname(this.#path), path);
    return !existsSync(path) && existsSync(beside) ? beside : path;
  }
}
