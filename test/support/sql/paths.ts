// Draws untidy JSON and constant paths into it. There are few names, so that a path often finds a value.
import type { Random } from '../protocol/mutations.ts';

const scalars =
  String.raw`1 1 1.50 15e-1 -0 1E400 9007199254740993 true null null "a" "a" "1" "" "null" "é" "\u0061" "\/"
  "\"a\":" "\\u0000" "\ud83d\ude00" "\u0001" "\u0002" "\u0002\"" "\ufeffa" "{\"a\":1}" "2026-01-02T03:04:05+01:00"`.split(
    /\s+/,
  );
const otherNames = String.raw`"0" "é" "\u00e9" "a.b" "" "it's\"" "a" "\u0061"`.split(' ');

export function drawUntidy(random: Random, levels = 3): string {
  const space = random.pick(['', '', '', ' ', '\n']);
  const kind = levels === 0 ? 0 : random.below(2 + 2 * levels);
  const inner = (): string => drawUntidy(random, random.below(levels));
  if (kind === 0) return random.pick(scalars);
  if (kind === 1) return `[${space}${Array.from({ length: random.below(4) }, inner)}]`;
  const names = ['"b"', '"a"', random.pick(otherNames)].filter(() => random.below(4) > 0);
  return `{${names.map((name) => `${name}:${space}${inner()}${space}`)}}`;
}

/** Returns operators such as `->'a'#>>'{b,0}'`. */
export function drawPath(random: Random, isText: boolean): string {
  const step = (): string =>
    random.pick(random.below(3) > 0 ? [`'a'`, `'b'`] : ['0', '1', '-1', `'0'`, `'é'`, `'a.b'`, `''`, `'it''s"'`]);
  const list = (): string => `'{${random.pick(['a', 'a,b', 'a,a', 'b,0', '0', '01,a', 'b,é'])}}'`;
  const hop = (sign: string): string => (random.below(4) === 0 ? `#${sign} ${list()}` : `-${sign} ${step()}`);
  return (random.below(2) === 0 ? hop('>') : '') + hop(isText ? '>>' : '>');
}

/** Returns statements on a table `t`, which read its column `data` only by the same three paths. */
export function pathStatements(random: Random): string[] {
  const [text, other, json] = [true, true, false].map((isText) => `data${drawPath(random, isText)}`);
  const test = (): string =>
    random.pick([`= 'a'`, `<> '1'`, `< 'a'`, `in ('1', '', E'\\x02"')`, 'is null', 'is not null']);
  return [
    `select id, ${text}, ${other}, ${json} from t`,
    `select ${other}, count(${json}) from t where ${text} ${test()} or ${other} ${test()} group by 1`,
    `select id from t where ${text} ${test()} and ${json} is not null order by id desc limit 5`,
    `select x.id, y.${json} from t x left join t y on y.id = x.id + 1 and y.${other} ${test()} where y.${text} ${test()}`,
    `with w as (select id, data from t) select id, ${json} from (select data, id from w) s where ${text} ${test()}`,
    `select (select ${text}), ${json} from (select data from t order by id desc limit 50) s where ${other} ${test()}`,
  ];
}
