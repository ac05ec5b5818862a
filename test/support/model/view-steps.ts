import { deepStrictEqual } from 'node:assert';
import type { Request } from './doors.ts';
import { foreignPut } from './foreign-steps.ts';
import type { Row } from './key-kinds.ts';
import { acknowledged, type Step } from './step.ts';
import type { Value } from './value-kinds.ts';
import { ownColor, shownBy, takesInserts, viewBytesMax } from './view-readers.ts';
import { longTtlMs, type World } from './world.ts';

type Outcome = number | string;

const patch = { 'Content-Type': 'application/merge-patch+json' };

/** Writes at any node, and throws unless the status or the error code is `expected`. Returns the response's body. */
async function send(world: World, method: string, request: Request, expected: Outcome, number?: number) {
  const doors = world.cluster.doors(number ?? world.random.pick(world.nodes), 'viewer');
  const { status, text } = await doors.http(method, method === 'POST' ? '/rpc/insert' : '/rpc', request);
  const body = JSON.parse(text);
  if ((body.code ?? status) === expected) return body as { key: string; repeated?: true; code?: string };
  throw new Error(`${method} ${JSON.stringify(request)} got ${text} instead of ${expected}`);
}

/** Returns the model's value of the row if the view has it. */
function valueIn(world: World, table: string, row: Row): Value | undefined {
  const { value } = world.model.get(row);
  return value && shownBy[table]!(value) && value;
}

/** Returns the row's value as the topic has it, with the fields that no view shows. */
async function storedValueOf(world: World, row: Row, { n }: Value): Promise<object> {
  await world.topic.read();
  const values = world.recordsOf(row).flatMap(({ value }) => (value ? world.values.decode(value) : []));
  return { note: '', ...values.findLast((value) => value.n === n) };
}

/** Gives the row a value inside the view. With two versions, an even `n` comes with the hidden field `note`. */
async function putInside(world: World, table: string, row: Row): Promise<void> {
  do {
    await foreignPut(world, row);
    await world.topic.read();
  } while ((valueIn(world, table, row)?.n ?? 1) % 2 === 1);
  await world.catchUp();
}

/** Each view gets an update and a deletion of a row inside it, and of one outside. */
const changes = Object.keys(shownBy).flatMap((table) =>
  [true, false].flatMap((isInside): Step[] => {
    const appliesTo = (world: World, row: Row): boolean =>
      (valueIn(world, table, row) !== undefined) === isInside && (isInside || row.filledIn === undefined);
    const queryOf = ({ random }: World, row: Row) => ({ table, key: random.pick(row.texts) });
    const update: Step = {
      name: `update through ${table}`,
      appliesTo: (world, row) => (isInside ? !world.isExpiring(row) : appliesTo(world, row)),
      async run(world, row) {
        if (isInside) await putInside(world, table, row);
        const { value: old, expires } = world.model.get(row);
        const { n, color } = world.newValue();
        const request = { query: queryOf(world, row), headers: patch, body: table === 'hues' ? { color } : { n } };
        const isMisfit = table === 'hues' && world.scenario.types && Number.isNaN(Date.parse(color));
        const refusal = isMisfit
          ? 'value_mismatch'
          : world.values.isReadOnly
            ? 'read_only'
            : !isInside && 'key_not_found';
        if (refusal) return void (await send(world, 'PATCH', request, refusal));
        const before = await storedValueOf(world, row, old!);
        if (table === 'hues' && !world.scenario.types) {
          await send(world, 'PATCH', { ...request, body: { color: 'x'.repeat(viewBytesMax) } }, 'view_full');
        }
        await send(world, 'PATCH', request, 200);
        const value = { ...old!, ...request.body };
        await acknowledged(world, `${this.name} ${request.query.key}`, {
          row,
          value,
          ttlMs: expires ? longTtlMs : undefined,
        });
        deepStrictEqual(await storedValueOf(world, row, value), { ...before, ...request.body });
      },
    };
    const deletion: Step = {
      name: `delete through ${table}`,
      appliesTo,
      async run(world, row) {
        const query = queryOf(world, row);
        await send(world, 'DELETE', { query }, isInside ? 200 : 'key_not_found');
        if (isInside) await acknowledged(world, `${this.name} ${query.key}`, { row, value: undefined });
      },
    };
    return [update, deletion];
  }),
);

/** The reads after this step check that it has written nothing. */
const refusedUpdates: Step = {
  name: 'updates that a view refuses',
  appliesTo: (world, row) => valueIn(world, 'hues', row) !== undefined,
  async run(world, row) {
    const query = { table: 'hues', key: world.random.pick(row.texts) };
    const twice = Buffer.from('{"color":"red","c\\u006flor":"blue"}');
    const bodies = [{ n: 0 }, { note: null }, { color: ['red'] }, { color: { x: 1 } }, { 'color.x': 1 }, twice];
    for (const body of bodies) await send(world, 'PATCH', { query, headers: patch, body }, 'value_mismatch');
    for (const number of world.rowNodes) await send(world, 'DELETE', { query }, 'read_only', number);
  },
};

function insertRefusalIn({ scenario, values }: World): string | undefined {
  if (!takesInserts(scenario)) return 'read_only';
  // The color of the user's claim is not a time.
  if (scenario.types) return 'access_denied';
  if (values.isReadOnly) return 'read_only';
  // The registry's keys are records of numbers.
  return scenario.keys === 'registry' ? 'parameter_invalid' : undefined;
}

/** The model has a fixed list of rows, so this step deletes its new row again. */
const insert: Step = {
  name: 'insert through mine',
  async run(world) {
    const { n } = world.newValue();
    const request = { query: { table: 'mine' }, headers: { 'Idempotency-Key': `${n}` }, body: { n } };
    const refusal = insertRefusalIn(world);
    if (refusal) return void (await send(world, 'POST', request, refusal));
    const { key } = await send(world, 'POST', request, 200);
    const again = await send(world, 'POST', { ...request, body: { n: 0 } }, 200);
    const elsewhere = world.cluster.doors(world.random.pick(world.nodes), 'viewerElsewhere');
    const checkElsewhere = async (): Promise<void> => {
      const { text } = await elsewhere.http('POST', '/rpc/insert', request);
      deepStrictEqual(JSON.parse(text).code, 'idempotency_key_reused', text);
    };
    await checkElsewhere();
    const query = { key, consistency: 'linearizable' };
    const { value } = await world.anyNode().ok<{ value: Value }>('GET', '/rpc', { query });
    await send(world, 'DELETE', { query: { table: 'mine', key } }, 200);
    await checkElsewhere();
    deepStrictEqual([again.key, again.repeated, value.n, value.color], [key, true, n, ownColor]);
  },
};

export const viewWriteSteps: readonly Step[] = [...changes, refusedUpdates, insert];
