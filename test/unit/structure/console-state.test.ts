import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'chai';

const folder = new URL('../../../src/console/', import.meta.url);
/** Biome indents all that is not at the top level of a module. */
const variable = /^(export )?((let|var) .*|const \w+ = (new (Weak)?(Map|Set)\b|new AbortController|\[\]|\{\}).*)/gm;

describe('the state of the console', () => {
  it('is in the objects of its pages, and not in variables or collections of modules', () => {
    const names = readdirSync(folder).filter((name) => name.endsWith('.js'));
    expect(names).to.include('app.js');
    const found = names.flatMap((name) =>
      (readFileSync(new URL(name, folder), 'utf8').match(variable) ?? []).map((line) => `${name}: ${line}`),
    );
    expect(found).to.deep.equal([]);
  });
});
