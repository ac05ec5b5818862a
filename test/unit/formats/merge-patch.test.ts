import { expect } from 'chai';
import { mergePatch } from '../../../src/formats/merge-patch.ts';
import { metered } from '../../support/judges/metered.ts';

describe('a JSON merge patch', () => {
  /** RFC 7396, appendix A. */
  const examples = [
    ['{"a":"b"}', '{"a":"c"}', '{"a":"c"}'],
    ['{"a":"b"}', '{"b":"c"}', '{"a":"b","b":"c"}'],
    ['{"a":"b"}', '{"a":null}', '{}'],
    ['{"a":"b","b":"c"}', '{"a":null}', '{"b":"c"}'],
    ['{"a":["b"]}', '{"a":"c"}', '{"a":"c"}'],
    ['{"a":"c"}', '{"a":["b"]}', '{"a":["b"]}'],
    ['{"a":{"b":"c"}}', '{"a":{"b":"d","c":null}}', '{"a":{"b":"d"}}'],
    ['{"a":[{"b":"c"}]}', '{"a":[1]}', '{"a":[1]}'],
    ['["a","b"]', '["c","d"]', '["c","d"]'],
    ['{"a":"b"}', '["c"]', '["c"]'],
    ['{"a":"foo"}', 'null', 'null'],
    ['{"a":"foo"}', '"bar"', '"bar"'],
    ['{"e":null}', '{"a":1}', '{"e":null,"a":1}'],
    ['[1,2]', '{"a":"b","c":null}', '{"a":"b"}'],
    ['{}', '{"a":{"bb":{"ccc":null}}}', '{"a":{"bb":{}}}'],
  ] as const;

  for (const [target, patch, result] of examples) {
    it(`makes ${result} of ${target} and ${patch}`, () => expect(mergePatch(target, patch)).to.equal(result));
  }

  it('keeps digits, and the order of names that are numbers', () => {
    const rest = '"id":9007199254740993,"2":12.50,"1":1e400';
    expect(mergePatch(`{${rest},"n":0}`, '{"n":1.10}')).to.equal(`{${rest},"n":1.10}`);
  });

  it('finds names whatever their space and escapes are', () => {
    const target = ' {\n "\\u0061" : { "b,}" : 1 , "c" : [ null ] }, "d\\"" : 2 }\n';
    expect(mergePatch(target, ' { "a" : { "b,}" : null } , "d\\u0022" :\tnull } ')).to.equal('{"a":{"c":[ null ]}}');
  });

  it('takes the last of a repeated name', () => {
    expect(mergePatch('{"a":1,"a":{"b":1}}', '{"a":null,"a":{"c":2}}')).to.equal('{"a":{"b":1,"c":2}}');
  });

  it('reads a deep value once', () => {
    const nested = (inner: string): string => `${'{"a":'.repeat(98)}{${inner}}${'}'.repeat(98)}`;
    const [b, c] = ['b', 'c'].map((name) => `"${name}":[${Array(2_000).fill(1)}]`);
    const [target, patch] = [nested(b!), nested(c!)].map((json) => metered(json, 5 * json.length));
    expect(mergePatch(target!, patch!)).to.equal(nested(`${b},${c}`));
  });

  it('treats __proto__ like any other name', () => {
    const added = mergePatch('{"constructor":1}', '{"__proto__":{"a":1}}');
    expect(added).to.equal('{"constructor":1,"__proto__":{"a":1}}');
    expect(mergePatch(added, '{"__proto__":null}')).to.equal('{"constructor":1}');
  });
});
