import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { apiVersionsApi } from '../../../kafka/protocol/messages/api-versions.ts';
import { versionRange } from '../../../kafka/protocol/schema.ts';
import { type Handler, handler } from '../../server/handler.ts';

/** The valid names and versions of client software (KIP-511). */
const softwarePattern = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/;
const softwareFrom = 3;

/** Handles ApiVersions (key 18), which lists the broker's APIs and their versions. */
export function apiVersions(handlers: () => Iterable<Handler>) {
  return handler(apiVersionsApi, {
    handle({ version }, { clientSoftwareName, clientSoftwareVersion }) {
      const isNamed = softwarePattern.test(clientSoftwareName) && softwarePattern.test(clientSoftwareVersion);
      if (version >= softwareFrom && !isNamed) return { errorCode: kafkaErrors.INVALID_REQUEST.code };
      const apiKeys = [...handlers()]
        .map(({ request, advertised }) => {
          const { from, to } = versionRange(advertised);
          return { apiKey: request.apiKey, minVersion: from, maxVersion: to };
        })
        .sort((a, b) => a.apiKey - b.apiKey);
      return { apiKeys };
    },
  });
}
