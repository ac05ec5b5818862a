import { BitacoraError } from '../../runtime/errors.ts';
import { slowLimits } from '../../table/api/table-api.ts';
import type { Call } from './operation.ts';

/** `GET /queries/slow`: lists the slow queries of the tables for which the client has the right `admin`. */
export function listSlowQueries({ api, table, tables, request, response }: Call): void {
  const lists = api.tables.all.map(({ name }) => tables.named(name, 'login').queries.slowest);
  if (lists.length > 0 && lists.every((list) => list === undefined)) {
    // `checkAny` logs the refusal and throws. It does not throw for a client that is admin of only a key prefix, so the next line refuses that
    // client.
    table.rights.checkAny('admin');
    throw new BitacoraError('access_denied', 'The list of slow queries needs the right admin to a whole table.');
  }
  const all = lists.flatMap((list) => list ?? []).sort((a, b) => b.durationMs - a.durationMs);
  const body = JSON.stringify({ slowMs: slowLimits.slowMs, queries: all.slice(0, slowLimits.perNode) });
  const fields = 'Content-Type: application/json; charset=utf-8\r\n';
  api.responses.send(request, response, 200, fields, Buffer.from(`${body}\n`));
}
