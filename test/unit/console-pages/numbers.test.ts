import { expect } from 'chai';
import { pino } from 'pino';
import { tableFormat } from '../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { ConsoleTab } from '../../support/clients/console-tab.ts';
import { ask } from '../../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { startReadyNode, type TestNode } from '../../support/nodes/http-node.ts';
import { until } from '../../support/until.ts';

const value = '{"id":9007199254740993,"huge":1e400,"value":["\\"value\\":1",12.50]}';

for (const format of ['json', 'registry'] as const) {
  describe(`numbers in the console, with the format ${format}`, () => {
    let tab: ConsoleTab;
    let server: ScriptedRegistry;
    let registry: SchemaRegistry;
    let node: TestNode;

    before(async () => {
      const schema = registered({}, { id: 8, schemaType: 'JSON' });
      server = await scriptedRegistry({ 'subjects/test-value/versions/latest': schema });
      registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: pino({ level: 'silent' }) });
      node = await startReadyNode({ format: tableFormat({ topic: 'test', key: 'string', value: format, registry }) });
      await put('big', value);
      await put('plain', '9007199254740993');
    });
    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());
    after(async () => {
      await node?.stop();
      registry?.stop();
      await server?.stop();
    });

    const put = (key: string, body: string) => ask(node, 'PUT', `/rpc?key=${key}`, { body });
    const open = (hash: string) => tab.open(`http://127.0.0.1:${node.port}/#/${hash}`);
    const shown = async (key: string) => {
      const link = await until(() => tab.named(key, 'tbody a')[0]);
      return link.closest('tr')!.children[1]!.textContent;
    };

    it('keep their digits in the list', async () => {
      await open('keys/test');
      expect([await shown('big'), await shown('plain')]).to.deep.equal([value, '9007199254740993']);
    });

    it('keep their digits in changes', async () => {
      await open('changes/test');
      // The page is connected from some moment on.
      await until(() => tab.named('live', 'tbody a').length > 0, { pause: () => put('live', value) });
      expect(await shown('live')).to.equal(value);
    });

    it('keep their digits in the editor', async () => {
      await open('keys/test?key=big');
      await tab.click('Edit');
      const editor = await until(() => tab.all('#task textarea')[0]);
      editor.value = editor.value.replace('"id"', '"no"');
      await tab.click('Save');
      await tab.shows('Saved.');
      expect((await ask(node, 'GET', '/rpc?key=big')).text).to.include(value.replace('"id"', '"no"'));
    });
  });
}
