import { orThrow } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { beats } from '../../store/copies.ts';
import type { Consistency } from '../consistency.ts';
import { ranked, type Spelled, spelledOf } from '../index/spelled.ts';
import { keyBytesMax } from '../key-limits.ts';
import type { Holders } from '../read/holders.ts';
import type { IsRemoved, KeyFinder } from './key-finder.ts';
import type { Lookup } from './row.ts';

/**
 * A key is looked up at another node either by its text or by its stored bytes. One request has at most this many keys
 * of each kind, so that all their spellings fit into the answer.
 */
const askedMax = 100;

/**
 * Finds all stored spellings of some keys, which are given as texts (`given`) or as bytes (`keys`). It asks nodes that
 * together keep all partitions, because each spelling may be in a different partition.
 */
export async function gatherKeys(
  holders: Holders,
  finder: KeyFinder,
  given: readonly Buffer[],
  keys: readonly Buffer[],
  consistency: Consistency,
  isRemoved: IsRemoved = () => false,
): Promise<Lookup> {
  const partitions = holders.all;
  const { values } = finder;
  // Other nodes can search for a key by its text or by its bytes. `texts` has the keys to search for by text. If the
  // caller gave only bytes, treat those that are not encoded with a schema as texts too. Another node may store the
  // same key under a schema that this node has not seen, and can find that spelling only by the text.
  const texts = values.takesText && given.length === 0 ? keys.filter((key) => !values.mayHaveValue(key)) : given;
  // `candidates` collects the byte strings whose records will be fetched from the other nodes. Start with the caller's
  // own keys and texts, because the nodes may not report them as spellings: with the format `auto`, a key may be
  // stored as its plain text.
  const candidates = new Map([...keys, ...texts].map((key) => [key.toString('latin1'), key]));
  const named: Buffer[] = [];
  const needsAllKeys = consistency.level !== 'local' && consistency.deadline !== undefined;
  for (let at = 0; at < Math.max(texts.length, keys.length); at += askedMax) {
    const meant = { texts: texts.slice(at, at + askedMax), keys: keys.slice(at, at + askedMax) };
    const question = { kind: 'meant', meant, needsAllKeys } as const;
    for (const { answer } of await holders.ask(partitions, { consistency }, (send) => send(question))) {
      for (const key of orThrow(answer).keys) named.push(key);
    }
  }
  for (const key of named) candidates.set(key.toString('latin1'), key);
  const framed = values.takesText ? [...candidates.values()].filter((key) => values.beginsFramed(key)) : [];
  for (const key of framed) {
    const text = (await finder.valueOf(key)) === undefined ? key : Buffer.from(values.textOf(key));
    candidates.set(text.toString('latin1'), text);
  }
  // Some candidates were made from a key's text, and may be empty or too long. Skip them, unless a holder stores the
  // empty key.
  const bytesMin = named.some(({ length }) => length === 0) ? 0 : 1;
  const asked = [...candidates.values()].filter(({ length }) => length >= bytesMin && length <= keyBytesMax);
  const { copies } = await holders.copies(asked, { partitions, consistency });
  const stored = copies.flatMap((each, i): Spelled[] => {
    const bestFirst = orThrow(each)
      .filter((copy) => !isRemoved(copy))
      .sort((a, b) => (beats(a, b) ? -1 : 1));
    return bestFirst.length === 0 ? [] : [{ ...spelledOf(asked[i]!, bestFirst), copies: bestFirst }];
  });
  // `placesOf` is called here for its side effect: it decodes the keys, and so teaches this node their schemas. If this
  // node knows no key schema yet, decode all keys in the other nodes' answers (`named`). An answer may include an
  // unrelated sample key for just this purpose.
  if (values.takesText && !values.hasAny) await finder.placesOf(named);
  await finder.placesOf(stored.map(({ key }) => key));
  const byKey = new Map(stored.map((each) => [each.key.toString('latin1'), each]));
  const byPlace = new Map<string, Spelled[]>();
  let version: number | undefined;
  return {
    spellings(value) {
      // `byPlace` groups the stored spellings by row. Its keys are the strings by which the key index sorts decoded
      // keys. These strings depend on the order in which key fields are compared, and that order can change when the
      // node sees a new kind of key. `placesVersion` then changes, and the map must be rebuilt.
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
