import { loadModule } from 'libpg-query';
import { systemClock } from '../../runtime/clock.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { withHint } from '../advice/hints.ts';
import { binaryForms } from '../binary-forms.ts';
import { Catalogue, type Concerned } from '../catalogue/catalogue.ts';
import { Constants } from '../catalogue/constants.ts';
import type { LinkOptions } from '../catalogue/pglite-link.ts';
import { Postgres, settingsFor } from '../catalogue/postgres.ts';
import type { Parsed } from '../command.ts';
import type { TableShape } from '../copy/shape.ts';
import { fixedPlan } from '../direct/fixed-plan.ts';
import type { PlanFacts } from '../direct/plan.ts';
import { DirectPlanner } from '../direct/planner.ts';
import { cellsOf, dataRows } from '../encoded-rows.ts';
import { firstNotices } from '../limits.ts';
import {
  type Batch,
  type Call,
  type Health,
  type ListedTable,
  lostPins,
  type NamedDescription,
  type Replies,
  type ResultHead,
} from '../link.ts';
import { concernsColumns } from '../log/planner.ts';
import { type Notice, notice } from '../notice.ts';
import { explainedIn } from '../routing/explain.ts';
import { quotingHint, shortName, unknownHint } from '../routing/names.ts';
import { outlineOf } from '../routing/outline.ts';
import { partOf, positionOf, type Relation, type Route, routeOf } from '../routing/route.ts';
import { parsedOf, treesOf } from '../routing/split.ts';
import { checkSetting } from '../settings.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import type { Cell, ResultColumn, Statement } from '../statement.ts';
import { Batches } from './batches.ts';
import { Duck, type DuckResult, type Reading, type Task } from './duck.ts';
import { checkListedTypes, listedTypesOf } from './listed-types.ts';
import type { PinnedTables } from './pinned-tables.ts';
import { TopicSamples } from './samples.ts';

interface Parts {
  readonly postgres: Postgres;
  readonly catalogue: Catalogue;
  readonly planner: DirectPlanner;
}

const noticesMax = 20;
const cachedTextsMax = 256;
const cachedLengthMax = 16 * 1024;
/** PostgreSQL gives these SQLSTATEs if a table's name needs quotes and lacks them. */
const quotingStates = new Set(['42601', '42P01']);

/** Handles the node's calls, and routes each statement to PGlite or DuckDB. */
export class Engine {
  /** Resolves when the parser, PGlite and DuckDB have all started. Copying a table may begin earlier. */
  readonly started: Promise<unknown>;
  health: Health = 'well';
  readonly #parser = loadModule();
  readonly #parts: Promise<Parts>;
  readonly #duck: Duck;
  readonly #splits = new Map<string, Parsed[]>();
  readonly #routes = new Map<string, Route>();
  readonly #results = new WeakMap<Task, () => Promise<Batch>>();
  readonly #transactions = new Map<string, PinnedTables>();
  readonly #samples = new TopicSamples(systemClock);

