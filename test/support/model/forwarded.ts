import { encodeCalls, encodeShared, sha256 } from '../../../src/cluster/owner-calls.ts';
import { protocol } from '../../../src/cluster/protocol.ts';
import type { OwnerCall } from '../../../src/table/peers.ts';
import type { Doors } from './doors.ts';

/** Forwards calls as a node does: again if the owner hands out a ticket. Returns the text of the last response. */
export async function forwardAsPeer(doors: Doors, call: OwnerCall): Promise<string> {
  const bytes = encodeShared([encodeCalls(call)]);
  const request = { query: { protocol: String(protocol), sha256: sha256(bytes) }, body: JSON.parse(String(bytes)) };
  const { text } = await doors.http('POST', '/rpc/cluster', request);
  const ticket = JSON.parse(text).outcomes?.[0]?.ticket;
  if (ticket === undefined || call.ticket) return text;
  return forwardAsPeer(doors, { ...call, ticket: { ...ticket, deadlineMs: ticket.issuedAtMs + call.timeoutMs } });
}
