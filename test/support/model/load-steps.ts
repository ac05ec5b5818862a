import { PassThrough, Readable } from 'node:stream';
import { loadCommand } from '../../../src/cli/data/load/load-command.ts';
import { dispatch } from '../../../src/cli/dispatch.ts';
import { Output } from '../../../src/cli/print/output.ts';
import type { Row } from './key-kinds.ts';
import { acknowledged, newDelete, type Step } from './step.ts';
import { timeOf, type World } from './world.ts';

interface Load {
  readonly toTopic: boolean;
  readonly sync: boolean;
  /** The command lacks the nodes' KEY_FORMAT. It may refuse the file, but must not lose its rows. */
  readonly lacksKeyFormat?: boolean;
}

/** Loads a file with `row` and some other rows. */
export async function load(world: World, row: Row, { toTopic, sync, lacksKeyFormat }: Load): Promise<readonly Row[]> {
  const { random, anchor, cluster } = world;
  const others = world.rows.filter((each) => each !== row && random.below(4) < (sync ? 3 : 1));
  const writes = [row, ...others, ...(sync ? [anchor] : [])].map((each) => ({ row: each, value: world.newValue() }));
  const lines = writes.map(({ row, value }) => `${JSON.stringify({ key: random.pick(row.texts), value })}\n`);
  const { ports, token } = world.anyNode();
  const target = toTopic ? ['--topic', world.topic.name] : ['--node', `http://127.0.0.1:${ports.http}`];
  const flags = [...target, ...(sync ? ['--sync', '--max-deletes', '1000'] : [])];
  const notes: string[] = [];
  const exitCode = await dispatch([loadCommand], ['load', cluster.write('rows.jsonl', lines.join('')), ...flags], {
    environment: toTopic
      ? { ...world.environment, ...(lacksKeyFormat && { KEY_FORMAT: '' }) }
      : { BITACORA_TOKEN: token },
    stdin: Readable.from([]),
    output: new Output(new PassThrough().resume()),
    note: (line) => notes.push(line),
    interrupted: () => new AbortController().signal,
  });
  if (world.values.isReadOnly) {
    if (exitCode !== 0 && notes.join().includes('only reads values')) return world.keys.rows;
    throw new Error(`load ${flags.join(' ')} was not refused for its format: ${notes.join(' ')}`);
  }
  if (exitCode !== 0 && lacksKeyFormat) return world.keys.rows;
  if (exitCode !== 0) throw new Error(`load ${flags.join(' ')} ended with ${exitCode}: ${notes.join(' ')}`);
  const isStale = (each: Row): boolean =>
    sync && world.model.get(each).value !== undefined && !writes.some((write) => write.row === each);
  const all = [...writes, ...world.rows.filter(isStale).map(newDelete)];
  await acknowledged(world, `load ${flags.join(' ')}${lacksKeyFormat ? ' without KEY_FORMAT' : ''}`, ...all);
  return all.map((write) => write.row);
}

const loads: Readonly<Record<string, Load>> = {
  load: { toTopic: false, sync: false },
  'load --sync': { toTopic: false, sync: true },
  'load --topic': { toTopic: true, sync: false },
  'load --topic --sync': { toTopic: true, sync: true },
  'load --topic --sync without KEY_FORMAT': { toTopic: true, sync: true, lacksKeyFormat: true },
};

/**
 * Without the format, the command is like any other producer: it cannot date a row after another spelling from the
 * future.
 */
function hasFutureRecords(world: World): boolean {
  const isFuture = (row: Row): boolean => world.recordsOf(row).some((record) => timeOf(record) > Date.now());
  return world.topic.partitions > 1 && world.rows.some(isFuture);
}

export const loadSteps: readonly Step[] = Object.entries(loads).map(([name, how]) => ({
  name,
  appliesTo: (world) =>
    !(how.toTopic && world.rows.some((row) => world.isExpiring(row))) &&
    (!how.lacksKeyFormat || (world.scenario.keys === 'json' && !hasFutureRecords(world))),
  run: (world, row) => load(world, row, how),
}));
