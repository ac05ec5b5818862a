import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Config, nodeConfig } from '../../../../src/server/config/config.ts';
import { readWithFile } from '../../../../src/server/config/config-file.ts';
import { options } from '../../../../src/server/config/options.ts';

const tables = `tables:
  orders:
    topic: shop.orders
    relations:
      lines: { table: lines, on: { order_id: id }, fields: [sku] }
      whole: { table: lines, on: { order_id: id } }
  lines: { indexes: [order_id], keep: rows, keepFields: [order_id, sku], relations: { order: { table: orders, key: order_id } } }
`;

describe('the setting "views"', () => {
  let folder: string;

  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-views-'));
  });
  after(() => rmSync(folder, { recursive: true }));

  function configOf(view: string, environment: NodeJS.ProcessEnv = {}, before = tables): Config {
    const path = join(folder, 'bitacora.yaml');
    writeFileSync(path, `${before}views:\n  ${view}\n`);
    const { values, file } = readWithFile(options, [], { CONFIG_FILE: path, ...environment });
    return nodeConfig(values, file);
  }

  it('gives a table its views, also one of KAFKA_TOPIC', () => {
    const view = 'v: { table: orders, where: { firm: { $claim: firm }, paid: true }, fields: [id] }';
    const views = [{ name: 'v', where: '{"firm":{"$claim":"firm"},"paid":true}', fields: ['id'], relations: [] }];
    expect(configOf(view).tables.map((table) => table.views)).to.deep.equal([views, undefined]);
    expect(configOf(view, { KAFKA_TOPIC: 'orders' }, '').tables[0].views).to.deep.equal(views);
  });

  it('gives the log only to a view of all records', () => {
    const check =
      (more: string, rows = 'records') =>
      () =>
        configOf(`v: { table: t, fields: [id], ${more} }`, {}, `tables:\n  t: { rows: ${rows} }\n`);
    expect(check('log: true')().tables[0].views![0]).to.include({ log: true });
    expect(check('log: true', 'keys')).to.throw('needs a table of records');
    expect(check('log: true, where: { id: 1 }')).to.throw('does not go with "where"');
    expect(check('log: some')).to.throw('log must be true or false');
  });

  it('refuses a constant that looks like a claim, unless it follows $eq', () => {
    const check = (where: string) => () => configOf(`v: { table: orders, fields: [id], where: { ${where} } }`);
    for (const constant of ['{ claim: firm }', '"{firm}"', '{firm}']) {
      for (const value of [constant, `{ $ne: ${constant} }`, `{ $in: [a, ${constant}] }`]) {
        expect(check(`firm: ${value}`), value).to.throw(/line 9.*write \{ \$claim: NAME \}.*write \{ \$eq: /);
      }
      expect(check(`firm: { $eq: ${constant} }`)).not.to.throw();
    }
    expect(check('claim: open, $or: [{ claim: paid }, { note: none }]')).not.to.throw();
  });

  it('refuses a condition that a row passes by lacking the field, unless "mayLack" has that field', () => {
    const check =
      (where: string, more = '') =>
      () =>
        configOf(`v: { table: orders, fields: [id], where: { ${where} }${more} }`);
    const negations = [
      '{ $ne: true }',
      '{ $nin: [1] }',
      '{ $not: { $gt: 1 } }',
      '{ $exists: false }',
      'null',
      '{ $in: [1, null] }',
      '{ $ne: { $claim: c } }',
    ];
    for (const where of [
      ...negations.flatMap((each) => [`a: ${each}`, `b: 1, $or: [{ c: 1 }, { a: ${each} }]`]),
      'a: { $elemMatch: { hidden: { $ne: true } } }',
      'a: { $exists: true, $not: { $elemMatch: { user: x } } }',
    ]) {
      expect(check(where), where).to.throw(/A row without "a(\.\w+)?" passes.*"mayLack"/);
      expect(check(where, ', mayLack: [a]'), where).not.to.throw();
    }
    for (const where of [
      'a: { $ne: true, $exists: true }',
      'a: { $ne: null }',
      '$and: [{ a: { $ne: 1 } }, { a: { $gt: 0 } }]',
    ]) {
      expect(check(where), where).not.to.throw();
      expect(check(where, ', mayLack: [a]'), where).to.throw('"mayLack" has "a"');
    }
    const filtered = tables.replace('fields: [sku] }', 'fields: [sku], where: { sku: { $ne: x } } }');
    const including = (more: string) => () =>
      configOf(`v: { table: orders, fields: [id], relations: [lines]${more} }`, {}, filtered);
    expect(including('')).to.throw('A row without "lines.sku"');
    expect(including(', mayLack: [lines.sku]')).not.to.throw();
  });

  it('refuses a condition on the key that a value could meet instead', () => {
    const check =
      (guard: string, before = tables) =>
      () =>
        configOf(`v: { table: orders, fields: [id], where: { $record.key.id: { $eq: 1${guard} } } }`, {}, before);
    expect(check('')).to.throw('$isKey: true');
    for (const guard of [', $isKey: true', ', $isKey: false']) check(guard)();
    check('', 'tables: { orders: { rows: records } }\n')();
  });

  describe('with writes', () => {
    const shop = (on: string, notes = ''): string => `tables:
  orders: { types: { id: integer }, relations: { notes: { table: notes, on: { ${on} }, fields: [text] } } }
  notes: { indexes: [order_id, [firm, order_id], [region, order_id], [firm, region, order_id], [owner, order_id]], types: { n: number, at: time, order_id: integer, text: text, firm: text, guest: text, owner: text }, ${notes} }
  products: {}
`;
    const safe = 'firm: firm, order_id: id';
    const mine = 'where: { firm: { $claim: firm } }, fields: [order_id, text, id, firm, owner]';
    const check =
      (rules: string, before = shop(safe), table = 'notes', more = '') =>
      () =>
        configOf(`v: { table: ${table}, ${mine}, ${rules} }${more}`, {}, before);

    it('reads the rules', () => {
      const rules =
        'insert: { fields: [text], set: { firm: { $claim: firm }, n: 1 } }, delete: {}, rowsMax: 5, bytesMax: 2KiB';
      expect(check(rules)().tables[1]!.views![0]).to.deep.include({
        insert: { fields: ['text'], set: '{"firm":{"$claim":"firm"},"n":1}' },
        delete: {},
        rowsMax: 5,
        bytesMax: 2_048,
      });
    });

    it('refuses rules that the node could not honour', () => {
      for (const [rules, reason, notes] of [
        ['update: {}', 'needs "fields" or "set"'],
        ['delete:', 'takes settings'],
        ['delete: { check: {} }', 'unknown setting "check"'],
        ['update: { fields: [cost] }', 'add that to "fields" of the view'],
        ['update: { fields: [text], where: { cost: 1 } }', 'a refusal would reveal'],
        ['update: { fields: [text], check: { cost: 1 } }', 'a refusal would reveal'],
        ['update: { fields: [text], set: { text.a: 1 } }', 'twice'],
        ['update: { fields: [text], nested: [id] }', '"nested" has "id"'],
        ['update: { fields: [text.0] }', 'item of an array'],
        ['update: { set: { a: { claim: firm } } }', '"set" must give'],
        ['update: { set: { a: { $now: soon } } }', '$now takes'],
        ['update: { set: { n: many } }', 'does not fit its type'],
        ['update: { set: { n: { $now: 0s } } }', 'does not fit its type'],
        ['bytesMax: 5MiB', 'concerns writes'],
        ['delete: {}, bytesMax: 5', 'at least 1024 bytes'],
        ['rowsMax: 5', 'concerns writes'],
        ['delete: {}, rowsMax: 0', 'above 0'],
        ['delete: {}, sharedTables: [goods]', 'no table'],
        ['insert: { fields: [text] }', 'cannot hold', 'keyFormat: long'],
        ['insert: { fields: [text] }', 'cannot hold', 'keyFormat: connect'],
        ['delete: {}', 'insert a request', 'valueFormat: debezium'],
        ['delete: {}', 'takes no writes', 'keep: rows'],
      ] as const) {
        expect(check(rules, shop(safe, notes)), rules).to.throw(reason);
      }
    });

    it('takes only strict types and repeats', () => {
      const checkField =
        (rule: string, notes = '') =>
        () =>
          configOf(`v: { table: notes, fields: [n, at, a], update: { ${rule} } }`, {}, shop(safe, notes));
      for (const field of ['n', 'a']) expect(checkField(`fields: [${field}]`)).to.throw(`type of "${field}" in SQL`);
      for (const rule of ['fields: [at]', 'fields: [a.b]', 'fields: [a], nested: [a]']) checkField(rule)();
      checkField('fields: [a]', 'valueFormat: connect')();
      for (const name of ['strictTypes', 'strictRepeats']) {
        expect(check(`delete: {}, ${name}: true`)).not.to.throw();
        expect(check(`delete: {}, ${name}: false`)).to.throw('CHANGELOG.md');
      }
    });

    it('demands a link by each field that may be the company, unless the view names it', () => {
      const both = '{ firm: { $claim: firm }, region: { $claim: region } }';
      const linked =
        (on: string, where: string, set: string, more = '') =>
        () =>
          configOf(
            `v: { table: notes, where: ${where}, fields: [order_id], insert: { fields: [order_id], set: ${set} }${more} }`,
            {},
            shop(`${on}, order_id: id`),
          );
      expect(linked('region: region', both, both)).to.throw('"on: { firm: firm, region: region, order_id: id }"');
      expect(linked('firm: firm', both, both)).to.throw('"companyField"');
      expect(linked('region: region', both, both, ', companyField: firm')).to.throw('choose "order_id"');
      expect(linked('firm: firm', both, both, ', companyField: text')).to.throw('does not require');
      linked('firm: firm', both, both, ', companyField: firm')();
      linked('firm: firm, region: region', both, both)();
      const own = '{ firm: { $claim: firm }, owner: { $claim: sub } }';
      for (const on of ['firm: firm', 'owner: owner']) linked(on, own, own)();
      linked('firm: firm', own, both)();
      expect(linked('region: region', '{ owner: { $claim: sub } }', both)).to.throw('choose "order_id"');
      const other =
        '\n  w: { table: notes, fields: [text], where: { region: { $claim: region }, owner: { $claim: sub } } }';
      expect(() =>
        configOf(
          `v: { table: notes, where: ${both}, fields: [owner], update: { fields: [owner] } }${other}`,
          {},
          shop(safe),
        ),
      ).to.throw('the view "w"');
    });

    it('refuses a writable field at either end of a relation that does not link by the company', () => {
      const cure = 'as in "on: { firm: firm, order_id: id }"';
      const [ofNotes, ofOrders] = ['insert: { fields: [order_id] }', 'update: { fields: [id] }'];
      expect(check(ofNotes, shop('order_id: id'))).to.throw(cure);
      expect(check(ofOrders, shop('order_id: id'), 'orders')).to.throw(cure);
      expect(check(ofNotes)).not.to.throw();
      expect(check(ofOrders, shop(safe), 'orders')).not.to.throw();
      const byKey = shop(safe, 'relations: { product: { table: products, key: text } }');
      expect(check('update: { fields: [text] }', byKey)).to.throw('sharedTables: [products]');
      expect(check('update: { fields: [text] }, sharedTables: [products]', byKey)).not.to.throw();
      const either = 'where: { $or: [{ firm: { $claim: firm } }, { text: public }] }, fields: [order_id]';
      expect(() => configOf(`v: { table: notes, ${either}, ${ofNotes} }`, {}, shop(safe))).to.throw(
        'choose "order_id"',
      );
    });

    it('refuses such a field also if the claim is in a rule, in a choice of filters, or behind a shared table', () => {
      const refusal = (view: string, before = shop('order_id: id')) =>
        expect(() => configOf(`v: { table: notes, ${view} }`, {}, before)).to;
      refusal('fields: [order_id, firm], update: { fields: [order_id], where: { firm: { $claim: firm } } }').throw(
        'choose "order_id"',
      );
      const either = 'where: { $or: [{ firm: { $claim: firm } }, { guest: { $claim: firm } }] }';
      refusal(`${either}, fields: [firm, guest], insert: { fields: [firm, guest] }`).throw('choose "firm"');
      const catalogue = shop(safe, 'relations: { product: { table: products, key: text, fields: [a] } }').replace(
        'products: {}',
        'products: { relations: { order: { table: orders, key: last, fields: [id] } } }',
      );
      const rules = 'update: { fields: [text] }, sharedTables: [products], relations: [product.order]';
      refusal(`${mine}, ${rules}`, catalogue).throw('goes on from there to "orders"');
      const split = `${mine}, ${rules.replace(', relations', ` }\n  r: { table: notes, ${mine}, relations`)}`;
      refusal(split, catalogue).throw('view "r" cannot be served. Users choose');
    });

    it('refuses a writable field that another view compares with a claim, unless both keep to a company', () => {
      const beside = (where: string) =>
        check(
          'update: { fields: [owner] }',
          shop(safe),
          'notes',
          `\n  w: { table: notes, fields: [text], where: { ${where} } }`,
        );
      expect(beside('owner: { $claim: sub }')).to.throw('which the view "w" compares with a claim');
      expect(beside('owner: { $claim: sub }, firm: { $in: { $claim: firms } }')).not.to.throw();
    });
  });

  it('refuses a view that the node could not honour, and names its line', () => {
    for (const [view, reason] of [
      ['lines: { table: orders, fields: [id] }', 'has that name'],
      ['shop.orders: { table: orders, fields: [id] }', 'has that name'],
      ['v: { table: order, fields: [id] }', 'no table "order"'],
      ['v: { table: orders }', 'needs "table" and "fields"'],
      ['v: { table: orders, fields: [id], wehre: { a: 1 } }', 'unknown setting "wehre"'],
      ['v: { table: orders, fields: [id], where: }', 'must be an object'],
      ['v: { table: orders, fields: [items.0] }', 'item of an array'],
      ['v: { table: lines, fields: [cost] }', 'does not keep "cost"'],
      ['v: { table: lines, fields: [sku], where: { firm: { $ne: x } } }', 'does not keep "firm"'],
      ['v: { table: orders, fields: [id], relations: [whole] }', '"whole" needs "fields"'],
      ['v: { table: orders, fields: [id], relations: [lines.order] }', '"order" needs "fields"'],
      ['v: { table: orders, fields: [id], relations: [nothing] }', 'no relation "nothing"'],
      ['v: { table: orders, fields: [id], where: { $claim: filter } }', 'must be an object'],
      ['v: { table: orders, fields: [id], where: { a: { $claim: a, $ne: 1 } } }', 'stands alone'],
      ['v: { table: orders, fields: [id], where: { a: { $prefix: { $claim: a } } } }', 'separator: "/"'],
      ['v: { table: orders, fields: [id], where: { a: { $contains: { $claim: a } } } }', 'would also match'],
      ['v: { table: orders, fields: [id], where: { a: { $claim: a, separator: x } } }', 'stands alone'],
      ['v: { table: orders, fields: [id], where: { $search: x } }', 'cannot have $search'],
      ['v: { table: orders, fields: [id], where: { at: { $gt: { $now: -1h } } } }', 'cannot follow the clock'],
    ] as const) {
      expect(() => configOf(view), view)
        .to.throw(reason)
        .with.property('message')
        .that.includes('line 9');
    }
    const records = { KAFKA_TOPIC: 'events', ROWS: 'records' };
    expect(() => configOf('v: { table: events, fields: [id, $record] }', records, '')).to.throw('Name its parts');
    expect(() => configOf('v: { table: events, fields: [id, $record.value] }', records, '')).to.throw('broken JSON');
  });
});
