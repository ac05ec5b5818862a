import type { Access } from '../../node/access.ts';
import { isTracing } from '../../runtime/tracing.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { namedTopic } from '../topic-in-positions.ts';
import { type QueryValues, queryPath, responseAtOnce } from './handlers/query.ts';
import { moreOf } from './handlers/read.ts';
import type { ApiContext } from './operation.ts';
import { routes } from './routes.ts';
import { viewField } from './session-position.ts';
import type { PlainRead, PlainReadsOptions } from './transport/plain-reads.ts';

/** Returns the functions with which `PlainReads` answers from the tables of the main thread. */
export function plainAnswers(
  { tables, memory }: ApiContext,
  access: Access | undefined,
): Pick<PlainReadsOptions, 'recall' | 'query' | 'count' | 'onUnsent'> {
  /** Returns undefined if node:http must handle the request. */
  const tableOf = (name: string | undefined, credentials: PlainRead['credentials']): TableApi | undefined =>
    isTracing() || memory.isFull ? undefined : (access?.enterQuietly(credentials) ?? tables).named(name, 'login');
  return {
    recall({ table: name, key, include, credentials }) {
      const table = tableOf(name, credentials);
      if (table === undefined || table.facts.staleMs !== undefined) return undefined;
      const found = table.reads.recall(key, include);
      if (found === undefined || found.tables?.staleMs !== undefined) return undefined;
      return {
        key: found.key,
        reading: found.reading,
        format: table.format,
        topic: namedTopic(table),
        topicId: table.topicId,
        more: moreOf(found),
        fields: viewField(table),
      };
    },
    query({ url, body, credentials }) {
      const { query } = routes[queryPath]![body === undefined ? 'GET' : 'POST']!;
      const values = query.read(url, queryPath.length) as unknown as QueryValues & {
        readonly table: string | undefined;
      };
      const table = tableOf(values.table, credentials);
      const response = table && responseAtOnce(table, values, body);
      return response && { fields: response.fields, body: response.body, topicId: table!.topicId };
    },
    count: (credentials) => access?.count(credentials),
    onUnsent: (socket, credentials) => memory.countUnsent({ socket }, access?.userOf(credentials)),
  };
}
