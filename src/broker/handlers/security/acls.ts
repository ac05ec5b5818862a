import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { createAclsApi, deleteAclsApi, describeAclsApi } from '../../../kafka/protocol/messages/acls.ts';
import { handler } from '../../server/handler.ts';

const { code, message } = new KafkaError(
  'SECURITY_DISABLED',
  'This broker has no ACLs: rights are in its access file.',
);
const refused = { errorCode: code, errorMessage: message };

/**
 * Handles DescribeAcls, CreateAcls and DeleteAcls (keys 29 to 31). All return SECURITY_DISABLED, as Kafka does without
 * an authorizer.
 */
export const acls = [
  handler(describeAclsApi, { handle: () => refused }),
  handler(createAclsApi, {
    handle: (_context, { creations }) => ({ results: creations.map(() => refused) }),
    failure: (errorCode, errorMessage, { creations }) => ({
      results: creations.map(() => ({ errorCode, errorMessage })),
    }),
  }),
  handler(deleteAclsApi, {
    handle: (_context, { filters }) => ({ filterResults: filters.map(() => refused) }),
    failure: (errorCode, errorMessage, { filters }) => ({
      filterResults: filters.map(() => ({ errorCode, errorMessage })),
    }),
  }),
];
