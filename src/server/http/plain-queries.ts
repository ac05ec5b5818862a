import type { QueryTexts } from '../../formats/query/query.ts';
import type { Access } from '../access/access.ts';
import type { Tables } from '../tables.ts';
import type { PlainQuery } from './plain-reads.ts';
import { type QueryResponse, responseAtOnce, textsInBody } from './query.ts';
import { routes } from './routes.ts';

interface Values extends QueryTexts {
  readonly table: string | undefined;
  readonly consistency: string;
}

const path = '/rpc/query';
const everyKey = Buffer.alloc(0);

/** Answers a client that may read the whole table. May throw. undefined: only the whole server can respond. */
export function answerPlainQuery(
  { url, body, credentials }: PlainQuery,
  { tables, access }: { readonly tables: Tables; readonly access: Access | undefined },
): QueryResponse | undefined {
  const operation = routes[path]![body === undefined ? 'GET' : 'POST']!;
  const values = operation.query.read(url, path.length) as unknown as Values;
  const table = tables.named(values.table);
  if (values.consistency !== 'local' || access?.mayRead(credentials, table.name, everyKey) === false) return undefined;
  return responseAtOnce(table, body === undefined ? values : textsInBody(body, values.prefix));
}
