import { type Needs, needsByApi } from '../src/broker/security/rights.ts';
import { databaseMessages, originalMessages } from '../src/doors/avro/messages.ts';
import { apiRoutes } from '../src/doors/http/routes.ts';
import type { Need } from '../src/node/tables.ts';
import { systemClock } from '../src/runtime/clock.ts';

/** Who sends a request, by the rights of the token. */
export const roles = ['no token', 'no rights', 'read', 'write', 'admin'] as const;
export type Role = (typeof roles)[number];

export type Verdict = 'yes' | '401' | '403';

export interface Row {
  /** `GET /rpc` */
  readonly request: string;
  readonly needs: Need;
}

/** Every method of every path, but for HEAD, which needs the same as GET. */
export const httpRows: readonly Row[] = apiRoutes.flatMap(([path, route]) =>
  Object.entries(route).map(([method, { needs }]) => ({ request: `${method} ${path}`, needs })),
);

/** Every message of both protocols. */
export const avroRows: readonly Row[] = [databaseMessages(systemClock, 1), originalMessages()].flatMap(({ handlers }) =>
  Object.entries(handlers).map(([request, { needs }]) => ({ request, needs })),
);

export function verdict(role: Role, needs: Need): Verdict {
  if (needs === 'nothing') return 'yes';
  if (role === 'no token') return '401';
  // Only a JWT needs the right `status`.
  return needs === 'login' || needs === 'status' || role === needs || role === 'admin' ? 'yes' : '403';
}

/**
 * What the embedded broker does with a request: `closed` ends the connection, the others name what the client has no
 * right to.
 */
export type KafkaVerdict = 'yes' | 'closed' | 'transaction' | 'group' | 'topic' | 'cluster';

const beforeLogin = ['ApiVersions', 'SaslHandshake', 'SaslAuthenticate'];

export function kafkaVerdict(role: Role, api: string): KafkaVerdict {
  const { transaction, group, topic, cluster }: Needs = needsByApi[api]!;
  if (role === 'no token') return beforeLogin.includes(api) ? 'yes' : 'closed';
  if (role === 'admin') return 'yes';
  if (transaction && role !== 'write') return 'transaction';
  if (group && role !== 'read') return 'group';
  if (topic !== undefined && topic !== role && (topic !== 'any' || role === 'no rights')) return 'topic';
  return cluster ? 'cluster' : 'yes';
}

/** All tables in Markdown. Requests with the same verdicts share a row. */
export function accessTables(): string {
  const table = (title: string, rows: readonly string[], cell: (row: string, role: Role) => string): string[] => {
    const byVerdicts = new Map<string, string[]>();
    for (const row of rows) {
      const verdicts = roles.map((role) => cell(row, role)).join(' | ');
      byVerdicts.set(verdicts, [...(byVerdicts.get(verdicts) ?? []), `\`${row}\``]);
    }
    return [
      `| ${[title, ...roles].join(' | ')} |`,
      `|${'---|'.repeat(roles.length + 1)}`,
      ...[...byVerdicts].map(([verdicts, requests]) => `| ${requests.join(', ')} | ${verdicts} |`),
      '',
    ];
  };
  const ofServer = (title: string, rows: readonly Row[]): string[] => {
    const needs = new Map(rows.map((row) => [row.request, row.needs]));
    return table(title, [...needs.keys()], (request, role) => verdict(role, needs.get(request)!));
  };
  return [
    ...ofServer('HTTP', httpRows),
    ...ofServer('Avro', avroRows),
    ...table('Kafka', Object.keys(needsByApi), (api, role) => kafkaVerdict(role, api)),
  ]
    .join('\n')
    .trimEnd();
}
