import type { fetchApi } from '../../../kafka/protocol/messages/fetch.ts';
import type { MessageInput, MessageValue } from '../../../kafka/protocol/schema.ts';
import { type Clock, pause } from '../../../runtime/clock.ts';
import type { ClientQuotas } from '../../quotas/client-quotas.ts';
import type { QuotaClient } from '../../quotas/quota-table.ts';
import type { Handler, RequestContext, ResponseHints } from '../../server/handler.ts';

type FetchRequest = MessageValue<typeof fetchApi.request>;
type FetchResponse = MessageInput<typeof fetchApi.response>;

/** Kafka's name for a client that has not logged in. */
const anonymous = 'ANONYMOUS';
/**
 * The approximate sizes of the parts of a fetch response other than records. As in Kafka, these bytes count toward the
 * quota too.
 */
const responseBytes = 18;
const topicBytes = 18;
const partitionBytes = 42;
const abortedBytes = 16;

const clientOf = ({ clientId, connection }: RequestContext): QuotaClient => ({
  user: connection.login?.name ?? anonymous,
  clientId,
});

/**
 * Wraps the Produce handler to enforce quotas. A request that exceeds the quota is still carried out. The response
 * tells the client how long to wait, and the broker handles no more requests of that connection during that time
 * (KIP-219).
 */
export function produceWithinQuota(produce: Handler, quotas: ClientQuotas, clock: Clock): Handler {
  return {
    ...produce,
    handle: async (context, body) => {
      const response = await produce.handle(context, body);
      if (quotas.isEmpty) return response;
      const throttleTimeMs = quotas.charge('producer_byte_rate', clientOf(context), context.requestBytes);
      if (throttleTimeMs === 0) return response;
      if (response !== undefined) return { ...response, throttleTimeMs };
      // With acks=0 no response can carry the delay, so the handler waits. That delays the client, since its requests
      // are handled one at a time.
      await pause(clock, throttleTimeMs, context.signal);
      return undefined;
    },
  };
}

/**
 * Wraps the Fetch handler to enforce quotas. If a response exceeds the quota, the client gets an empty response with a
 * delay instead, and is not charged (KIP-219). Each fetch is limited to the burst size, which is what the quota allows
 * after an idle period. Otherwise every response could exceed a small quota, and the client would never get records.
 */
export function fetchWithinQuota(fetch: Handler, quotas: ClientQuotas): Handler {
  return {
    ...fetch,
    handle: async (context, body) => {
      const response = await fetch.handle(context, quotas.isEmpty ? body : withinBurst(context, body as FetchRequest));
      // Check again whether any quotas exist, because one may have been set while the fetch waited for records.
      if (quotas.isEmpty) return response;
      const client = clientOf(context);
      const bytes = sizeOf(response as FetchResponse);
      const throttleTimeMs = quotas.charge('consumer_byte_rate', client, bytes);
      if (throttleTimeMs === 0) return response;
      quotas.refund('consumer_byte_rate', client, bytes);
      (response as ResponseHints).release?.();
      // Send an empty response with the delay. It names the fetch session only if the client already had one, because a
      // throttled response must not open a session.
      const { sessionId, sessionEpoch } = body as FetchRequest;
      return sessionEpoch > 0 ? { throttleTimeMs, sessionId } : { throttleTimeMs };
    },
  };

  function withinBurst(context: RequestContext, request: FetchRequest): FetchRequest {
    const burstBytes = quotas.burstBytes('consumer_byte_rate', clientOf(context)) ?? Number.POSITIVE_INFINITY;
    const maxBytes = Math.min(request.maxBytes, burstBytes);
    return { ...request, maxBytes, minBytes: Math.min(request.minBytes, maxBytes) };
  }
}

function sizeOf({ responses = [] }: FetchResponse): number {
  let bytes = responseBytes;
  for (const { partitions = [] } of responses) {
    bytes += topicBytes;
    for (const { records, abortedTransactions } of partitions) {
      bytes += partitionBytes + (records?.length ?? 0) + abortedBytes * (abortedTransactions?.length ?? 0);
    }
  }
  return bytes;
}
