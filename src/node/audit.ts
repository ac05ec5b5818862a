import type { Asked, AuditLine } from '../runtime/audit/audit-line.ts';
import type { ClientTables, Tables } from './tables.ts';

/**
 * Returns the request's line in the audit log, if there is such a log. It begins a line unless `login` has one. The
 * caller must end the line. Throws `audit_unavailable`.
 */
export function auditLineOf(tables: Tables, { client, auditLine }: ClientTables, asked: Asked): AuditLine | undefined {
  return auditLine?.join() ?? tables.audit?.begin({ ...asked, user: client?.entry.name, address: client?.address });
}

/** Runs a request under one line of the audit log. All that `work` does through its login goes into that line. */
export async function audited<T>(
  tables: Tables,
  login: ClientTables,
  asked: Asked,
  work: (login: ClientTables) => T | Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const auditLine = auditLineOf(tables, login, asked);
  if (auditLine === undefined) return work(login);
  const { client } = login;
  const named: ClientTables['named'] = (name, need, mayBeTopic) => {
    // A request that needs no right to a table only lists it.
    if (need !== 'login') auditLine.tables.add(name ?? tables.first.name);
    return login.named(name, need, mayBeTopic).auditedIn(auditLine);
  };
  try {
    return await work({ ...(client && { client }), named, auditLine });
  } catch (error) {
    auditLine.fail(error, signal);
    throw error;
  } finally {
    auditLine.end();
  }
}
