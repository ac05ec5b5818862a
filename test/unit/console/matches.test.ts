import { expect } from 'chai';
import { jsonOf } from '../../../src/console/rows/filter/conditions.ts';
import { matchesIn, soughtFor, soughtIn, withMatchInSight } from '../../../src/console/rows/filter/matches.ts';
import { searchFilters } from '../../../src/console/rows/query.ts';

function marks(text: string, filters: string[], field = 'a') {
  return matchesIn(text, soughtFor(soughtIn(filters), field)).map((range) => text.slice(...range));
}

describe('the matches that the console highlights', () => {
  it('ignore case and accents, also where that changes the length', () => {
    expect(marks('😀 Straße, AME\u0301LIE (.*)', searchFilters('strasse amé .*'))).to.deep.equal([
      'Straße',
      'AME\u0301',
      '.*',
    ]);
  });

  it('are joined where they overlap', () => {
    expect(marks('timeout time', searchFilters('time meo'))).to.deep.equal(['timeo', 'time']);
  });

  it('lie only in the field that a condition names, and never come from a negation', () => {
    const expected = {
      'a=abab': ['abab'],
      'a=ab': [],
      'a^=ab': ['ab'],
      'b=1 or a~=BA': ['ba'],
      'b=abab': [],
      'a!=abab': [],
      '{"$nor":[{"a":"abab"}]}': [],
    };
    for (const [filter, parts] of Object.entries(expected)) {
      expect(marks('abab', [jsonOf(filter)]), filter).to.deep.equal(parts);
    }
    expect(marks('17', searchFilters('7'), '$record.offset')).to.deep.equal([]);
  });

  it('come into sight in a long text', () => {
    const shown = withMatchInSight(`a${'😀'.repeat(300)} needle`, soughtIn(searchFilters('needle')));
    expect(shown).to.match(/^a😀{6}…😀{5} needle$/u);
  });
});
