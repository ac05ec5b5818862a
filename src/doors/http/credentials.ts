import { signatureScheme } from '../../cluster/signature.ts';
import type { Credentials } from '../../node/access.ts';
import { tokenOf } from '../../runtime/logins/logins.ts';
import { certificateOf } from '../tls.ts';
import type { RequestHead } from './request-head.ts';

/**
 * Returns the credentials in `Authorization`, or else the client's certificate. Returns undefined if there is neither,
 * or the scheme is unknown.
 */
export function credentialsOf(
  { headers, url = '', socket }: Pick<RequestHead, 'headers' | 'url' | 'socket'>,
  authorization = headers.authorization,
): Credentials | undefined {
  if (authorization === undefined) return certificateOf(socket);
  const [, scheme = '', value = ''] = /^([\w-]+) +(\S+) *$/.exec(authorization) ?? [];
  switch (scheme.toLowerCase()) {
    case 'bearer':
      return tokenOf(value);
    case 'basic': {
      const [name, ...rest] = Buffer.from(value, 'base64').toString().split(':');
      return tokenOf(rest.join(':'), name);
    }
    case signatureScheme.toLowerCase():
      return { signature: value, path: url };
    default:
      return undefined;
  }
}
