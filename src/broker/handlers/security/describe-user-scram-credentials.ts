import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { describeUserScramCredentialsApi } from '../../../kafka/protocol/messages/describe-user-scram-credentials.ts';
import { handler } from '../../server/handler.ts';

/** DescribeUserScramCredentials (key 50). The broker has no SCRAM users: clients log in with tokens. */
export const describeUserScramCredentials = handler(describeUserScramCredentialsApi, {
  handle: (_context, { users }) => ({
    results: (users ?? []).map(({ name }) => {
      const { code: errorCode, message: errorMessage } = new KafkaError(
        'RESOURCE_NOT_FOUND',
        `There is no user ${name}.`,
      );
      return { user: name, errorCode, errorMessage };
    }),
  }),
});
