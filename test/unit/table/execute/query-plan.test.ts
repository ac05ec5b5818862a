import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { stretchesOf } from '../../../../src/table/execute/paths/stretches.ts';
import { FieldIndex } from '../../../../src/table/index/field-index.ts';
import { View } from '../../../../src/table/view.ts';

describe('the plan of a query', () => {
  it('stays small if each filter of an $or combines two lists', () => {
    const index = new FieldIndex(['a', 'b']);
    index.builtTo = Number.POSITIVE_INFINITY;
    const list = { $in: Array.from({ length: 60 }, (_, i) => i) };
    const where = JSON.stringify({ $or: Array.from({ length: 90 }, () => ({ a: list, b: list })) });
    expect(stretchesOf(View.all.ask(parseQuery({ where })), plain.value, [index])!.length).to.be.within(
      90 * 60,
      20_000,
    );
  });
});
