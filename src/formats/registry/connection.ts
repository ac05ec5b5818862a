import { createSecureContext, type SecureContext } from 'node:tls';
import type { TokenFunction } from '../../runtime/token-source.ts';

/** Where a registry is, and how to log in. Certificates and secrets are read at each request, so they may be getters. */
export interface RegistryConnection {
  /** Several servers of one registry are an array, or separated by commas. The next takes over when one fails. */
  readonly url: string | readonly string[];
  /** For HTTP Basic authentication; with `tokenUrl`, the id of the OAuth client. */
  readonly username?: string | undefined;
  /** With `tokenUrl`, the secret of the OAuth client. */
  readonly password?: string | undefined;
  /** A bearer token, or a function that gets one. */
  readonly token?: string | TokenFunction | undefined;
  /** The token endpoint for OAuth's client credentials grant. */
  readonly tokenUrl?: string | undefined;
  /** Like `ca`, for `tokenUrl`. */
  readonly tokenCa?: string | undefined;
  readonly scope?: string | undefined;
  /** Confluent Cloud's id of the registry, `lsrc-...`. */
  readonly logicalCluster?: string | undefined;
  /** Confluent Cloud's id of the identity pool, `pool-...`. */
  readonly identityPool?: string | undefined;
  /** Certificates in PEM to trust in place of those that Node.js trusts. */
  readonly ca?: string | undefined;
  /** A client certificate in PEM. */
  readonly cert?: string | undefined;
  /** The private key of `cert` in PEM. */
  readonly key?: string | undefined;
  /** Decrypts `key`. */
  readonly keyPassword?: string | undefined;
  /** What an id of 8 bytes in front of a key or value is: `apicurio.registry.use-id` of the producers. Default: `globalId`. */
  readonly apicurioId?: 'globalId' | 'contentId' | undefined;
}

type Setting = keyof RegistryConnection;

/** The first setting has no effect without the second. */
const needs: readonly (readonly [Setting, Setting])[] = [
  ['tokenUrl', 'username'],
  ['tokenUrl', 'password'],
  ['tokenCa', 'tokenUrl'],
  ['scope', 'tokenUrl'],
  ['cert', 'key'],
  ['key', 'cert'],
  ['keyPassword', 'key'],
];

/** Each URL without a slash at its end. A comma elsewhere than before a URL is part of a path. */
export function urlsOf({ url }: Pick<RegistryConnection, 'url'>): string[] {
  return [url]
    .flat()
    .flatMap((list) => list.split(/\s*,\s*(?=https?:\/\/)/i))
    .map((each) => each.replace(/\/+$/, ''));
}

/** Says which settings do not go together, in the names that the user knows. undefined: they do. */
export function faultOf(connection: RegistryConnection, nameOf: (setting: Setting) => string): string | undefined {
  const has = (setting: Setting): boolean => connection[setting] !== undefined;
  if (urlsOf(connection).length === 0) return `${nameOf('url')} is empty: name a server`;
  if (has('apicurioId') && !isApicurio(connection)) {
    return `${nameOf('apicurioId')} is set, but ${nameOf('url')} does not end in /apis/ccompat/v7: correct one`;
  }
  if (!['globalId', 'contentId', undefined].includes(connection.apicurioId)) {
    return `${nameOf('apicurioId')} must be globalId or contentId`;
  }
  const rival = (['tokenUrl', 'username'] as const).find(has);
  if (has('token') && rival) return `${nameOf('token')} and ${nameOf(rival)} are two ways to log in: set only one`;
  for (const [setting, needed] of needs) {
    if (has(setting) && !has(needed)) return `${nameOf(setting)} is set: set ${nameOf(needed)} too`;
  }
  const header = (['logicalCluster', 'identityPool'] as const).find(has);
  if (header && !has('token') && !has('tokenUrl')) {
    return `${nameOf(header)} is sent with a token: set ${nameOf('tokenUrl')} or ${nameOf('token')} too`;
  }
  const { tokenUrl } = connection;
  if (tokenUrl !== undefined && !(/^https?:/i.test(tokenUrl) && URL.canParse(tokenUrl))) {
    return `${nameOf('tokenUrl')} is not a URL that begins with http or https`;
  }
  if (has('tokenCa') && !isTls(tokenUrl!)) {
    return `${nameOf('tokenCa')} is set, but ${nameOf('tokenUrl')} does not begin with https: correct one`;
  }
  if (!has('cert')) return undefined;
  if (!urlsOf(connection).every(isTls)) {
    return `${nameOf('cert')} is set, but ${nameOf('url')} does not begin with https: correct one`;
  }
  try {
    secureContextOf(connection);
    return undefined;
  } catch (error) {
    const cure = `they must belong together and be in PEM, and an encrypted key needs the right ${nameOf('keyPassword')}`;
    return `${nameOf('cert')} and ${nameOf('key')} cannot be used (${(error as Error).message}): ${cure}`;
  }
}

export function isApicurio(connection: RegistryConnection): boolean {
  return urlsOf(connection).every((url) => /\/ccompat\/v\d+$/.test(url));
}

export function isTls(url: string): boolean {
  return /^https:/i.test(url);
}

/** Throws if the client certificate or its key cannot be used. */
export function secureContextOf({ ca, cert, key, keyPassword }: Omit<RegistryConnection, 'url'>): SecureContext {
  return createSecureContext({ ...(ca && { ca }), ...(cert && { cert, key, passphrase: keyPassword }) });
}
