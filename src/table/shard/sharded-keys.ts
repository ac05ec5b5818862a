import { orThrow } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { beats } from '../../store/copies.ts';
import type { Consistency } from '../consistency.ts';
import { ranked, type Spelled, spelledOf } from '../index/spelled.ts';
import { keyBytesMax } from '../key-limits.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Lookup } from '../keys/row.ts';
import type { Holders } from '../read/holders.ts';

/** One request to another node asks for at most this many key texts and this many keys in bytes, so that all their spellings fit into the answer. */
const askedMax = 100;

/**
 * Finds all stored spellings of some keys, which are given as texts (`given`) or as bytes (`keys`). It asks nodes that together keep all partitions, because
 * each spelling may be in a different partition.
 */
export async function gatherKeys(
  holders: Holders,
  finder: KeyFinder,
  given: readonly Buffer[],
  keys: readonly Buffer[],
  consistency: Consistency,
): Promise<Lookup> {
  const partitions = holders.all;
  const { values } = finder;
  // Send a plain-text key both as text and as bytes. This node may have seen no schema and so cannot decode it, while another node can.
  const texts = values.takesText && given.length === 0 ? keys.filter((key) => !values.mayHaveValue(key)) : given;
  // Also look up the given keys and texts exactly as they are. A node of release 0.1.0 returns no spellings, and with
  // the format `auto` a text may itself be a stored key.
  const candidates = new Map([...keys, ...texts].map((key) => [key.toString('latin1'), key]));
  const named: Buffer[] = [];
  const needsAllKeys = consistency.level !== 'local' && consistency.deadline !== undefined;
  for (let at = 0; at < Math.max(texts.length, keys.length); at += askedMax) {
    const meant = { texts: texts.slice(at, at + askedMax), keys: keys.slice(at, at + askedMax) };
    for (const { answer } of await holders.ask(partitions, { consistency }, (send) => send({ meant, needsAllKeys })))
      for (const key of orThrow(answer).keys) named.push(key);
  }
  for (const key of named) candidates.set(key.toString('latin1'), key);
  const framed = values.takesText ? [...candidates.values()].filter((key) => key[0]! < 2) : [];
  for (const key of framed) {
    const text = (await finder.valueOf(key)) === undefined ? key : Buffer.from(values.textOf(key));
    candidates.set(text.toString('latin1'), text);
  }
  // A text may be empty or longer than `keyBytesMax`, but no stored key is.
  const asked = [...candidates.values()].filter(({ length }) => length > 0 && length <= keyBytesMax);
  const { copies } = await holders.copies(asked, { partitions, consistency });
  const stored = copies.flatMap((each, i): Spelled[] => {
    const bestFirst = orThrow(each).toSorted((a, b) => (beats(a, b) ? -1 : 1));
    return bestFirst.length === 0 ? [] : [spelledOf(asked[i]!, bestFirst)];
  });
  // If this node knows no key schema yet, learn it from all keys that the other nodes returned, not only from `stored`.
  // A node may have returned an example key that no longer has a record.
  if (values.takesText && !values.hasAny) await finder.placesOf(named);
  await finder.placesOf(stored.map(({ key }) => key));
  const byKey = new Map(stored.map((each) => [each.key.toString('latin1'), each]));
  const byPlace = new Map<string, Spelled[]>();
  let version: number | undefined;
  return {
    spellings(value) {
      // Regroup the spellings if the sort order of keys has changed since the last call. It changes when this node sees
      // a key whose fields are in another order.
      if (version !== finder.placesVersion) {
        version = finder.placesVersion;
        byPlace.clear();
        for (const each of stored) getOrAdd(byPlace, finder.index.placeOf(each.key), () => []).push(each);
      }
      return ranked(byPlace.get(value) ?? []);
    },
    exactly: (key) => byKey.get(key.toString('latin1')),
  };
}
