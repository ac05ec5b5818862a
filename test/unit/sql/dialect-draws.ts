// Draws texts, JSON documents and calls on them. The alphabets are small, so that patterns and documents often match.
import { quoted } from '../../../src/sql/dialect/value.ts';
import type { Random } from '../../support/protocol/mutations.ts';

const characters = [...'aaabbbAkKs12 _-.%\n'];
const rareCharacters = [...'éÉßſ\u212a٣\u00a0\u2003\u0085\v\\👍σςΣ'];
const atoms =
  String.raw`a a b b ab A k s 1 é σ 👍 % _ . . \. \\ \n \d \D \s \S \w \W [ab] [^a] [aA] [a-k] [^\d\s] [-.] [\w-] [à-ü] [[:alpha:]]`.split(
    ' ',
  );
const anchors = String.raw`^ $ \y \A \Z`.split(' ');
const quantifiers = '* * + + ? ? {2} {1,2} {0,3} {2,} {0} *? +?'.split(' ');
const scalars =
  String.raw`1 1 1.0 2 1.50 1.5 15e-1 0 -0 -0.0 1e-400 0.1 0.10000000000000000001 9007199254740992 9007199254740993 true null "a" "a" "b" "1" "" "é" "\u0061" "/" "\/" "\"a\"" "\n"`.split(
    ' ',
  );
const names = String.raw`"a" "a" "a" "a" "b" "b" "b" "b" "é" "0" "a.b" "\u0061"`.split(' ');

function some(random: Random, countMax: number, draw: () => string): string[] {
  return Array.from({ length: random.below(countMax + 1) }, draw);
}

export function drawText(random: Random): string {
  return some(random, 8, () => random.pick(random.below(10) === 0 ? rareCharacters : characters)).join('');
}

function drawPattern(random: Random, levels = 2): string {
  const piece = (): string => {
    if (random.below(8) === 0) return random.pick(anchors);
    const isGroup = levels > 0 && random.below(4) === 0;
    const atom = isGroup ? `${random.pick(['(', '(', '(?:'])}${drawPattern(random, levels - 1)})` : random.pick(atoms);
    return random.below(isGroup ? 6 : 2) === 0 ? atom + random.pick(quantifiers) : atom;
  };
  const sequence = () => [piece(), ...some(random, levels, piece)].join('');
  return random.below(5) === 0 ? `${sequence()}|${sequence()}` : sequence();
}

export function regexpCalls(random: Random): string[] {
  const pattern = quoted(drawPattern(random));
  const replacement = quoted(random.pick(['', '<\\&>', '<\\1>', '\\\\&\\2', '\\0$1\\']));
  return [
    `v ~ ${pattern}`,
    `v !~* ${pattern}`,
    `substring(v from ${pattern})`,
    `regexp_match(v, ${pattern}, '${random.pick(['', 'i'])}')`,
    `regexp_replace(v, ${pattern}, ${replacement}, '${random.pick(['', 'g', 'gi'])}')`,
  ];
}

/** Returns JSON that may repeat a name, and that has space here and there. */
export function drawJson(random: Random, levels = 3, countMax = 3): string {
  const kind = levels === 0 ? 0 : random.below(5);
  const item = () => (kind > 2 ? `${random.pick(names)}:` : '') + drawJson(random, random.below(levels), countMax);
  const items = kind === 0 ? random.pick(scalars) : some(random, countMax, item).join();
  const json = kind === 0 ? items : kind > 2 ? `{${items}}` : `[${items}]`;
  return random.below(15) === 0 ? ` ${json}\n` : json;
}

export function jsonbCalls(random: Random): string[] {
  const name = () => random.pick(['a', 'a', 'b', 'é', '0', '1', 'a.b']);
  const step = () => random.pick([`'${name()}'`, `'a'`, '0', '1']);
  const list = () => `'{${some(random, 2, () => (random.below(8) === 0 ? 'NULL' : name()))}}'`;
  const value = () => (random.below(4) === 0 ? `(v::jsonb -> ${step()})` : 'v::jsonb');
  const array = value();
  return [
    ...[1, 1, 2].map((countMax) => `${value()} @> ${quoted(drawJson(random, 2, countMax))}`),
    `${value()} ? '${name()}'`,
    `${value()} ${random.pick(['?|', '?&'])} ${list()}`,
    `${value()} ${random.pick(['->', '->>'])} ${step()}`,
    `${value()} ${random.pick(['#>', '#>>'])} ${list()}`,
    `case jsonb_typeof(${array}) when 'array' then jsonb_array_length(${array})::text else jsonb_typeof(${array}) end`,
  ];
}
