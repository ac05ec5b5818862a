import { knowsOf, type Right } from '../runtime/access.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { type Client, TableApi } from '../table/api/table-api.ts';
import type { Table } from '../table/table.ts';

/** What a request needs: a right to the keys that it names, any token, or nothing. */
export type Need = Right | 'login' | 'nothing';

/** The tables as one client may use them. */
export interface ClientTables {
  /** It is absent if there is no access file. */
  readonly client?: Client;
  /**
   * Throws `table_unknown`, or `access_denied` if the client has the needed right to none of the table's keys. `mayBeTopic`: other
   * nodes send the name of the topic.
   */
  named(name: string | null | undefined, need: Need, mayBeTopic?: boolean): TableApi;
}

/** In `bitacora explore`, a SQL statement may name any topic. */
export interface Unopened {
  names(): Promise<readonly string[]>;
  /** Opens the topic unless it is open, and resolves when it has been read. */
  open(name: string, signal: AbortSignal): Promise<void>;
  /** Returns what is in doubt about the way in which an open topic is read. */
  doubtsOf(name: string): readonly string[];
}

/** How far a table has come in changing its topic. docs/API.md describes the members. */
export interface SwapStatus {
  readonly topic: string;
  readonly state: 'waiting' | 'reading' | 'failed' | 'switched';
  readonly reason?: string | undefined;
  readonly progress?: ReturnType<Table['status']>['progress'];
  readonly nodes: readonly { readonly id: string; readonly topic: string; readonly switched: boolean }[];
}

/** What is known of tables that change while the node runs. */
export interface TableChanges {
  /** Whether the table was opened after the start, and has not been ready yet. */
  isLate(table: Table): boolean;
  swapOf(name: string): SwapStatus | undefined;
  /** The reason why the table takes no writes although its settings allow them. It is undefined while the table takes them. */
  whyNoWrites(name: string): string | undefined;
  /** The topic that this node is going to switch the table to. */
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
  /** Tables that are being swapped in or out. */
  #beside: readonly Table[] = [];
  #byName: ReadonlyMap<string, Table> = new Map();
  #byTopic: ReadonlyMap<string, Table> = new Map();
  /** Maps the name of each view to its table. */
  #byView: ReadonlyMap<string, Table> = new Map();

  constructor(tables: readonly Table[], changes = unchanging) {
    this.changes = changes;
    this.replace(tables, []);
  }

  /** Serves requests that name no table. Throws `table_unknown` if there is none, as at the start of `bitacora explore`. */
  get first(): Table {
    const first = this.all[0];
    if (first === undefined) throw new BitacoraError('table_unknown', 'No table is open. Open a topic first.');
    return first;
  }

  replace(tables: readonly Table[], beside: readonly Table[]): void {
    const [former, first] = [this.all[0], tables[0]];
    // Clients of Redis, the only ones that listen, use the first table.
    if (first !== undefined && first !== former)
      for (const each of former?.store.listeners.all ?? [])
        each.replaced?.(first.store.listeners, first.name === former!.name);
    this.all = tables;
    this.#beside = beside;
    this.#byName = new Map(tables.map((table) => [table.name, table]));
    this.#byTopic = new Map([...tables, ...beside].map((table) => [table.topic, table]));
    this.#byView = new Map(tables.flatMap((table) => [...table.views.keys()].map((view) => [view, table])));
    this.onChange?.();
  }

  /** The tables that other nodes may ask for keys. */
  get announced(): readonly Table[] {
    return [...this.all, ...this.#beside].filter((table) => !this.changes.isLate(table) || table.isReadyHere);
  }

  /** Lists the names of the views. `named` accepts these names, but `find` knows only tables. */
  get views(): string[] {
    return [...this.#byView.keys()];
  }

  /** With all rights. */
  named(name: string | null | undefined, _need?: Need, mayBeTopic = false): TableApi {
    return this.#apiOf(name, mayBeTopic, undefined);
  }

  /** The tables with the rights of one client. */
  for(client: Client): ClientTables {
    const named: ClientTables['named'] = (name, need, mayBeTopic = false) => {
      const table = this.#apiOf(name, mayBeTopic, client);
      // `Access.enter` checks `status`, which is no right to a table.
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

  /** Throws `table_unknown`. */
  find(name: string | null | undefined, mayBeTopic = false, client?: Client): Table {
    if (name === undefined || name === null) return this.first;
    const table = (mayBeTopic ? this.#byTopic.get(name) : undefined) ?? this.#byName.get(name);
    if (table !== undefined) return table;
    const known =
      [...this.#byName.keys(), ...this.#byView.keys()].filter((each) => knowsOf(client?.entry, each)).join(', ') ||
      'none';
    const detail = `There is no table ${JSON.stringify(name.slice(0, 200))} here. This node serves: ${known}.`;
    throw new BitacoraError('table_unknown', detail);
  }

  /** How the node is as a whole. A table that is late, or whose topic cannot be used, does not count while others can. */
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
  extends Pick<ReturnType<Table['status']>, 'state' | 'ready' | 'reason' | 'lagMs' | 'logAnswers' | 'splitKeys'> {
  readonly partitions: readonly {
    readonly table: string;
    /** Absent: the table's name. */
    readonly topic?: string;
    readonly partition: number;
    readonly position: number;
    readonly end: number;
    readonly lag: number;
  }[];
}
