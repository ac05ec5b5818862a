import type { Right } from '../runtime/access.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { Consistency, Scan, Table } from '../table/table.ts';

/** What a request needs: a right to the keys that it names, any token, or nothing. */
export type Need = Right | 'login' | 'nothing';

/** A table as front ends use it. */
export interface ClientTable
  extends Pick<
    Table,
    | (
        | 'name'
        | 'topic'
        | 'format'
        | 'shard'
        | 'areHomesKept'
        | 'staleMs'
        | 'read'
        | 'peek'
        | 'hold'
        | 'readMany'
        | 'watch'
      )
    | ('view' | 'listen' | 'put' | 'delete' | 'expireAt' | 'writeTogether' | 'execute' | 'writeAsOwner')
    | ('rehome' | 'headersOf' | 'keys' | 'likenessOf')
  > {
  scan(consistency: Consistency, asRows?: boolean): Promise<ClientScan>;
}

export type ClientScan = Pick<Scan, 'positions' | 'fetch' | 'page' | 'pages'>;

/** The tables as one client may use them. */
export interface ClientTables {
  /** Throws `table_unknown`, or `access_denied` if the client has the needed right to none of the table's keys. */
  named(name: string | null | undefined, need: Need): ClientTable;
}

/** The tables of a node, each by the name of its topic. */
export class Tables implements ClientTables {
  /** Serves requests that name no table. */
  readonly first: Table;
  readonly all: readonly Table[];
  readonly #byName: ReadonlyMap<string, Table>;

  constructor(tables: readonly [Table, ...Table[]]) {
    this.first = tables[0];
    this.all = tables;
    this.#byName = new Map(tables.map((table) => [table.name, table]));
  }

  /** Throws `table_unknown`. */
  named(name: string | null | undefined): Table {
    if (name === undefined || name === null) return this.first;
    const table = this.#byName.get(name);
    if (table !== undefined) return table;
    const known = [...this.#byName.keys()].join(', ');
    const detail = `There is no table ${JSON.stringify(name.slice(0, 200))} here. This node serves: ${known}.`;
    throw new BitacoraError('table_unknown', detail);
  }

  /** How the node is as a whole. A table whose topic cannot be used does not count while others can. */
  status(): NodeStatus {
    const statuses = this.all.map((table) => ({ table, ...table.status() }));
    const usable = statuses.filter(({ state }) => state !== 'refused');
    const counting = usable.length > 0 ? usable : statuses;
    const worst = counting.find(({ ready }) => !ready) ?? counting[0]!;
    const reasons = statuses.flatMap(({ table, reason }) => (reason === undefined ? [] : [{ table, reason }]));
    const named = reasons.map(({ table, reason }) => (this.all.length > 1 ? `${table.topic}: ${reason}` : reason));
    return {
      state: worst.state,
      ready: counting.every(({ ready }) => ready),
      reason: named.length === 0 ? undefined : named.join('; '),
      lagMs: Math.max(...counting.map(({ lagMs }) => lagMs)),
      splitKeys: statuses.reduce((sum, { splitKeys }) => sum + splitKeys, 0),
      logAnswers: counting.every(({ logAnswers }) => logAnswers),
      partitions: statuses.flatMap(({ table, partitions }) =>
        partitions.map((partition) => ({ table: table.topic, ...partition })),
      ),
    };
  }
}

export interface NodeStatus
  extends Pick<ReturnType<Table['status']>, 'state' | 'ready' | 'reason' | 'lagMs' | 'logAnswers' | 'splitKeys'> {
  readonly partitions: readonly {
    readonly table: string;
    readonly partition: number;
    readonly position: number;
    readonly end: number;
    readonly lag: number;
  }[];
}
