import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { delimiter } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { javaProgram } from '../support/kafka/java.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { type HexRecord, nodeWith } from '../support/registry/apicurio/records.ts';
import { type Registry, startRegistry } from '../support/registry/registry.ts';

const folder = fileURLToPath(new URL('../support/registry/apicurio/', import.meta.url));

describe("Apicurio 2's own serializers, with its registry", function () {
  this.timeout(400_000);
  let registry: Registry | undefined;

  after(() => registry?.stop());

  it('write what a node reads, and read what it writes', async function () {
    const jars = { name: 'Apicurio-serializers', version: '2.6.13.Final', megabytes: 40, pomPath: `${folder}pom.xml` };
    const { java, classPath } = await orSkip(this, javaProgram(jars));
    registry = await orSkip(this, startRegistry());
    const { url } = registry;
    async function serdes<T>(command: 'read' | 'write', input: unknown = []): Promise<T> {
      const args = [
        '-cp',
        classPath + delimiter + folder,
        `${folder}Serdes.java`,
        command,
        url.replace('ccompat/v7', 'registry/v2'),
      ];
      const running = promisify(execFile)(java, args, { timeout: 120_000 });
      running.child.stdin!.end(JSON.stringify(input));
      return JSON.parse((await running).stdout) as T;
    }
    const all = await serdes<HexRecord[]>('write');
    expect(all).to.deep.equal(JSON.parse(readFileSync(`${folder}records.json`, 'utf8')));
    const records = all.filter(({ topic }) => !topic.endsWith('text'));
    expect(records).to.have.length(12);
    const written: HexRecord[] = [];
    for (const record of records) {
      const node = await nodeWith([record], { url });
      try {
        const value = (await node.get('42')).value as { name: string };
        expect(value.name, record.topic).to.equal('Ana');
        expect(await node.written('PUT', '/rpc?key=42', value)).to.deep.equal(record);
        written.push(await node.written('PUT', '/rpc?key=43', { ...value, name: 'Eva' }));
        written.push(await node.written('DELETE', '/rpc?key=43'));
      } finally {
        await node.stop();
      }
    }
    const found = await serdes<{ key: string; value?: string }[]>('read', written);
    expect(found.map(({ key, value }) => [key, value && /"name": ?"Eva"|^name: "Eva"/.test(value)])).to.deep.equal(
      written.map(({ value }) => ['{"id": 43}', value === null ? undefined : true]),
    );
  });
});
