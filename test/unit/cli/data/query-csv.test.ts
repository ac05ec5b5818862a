import { expect } from 'chai';
import type { Question } from '../../../../src/cli/data/query/question.ts';
import { csvOf } from '../../../../src/cli/data/query/result-text.ts';

describe('the CSV of a query', () => {
  const csv = (kind: Question['kind'], columns: readonly string[], items: readonly string[]) =>
    csvOf({ kind, columns, limit: 100, body: () => '', shown: String }, items);

  it('quotes what would end a cell, and guards formulas but no numbers', () => {
    const entries = [
      '{"key":"=k","value":{"@a":"x,\\"y\\"\\r","b":-1.50,"c":[1, 2]}}',
      '{"key":"/w==","keyEncoding":"base64","value":{"@a":"-1+1","b":"-9.50","c":null}}',
      '{"key":"t","value":""}',
    ];
    expect(csv('entries', [], entries)).to.deep.equal([
      "_key,'@a,b,c,_value\n",
      `'=k,"x,""y""\r",-1.50,"[1,2]",\n`,
      "\\xff,'-1+1,-9.50,,\n",
      "t,,,,'\n",
    ]);
  });

  it('has a column for each field of an included row, and one for each list', () => {
    const entries = [
      '{"key":"1","value":{"lines":0},"included":{"customer":null,"lines":[],"agent":null}}',
      '{"key":"2","value":7,"included":{"customer":{"name":"=A","$included":{"city":{"id":9007199254740993}}},"lines":[{"n":1}],"agent":null}}',
    ];
    expect(csv('entries', [], entries)).to.deep.equal([
      '_key,lines,customer.name,customer.city.id,lines_,agent,_value\n',
      '1,0,,,[],,\n',
      `2,,'=A,9007199254740993,"[{""n"":1}]",,7\n`,
    ]);
  });

  it("keeps an included row's own field $included", () => {
    const entries = [
      '{"key":"1","value":{},"included":{"a":{"$included":"text"}}}',
      '{"key":"2","value":{},"included":{"a":{"$included":[1,2,3]}}}',
    ];
    expect(csv('entries', [], entries)).to.deep.equal(['_key,a.$included\n', '1,text\n', '2,"[1,2,3]"\n']);
  });

  it('has no empty line for a group that has only null', () => {
    expect(csv('groups', ['avg_a'], ['{"avg_a":null}'])).to.deep.equal(['avg_a\n', '""\n']);
  });

  it('refuses to leave fields out', () => {
    const entries = Array.from({ length: 2_001 }, (_, at) => `{"key":"k","value":{"f${at}":1}}`);
    expect(() => csv('entries', [], entries)).to.throw('choose some with --fields');
  });
});
