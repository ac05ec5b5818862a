import { expect } from 'chai';
import { filterOf, splitFields } from '../../../../src/cli/data/where.ts';
import { UsageError } from '../../../../src/runtime/options/read-options.ts';

describe('the short syntax of filters', () => {
  const filters: Readonly<Record<string, string>> = {
    'category=bikes': '{"category":{"$eq":"bikes"}}',
    'price<500': '{"price":{"$lt":500}}',
    ' price <= -0.50 ': '{"price":{"$lte":-0.50}}',
    'a.b>1e3': '{"a.b":{"$gt":1e3}}',
    'id>=9007199254740993': '{"id":{"$gte":9007199254740993}}',
    'gone!=null': '{"gone":{"$ne":null}}',
    'new=true': '{"new":{"$in":[true,"true"]}}',
    'ean=4006381333931': '{"ean":{"$in":[4006381333931,"4006381333931"]}}',
    'zip=[500]': '{"zip":{"$in":[500]}}',
    'name^=Mo': '{"name":{"$prefix":"Mo"}}',
    'ean^=400': '{"ean":{"$prefix":"400"}}',
    'title~=dark knight': '{"title":{"$contains":"dark knight"}}',
    '"a b" ~= "c"': '{"a b":{"$contains":"c"}}',
    'title~=2001': '{"title":{"$contains":"2001"}}',
    'title~=null': '{"title":{"$contains":"null"}}',
    'path=~/a~=b': '{"path":{"$eq":"~/a~=b"}}',
    'a~b<5': '{"a~b":{"$lt":5}}',
    'a~<=5': '{"a~":{"$lte":5}}',
    '"a~"=b': '{"a~":{"$eq":"b"}}',
    '~=b': '{"~":{"$eq":"b"}}',
    'zip=01234': '{"zip":{"$eq":"01234"}}',
    'zip="500"': '{"zip":{"$eq":"500"}}',
    'size=S,M': '{"size":{"$eq":"S,M"}}',
    'size=["S",1]': '{"size":{"$in":["S",1]}}',
    'size!=["S"]': '{"size":{"$nin":["S"]}}',
    'title=[draft]': '{"title":{"$eq":"[draft]"}}',
    'url=a?b=c<d': '{"url":{"$eq":"a?b=c<d"}}',
    'note=': '{"note":{"$eq":""}}',
    'note="a","b":"c"': '{"note":{"$eq":"\\"a\\",\\"b\\":\\"c\\""}}',
    'note={"$gt":1}': '{"note":{"$eq":"{\\"$gt\\":1}"}}',
    'unit price=a b>1': '{"unit price":{"$eq":"a b>1"}}',
    '"unit price" < 5': '{"unit price":{"$lt":5}}',
    '"a>=b"^="c"': '{"a>=b":{"$prefix":"c"}}',
    '"\\"a\\""<5': '{"\\"a\\"":{"$lt":5}}',
    'size 5"<7': '{"size 5\\"":{"$lt":7}}',
    '"a"b<7': '{"\\"a\\"b":{"$lt":7}}',
    '{"tags":{"$exists":true}}': '{"tags":{"$exists":true}}',
  };
  for (const [condition, filter] of Object.entries(filters)) {
    it(`reads ${condition}`, () => expect(filterOf([condition])).to.equal(filter));
  }

  it('reads now as --filter does', () => {
    expect(filterOf(['at<now-30d'])).to.equal('{"at":{"$lt":{"$now":"-30d"}}}');
    for (const condition of [' ts <= now ', 'name=now', 'name>"now"', 'name>nowhere', 'name=a>now']) {
      expect(filterOf([condition]), condition).to.equal(filterOf([], [condition]));
    }
    expect(() => filterOf(['ts<now+2 days'])).to.throw(UsageError, 'Write a time such as now-15m');
  });

  it('keeps each of several conditions, also of one field', () => {
    expect(filterOf([])).to.equal('{}');
    expect(filterOf(['a!=1', 'a!=2'])).to.equal('{"$and":[{"a":{"$nin":[1,"1"]}},{"a":{"$nin":[2,"2"]}}]}');
  });

  it('takes quotes around the names in a list', () => {
    expect(splitFields('a, -"size, cm" ,"b",c"d')).to.deep.equal(['a', '-size, cm', 'b', 'c"d']);
    expect(splitFields(',a,,')).to.deep.equal(['', 'a', '', '']);
  });

  it('refuses what it would misread, and says what to write', () => {
    const refused = {
      price: "Quote it for the shell: 'price<500'",
      '=5': 'Write a field',
      'price==5': 'Write = in place of ==',
      'price=>5': 'Write >= in place of =>',
      'price<>5': 'Write != in place of <>',
      'price<[1]': 'A list goes only with = or !=',
      'title~=[1]': 'A list goes only with = or !=',
      '{price:5}': 'must be JSON',
    };
    for (const [condition, advice] of Object.entries(refused)) {
      expect(() => filterOf([condition]), condition).to.throw(UsageError, advice);
    }
  });
});
