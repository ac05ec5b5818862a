import type { Clock } from '../../runtime/clock.ts';
import type { SaslSettings } from '../options.ts';
import { awsMskIam } from './aws-msk-iam.ts';
import type { SaslMechanism } from './mechanism.ts';
import { oauthBearer } from './oauthbearer.ts';
import { plain } from './plain.ts';
import { scram } from './scram.ts';

const made = new WeakMap<SaslSettings, SaslMechanism>();

/**
 * Returns the SASL mechanism for `settings`. It is cached, so all clients with the same `settings` object share one
 * mechanism and one token.
 */
export function mechanismOf(settings: SaslSettings, clock: Clock): SaslMechanism {
  const mechanism = made.get(settings) ?? make(settings, clock);
  made.set(settings, mechanism);
  return mechanism;
}

function make(settings: SaslSettings, clock: Clock): SaslMechanism {
  switch (settings.mechanism) {
    case 'plain':
      return plain(settings);
    case 'scram-sha-256':
      return scram('sha256', settings);
    case 'scram-sha-512':
      return scram('sha512', settings);
    case 'oauthbearer':
      return oauthBearer(settings, clock);
    case 'aws-msk-iam':
      return awsMskIam(settings, clock);
  }
}
