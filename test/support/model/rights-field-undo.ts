import { isDeepStrictEqual } from 'node:util';
import { forwardAsPeer } from './forwarded.ts';
import { pastAt } from './pasts.ts';
import type { KeySpace, RightsCase } from './rights-cases.ts';
import { lawful } from './rights-past.ts';
import { comparable, difference } from './rights-responses.ts';
import type { Twin } from './rights-tables.ts';

/** A deploy changes the age in these items. `leaving` then leaves the prefixes, and `taken` was never within them. */
const items = { own: 31, leaving: 32, taken: 33, foreign: 34 } as const;

/** Undoes a deploy by field in both tables, with a token that has prefixes and may not read. Returns the faults. */
export async function undoFieldsOfTwins(
  twins: readonly Twin[],
  keys: KeySpace,
  rightsCase: RightsCase,
): Promise<string[]> {
  if (rightsCase.keep || rightsCase.maxAge) return [];
  const faults: string[] = [];
  const texts: string[] = [];
  for (const [i, twin] of twins.entries()) {
    const { topic, cluster } = twin;
    const body = { ...(await deploy(twin, keys, i === 1)), fields: ['age', 'salary'] };
    const { length } = topic.records;
    const doors = cluster.doors(0, 'undoer');
    const answers = [
      await pastAt(doors, 'diff', { ...body, only: ['changed'] }),
      await pastAt(doors, 'undo', { ...body, fields: undefined }),
      await pastAt(doors, 'undo', body),
      await pastAt(doors, 'undo', { ...body, write: true }),
    ];
    // A row has left one table by a tombstone, which counts among the token's records.
    texts.push(
      comparable(
        answers.map((each) => ({ ...lawful(each), earlierRecords: 0 })),
        topic.name,
      ),
    );
    // A forwarded call names the partition of its key, and the node that owns it.
    if (!rightsCase.shard) faults.push(...(await forwardReversions(twin, keys, rightsCase)));
    await topic.read();
    const written = topic.records.slice(length).map(({ key }) => key);
    const { bytes } = keys.own(items.own);
    if (!isDeepStrictEqual(written, rightsCase.shard ? [bytes] : [bytes, bytes])) {
      faults.push(
        `FAULT an undo by field and a reversion must each write the token's row, but wrote: ${written}\n${texts[i]}`,
      );
    }
  }
  if (texts[0] !== texts[1]) faults.push(`FAULT the undos by field differ\n${difference(texts[0]!, texts[1]!)}`);
  return faults;
}

/** Changes the rows' ages from 1 to 2, and returns the range of that change. */
async function deploy(twin: Twin, keys: KeySpace, hasSecrets: boolean): Promise<{ since: string; until: string }> {
  const own = [items.own, items.leaving].map((item) => keys.own(item).bytes);
  const hidden = hasSecrets ? [keys.foreign(items.foreign)[0]!.bytes, ...keys.respelled(items.taken)] : [];
  const write = async (age: number): Promise<string> => {
    await twin.produce([
      ...own.map((key) => ({ key, value: JSON.stringify({ age }) })),
      ...hidden.map((key) => ({ key, value: JSON.stringify({ age, salary: age }) })),
    ]);
    const { result } = await pastAt(twin.cluster.doors(0), 'diff', { since: '0s', limit: 0 });
    return result.until.position;
  };
  const range = { since: await write(1), until: await write(2) };
  const [respelled] = hasSecrets ? keys.respelled(items.leaving) : [];
  await twin.produce([respelled ? { key: respelled, value: '{"age":2,"salary":3}' } : { key: own[1]!, value: null }]);
  await twin.topic.read();
  await twin.cluster.catchUp();
  return range;
}

/** Any token can forward the operation `revert` as a node does. Its condition must not tell of a value. */
async function forwardReversions({ topic, cluster }: Twin, keys: KeySpace, { values }: RightsCase): Promise<string[]> {
  const name = await topic.nameAmongNodes();
  await topic.read();
  const forward = async (token: string, key: Buffer, expected: string): Promise<string> => {
    const { offset = 0 } = topic.records.findLast((record) => record.key?.equals(key)) ?? {};
    const seen = { partition: 0, offset, timestampMs: 0 };
    const args = { key, fields: [{ path: ['age'], json: '0', expected }], seen, format: values ?? 'auto' };
    const calls = [{ name: 'revert', args }];
    return forwardAsPeer(cluster.doors(0, token), { topic: name, partition: 0, calls, timeoutMs: 20_000 });
  };
  const own = keys.own(items.own).bytes;
  const hidden = [keys.foreign(items.foreign)[0]!.bytes, keys.own(items.taken).bytes, ...keys.respelled(items.taken)];
  const refused = [['undoer', own] as const, ['reader', own] as const, ...hidden.map((key) => ['part', key] as const)];
  const faults: string[] = [];
  for (const [token, key] of refused) {
    const guesses = [await forward(token, key, '1'), await forward(token, key, '2')];
    if (guesses[0] !== guesses[1]) faults.push(`FAULT "${token}" can guess the age of ${key}: ${guesses}`);
  }
  await forward('part', own, '1');
  return faults;
}
