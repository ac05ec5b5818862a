import { BitacoraError } from '../../../runtime/errors.ts';
import type { BodyLimit } from '../body.ts';
import type { Call } from '../operation.ts';
import { abortWhenClientLeaves } from '../transport/streams.ts';
import { objectInBody, queryBodyLimit } from './query.ts';

export const mcpBodyLimit: BodyLimit = {
  ...queryBodyLimit,
  detail: `A message of MCP may have up to ${queryBodyLimit.bytesMax} bytes.`,
};

/**
 * Serves `POST /mcp`. It refuses a JSON-RPC batch, because all its messages together would count as only one request
 * toward the user's limit.
 */
export async function serveMcp(call: Call<{ readonly oneBlock: boolean }>): Promise<void> {
  const { api, tables: login, request, response } = call;
  const body = objectInBody(call.body ?? Buffer.alloc(0), '{"jsonrpc":"2.0","id":1,"method":"tools/list"}');
  const leaving = new AbortController();
  const { signal } = leaving;
  const stopListening = abortWhenClientLeaves(call, leaving, { clock: api.clock });
  try {
    const { mcpResponse } = await import('../../mcp/server.ts');
    const headers = Object.entries(request.headers)
      .filter(([name]) => /^(accept$|content-type$|mcp-)/.test(name))
      .map(([name, value]): [string, string] => [name, String(value)]);
    const asked = new Request('http://localhost/mcp', { method: 'POST', headers });
    const agent = { tables: api.tables, login, sql: api.sql, clock: api.clock, oneBlock: call.values.oneBlock };
    const answer = await mcpResponse(agent, api.logger, asked, body, signal);
    const text = await answer.text();
    // A tool reports an expired JWT as a lack of rights, but only the status 401 makes an agent log in again.
    const reason: unknown = signal.reason ?? login.client?.loginError?.();
    if (reason instanceof BitacoraError) throw reason;
    if (signal.aborted) return void response.destroy();
    const type = answer.headers.get('content-type');
    api.responses.send(request, response, answer.status, type === null ? '' : `Content-Type: ${type}\r\n`, text);
  } finally {
    stopListening();
  }
}
