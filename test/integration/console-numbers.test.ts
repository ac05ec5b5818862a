import { expect } from 'chai';
import { pino } from 'pino';
import type { Browser, Page } from 'playwright-core';
import { tableFormat } from '../../src/formats/formats.ts';
import { SchemaRegistry } from '../../src/formats/registry.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { startBrowser } from '../support/clients/browser.ts';
import { ask } from '../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { until } from '../support/until.ts';

const value = '{"id":9007199254740993,"huge":1e400,"value":["\\"value\\":1",12.50]}';

for (const format of ['json', 'registry'] as const) {
  describe(`numbers in the console, with the format ${format}`, () => {
    let browser: Browser;
    let page: Page;
    let server: ScriptedRegistry;
    let registry: SchemaRegistry;
    let node: TestNode;

    before(async function () {
      browser = await orSkip(this, startBrowser({ hosts: [] }));
      page = await browser.newPage();
      const schema = registered({}, { id: 8, schemaType: 'JSON' });
      server = await scriptedRegistry({ 'subjects/test-value/versions/latest': schema });
      registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: pino({ level: 'silent' }) });
      node = await startReadyNode({ format: tableFormat({ topic: 'test', key: 'string', value: format, registry }) });
      await put('big', value);
      await put('plain', '9007199254740993');
    });
    after(async () => {
      await browser?.close();
      await node?.stop();
      registry?.stop();
      await server?.stop();
    });

    const put = (key: string, body: string) => ask(node, 'PUT', `/rpc?key=${key}`, { body });
    const open = (hash: string) => page.goto(`http://127.0.0.1:${node.port}/#/${hash}`);
    const row = (key: string) => page.getByRole('row').filter({ has: page.getByRole('link', { name: key }) });
    const shown = (key: string) => row(key).first().getByRole('cell').nth(1).textContent();

    it('keep their digits in the list', async () => {
      await open('keys/test');
      expect([await shown('big'), await shown('plain')]).to.deep.equal([value, '9007199254740993']);
    });

    it('keep their digits in changes', async () => {
      await open('changes/test');
      // The page is connected from some moment on.
      await until(async () => (await row('live').count()) > 0, { pause: () => put('live', value) });
      expect(await shown('live')).to.equal(value);
    });

    it('keep their digits in the editor', async () => {
      await open('keys/test?key=big');
      await page.getByRole('button', { name: 'Edit', exact: true }).click();
      const editor = page.getByRole('textbox', { name: 'Value' });
      await editor.fill((await editor.inputValue()).replace('"id"', '"no"'));
      await page.getByRole('button', { name: 'Save' }).click();
      await page.getByText('Saved.').waitFor();
      expect((await ask(node, 'GET', '/rpc?key=big')).text).to.include(value.replace('"id"', '"no"'));
    });
  });
}
