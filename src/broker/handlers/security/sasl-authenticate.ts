import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { saslAuthenticateApi } from '../../../kafka/protocol/messages/sasl-authenticate.ts';
import type { BrokerAccess } from '../../security/broker-access.ts';
import { handler } from '../../server/handler.ts';

/** Handles SaslAuthenticate (key 36), which logs the client in with the SASL message in the request. */
export const saslAuthenticate = (access: Pick<BrokerAccess, 'logIn'>) =>
  handler(saslAuthenticateApi, {
    async handle({ connection }, { authBytes }) {
      if (connection.expects === undefined) {
        throw new KafkaError('ILLEGAL_SASL_STATE', 'SaslAuthenticate request received after successful authentication');
      }
      connection.expects = undefined;
      connection.login = await access.logIn(authBytes);
      return {};
    },
  });
