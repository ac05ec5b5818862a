import { deepStrictEqual, ok } from 'node:assert';
import { parseJaas } from '../../../../src/kafka/settings/jaas.ts';
import { parseProperties } from '../../../../src/kafka/settings/properties.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../../support/generators/fuzz.ts';
import { damaged } from '../../../support/generators/random-json.ts';
import type { Random } from '../../../support/protocol/mutations.ts';

const characters: readonly string[] = [...'au0=:#! \t\n\r\\"\';é'];
const lineEnds: readonly string[] = ['\n', '\r', '\r\n'];

/** As `java.util.Properties.store` escapes it, but with line breaks and `\u` at any place. */
function written(text: string, random: Random): string {
  return text.replace(/./gs, (character) => {
    const continuation = random.below(8) === 0 ? `\\${random.pick(lineEnds)}  ` : '';
    if (/[\t\n\r]/.test(character) || random.below(8) === 0) {
      return `${continuation}\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
    }
    return continuation + character.replace(/[=:#! \\]/, '\\$&');
  });
}

describe('the reader of client.properties', function () {
  this.timeout(fuzzTimeoutMs);
  it('returns the settings that were written, and reads any other text as settings of its own lines [limits]', () =>
    eachSeed(fuzzCount(10_000), (random) => {
      const word = (): string => damaged('a', random, characters);
      const pairs = Array.from({ length: 1 + random.below(3) }, () => [`n${word()}`, `v${word()}v`] as const);
      const lines = pairs.map(([name, value]) => {
        const before = random.pick(['', '  ', '# comment\\\n', '!x=1\n\n']);
        return before + written(name, random) + random.pick(['=', ' = ', ':', ' ']) + written(value, random);
      });
      const text = lines.join(random.pick(lineEnds));
      const found = parseProperties(text, { hasEscapes: true }).map(({ name, value }) => [name, value]);
      deepStrictEqual(found, pairs, text);

      const other = damaged(text, random, characters);
      const numbers = parseProperties(other, { hasEscapes: random.below(2) === 0 }).map(({ line }) => line);
      const lineCount = other.split(/\r\n?|\n/).length;
      ok(
        numbers.every((line, i) => line > (numbers[i - 1] ?? 0) && line <= lineCount),
        other,
      );
    }));

  it('returns the password of sasl.jaas.config, and nothing if the line is cut off [limits]', () =>
    eachSeed(fuzzCount(10_000), (random) => {
      const password = damaged('p', random, characters);
      const text = `org.PlainLoginModule required username=a password=${JSON.stringify(password)};`;
      deepStrictEqual(parseJaas(text)?.options.get('password'), password, text);
      deepStrictEqual(parseJaas(text.slice(0, random.below(text.length))), undefined, text);
    }));
});
