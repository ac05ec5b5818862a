import type { PasswordLogin } from '../options.ts';
import type { SaslMechanism } from './mechanism.ts';

/** Returns the PLAIN mechanism of RFC 4616. */
export function plain(login: PasswordLogin): SaslMechanism {
  return {
    name: 'PLAIN',
    authenticate: async (send) => {
      // The message has an empty authorization identity, the user and the password.
      await send(Buffer.from(`\0${login.username}\0${login.password}`));
    },
  };
}
