import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { faultTable } from '../../nightly/fault-table.ts';

const text = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

/** The page ends its table with these faults, which `npm run faults` does not cause. */
const otherFaults = [
  'A node fails',
  'The schema registry is down',
  'The identity provider is down',
  'A SQL process is killed',
];

describe('the table of faults in docs/CONCEPTS.md', () => {
  it('has every fault of the table, in its order', () => {
    const sections = text('docs/CONCEPTS.md').split(/^## /m);
    const section = sections.find((each) => each.startsWith('When something fails\n'))!;
    const documented = [...section.matchAll(/^\| ([A-Z0-9][^|]+) \|/gm)].map(([, fault]) => fault);
    expect(documented).to.deep.equal([...faultTable.map(({ fault }) => fault), ...otherFaults]);
  });

  it('is about tests that exist', () => {
    for (const [file, titles] of faultTable.flatMap(({ shownBy }) => Object.entries(shownBy))) {
      for (const title of titles) expect(text(file), file).to.include(title);
    }
  });
});
