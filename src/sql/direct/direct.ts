import { type Clock, unlessAborted } from '../../runtime/clock.ts';
import { Recent } from '../../runtime/recent.ts';
import type { FeedFacts, FeedState, TableApi } from '../../table/api/table-api.ts';
import { type Consistency, local } from '../../table/consistency.ts';
import { checkGuessedTypes, noticesAbout, unfitNotice } from '../advice/notices.ts';
import { binaryForms } from '../binary-forms.ts';
import type { TableTyping } from '../copy/typing.ts';
import { firstNotices } from '../limits.ts';
import type { Notice } from '../notice.ts';
import {
  definitionOf,
  type ReadTable,
  rightsChanged,
  type SqlClient,
  type StatementOptions,
  viewChanged,
} from '../parent/job.ts';
import type { Cell, NamedColumn, NamedDescription, Settings, Statement } from '../statement.ts';
import { type Scanned, scan } from './literals.ts';
import {
  type Constant,
  Declined,
  decline,
  type Outline,
  type Plan,
  type PlanFacts,
  type Planned,
  type Selection,
} from './plan.ts';
import { noIndex, type Selected, Selecting } from './selecting.ts';
import { SessionZone } from './session-zone.ts';
import { TypedTable } from './typed-table.ts';

/** One statement of one client. */
export interface Asked extends StatementOptions {
  readonly client: SqlClient;
  /** The client's rights when the statement began. */
  readonly rights: string;
  readonly statement: Statement;
  readonly isPinned: boolean;
  /** Asks the SQL process for a plan. Without the table's `facts`, it replies with the statement's outline. */
  plan(facts?: PlanFacts): Promise<Planned>;
}

/** The whole result of a statement that the node has answered. */
export interface Answered {
  readonly columns: readonly NamedColumn[];
  readonly rows: Cell[][];
  readonly tables: readonly ReadTable[];
  readonly notices: readonly Notice[];
  /** The index that found the rows, or `_key`. */
  readonly index: string | undefined;
  checkRights(): void;
}

/** Says that the SQL process must run a statement. */
export interface HandedOver {
  readonly why: string;
  /** Takes the columns of the process's result. A new process may have narrower types than the node has kept. */
  readonly onColumns?: (columns: readonly NamedColumn[]) => void;
}

interface Kept {
  readonly plan: Plan;
  /** The literals that a text must have for this plan, with their places. */
  readonly literals: readonly (readonly [place: number, value: string])[];
  /** The `TypedTable.fingerprint` of the columns for which a `Selection` was made. */
  readonly fingerprint?: string;
  readonly zone?: SessionZone;
  /** A refusal that depends on the table's rows holds only until this time. */
  readonly untilMs?: number;
}

interface Prepared {
  readonly plan: Selection;
  readonly api: TableApi;
  readonly facts: FeedState;
  readonly table: TypedTable;
  readonly zone: SessionZone;
}

const planCharactersMax = 2_000_000;
/** At most this many plans are kept for texts that differ only in their literals. */
const variantsMax = 8;
/** The node follows the writes of at most this many pairs of a table and a set of rights. */
const tablesMax = 128;
const refusalLastsMs = 5_000;
const noticesMax = 20;
const noKeywords: ReadonlySet<string> = new Set();
const settingsTexts = new WeakMap<Settings, string>();

/**
 * Answers simple statements in the node, with plans that a SQL process has made once. The plans outlast that process.
 * See docs/adr/0055-what-a-statement-needs.md.
 */
export class Direct {
  readonly #clock: Clock;
  readonly #plans = new Recent<readonly Kept[]>(planCharactersMax);
  readonly #tables = new Recent<TypedTable>(tablesMax, ({ rows }) => rows.close());

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Decides which way a statement takes. Returns its result if the node can answer it, and else the reason why not.
   * Rejects only with errors that the other way would give too.
   */
  async run(asked: Asked): Promise<Answered | HandedOver> {
    const { statement, signal } = asked;
    let prepared: Prepared | Constant | undefined;
    try {
      const scanned = scan(statement.text) ?? decline('The statement is very long.');
      prepared = await this.#prepare(asked, scanned);
      const { description } = 'plan' in prepared ? prepared.plan : prepared;
      const inputs = inputsOf(statement, scanned, description);
      if (!('plan' in prepared)) {
        const { columns } = description;
        const checkRights = (): void => checkRightsOf(asked);
        return { columns, rows: [[...prepared.row]], tables: [], notices: [], index: undefined, checkRights };
      }
      const { plan, facts, table, zone } = prepared;
      const selected = await new Selecting({ plan, table, facts, inputs, zone, signal }).run();
      return answerOf(asked, prepared, inputs, selected);
    } catch (error) {
      if (!(error instanceof Declined)) throw error;
      if (prepared === undefined || !('plan' in prepared)) return { why: error.message };
      const { plan, table } = prepared;
      const onColumns = (columns: readonly NamedColumn[]): void => {
        if (JSON.stringify(columns) !== JSON.stringify(plan.description.columns)) table.rows.close();
      };
      return { why: error.message, onColumns };
    }
  }

