import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Config, nodeConfig } from '../../../../src/server/config/config.ts';
import { readWithFile } from '../../../../src/server/config/config-file.ts';
import { options } from '../../../../src/server/config/options.ts';
import { suggestedYaml } from '../../../../src/server/guess/suggest.ts';
import { runCli } from '../../../support/nodes/cli-process.ts';

describe('the setting "defaults" in a configuration', () => {
  const on = { BITACORA_DEFAULTS: '0.5' };
  const yaml = `
redisAtomicMset: false
tables:
  plain: { types: { a: text } }
  typed: { valueFormat: connect }
  own: { valueFormat: connect, newestSchema: false, strictColumns: false, keepPast: 0 }
views:
  reading: { table: plain, fields: [a] }
  writing: { table: plain, fields: [a], update: { fields: [a] } }
  small: { table: plain, fields: [a], update: { fields: [a] }, bytesMax: 1KiB, strictTypes: false }
`;
  let folder: string;
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'defaults-'));
  });
  after(() => rmSync(folder, { recursive: true }));

  function fileWith(text: string): string {
    const path = join(folder, 'bitacora.yaml');
    writeFileSync(path, text);
    return path;
  }

  function configOf(environment: NodeJS.ProcessEnv): Config {
    const { values, file } = readWithFile(options, [], environment);
    return nodeConfig(values, file);
  }

  it('yields to each setting of the node, a table or a view, even as a variable to the file', () => {
    const { tables, ...node } = configOf({ ...on, CONFIG_FILE: fileWith(yaml) });
    expect(node).to.include({ redisAtomicMset: false, sqlRecords: 'complete' });
    expect(tables.map((table) => table.newestSchema)).to.deep.equal([false, true, false]);
    expect(tables.map((table) => table.strictColumns)).to.deep.equal([true, true, false]);
    expect(tables[0].views!.map((view) => view.bytesMax)).to.deep.equal([undefined, 16 * 2 ** 20, 1024]);
  });

  it("refuses a view through which a user could change a column's type, and says so beforehand", async () => {
    const fileOf = (table: string, rule = 'fields: [a]', more = '') =>
      fileWith(`tables:\n  t: { ${table} }\nviews:\n  v: { table: t, fields: [a], insert: { ${rule} }${more} }\n`);
    for (const table of ['', 'types: { a: number }', 'types: { a: time }, strictColumns: false']) {
      expect(() => configOf({ ...on, CONFIG_FILE: fileOf(table) }), table).to.throw(/"a" in SQL.*strictTypes/);
    }
    for (const table of ['types: { a: integer }', 'types: { a: time }', 'valueFormat: connect']) {
      configOf({ ...on, CONFIG_FILE: fileOf(table) });
    }
    for (const rule of ['fields: [a.b]', 'fields: [a], nested: [a]']) {
      configOf({ ...on, CONFIG_FILE: fileOf('', rule) });
    }
    configOf({ ...on, CONFIG_FILE: fileOf('', undefined, ', strictTypes: false') });
    const { code, stdout } = await runCli({ brokerList: '' }, ['config', 'check', fileOf('')]);
    expect(`${stdout}`).to.include('view v, which then needs a fixed type for a');
    expect(code).to.equal(0);
  });

  it('refuses a view through which a value could pose as a key, and warns of it otherwise', async () => {
    const fileOf = (field: string, guard = {}) => {
      const writing = { table: 't', fields: [field], insert: { fields: [field], nested: [field] } };
      const reading = { table: 't', fields: ['a'], where: { '$record.key.id': { $eq: 1, ...guard } } };
      return fileWith(JSON.stringify({ tables: { t: {} }, views: { writing, reading } }));
    };
    const problem = /view "writing".*view "reading".*\$isKey/s;
    for (const field of ['$record', '$record.key', '$record.key.id']) {
      expect(() => configOf({ ...on, CONFIG_FILE: fileOf(field) }), field)
        .to.throw(problem)
        .with.property('message')
        .includes('"defaults"');
      for (const $isKey of [true, false]) configOf({ ...on, CONFIG_FILE: fileOf(field, { $isKey }) });
    }
    configOf({ ...on, CONFIG_FILE: fileOf('$record.time') });
    const { code, stdout } = await runCli({ brokerList: '' }, ['config', 'check', fileOf('$record')]);
    expect(`${stdout}`)
      .to.match(problem)
      .and.match(/\$isKey +required +views of table t/);
    expect(code).to.equal(0);
  });

  it('skips what a table cannot take, and still refuses it as a setting', () => {
    for (const unfit of [{ ROWS: 'records' }, { VALUE_FORMAT: 'connect', SHARD: '0/2' }]) {
      expect(configOf({ ...on, ...unfit }).tables[0].newestSchema).to.equal(false);
      expect(() => configOf({ ...on, ...unfit, BITACORA_NEWEST_SCHEMA: 'true' })).to.throw(/newest_?schema/i);
    }
  });

  it('is in a suggested file, which keeps a decision against the newest schema', () => {
    const text = suggestedYaml(configOf({}), [{ name: 'a', topic: 'a', valueFormat: 'connect' }]);
    const { defaults, tables } = configOf({ CONFIG_FILE: fileWith(text) });
    expect([defaults?.name, tables[0].newestSchema]).to.deep.equal(['0.5', false]);
  });

  it('has its changes listed by "config check", whether it is set or not', async () => {
    for (const [line, title] of [
      ['', 'would change:'],
      ['defaults: 0.5', 'gives these values:'],
    ] as const) {
      const { stdout, stderr } = await runCli({ brokerList: '' }, ['config', 'check', fileWith(line + yaml)]);
      const list = `${stdout}`.replace(/ +/g, ' ').split(title)[1];
      expect(list?.split('\n'), stderr).to.include.members([
        'sqlRecords complete the node',
        'newestSchema true table typed',
        'keepPast 86400000 topic plain, if the node creates it',
        'bytesMax 16777216 view writing',
      ]);
      expect(list).not.to.match(/redisAtomicMset|table plain| own|view small|view reading/);
    }
  });
});
