import { knownAge } from '../kafka/follow/follower.ts';
import { knowsOf, type Right } from '../runtime/access.ts';
import type { AuditLine } from '../runtime/audit/audit-line.ts';
import type { AuditLog } from '../runtime/audit/audit-log.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { WorkingMemory } from '../runtime/working-memory.ts';
import type { ExploredTopics } from '../sql/service.ts';
import type { RecordsMode } from '../sql/statement.ts';
import { type Client, TableApi, type TableSample } from '../table/api/table-api.ts';
import type { LogLimits, LogSource } from '../table/log/log-query.ts';
import type { Table } from '../table/table.ts';
import { Preparation } from './preparation.ts';

/** The permission that a request needs: a right to the keys that it names, any valid token (`login`), or nothing. */
export type Need = Right | 'login' | 'nothing';

/** Gives one client access to the tables, restricted to its rights. */
export interface ClientTables {
  /** The client that has logged in. It is absent if there is no access file. */
  readonly client?: Client;
  /** The request's line in the audit log, if `audited` has begun one. */
  readonly auditLine?: AuditLine;
  /**
   * Returns the table or view with this name. Throws `table_unknown` if there is none, or `access_denied` if the client
   * has the needed right for none of the table's keys. With `mayBeTopic`, `name` may also be a topic, which is how
   * other nodes name a table.
   */
  named(name: string | null | undefined, need: Need, mayBeTopic?: boolean): TableApi;
}

/** The topics that are not open as tables yet. In `bitacora explore`, a SQL statement may name any of them. */
export interface Unopened extends ExploredTopics {
  names(): Promise<readonly string[]>;
  /** Opens the topic unless it is open, and resolves when it has been read. */
  open(name: string, signal: AbortSignal): Promise<void>;
  /** Returns a topic for a query over the log. It opens no table, and changes none that is open. */
  openLog(name: string, signal: AbortSignal): Promise<LogSource>;
  /** Returns a sample of each topic that it can read in time, or the reason for a failure. It opens no table. */
  samples(names: readonly string[], signal: AbortSignal): Promise<Map<string, TableSample | string>>;
  /** Returns the number of records of each topic for which Kafka tells it. */
  recordCounts(): Promise<Map<string, number>>;
  /** Returns warnings about an open topic's settings that were guessed, and may be wrong. */
  doubtsOf(name: string): readonly string[];
  /** Whether an open topic's types are a guess, and not the user's choice. */
  readonly hasGuessedTypes: (name: string) => boolean;
}

/** The progress of a table's swap to another topic. docs/contributors/HTTP.md describes the members. */
export interface SwapStatus {
  readonly topic: string;
  readonly state: 'waiting' | 'reading' | 'failed' | 'switched';
  readonly reason?: string | undefined;
  readonly progress?: ReturnType<Table['status']>['progress'];
  readonly nodes: readonly { readonly id: string; readonly topic: string; readonly switched: boolean }[];
}

/** Reports on tables that are added or swapped while the node runs. */
export interface TableChanges {
  /** Whether the table was opened after the start, and has not been ready yet. */
  isLate(table: Table): boolean;
  swapOf(name: string): SwapStatus | undefined;
  /** Returns why the table refuses writes although its settings allow them, or undefined if it accepts them. */
  whyNoWrites(name: string): string | undefined;
  /** Returns the topic that this node is going to switch the table to, or undefined if there is none. */
  nextOf(name: string): string | undefined;
}

const unchanging: TableChanges = {
  isLate: () => false,
  swapOf: () => undefined,
  whyNoWrites: () => undefined,
  nextOf: () => undefined,
};