  /** Answers with a kept plan, if there is nothing to wait for. Otherwise it returns undefined; call `run` then. */
  runAtOnce(asked: Asked): Answered | undefined {
    const { client, rights, statement, signal } = asked;
    const scanned = asked.isPinned || statement.listedTypes?.size || signal.aborted ? undefined : scan(statement.text);
    const { plan, fingerprint, zone = SessionZone.utc } = (scanned && this.#kept(asked, scanned)) ?? {};
    if (plan?.kind !== 'selection') return undefined;
    const api = client.openTable?.(plan.table);
    const table = this.#tables.get(tableKeyOf(rights, plan));
    if (api === undefined || table === undefined || table.fingerprint !== fingerprint) return undefined;
    const { feeds, follows } = api;
    const facts = feeds.hasReached(asked.consistency?.(api, [api.topic]) ?? local) ? feeds.stateAtOnce() : undefined;
    if (facts === undefined || hasGaps(facts)) return undefined;
    if (!follows.isServedBy(table.rows) || !table.isCurrent(facts)) return undefined;
    try {
      const inputs = inputsOf(statement, scanned!, plan.description);
      const selected = new Selecting({ plan, table, facts, inputs, zone, signal }).runAtOnce();
      return selected && answerOf(asked, { plan, api, facts, table, zone }, inputs, selected);
    } catch (error) {
      if (error instanceof Declined) return undefined;
      throw error;
    }
  }

  /** Returns undefined if the SQL process must describe the statement. */
  async describe(asked: Asked): Promise<NamedDescription | undefined> {
    try {
      const scanned = scan(asked.statement.text);
      const prepared = scanned && (await this.#prepare({ ...asked, consistency: undefined }, scanned));
      checkRightsOf(asked);
      return prepared && ('plan' in prepared ? prepared.plan : prepared).description;
    } catch (error) {
      if (error instanceof Declined) return undefined;
      throw error;
    }
  }

  stop(): void {
    this.#tables.clear();
  }

  /** Returns a plan that holds for the table as it is now. */
  async #prepare(asked: Asked, scanned: Scanned): Promise<Prepared | Constant> {
    const { client, rights, statement, signal } = asked;
    if (asked.isPinned) decline('A transaction with REPEATABLE READ keeps its rows in DuckDB.');
    if (statement.listedTypes?.size || signal.aborted) decline('The SQL process checks this statement.');
    const { plan, fingerprint, zone } = this.#kept(asked, scanned) ?? (await this.#outline(asked, scanned));
    if (plan.kind === 'refusal') decline(plan.why);
    if (plan.kind === 'constant') return plan;
    const api = client.openTable?.(plan.table) ?? decline('The node does not serve this table by itself.');
    const { feeds, follows } = api;
    const { isWhole } = api.facts.placement;
    if (plan.kind === 'outline' && !follows.hasIndexOn(plan.names)) {
      if (!plan.names.includes('_key')) decline(noIndex);
      if (!isWhole) {
        decline('The table is divided. For _key = …, the copy has only that row, from a node that keeps it.');
      }
    }
    const consistency: Consistency = asked.consistency?.(api, [api.topic]) ?? local;
    const reaching = feeds.reach(consistency);
    if (reaching !== undefined) await (consistency.level === 'local' ? reaching : unlessAborted(reaching, signal));
    if (signal.aborted) decline('The statement was canceled.');
    const facts = await feeds.state();
    if ((facts.completeSince ?? 'beginning') !== 'beginning') decline("Memory lacks the table's older records.");
    if (hasGaps(facts)) decline('The table is empty, or lacks values or records without a key.');
    if (!isWhole) return this.#planForParts(asked, scanned, plan.table, api);
    const key = tableKeyOf(rights, plan);
    const table = this.#tables.get(key);
    const isServed = table !== undefined && follows.isServedBy(table.rows);
    const isCurrent = isServed && (table.isCurrent(facts) || (await table.catchUp(facts)));
    if (isCurrent && plan.kind === 'selection' && fingerprint === table.fingerprint) {
      return { plan, api, facts, table, zone: zone! };
    }
    // A table that a write has closed may have learned thousands of columns from that write.
    if (this.#tables.get(key)?.rows.isOpen === false) this.#tables.drop(key);
    return this.#plan(asked, scanned, plan, api);
  }

  async #outline(asked: Asked, scanned: Scanned): Promise<Kept> {
    const { plan } = await asked.plan();
    const kept = { plan, literals: plan.kind === 'constant' ? [...scanned.literals.entries()] : [] };
    this.#keep(asked, scanned, kept);
    return kept;
  }

  async #plan(asked: Asked, scanned: Scanned, { table: name }: Outline | Selection, api: TableApi): Promise<Prepared> {
    const facts = await api.feeds.facts();
    checkRightsOf(asked);
    // Follow the writes from now on, so that none falls between the process's reading and the node's.
    const rows = api.follows.open();
    let table: TypedTable | undefined;
    try {
      const { plan, typing } = this.#selectionIn(await this.#askForPlan(asked, api, facts), asked, scanned);
      // Waiting writes may close the earlier object, which must not be chosen then.
      await this.#tables.get(tableKeyOf(asked.rights, plan))?.catchUp(facts);
      if (definitionOf(asked.client.view(name)) !== definitionOf(api)) decline('The view has just changed.');
      const fresh = new TypedTable(name, rows, facts, typing);
      const { fingerprint } = fresh;
      // Other statements may be using the earlier object, which closing would hand to DuckDB.
      const earlier = this.#tables.get(tableKeyOf(asked.rights, plan));
      const isUsable = earlier?.rows.isOpen && api.follows.isServedBy(earlier.rows);
      table = isUsable && earlier.fingerprint === fingerprint ? earlier : fresh;
      if (table === fresh) this.#tables.set(tableKeyOf(asked.rights, plan), fresh, 1);
      const literals = plan.fixedLiterals.map((place) => [place, scanned.literals[place]!] as const);
      const zone = zoneOf(plan);
      const kept = { plan: { ...plan, zoneOffsets: undefined }, literals, fingerprint, zone };
      // A prepared statement runs with the types that PostgreSQL has inferred for its parameters.
      const inferred = { ...asked.statement, parameterTypes: plan.description.parameterTypes };
      for (const statement of [asked.statement, inferred]) {
        this.#keep({ ...asked, statement }, scanned, kept);
      }
      if (!(await table.catchUp(facts))) decline('The columns of the table have just changed.');
      return { plan, api, facts, table, zone };
    } finally {
      if (table?.rows !== rows) rows.close();
    }
  }

