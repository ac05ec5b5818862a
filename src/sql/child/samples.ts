import type { Clock } from '../../runtime/clock.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import type { TableSample } from '../../table/api/table-api.ts';
import { RowReader } from '../copy/row-reader.ts';
import type { ColumnType, TableShape } from '../copy/shape.ts';
import { sampleWithinMs } from '../limits.ts';
import type { Sampled } from '../link.ts';
import { type Notice, notice } from '../notice.ts';
import { quoted } from '../routing/names.ts';
import type { Task } from './duck.ts';

const topicsMax = 200;
const sampleLastsMs = 600_000;
const namedMax = 3;

/** Knows the columns of topics that are not open, from samples of their records. Only the catalogue shows them. */
export class TopicSamples {
  /** Holds the columns of each topic, or the reason for which it has no sample. */
  readonly #known = new Map<string, { readonly shape: TableShape | string; readonly untilMs: number }>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the columns of as many of these topics as the limits allow, with notices that say which. */
  async of(names: readonly string[], task: Task): Promise<{ shapes: TableShape[]; notices: Notice[] }> {
    const known = this.#known;
    const nowMs = this.#clock.monotonicMs();
    for (const [name, { untilMs }] of known) if (untilMs <= nowMs) known.delete(name);
    const chosen = names.slice(0, topicsMax);
    const tables = chosen.filter((name) => !known.has(name));
    for (const [name, sample] of tables.length > 0 ? await task.ask<Sampled>({ kind: 'samples', tables }) : []) {
      known.set(name, {
        shape: typeof sample === 'string' ? sample : shapeOf(name, sample),
        untilMs: nowMs + sampleLastsMs,
      });
    }
    const found = chosen.map((name) => [name, known.get(name)?.shape] as const);
    const shapes = found.flatMap(([, shape]) => (typeof shape === 'object' ? [shape] : []));
    const late = found.flatMap(([name, shape]) => (shape === undefined ? [name] : []));
    const cure = 'Name a table in the statement to have its topic read.';
    const notices = [
      ...about(
        shapes.map(({ name }) => name),
        `come from a sample of the newest records. The whole topic may have more columns, and wider types. ${cure}`,
      ),
      ...about(late, `may be missing, because sampling ends after ${sampleWithinMs / 1_000} s. Ask again to go on.`),
      ...about(names.slice(topicsMax), `may be missing, because at most ${topicsMax} topics are sampled. ${cure}`),
      ...found.flatMap(([name, why]) => (typeof why === 'string' ? about([name], `may be missing. ${why}`) : [])),
    ];
    return { shapes, notices };
  }
}

/** Returns a notice about the columns of these tables, or none if there is no table. */
function about(names: readonly string[], predicate: string): Notice[] {
  const more = names.length > namedMax ? ` and ${withCommas(names.length - namedMax)} more` : '';
  return names.length === 0
    ? []
    : [
        notice(
          'columns_incomplete',
          `The columns of ${names.slice(0, namedMax).map(quoted).join(', ')}${more} ${predicate}`,
        ),
      ];
}

function shapeOf(name: string, { facts, rows }: TableSample): TableShape {
  const reader = new RowReader(facts);
  const bytes = Buffer.from(rows.bytes);
  if (facts.expectedFields !== undefined) reader.declare(facts.expectedFields);
  for (const i of rows.ids.keys()) reader.read(rows, bytes, i, -1);
  reader.endBatch();
  // A numeric gets no scale, because postgres_fdw would round the values outside the sample to it.
  const columns = reader.columns.map(({ name, type }) => ({ name, type: type.replace(/\(.*/, '') as ColumnType }));
  return { name, columns };
}
