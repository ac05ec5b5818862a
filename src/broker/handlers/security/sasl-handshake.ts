import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { saslHandshakeApi } from '../../../kafka/protocol/messages/sasl-handshake.ts';
import { handler } from '../../server/handler.ts';

/** The only supported SASL mechanism. SCRAM cannot work with the token hashes that the access file stores. */
const mechanism = 'PLAIN';

/**
 * Handles SaslHandshake (key 17), in which the client chooses a SASL mechanism. If the handshake has version 0, the
 * SASL message follows without a request header. With later versions, it follows in a SaslAuthenticate request
 * (KIP-152).
 */
export const saslHandshake = handler(saslHandshakeApi, {
  handle({ version, connection }, body) {
    const { requiresLogin } = connection.listener;
    const mechanisms = requiresLogin ? [mechanism] : [];
    if (!requiresLogin || connection.login !== undefined) {
      return { errorCode: kafkaErrors.ILLEGAL_SASL_STATE.code, mechanisms };
    }
    if (body.mechanism !== mechanism) return { errorCode: kafkaErrors.UNSUPPORTED_SASL_MECHANISM.code, mechanisms };
    connection.expects = version === 0 ? 'raw login' : 'login';
    return { mechanisms };
  },
});
