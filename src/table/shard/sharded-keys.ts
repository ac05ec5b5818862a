import { orThrow } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { beats } from '../../store/copies.ts';
import type { Consistency } from '../consistency.ts';
import { ranked, type Spelled, spelledOf } from '../index/spelled.ts';
import { keyBytesMax } from '../key-limits.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Lookup } from '../keys/row.ts';
import type { Holders } from '../read/holders.ts';

/**
 * A key is looked up at another node either by its text or by its stored bytes. One request has at most this many keys of each kind, so that all their
 * spellings fit into the answer.
 */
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
  // Choose the keys to look up by their text. If the caller gave only stored bytes, use those keys that are plain text. Another node may have the same key
  // encoded with a schema that this node has not seen, and can find it by the text.
  const texts = values.takesText && given.length === 0 ? keys.filter((key) => !values.mayHaveValue(key)) : given;
  // Besides the spellings that other nodes report, try each of the caller's keys unchanged, whether it was given as bytes or as text. A node of release 0.1.0
  // reports no spellings, and with the format `auto` a key's text may itself be a stored key.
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
  // Some candidates were made from a key's text, and may be empty or too long. Skip them, because no stored key is like that.
  const asked = [...candidates.values()].filter(({ length }) => length > 0 && length <= keyBytesMax);
  const { copies } = await holders.copies(asked, { partitions, consistency });
  const stored = copies.flatMap((each, i): Spelled[] => {
    const bestFirst = orThrow(each).toSorted((a, b) => (beats(a, b) ? -1 : 1));
    return bestFirst.length === 0 ? [] : [spelledOf(asked[i]!, bestFirst)];
  });
  // `placesOf` decodes keys, and this node learns their schema that way. If it knows no key schema yet, decode all keys that other nodes reported, even those
  // without a record. A node may have added an unrelated key just to show how keys are encoded.
  if (values.takesText && !values.hasAny) await finder.placesOf(named);
  await finder.placesOf(stored.map(({ key }) => key));
  const byKey = new Map(stored.map((each) => [each.key.toString('latin1'), each]));
  const byPlace = new Map<string, Spelled[]>();
  let version: number | undefined;
  return {
    spellings(value) {
      // `byPlace` groups the spellings of a row under the key's sort text, a string that all its spellings share. Build it again if sort texts have changed, as
      // they do when this node meets a key with a new order of fields.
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
