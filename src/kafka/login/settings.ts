import { type OptionType, oneOf, text } from '../../runtime/options/option-types.ts';
import type { SaslExtensions, SaslSettings } from '../options.ts';

const names = oneOf<SaslSettings['mechanism']>('plain', 'scram-sha-256', 'scram-sha-512', 'oauthbearer', 'aws-msk-iam');

export const mechanismName: OptionType<SaslSettings['mechanism']> = {
  ...names,
  // Accept underscores too, because Java's client spells one mechanism AWS_MSK_IAM.
  parse: (value) => names.parse(value.replaceAll('_', '-')),
  explain: (value) =>
    /^(gssapi|kerberos)$/i.test(value)
      ? `Kerberos is not supported; use a listener with ${names.label}, or with client certificates`
      : undefined,
};

/** The type of a token endpoint's URL. Unlike the URL of a service, it may end in a slash or have a query. */
export const tokenUrl: OptionType<string> = {
  label: 'URL that begins with https:// or http://, without a user name',
  placeholder: 'URL',
  parse: (value) =>
    /^https?:\/\/[^\s/@?#]+([/?][^\s#]*)?$/i.test(value) && URL.canParse(value) ? new URL(value).href : undefined,
};

export const awsRegion: OptionType<string> = text(/^[a-z]+(-[a-z]+)+-\d+$/, 'AWS region such as eu-west-1', 'REGION');

export const extensionList: OptionType<SaslExtensions> = {
  label: 'name=value, several separated by commas; a name has only letters, and is not auth',
  placeholder: 'NAME=VALUE,...',
  parse: (value) => {
    const pairs = value.split(',').map((pair) => /^\s*(.*?)\s*=\s*(.*?)\s*$/.exec(pair)?.slice(1) ?? []);
    const extensions = Object.fromEntries(pairs);
    return pairs.every(isExtension) && Object.keys(extensions).length === pairs.length ? extensions : undefined;
  },
};

/** Checks the SASL settings that a program passes to the library. Throws a `TypeError` if they are invalid. */
export function checkLogin(sasl: SaslSettings): void {
  const fault = faultOf({ ...sasl });
  if (fault !== undefined) throw new TypeError(fault);
}

function faultOf(sasl: Readonly<Record<string, unknown>>): string | undefined {
  const { mechanism, token, tokenFile, tokenUrl: url, extensions, region, username, password } = sasl;
  const name = String(mechanism);
  if (names.parse(name) !== name) {
    return `sasl.mechanism is ${JSON.stringify(mechanism)}: ${mechanismName.explain?.(name) ?? `use ${names.label}`}`;
  }
  const hasClient = isText(username) && isText(password);
  if (name === 'aws-msk-iam') {
    if (!isText(region) || awsRegion.parse(region) === undefined) return `sasl.region must be an ${awsRegion.label}`;
    if (hasClient || (username ?? password) === undefined) return undefined;
    return 'sasl.username and sasl.password are the id and the secret of an access key: set both or neither';
  }
  if (name !== 'oauthbearer') return undefined;
  if (!Object.entries(extensions ?? {}).every(isExtension)) {
    return 'the names in sasl.extensions must have only letters and not be auth, and the values must be ASCII text';
  }
  const isUsable =
    typeof token === 'function' || isText(tokenFile) || (isText(url) && tokenUrl.parse(url) && hasClient);
  if (isUsable && [token, tokenFile, url].filter((source) => source !== undefined).length === 1) return undefined;
  return 'oauthbearer needs one of these in sasl: token (a function), tokenFile, or tokenUrl with username and password';
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== '';
}

/** Whether a name and a value form a valid extension (RFC 7628, section 3.1). */
function isExtension([name = '', value]: readonly string[]): boolean {
  return /^[A-Za-z]+$/.test(name) && name !== 'auth' && typeof value === 'string' && /^[\x20-\x7e]+$/.test(value);
}
