import { readFileSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { briefJvmFlags, javaProgram, killServer, logExcerpt, spawnServer } from '../kafka/java.ts';
import { ignoreTimeout, until } from '../until.ts';

const pomPath = fileURLToPath(new URL('pom.xml', import.meta.url));
const version = /<registry\.version>(.+)<\/registry\.version>/.exec(readFileSync(pomPath, 'utf8'))![1]!;

const startTimeoutMs = 60_000;
const jvmFlags = ['-Xmx256m', ...briefJvmFlags];
const settings = ['-Dquarkus.http.host=127.0.0.1', '-Dquarkus.http.port=0'];

export interface Registry {
  /** Where it speaks Confluent's API. */
  readonly url: string;
  stop(): Promise<void>;
}

/** An Apicurio registry that keeps its schemas in memory; `Unavailable` where there can be none. */
export async function startRegistry(): Promise<Registry> {
  const program = await javaProgram({ name: 'Apicurio', version, megabytes: 142, pomPath, packed: true });
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-registry-'));
  const logPath = join(folder, 'registry.log');
  const server = await spawnServer(program, [...jvmFlags, ...settings, 'io.quarkus.runner.GeneratedMain'], {
    folder,
    logPath,
  });
  const stop = async (): Promise<void> => {
    await killServer(server);
    await rm(folder, { recursive: true, force: true });
  };
  const address = async () => /Listening on: (http:\S+)/.exec(await readFile(logPath, 'utf8'))?.[1];
  const isOver = async () => server.exitCode !== null || (await address()) !== undefined;
  await until(isOver, { timeoutMs: startTimeoutMs }).catch(ignoreTimeout);
  const url = await address();
  if (url !== undefined) return { url: `${url}/apis/ccompat/v7`, stop };
  const log = await logExcerpt(logPath);
  await stop();
  throw new Error(`the registry did not start:\n${log}`);
}
