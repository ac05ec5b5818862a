// Runs the real serializers, and writes records.json: node --import ./test/support/typescript/register.mjs
// test/support/samples/twelve-topics/record.ts
import { writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { runWell } from '../../conformance/program.ts';
import { confluentKafka, pythonWith } from '../../conformance/python.ts';
import { briefJvmFlags, javaKafka } from '../../kafka/java.ts';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

const { java, classPath } = await javaKafka();
const ofJava = JSON.parse((await runWell(java, [...briefJvmFlags, '-cp', classPath, pathOf('Record.java')])).stdout);
const { schemas, topics } = JSON.parse((await runWell(await pythonWith(confluentKafka), [pathOf('record.py')])).stdout);
await writeFile(pathOf('records.json'), `${JSON.stringify({ schemas, topics: { ...ofJava, ...topics } }, null, 2)}\n`);