  /**
   * Plans a statement on a divided table. It asks the SQL process for the current types every time, because no node
   * follows all writes of such a table.
   */
  async #planForParts(asked: Asked, scanned: Scanned, name: string, api: TableApi): Promise<Prepared> {
    const facts = await api.feeds.facts();
    checkRightsOf(asked);
    const { plan, typing } = this.#selectionIn(await asked.plan({ ...facts, mayAssumeClean: false }), asked, scanned);
    if (definitionOf(asked.client.view(name)) !== definitionOf(api)) decline('The view has just changed.');
    return {
      plan,
      api,
      facts,
      table: new TypedTable(name, api.feeds.dividedRows(), facts, typing),
      zone: zoneOf(plan),
    };
  }

  /**
   * Returns the selection that the SQL process has planned. If there is none, it declines the statement, and remembers
   * the refusal for a while.
   */
  #selectionIn({ plan, typing }: Planned, asked: Asked, scanned: Scanned): { plan: Selection; typing: TableTyping } {
    if (plan.kind === 'selection' && typing !== undefined) return { plan, typing };
    const why = plan.kind === 'refusal' ? plan.why : 'Some rows cannot be decoded, or the table is being copied.';
    const untilMs = this.#clock.monotonicMs() + refusalLastsMs;
    this.#keep(asked, scanned, { plan: { kind: 'refusal', why }, literals: [], untilMs });
    return decline(why);
  }

  /** Asks for a plan, and for another if the first relies on a field that is not clean. */
  async #askForPlan(asked: Asked, { follows }: TableApi, facts: FeedFacts): Promise<Planned> {
    const planned = await asked.plan({ ...facts, mayAssumeClean: true });
    const { plan } = planned;
    if (plan.kind !== 'selection') return planned;
    // These fields have been checked for the earlier object, and an unfit value would have closed it since.
    const earlier = this.#tables.get(tableKeyOf(asked.rights, plan));
    if (earlier !== undefined && follows.isServedBy(earlier.rows) && (await earlier.catchUp(facts))) return planned;
    for (const field of plan.cleanFields ?? []) {
      if (!(await follows.isClean(field, asked.signal))) return asked.plan({ ...facts, mayAssumeClean: false });
    }
    return planned;
  }

  #kept(asked: Asked, scanned: Scanned): Kept | undefined {
    const kept = this.#plans.get(keyOf(asked, scanned))?.find((each) => serves(each, scanned));
    return kept?.untilMs !== undefined && kept.untilMs < this.#clock.monotonicMs() ? undefined : kept;
  }

  #keep(asked: Asked, scanned: Scanned, kept: Kept): void {
    const key = keyOf(asked, scanned);
    const others = this.#plans.get(key)?.filter((each) => !serves(each, scanned)) ?? [];
    this.#plans.set(key, [kept, ...others].slice(0, variantsMax));
  }
}

