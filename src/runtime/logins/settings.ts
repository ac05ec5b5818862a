import { resolve } from 'node:path';
import { isLoopback } from '../host-port.ts';
import { nameSuggestion, valueIn } from '../options/file-options.ts';
import { boolean } from '../options/option-types.ts';
import type { YamlValue } from '../options/yaml-file.ts';

/** An entry of `issuers` in CONFIG_FILE. It is plain data, so that it can be sent to the broker's thread. */
export interface IssuerSettings {
  readonly name: string;
  readonly url: string;
  readonly audience: string | readonly string[];
  /** The claim that must have the audience in a token without `aud`. */
  readonly audienceClaim?: string | undefined;
  /** The scopes that MCP clients ask for, with spaces between them. At most one issuer has this setting. */
  readonly agentScope?: string | undefined;
  readonly keysFile?: string | undefined;
  readonly consoleClient?: string | undefined;
  readonly consoleParameters?: Readonly<Record<string, string>> | undefined;
  readonly allowHttp?: boolean | undefined;
  /** Whether a `sub` names the same user, or nobody, at all other issuers with this setting. */
  readonly sharesSubjects?: boolean | undefined;
}

const namePattern = '^[\\w.-]{1,64}$';
const text = (description: string): object => ({ description, type: ['string', 'number'] });
/** The console sets these parameters itself. */
const ownParameters = /^(client_id|redirect_uri|response_(type|mode)|state|nonce|code_challenge(_method)?)$/;
/** Matches scopes as RFC 6749 writes them. They have no character that would need escaping in a header. */
const scopes = /^[!#-[\]-~]+( [!#-[\]-~]+)*$/;
const properties = {
  url: text('The claim "iss" of the tokens, letter for letter. The node finds the keys there by OIDC discovery.'),
  audience: {
    description: 'The claim "aud" of a token must have this value, or one of this list.',
    type: ['string', 'number', 'array'],
    items: { type: ['string', 'number'] },
    minItems: 1,
  },
  audienceClaim: text('The claim that must have the audience in a token without "aud", such as client_id or azp.'),
  agentScope: text('The scopes that MCP clients ask this issuer for, with spaces between them.'),
  keysFile: text('A file with the public keys, as JWKS or PEM. The node then never connects to the issuer.'),
  consoleClient: text('The id of the public client with which the console logs in.'),
  consoleParameters: {
    description: 'Further parameters of the console’s login, such as scope, audience or resource.',
    type: 'object',
    additionalProperties: { type: ['string', 'number'] },
  },
  sharesSubjects: {
    description: 'Says that a claim "sub" names the same user, or nobody, at all issuers with this setting.',
    enum: [true, false, 'on', 'off'],
  },
  allowHttp: { description: 'Allows http: for an issuer on another machine.', enum: [true, false, 'on', 'off'] },
};

export const issuersSchema: object = {
  description: 'The identity providers whose JWTs log in, by their names. See docs/ACCESS.md.',
  type: 'object',
  propertyNames: { pattern: namePattern },
  additionalProperties: { type: 'object', required: ['url', 'audience'], additionalProperties: false, properties },
};

/** Parses `issuers` of CONFIG_FILE. A relative path starts at `folder`. Throws a `FatalError` that names the line. */
export function readIssuers(listed: YamlValue | undefined, folder: string): IssuerSettings[] {
  const issuers: IssuerSettings[] = [];
  for (const entry of listed === undefined || listed.kind === 'nothing' ? [] : listed.entries()) {
    const issuer = issuerIn(entry, folder);
    const twin = issuers.find(({ url }) => url === issuer.url);
    if (twin !== undefined) throw entry.fault(`issuer "${issuer.name}" has the url of "${twin.name}": remove one`);
    if (issuer.agentScope !== undefined && issuers.some(({ agentScope }) => agentScope !== undefined)) {
      throw entry.fault('only one issuer may have "agentScope", because MCP clients log in at only one: remove one');
    }
    issuers.push(issuer);
  }
  return issuers;
}

function issuerIn(entry: YamlValue, folder: string): IssuerSettings {
  const { name } = entry;
  if (!new RegExp(namePattern).test(name)) {
    throw entry.fault(`an issuer cannot be named ${JSON.stringify(name)}: use 1 to 64 of A-Z a-z 0-9 . _ -`);
  }
  const known = Object.keys(properties);
  const own = new Map(entry.entries().map((each) => [each.name, each]));
  for (const [setting, value] of own) {
    const hint = nameSuggestion(setting, known) || `; expected ${known.join(', ')}`;
    if (!known.includes(setting)) {
      throw value.fault(`issuer "${name}" has the unknown setting ${JSON.stringify(setting)}${hint}`);
    }
    if (setting === 'consoleParameters') continue;
    for (const item of setting === 'audience' && value.kind === 'list' ? value.items() : [value]) {
      if (item.text() === '') throw item.fault(`${setting} is empty: fill it, or remove it`);
    }
  }
  const [url, audienceClaim, agentScope, keysFile, consoleClient] = [
    'url',
    'audienceClaim',
    'agentScope',
    'keysFile',
    'consoleClient',
  ].map((setting) => own.get(setting)?.text());
  const listed = own.get('audience');
  const audience = listed?.kind === 'list' ? listed.items().map((item) => item.text()) : listed?.text();
  if (url === undefined) throw entry.fault(`issuer "${name}" needs "url": the claim "iss" of its tokens`);
  if (audience === undefined) {
    throw entry.fault(`issuer "${name}" needs "audience", or tokens for other applications would log in here`);
  }
  if (audienceClaim === 'iss') {
    throw own
      .get('audienceClaim')!
      .fault('"iss" is the same for all applications: name a claim such as client_id or azp');
  }
  if (agentScope !== undefined && !scopes.test(agentScope)) {
    throw own
      .get('agentScope')!
      .fault('agentScope must be ASCII words without quotes or backslashes, with one space between them');
  }
  const allowHttp = own.has('allowHttp') && valueIn(own.get('allowHttp')!, boolean);
  const isContacted = keysFile === undefined || consoleClient !== undefined;
  if (isContacted && (!maySupplyKeys(url, { url, allowHttp }) || /[?#@]/.test(url))) {
    const expected = 'an https: address without user, query or fragment';
    throw own.get('url')!.fault(`url must be ${expected}; http: needs localhost or "allowHttp: true"`);
  }
  const consoleParameters = parametersIn(own.get('consoleParameters'), consoleClient);
  const path = keysFile && resolve(folder, keysFile);
  return {
    name,
    url,
    audience,
    audienceClaim,
    agentScope,
    keysFile: path,
    consoleClient,
    consoleParameters,
    allowHttp,
    ...(own.has('sharesSubjects') && { sharesSubjects: valueIn(own.get('sharesSubjects')!, boolean) }),
  };
}

function parametersIn(listed: YamlValue | undefined, client: string | undefined): Record<string, string> | undefined {
  if (listed === undefined) return undefined;
  if (client === undefined) throw listed.fault('consoleParameters needs "consoleClient": add that, or remove this');
  const taken = listed.entries().find(({ name }) => ownParameters.test(name));
  if (taken !== undefined) throw taken.fault(`the console sets "${taken.name}" itself: remove it`);
  return Object.fromEntries(listed.entries().map((each) => [each.name, each.text()]));
}

/** Whether keys may be fetched from the address. Without TLS, anybody on the network could supply keys of their own. */
export function maySupplyKeys(address: string, { url, allowHttp }: Pick<IssuerSettings, 'url' | 'allowHttp'>): boolean {
  if (!URL.canParse(address)) return false;
  const { protocol, hostname } = new URL(address);
  const isLocal = /^http:/i.test(url) && isLoopback(hostname.replace(/^\[|\]$/g, ''));
  return protocol === 'https:' || (protocol === 'http:' && (allowHttp === true || isLocal));
}