/** The tables of a node, by their names. */
export class Tables implements ClientTables {
  all: readonly Table[] = [];
  readonly changes: TableChanges;
  /** Called after each `replace`. */
  onChange: (() => void) | undefined;
  unopened: Unopened | undefined;
  /** The limits that all queries over the log share. Without them, there are no such queries. */
  logLimits: LogLimits | undefined;
  /** The node's default of `bitacora.records`. */
  sqlRecords: RecordsMode | undefined;
  audit: AuditLog | undefined;
  /** The account in which the doors count what they hold for clients. Set it before a door is created. */
  memory = new WorkingMemory();
  /** Returns why the node cannot check some logins yet, or undefined if it can. */
  whyNoLogins: (() => string | undefined) | undefined;
  /** The additional tables that are open during a swap, besides those in `all`. Only a look-up by topic finds them. */
  #beside: readonly Table[] = [];
  #byName: ReadonlyMap<string, Table> = new Map();
  #byTopic: ReadonlyMap<string, Table> = new Map();
  /** Maps the name of each view to its table. */
  #byView: ReadonlyMap<string, Table> = new Map();
  /** The tables that `whyNotComplete` has found complete first. It is undefined until all were complete. */
  #completed: WeakSet<Table> | undefined;

  constructor(tables: readonly Table[], changes = unchanging) {
    this.changes = changes;
    this.replace(tables, []);
  }

  /**
   * The default table, for requests that name none. Throws `table_unknown` if no table is open, as at the start of
   * `bitacora explore`.
   */
  get first(): Table {
    const first = this.all[0];
    if (first === undefined) throw new BitacoraError('table_unknown', 'No table is open. Open a topic first.');
    return first;
  }

  /** The open tables by their topics, including the tables that are open only during a swap. */
  get byTopic(): ReadonlyMap<string, Table> {
    return this.#byTopic;
  }

  replace(tables: readonly Table[], beside: readonly Table[]): void {
    const former = this.all[0];
    const first = tables[0];
    // Tell the listeners when the default table changes. Only Redis clients listen, and only to the default table.
    if (first !== undefined && first !== former) {
      for (const each of former?.store.listeners.all ?? []) {
        each.replaced?.(first.store.listeners, first.name === former!.name);
      }
    }
    this.all = tables;
    this.#beside = beside;
    this.#byName = new Map(tables.map((table) => [table.name, table]));
    this.#byTopic = new Map([...tables, ...beside].map((table) => [table.topic, table]));
    this.#byView = new Map(tables.flatMap((table) => [...table.views.keys()].map((view) => [view, table])));
    this.onChange?.();
  }

