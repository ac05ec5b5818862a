import type { OtherTables } from '../include/includes.ts';
import { PageMemory, type PageRequest } from '../memory/page-memory.ts';
import type { Rights } from '../rights.ts';
import type { Table } from '../table.ts';

/** The base class of the groups of methods in `TableApi`, such as reads or writes. An instance serves one request. */
export class ApiGroup {
  protected readonly rights: Rights;
  protected readonly table: Table;
  protected readonly others: OtherTables | undefined;

  constructor(rights: Rights, others?: OtherTables) {
    this.rights = rights;
    this.table = rights.table;
    this.others = others;
  }

  protected running<T>(work: () => Promise<T>): Promise<T> {
    return asRunningQuery(this.rights, work);
  }

  /** Makes a response that may be large, within the memory for such responses. */
  async making<T>(request: PageRequest, make: (memory: PageMemory) => Promise<T>): Promise<T> {
    const memory = new PageMemory(this.table.working.pages, this.rights.user, request);
    try {
      return await make(memory);
    } finally {
      memory.release();
    }
  }
}

/**
 * Runs `work`, and counts it against the user's limit of concurrent queries. Throws `too_many_requests` if the limit is
 * reached.
 */
export function asRunningQuery<T>({ client }: Rights, work: () => Promise<T>): Promise<T> {
  const release = client?.hold?.('queries');
  return release === undefined ? work() : (async () => work())().finally(release);
}
