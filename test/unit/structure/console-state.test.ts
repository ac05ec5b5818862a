import { expect } from 'chai';
import { sourceFiles } from './sources.ts';

/** Biome indents all that is not at the top level of a module. */
const variable =
  /^(export )?((let|var) .*|const \w+(: .*)? = (new (Weak)?(Map|Set)\b|new AbortController|\[\]|\{\}).*)/gm;

describe('the state of the console', () => {
  it('is in the objects of its pages, and not in variables or collections of modules', () => {
    const files = sourceFiles('src/console');
    expect(files.map(({ path }) => path)).to.include('src/console/app.ts');
    const found = files.flatMap(({ path, text }) => (text.match(variable) ?? []).map((line) => `${path}: ${line}`));
    expect(found).to.deep.equal([]);
  });
});