  /**
   * The tables that this node offers to its peers for look-ups. A table that was opened after the start is left out
   * until it is ready.
   */
  get announced(): readonly Table[] {
    return [...this.all, ...this.#beside].filter((table) => !this.changes.isLate(table) || table.isReadyHere);
  }

  /**
   * Lists the names of the views on all tables. The method `named` accepts these names, but `find` knows only tables.
   */
  get views(): string[] {
    return [...this.#byView.keys()];
  }

  /** Returns whether a table or a view has this name, or undefined if none has. */
  kindOf(name: string): 'table' | 'view' | undefined {
    return this.#byView.has(name) ? 'view' : this.#byName.has(name) ? 'table' : undefined;
  }

  /** Returns the table or view with this name, without any check of access rights. */
  named(name: string | null | undefined, _need?: Need, mayBeTopic = false): TableApi {
    return this.#apiOf(name, mayBeTopic, undefined);
  }

  /** Returns the tables as `client` may use them. */
  for(client: Client): ClientTables {
    const named: ClientTables['named'] = (name, need, mayBeTopic = false) => {
      const table = this.#apiOf(name, mayBeTopic, client);
      // The right `status` applies to the node and not to a table, so `Access.enter` checks it.
      if (need !== 'login' && need !== 'nothing' && need !== 'status') table.rights.checkAny(need);
      return table;
    };
    return { named, client };
  }

  #apiOf(name: string | null | undefined, mayBeTopic: boolean, client: Client | undefined): TableApi {
    const viewed = name ? this.#byView.get(name) : undefined;
    return new TableApi(
      viewed ?? this.find(name, mayBeTopic, client),
      client,
      this,
      undefined,
      viewed?.views.get(name!),
    );
  }

  /** Returns the table with this name, or the default table if there is no name. Throws `table_unknown`. */
  find(name: string | null | undefined, mayBeTopic = false, client?: Client): Table {
    if (name === undefined || name === null) return this.first;
    const table = (mayBeTopic ? this.#byTopic.get(name) : undefined) ?? this.#byName.get(name);
    if (table !== undefined) return table;
    if (this.#byView.has(name) && knowsOf(client?.entry, name)) {
      const detail = `"${name}" is a view, and a view cannot be included or stand for a table here. Name a table, or query the view by itself.`;
      throw new BitacoraError('table_unknown', detail);
    }
    const known =
      [...this.#byName.keys(), ...this.#byView.keys()].filter((each) => knowsOf(client?.entry, each)).join(', ') ||
      'none';
    const detail = `There is no table ${JSON.stringify(name.slice(0, 200))} here. This node serves: ${known}.`;
    throw new BitacoraError('table_unknown', detail);
  }

  /**
   * Returns why a ready node cannot serve every kind of request yet, or undefined if it can. After the first undefined
   * result, it reports only the sorting of keys. It ignores an unusable topic, a new table, a new index and a failing
   * registry from then on, because these affect all nodes at once, and must not take them all out of service.
   */
  whyNotComplete(): string | undefined {
    const counted = this.all.filter((table) => this.#completed?.has(table) ?? !this.changes.isLate(table));
    for (const table of counted) {
      const { ready, reason = 'the table is not ready' } = table.status();
      const { keepsOrder, isOrdered } = table.store;
      if (ready && keepsOrder && !isOrdered) return `${table.name}: the node is sorting the keys`;
      if (!ready && this.#completed === undefined) return `${table.name}: ${reason}`;
    }
    if (this.#completed !== undefined) return undefined;
    // Ask every table, even after one is incomplete. Asking starts the missing work, which tables can do concurrently.
    const [why = this.whyNoLogins?.()] = counted.flatMap((table) => {
      const lack = Preparation.of(table).whyIncomplete();
      return lack === undefined ? [] : [`${table.name}: ${lack}`];
    });
    if (why === undefined) this.#completed = new WeakSet(counted);
    return why;
  }

  /**
   * Returns the status of the whole node. Its state, readiness and lag ignore two kinds of tables: those with an
   * unusable topic, and those that were added after the start and have not been ready yet. If no other table is left,
   * all tables count.
   */
  status(): NodeStatus {
    const statuses = this.all.map((table) => ({ table, ...table.status() }));
    const usable = statuses.filter(({ table, state }) => state !== 'refused' && !this.changes.isLate(table));
    const counting = usable.length > 0 ? usable : statuses;
    const worst = counting.find(({ ready }) => !ready) ?? counting[0];
    const reasons = statuses.flatMap(({ table, reason }) => (reason === undefined ? [] : [{ table, reason }]));
    const named = reasons.map(({ table, reason }) => (this.all.length > 1 ? `${table.name}: ${reason}` : reason));
    return {
      state: worst?.state ?? 'serving',
      ready: counting.every(({ ready }) => ready),
      reason: named.length === 0 ? undefined : named.join('; '),
      lagMs: Math.max(0, ...counting.map(({ lagMs }) => lagMs)),
      ...knownAge(Math.max(0, ...counting.map(({ ageMs = Number.POSITIVE_INFINITY }) => ageMs))),
      splitKeys: statuses.reduce((sum, { splitKeys }) => sum + splitKeys, 0),
      logAnswers: counting.every(({ logAnswers }) => logAnswers),
      partitions: this.announced.flatMap((table) => {
        const names = { table: table.name, ...(table.topic !== table.name && { topic: table.topic }) };
        return table.status().partitions.map((partition) => ({ ...names, ...partition }));
      }),
    };
  }
}

export interface NodeStatus
  extends Pick<
    ReturnType<Table['status']>,
    'state' | 'ready' | 'reason' | 'lagMs' | 'ageMs' | 'logAnswers' | 'splitKeys'
  > {
  readonly partitions: readonly {
    readonly table: string;
    /** The table's topic. It is absent if it has the same name as the table. */
    readonly topic?: string;
    readonly partition: number;
    readonly position: number;
    readonly end: number;
    readonly lag: number;
    readonly ageMs?: number;
  }[];
}
