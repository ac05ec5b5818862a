import { createHash } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fillTimeoutMs, keptFolder } from '../conformance/kept.ts';
import { runWell } from '../conformance/program.ts';
import { pythonWith } from '../conformance/python.ts';
import { briefJvmFlags, javaProgram } from '../kafka/java.ts';
import { Unavailable } from '../kafka/unavailable.ts';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const npmPackages = [
  'sequelize@6.37.8',
  'pg@8.23.1',
  'prisma@6.19.3',
  '@prisma/client@6.19.3',
  '@prisma/adapter-pg@6.19.3',
];

/** Each function installs an ORM, and returns a command that reads the table `tickets`. The caller appends a port. */
export const orms: Record<string, () => Promise<string[]>> = {
  Django: () => inPython('django'),
  SQLAlchemy: () => inPython('sqlalchemy'),
  Sequelize: () => inNode('sequelize'),
  Prisma: () => inNode('prisma'),
  async Hibernate() {
    const jars = { name: 'Hibernate', version: '6.6.13', megabytes: 25, pomPath: pathOf('pom.xml') };
    const { java, classPath } = await javaProgram(jars);
    return [java, ...briefJvmFlags, '-cp', classPath, pathOf('Read.java')];
  },
};

async function inPython(orm: string): Promise<string[]> {
  return [await pythonWith('psycopg[binary]==3.3.9', 'sqlalchemy==2.1.9', 'django==5.2.20'), pathOf('read.py'), orm];
}

async function inNode(orm: string): Promise<string[]> {
  const schema = await readFile(pathOf('schema.prisma'), 'utf8');
  const hash = createHash('sha256').update(`${npmPackages} ${schema}`).digest('hex').slice(0, 12);
  const folder = await keptFolder(`orms-${hash}`, async (cwd) => {
    await writeFile(join(cwd, 'package.json'), '{}');
    await writeFile(join(cwd, 'schema.prisma'), schema);
    const install = ['install', '--ignore-scripts', '--no-audit', '--no-fund', ...npmPackages];
    await runWell('npm', install, { cwd, timeoutMs: fillTimeoutMs }).catch((error: Error) => {
      throw new Unavailable(`Sequelize and Prisma cannot be installed: ${error.message}`);
    });
    // Without these variables, Prisma reports its use, and downloads an engine that only migrations need.
    const env = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: '/usr/bin/false' };
    await runWell(join(cwd, 'node_modules/.bin/prisma'), ['generate', '--no-hints'], { cwd, env });
  });
  return [process.execPath, pathOf('read.mjs'), folder, orm];
}