function zoneOf({ zoneOffsets }: Selection): SessionZone {
  return zoneOffsets ? new SessionZone(zoneOffsets) : SessionZone.utc;
}

/** Returns the parameters and then the literals. Declines unless the node has all values, and can print all columns. */
function inputsOf(statement: Statement, { literals }: Scanned, { columns, parameterTypes }: NamedDescription): Cell[] {
  const { parameters = [], binary = [] } = statement;
  if (parameters.length !== parameterTypes.length) decline('The values of the parameters are not known.');
  if (
    binary.includes(true) &&
    columns.some(({ typeOid }, i) => (binary[i] ?? binary[0]) && !binaryForms.has(typeOid))
  ) {
    decline('The node prints only the usual types in binary form.');
  }
  return [...parameters, ...literals];
}

function answerOf(asked: Asked, { plan, api, table }: Prepared, inputs: readonly Cell[], selected: Selected): Answered {
  const { client } = asked;
  const { rows, positions, index } = selected;
  const { name, topic, tableName } = api;
  const { completeSince = 'beginning' } = api.facts;
  const { staleMs } = table.rows.divided ?? api.facts;
  if (completeSince !== 'beginning') decline('Memory has just dropped older records.');
  const definition = definitionOf(api);
  const checkRights = (): void => {
    checkRightsOf(asked);
    if (definitionOf(client.view(name)) !== definition) throw viewChanged(name);
  };
  const read = { name, topic, positions, staleMs };
  const tables = [api.view ? { ...read, tableName } : read];
  const notices = [...(client.noticesOf?.(name) ?? []), ...noticesOf(plan, table, inputs)];
  // A plan without a first pass learns of an unfit value only when it finds one.
  for (const column of plan.cleanFields ? table.unfitAmong(plan.columns) : []) {
    notices.push(unfitNotice(name, column));
  }
  const answered = { columns: plan.description.columns, rows, tables, notices, index, checkRights };
  checkGuessedTypes(asked.statement, answered, client.hasGuessedTypes);
  return answered;
}

function keyOf({ rights, statement: { settings, parameterTypes = [] } }: Asked, { template }: Scanned): string {
  let text = settings === undefined ? '{}' : settingsTexts.get(settings);
  if (text === undefined) {
    text = JSON.stringify(settings);
    settingsTexts.set(settings!, text);
  }
  return `${rights}\0${text}\0${parameterTypes}\0${template}`;
}

function tableKeyOf(rights: string, plan: Outline | Selection): string {
  return `${rights}\0${plan.table}\0${'cleanFields' in plan ? JSON.stringify(plan.cleanFields) : ''}`;
}

function serves(kept: Kept, { literals }: Scanned): boolean {
  return kept.literals.every(([place, value]) => literals[place] === value);
}

function checkRightsOf({ client, rights }: Asked): void {
  if (client.rights() !== rights) throw rightsChanged();
}

/** Whether the table has notices or columns that do not follow from its rows. */
function hasGaps({ unavailable, keylessCount, expectedFields }: FeedState): boolean {
  return unavailable.length > 0 || keylessCount > 0 || expectedFields !== undefined;
}

function noticesOf({ uses }: Selection, { shape, notices }: TypedTable, inputs: readonly Cell[]): readonly Notice[] {
  if (uses.length === 0) return firstNotices(notices, noticesMax);
  const tableNames = new Map(uses.map(({ tableOid }) => [tableOid, shape.name]));
  // Only texts cause notices, and their binary form is the text itself.
  const parameters = inputs.map((cell) => (cell instanceof Uint8Array ? Buffer.from(cell).toString() : cell));
  const aboutUses = noticesAbout(
    { ofColumns: uses, keywords: noKeywords },
    { tables: [shape], tableNames, parameters },
  );
  return [...aboutUses, ...firstNotices(notices, noticesMax)];
}
