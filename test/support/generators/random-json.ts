import type { Random } from '../protocol/mutations.ts';

const scalars: readonly string[] = [
  ...'0 -0 1 2 -1 1.5 10 1e2 -2.5E-3 9007199254740993 true false null'.split(' '),
  ...String.raw`"" "a" "b" "\u0061" "é" "😀" "\"" "\\" "\\\"" "\n" "]," "{[" "a:"`.split(' '),
  '" "',
];
const names: readonly string[] = ['"a"', '"b"', '"0"', String.raw`"\u0063"`, String.raw`"}\""`];
const faults: readonly string[] = [...'[]{},:"\\ -.e0a\t\0é', ',]', ',}', '\\u', '\ufeff', '\u00a0', 'nul'];

/** Small, valid JSON with space here and there. No object has a name twice. */
export function randomJson(random: Random, levels = 3): string {
  const spaced = (text: string): string => (random.below(8) === 0 ? ` ${text}\n` : text);
  const choice = levels === 0 ? 0 : random.below(3);
  if (choice === 0) return spaced(random.pick(scalars));
  const first = random.below(names.length);
  const parts = Array.from({ length: random.below(4) }, (_, i) => {
    const name = choice === 1 ? '' : `${spaced(names[(first + i) % names.length]!)}:`;
    return name + randomJson(random, levels - 1);
  });
  return spaced(choice === 1 ? `[${spaced(parts.join())}]` : `{${spaced(parts.join())}}`);
}

/** The text with up to three characters added, removed or replaced. */
export function damaged(text: string, random: Random, additions = faults): string {
  let result = text;
  for (let left = random.below(4); left > 0; left -= 1) {
    const at = random.below(result.length + 1);
    const added = random.below(3) === 0 ? '' : random.pick(additions);
    result = result.slice(0, at) + added + result.slice(at + random.below(2));
  }
  return result;
}

/** Like `JSON.parse`. undefined: it is not JSON. */
export function parsed(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}
