import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { commands } from '../../../../src/cli/commands.ts';
import { commandHelp } from '../../../../src/cli/help.ts';
import { type Config, nodeConfig } from '../../../../src/server/config/config.ts';
import { readWithFile } from '../../../../src/server/config/config-file.ts';
import { options } from '../../../../src/server/config/options.ts';
import { suggestedYaml } from '../../../../src/server/guess/suggest.ts';
import { runCli } from '../../../support/nodes/cli-process.ts';

describe('the one set of defaults', () => {
  const lax = {
    BITACORA_DEFAULTS: ['0.5', '0.4'],
    BITACORA_STRICT_COLUMNS: ['true', 'false'],
    BITACORA_STRICT_CLUSTER_NAME: ['yes', 'no'],
    BITACORA_STRICT_READINESS: ['1', '0'],
    BITACORA_STRICT_ATOMIC_READS: ['true', 'false'],
    BITACORA_FIT_MEMORY: ['true', 'false'],
    BITACORA_PLACEMENT: ['stable', 'modulo'],
  };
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

  async function check(text: string): Promise<{ code: number | null; text: string }> {
    const { code, stdout, stderr } = await runCli({ brokerList: '' }, ['config', 'check', fileWith(text)]);
    return { code, text: `${stdout}${stderr}` };
  }

  it('takes the one value of a fixed setting, and refuses another with the upgrade step', () => {
    const help = commands.map(commandHelp).join();
    for (const [name, [strict, other]] of Object.entries(lax)) {
      expect(configOf({ [name]: strict }).tables).to.deep.equal(configOf({}).tables);
      expect(() => configOf({ [name]: other })).to.throw(new RegExp(`^${name} is .*Remove the setting; .*CHANGELOG`));
      expect(help).not.to.include(name);
    }
  });

  it('gives newestSchema only to tables that can have it, and still refuses it as a setting of the others', () => {
    expect(configOf({ VALUE_FORMAT: 'connect' }).tables[0].newestSchema).to.equal(true);
    for (const unfit of [{ ROWS: 'records' }, { VALUE_FORMAT: 'connect', SHARD: '0/2' }]) {
      expect(configOf(unfit).tables[0].newestSchema).to.equal(false);
      expect(() => configOf({ ...unfit, BITACORA_NEWEST_SCHEMA: 'true' })).to.throw(/newest_?schema/i);
    }
  });

  it('keeps a decision against the newest schema in a suggested file', () => {
    const text = suggestedYaml(configOf({}), [{ name: 'a', topic: 'a', valueFormat: 'connect' }]);
    expect(configOf({ CONFIG_FILE: fileWith(text) }).tables[0].newestSchema).to.equal(false);
  });

  describe('in "config check"', () => {
    const yaml = `
redisPort: 6379
sqlProcessesMax: 1
tables:
  plain: { types: { a: text } }
  typed: { valueFormat: connect }
  own: { valueFormat: connect, newestSchema: false, strictColumns: true, keepPast: 0 }
  events: { rows: records }
views:
  reading: { table: plain, fields: [a] }
  writing: { table: plain, fields: [a], update: { fields: [a] } }
  small: { table: plain, fields: [a], update: { fields: [a] }, bytesMax: 1KiB }
`;
    const changedDefaults = [
      /^- Tables get less memory: [\d,]+ MiB/m,
      /^- "typed": older rows get the defaults/m,
      /^- "plain", "typed": a topic that the node creates/m,
      /^- "plain", "typed", "own", "events": in SQL/m,
      /^- "events": SQL fails/m,
      /^- "writing": users cannot enlarge/m,
      /^- MSET/m,
    ];

    it('names the steps that concern the settings, and no others', async () => {
      const { code, text } = await check(yaml);
      expect(code, text).to.equal(0);
      for (const step of changedDefaults) expect(text).to.match(step);
      expect(text).not.to.match(/With SHARD|DescribeConfigs|repeated insert/);
      expect((await check('shard: 0/3')).text)
        .to.include('beside the old ones')
        .and.not.include('Redis');
    });

    it('names the steps for swaps of read-only tables, and for all binary keys', async () => {
      const { text } = await check('tables:\n  a: { topic: a-1, readOnly: true }\n  b: { keyFormat: time-window }\n');
      expect(text).to.include('- "a": a swap that').and.include('- "b": the Redis and Avro ports');
    });

    it('leaves out the steps that "defaults" has taken already', async () => {
      const { code, text } = await check(`defaults: "0.5"${yaml}`);
      expect(code, text).to.equal(0);
      for (const step of changedDefaults) expect(text).not.to.match(step);
      expect(text).to.include('Let it use database 0');
    });

    it('names all lax values, refused views and steps in one run', async () => {
      const { code, text } = await check(`
fitMemory: false
placement: modulo
redisPort: 6379
tables:
  t: { strictColumns: false }
views:
  a: { table: t, fields: [n], update: { fields: [n] }, strictTypes: false }
  b: { table: t, fields: [n], where: { hidden: { $ne: true } } }
`);
      expect(code).to.equal(1);
      for (const part of ['2: fitMemory', '3: placement', '6: strictColumns', '8: strictTypes']) {
        expect(text.match(new RegExp(`^bitacora: .*line ${part} is`, 'gm')), part).to.have.length(1);
      }
      expect(text).to.include('view "a" cannot').and.include('view "b" cannot');
      expect(text)
        .to.match(/^- MSET/m)
        .and.match(/^- Tables get less memory/m);
    });
  });
});