  constructor(options: LinkOptions) {
    const { bytesMax } = options;
    const onUnwell = (health: Health): void => {
      if (this.health !== 'broken') this.health = health;
    };
    const starting = Postgres.start(options);
    this.#parts = starting.then((postgres) => {
      const catalogue = new Catalogue(postgres);
      return { postgres, catalogue, planner: new DirectPlanner(postgres, catalogue) };
    });
    this.#duck = new Duck({ bytesMax, postgres: starting, clock: systemClock, onUnwell });
    this.started = Promise.all([this.#parser, this.#parts, this.#duck.started]);
  }

  async answer(call: Call, task: Task): Promise<Replies[Call['kind']]> {
    if (call.kind === 'begin') {
      this.#transactions.set(call.transaction, this.#duck.begin(task));
      task.signal.addEventListener('abort', () => this.#transactions.delete(call.transaction));
      return undefined;
    }
    if (!('transaction' in call) || call.transaction === undefined) return this.#answer(call, task, undefined);
    const pinned = this.#transactions.get(call.transaction);
    if (pinned === undefined) throw lostPins('It has ended while the statement waited for its turn.');
    return pinned.during(() => this.#answer(call, task, pinned));
  }

  async #answer(
    call: Exclude<Call, { kind: 'begin' }>,
    task: Task,
    pinned: PinnedTables | undefined,
  ): Promise<Replies[Call['kind']]> {
    await this.#parser;
    if (call.kind === 'next') return this.#results.get(task)!();
    if (call.kind === 'setting') return this.#setting(call.name, call.value);
    const { text } = call.kind === 'split' ? call : call.statement;
    try {
      if (call.kind === 'split') return cached(this.#splits, text, () => treesOf(text).map(parsedOf));
      for (const [name, value] of Object.entries(call.statement.settings ?? {})) checkSetting(name, value);
      if (call.kind === 'explain') return await this.#explain(call.statement, task);
      const route = cached(this.#routes, text, () => routeOf(text));
      if (call.kind === 'plan') return await this.#plan(call.statement, route, call.facts, task);
      const statement = { ...call.statement, text: route.text, settings: settingsFor(call.statement, route.words) };
      return await this.#withTables<Replies['run' | 'describe']>(route, task, (tables) =>
        call.kind === 'run'
          ? this.#run(statement, route, { tables, pinned }, task)
          : this.#describe(statement, route, { tables, pinned }, task).then(({ description }) => description),
      );
    } catch (error) {
      if (!(error instanceof SqlError && quotingStates.has(error.fault.state))) throw error;
      const hint = quotingHint(text, error.fault, await namesFor(task).catch(() => []));
      throw hint === undefined ? error : new SqlError({ ...error.fault, hint });
    }
  }

  async #plan(statement: Statement, route: Route, facts: PlanFacts | undefined, task: Task): Promise<Replies['plan']> {
    const outline = outlineOf(route);
    if (outline === 'constant') {
      if (statement.parameterTypes?.length) return { plan: { kind: 'refusal', why: 'A parameter is not used.' } };
      return { plan: await (await this.#parts).planner.constant(statement) };
    }
    if (outline.kind === 'refusal' || facts === undefined) return { plan: outline };
    const select = (shape: TableShape, { catalogue, planner }: Parts) => {
      catalogue.define(shape);
      return planner.selection(statement, shape);
    };
    if (!route.words.has('*')) {
      const tryOnce = () =>
        this.#parts.then((parts) => fixedPlan(outline.table, facts, (shape) => select(shape, parts)));
      const planned = await Constants.trying(tryOnce, () => task.onWorking());
      if (planned !== undefined) return planned;
    }
    return this.#withTables(route, task, async (tables) => {
      const shapes = await this.#duck.shapes(tables, task);
      const typing = shapes[0]!.typing?.();
      try {
        const plan = select(shapes[0]!, await this.#parts);
        return typing !== undefined && plan.kind === 'selection' ? { plan, typing } : { plan };
      } catch (error) {
        throw withHint(error, route, shapes);
      }
    });
  }

  async #explain(given: Statement, task: Task): Promise<Replies['explain']> {
    const text = explainedIn(given.text);
    const route = routeOf(text);
    const statement = { ...given, text: route.text };
    return this.#withTables(route, task, async (tables) => {
      let { parameterTypes = [] } = statement;
      let shapes: readonly TableShape[];
      try {
        const described = await this.#describe(statement, route, { tables, pinned: undefined }, task);
        parameterTypes = described.description.parameterTypes;
        shapes = described.shapes;
      } catch (error) {
        if (statement.records === undefined || !concernsColumns(error)) throw error;
        const reaches = tables.map((table) => ({ table, range: undefined, isNewestFirst: false }));
        return { text, parameterTypes, needs: [], reaches, misfit: error.fault };
      }
      if (tables.length === 0) return { text, parameterTypes, needs: [], reaches: [] };
      const { catalogue, planner } = await this.#parts;
      const define = (): void => {
        for (const shape of shapes) catalogue.define(shape);
      };
      const reaches = statement.records === undefined ? [] : await this.#duck.reaches(statement, shapes, define);
      define();
      return { text, parameterTypes, needs: planner.needs(statement, shapes), reaches };
    });
  }

  async #setting(name: string, value: string): Promise<string> {
    checkSetting(name);
    const { postgres } = await this.#parts;
    const statement = { text: 'select current_setting($1)', parameters: [name], settings: { [name]: value } };
    const shown = postgres.rows(statement)[0]![0] as string;
    checkSetting(name, shown);
    return shown;
  }

  /**
   * Calls `work` with the full names of the statement's tables. A table that the client may not read is reported as
   * missing.
   */
  async #withTables<T>(route: Route, task: Task, work: (tables: string[]) => Promise<T>): Promise<T> {
    const mayBeSystem = route.relations.some(({ schema, name }) => schema !== undefined || name.startsWith('pg_'));
    const catalogue = mayBeSystem ? (await this.#parts).catalogue : undefined;
    const own = route.relations.filter((relation) => !catalogue?.has(relation));
    const system = route.relations.find((relation) => !own.includes(relation));
    const isPublic = ({ schema = 'public' }: Relation): boolean => schema === 'public';
    const fullNames = async (): Promise<string[]> => {
      const names = await namesFor(task);
      return own.map((relation) => {
        const name = names.find((each) => isPublic(relation) && shortName(each) === relation.name);
        if (name !== undefined) return name;
        const written = [relation.schema ?? [], relation.name].flat().join('.');
        const message = `relation "${written}" does not exist`;
        const hint = unknownHint(relation.name, names);
        throw new SqlError({ state: '42P01', message, hint, position: positionOf(route, relation) });
      });
    };
    // Most statements can use their table names as written, which saves a round trip to the node for its list of
    // tables. The list is needed to expand a shortened name, which contains `~`. It is also needed to choose the error
    // for a statement that names another schema than `public`, or a system table.
    const areNamesFinal = system === undefined && own.every((each) => isPublic(each) && !each.name.includes('~'));
    const tables = areNamesFinal || own.length === 0 ? own.map(({ name }) => name) : await fullNames();
    if (system !== undefined && own.length > 0) {
      const what = "A statement with both tables and PostgreSQL's catalogue";
      throw unsupported(what, 'Ask the catalogue in a statement of its own.', positionOf(route, system));
    }
    const tryOnce = (): Promise<T> => work([...new Set(tables)]);
    return Constants.trying(tryOnce, () => task.onWorking()).catch(async (error: unknown) => {
      if (hasCode(error, 'table_unknown')) await fullNames();
      throw error;
    });
  }

  async #describe(
    statement: Statement,
    route: Route,
    { tables, pinned }: Reading,
    task: Task,
  ): Promise<{ description: NamedDescription; shapes: readonly TableShape[] }> {
    const shapes = tables.length === 0 ? [] : await this.#duck.shapes(tables, task, pinned);
    const { postgres, catalogue } = await this.#parts;
    // PostgreSQL resolves constants such as 'orders'::regclass while it parses, so the tables must exist even to
    // describe the statement.
    if (tables.length === 0 && catalogue.needsOf(route) !== 'nothing') catalogue.list(await tablesFor(task));
    for (const shape of shapes) catalogue.define(shape);
    try {
      const { parameterTypes, columns } = postgres.describe(statement);
      return { description: { parameterTypes, columns: catalogue.named(columns) }, shapes };
    } catch (error) {
      throw withHint(error, route, shapes);
    }
  }

  async #runInDuck(statement: Statement, route: Route, reading: Reading, task: Task): Promise<DuckResult> {
    const shapes: TableShape[] = [];
    const definer = this.#parts.then(({ catalogue }) => (shape: TableShape, isTrial = false) => {
      if (isTrial) return catalogue.define(shape);
      checkListedTypes(statement.listedTypes, shape, route.words);
      shapes.push(shape);
      catalogue.define(shape);
    });
    try {
      return await this.#duck.run({ ...reading, statement, part: partOf(route, statement), definer }, task);
    } catch (error) {
      throw withHint(error, route, shapes);
    }
  }

  async #run(statement: Statement, route: Route, reading: Reading, task: Task): Promise<Replies['run']> {
    const { tables, pinned } = reading;
    if (tables.length === 0) return this.#runInPostgres(statement, route, pinned, task);
    if (route.hasBrokenName) throw unsupported('An alias with a line break', 'Choose a name on one line.');
    const rows = await this.#runInDuck(statement, route, reading, task);
    const parts = await this.#parts;
    const batches = new Batches(() => rows.next());
    const next = async (): Promise<Batch> => {
      const batch = await (pinned?.during(() => batches.next()) ?? batches.next());
      if (!statement.binary?.includes(true)) return batch;
      return { ...batch, rows: toBinary(cellsOf(batch.rows), rows.columns, statement.binary, parts) };
    };
    return this.#begin(task, next, {
      columns: parts.catalogue.named(rows.columns),
      positions: rows.positions,
      notices: rows.notices,
    });
  }

  async #runInPostgres(
    statement: Statement,
    route: Route,
    pinned: PinnedTables | undefined,
    task: Task,
  ): Promise<Replies['run']> {
    // Do not run the statement before this process has sent `ready` to the node, because the node starts the
    // statement's timer only after that message. A statement that began sooner could hold up the message, and
    // run without a time limit.
    await this.started;
    const { catalogue } = await this.#parts;
    const needs = catalogue.needsOf(route);
    const tables = needs === 'nothing' ? undefined : await tablesFor(task);
    if (tables !== undefined) catalogue.list(tables);
    const concerned = needs === 'columns' ? catalogue.concerned(tables!, route, statement) : undefined;
    const { shapes, notices } = concerned ? await this.#columns(concerned, pinned, task) : { shapes: [], notices: [] };
    const estimates = catalogue.needsEstimates(route)
      ? await task.ask<Map<string, number> | undefined>({ kind: 'estimates' })
      : undefined;
    task.signal.throwIfAborted();
    task.onWorking();
    // Do not await anything until PGlite has the statement, or another statement could redefine the tables' columns.
    for (const shape of shapes) catalogue.define(shape);
    if (estimates !== undefined) catalogue.estimate(estimates);
    const { columns, rows, changes } = await catalogue.answer(statement);
    const chunks = [dataRows(rows, [], [])];
    const batches = new Batches(async () => chunks.pop());
    const next = async (): Promise<Batch> => {
      const batch = await batches.next();
      return { ...batch, rows: cellsOf(batch.rows, statement.binary) };
    };
    const listedTypes =
      statement.ownSettings && listedTypesOf(shapes.filter(({ name }) => concerned!.asked.includes(name)));
    return this.#begin(task, next, {
      columns: catalogue.named(columns),
      positions: {},
      notices,
      changes,
      listedTypes,
    });
  }

  /** Finds the columns that a statement on the catalogue asks for. It pins no table, because it reads no rows. */
  async #columns(
    { read, sampled }: Concerned,
    pinned: PinnedTables | undefined,
    task: Task,
  ): Promise<{ shapes: TableShape[]; notices: readonly Notice[] }> {
    const isPinned = (name: string): boolean => pinned?.shapeOf(name) !== undefined;
    const { shapes, notices } = await this.#samples.of(
      sampled.filter((name) => !isPinned(name)),
      task,
    );
    for (const name of [...read, ...sampled.filter(isPinned)]) {
      const kept = pinned?.shapeOf(name);
      try {
        shapes.push(kept ?? (await this.#duck.shapes([name], task))[0]!);
      } catch (error) {
        task.signal.throwIfAborted();
        const reason = error instanceof BitacoraError ? error.detail : (error as Error).message;
        notices.push(notice('columns_incomplete', `The columns of table "${name}" may be missing or old. ${reason}`));
      }
    }
    return { shapes, notices: firstNotices(notices, noticesMax) };
  }

  async #begin(task: Task, next: () => Promise<Batch>, head: ResultHead): Promise<Replies['run']> {
    this.#results.set(task, next);
    return { ...head, ...(await next()) };
  }
}

