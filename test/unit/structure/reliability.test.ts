import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { faultTable } from '../../nightly/fault-table.ts';

const text = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

describe('docs/reference/RELIABILITY.md', () => {
  it('has every fault of the table, in its order', () => {
    const documented = text('docs/reference/RELIABILITY.md').matchAll(/^\| ([A-Z0-9][^|]+) \|/gm);
    expect([...documented].map(([, fault]) => fault)).to.deep.equal(faultTable.map(({ fault }) => fault));
  });

  it('is about tests that exist', () => {
    for (const [file, titles] of faultTable.flatMap(({ shownBy }) => Object.entries(shownBy))) {
      for (const title of titles) expect(text(file), file).to.include(title);
    }
  });
});
