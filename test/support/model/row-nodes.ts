import type { Doors } from './doors.ts';
import type { NodeReader } from './readers.ts';
import { keptFields } from './value-kinds.ts';

interface Entry {
  readonly value: object;
  readonly schema?: object;
  readonly contentType?: string;
}

async function entriesAt(doors: Doors): Promise<Entry[]> {
  return (await doors.ok<{ entries: Entry[] }>('GET', '/rpc/scan')).entries;
}

function withKeptFields(entry: Entry): Entry {
  const fields = Object.entries(entry.value).filter(([field]) => keptFields.includes(field));
  return { ...entry, value: Object.fromEntries(fields) };
}

/** These read only at nodes with `keep: rows`. All other readers read there too. */
export const rowNodeReaders: Readonly<Record<string, NodeReader>> = {
  // The model knows neither the other fields of a value, nor its offset and its times.
  'the entries of a node that keeps all': async ({ world, compare, doors }) => {
    const whole = (await entriesAt(world.cluster.doors(0))).map(({ schema, contentType, ...entry }) => entry);
    compare.equal('the scan', await entriesAt(doors), world.dropsFields ? whole.map(withKeptFields) : whole);
  },
  'a field that is not kept': async ({ world, compare, doors }) => {
    for (const query of [{ where: '{"note":null}' }, { sort: 'note' }, { fields: 'note' }]) {
      const { status } = await doors.http('GET', '/rpc/query', { query });
      compare.equal(`whether ${JSON.stringify(query)} is refused`, status !== 200, world.dropsFields);
    }
  },
  'a write': async ({ world: { anchor }, compare, doors }) => {
    const answer = await doors.http('DELETE', '/rpc', { query: { key: anchor.texts[0] } });
    compare.equal('a write to a table that keeps rows', answer.json().code, 'read_only');
  },
};