function tablesFor(task: Task): Promise<readonly ListedTable[]> {
  return task.ask({ kind: 'tables' });
}

async function namesFor(task: Task): Promise<string[]> {
  return (await tablesFor(task)).map(({ name }) => name);
}

function cached<T>(cache: Map<string, T>, text: string, make: () => T): T {
  if (text.length > cachedLengthMax) return make();
  const value = getOrAdd(cache, text, make);
  if (cache.size > cachedTextsMax) cache.delete(cache.keys().next().value!);
  return value;
}

/**
 * Converts the columns that the client wants in binary form, in place, using PGlite. It skips the types in
 * `binaryForms`, which the SQL port converts faster.
 */
function toBinary(
  rows: Cell[][],
  columns: readonly ResultColumn[],
  binary: readonly boolean[],
  parts: Parts,
): Cell[][] {
  for (const [index, { typeOid }] of columns.entries()) {
    if (!(binary[index] ?? binary[0]) || binaryForms.has(typeOid) || rows.length === 0) continue;
    const converted = parts.postgres.rows({
      text: `select value::${parts.catalogue.typeName(typeOid)} from json_array_elements_text($1)`,
      parameters: [JSON.stringify(rows.map((row) => row[index]))],
      binary: [true],
    });
    for (const [at, row] of rows.entries()) row[index] = converted[at]![0]!;
  }
  return rows;
}
