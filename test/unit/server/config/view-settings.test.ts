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

  it('refuses a constant that looks like a claim, unless it follows $eq', () => {
    const check = (where: string) => () => configOf(`v: { table: orders, fields: [id], where: { ${where} } }`);
    for (const constant of ['{ claim: firm }', '"{firm}"', '{firm}']) {
      for (const value of [constant, `{ $ne: ${constant} }`, `{ $in: [a, ${constant}] }`]) {
        expect(check(`firm: ${value}`), value).to.throw(/line 9.*write \{ \$claim: NAME \}.*write \{ \$eq: /);
      }
      expect(check(`firm: { $eq: ${constant} }`)).not.to.throw();
    }
    expect(check('claim: open, $or: [{ claim: paid }, { note: null }]')).not.to.throw();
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
    const environment = { SHARD: '1/2', KAFKA_TOPIC: 'orders' };
    expect(() => configOf('v: { table: orders, fields: [id] }', environment, '')).to.throw('without SHARD');
  });
});
