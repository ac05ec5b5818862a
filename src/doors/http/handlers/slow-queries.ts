import { BitacoraError } from '../../../runtime/errors.ts';
import { slowLimits } from '../../../table/api/table-api.ts';
import type { Call } from '../operation.ts';

/** `GET /queries/slow`: lists the slow queries of the tables for which the client has the right `admin`. */
export function listSlowQueries({ api, tables, request, response }: Call): void {
  const lists = api.tables.all.map(({ name }) => tables.named(name, 'login').queries.slowest);
  if (lists.length > 0 && lists.every((list) => list === undefined)) {
    // The client is not admin of any whole table, so refuse it. `checkAny` throws and also logs the refusal, but it
    // lets an admin of a key prefix pass. The `throw` after it covers that case.
    tables.named(undefined, 'login').rights.checkAny('admin');
    throw new BitacoraError('access_denied', 'The list of slow queries needs the right admin to a whole table.');
  }
  const all = lists.flatMap((list) => list ?? []).sort((a, b) => b.durationMs - a.durationMs);
  const body = JSON.stringify({ slowMs: slowLimits.slowMs, queries: all.slice(0, slowLimits.perNode) });
  const fields = 'Content-Type: application/json; charset=utf-8\r\n';
  api.responses.send(request, response, 200, fields, Buffer.from(`${body}\n`));
}
