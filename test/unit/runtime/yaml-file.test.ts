import { createRequire } from 'node:module';
import { expect } from 'chai';
import type * as Yaml from 'yaml';
import { FatalError } from '../../../src/runtime/errors.ts';
import { parseYaml } from '../../../src/runtime/options/yaml-file.ts';

const textsIn = (text: string): string[] =>
  parseYaml('a.yaml', text)
    .items()
    .map((item) => item.text());

describe('aliases in a YAML file', () => {
  it('mean the last anchor of their name before them', () => {
    expect(textsIn('[&a x, *a, &a y, &b z, *a, *b]').join('')).to.equal('xxyzyz');
    expect(() => textsIn('[*a, &a x]')).to.throw(FatalError, 'refers to an anchor');
  });

  it('do not each search the file', () => {
    const { prototype } = (createRequire(import.meta.url)('yaml') as typeof Yaml).Alias;
    const { resolve } = prototype;
    let searches = 0;
    prototype.resolve = function (...args) {
      searches += 1;
      return resolve.apply(this, args);
    };
    try {
      expect(textsIn(`[&a x, ${Array(100).fill('*a')}]`)).to.have.length(101);
    } finally {
      prototype.resolve = resolve;
    }
    expect(searches).to.be.below(2);
  });

  it('are refused if they make a small file huge', () => {
    const text = `[&a ${'x'.repeat(100_000)}, ${Array(100).fill('*a')}]`;
    expect(() => textsIn(text)).to.throw(FatalError, 'a.yaml, line 1: the aliases up to here repeat more than 4 MiB');
  });
});
