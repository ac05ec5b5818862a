import type { ChildProcess } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Reachable } from '../kafka/client.ts';
import { briefJvmFlags, type JavaProgram, javaProgram, KAFKA_VERSION, killServer, spawnServer } from '../kafka/java.ts';
import { freshTopicName } from '../kafka/topics.ts';

const source = fileURLToPath(new URL('streams/GlobalTable.java', import.meta.url));
const pomPath = fileURLToPath(new URL('streams/pom.xml', import.meta.url));

export const streamsJvmFlags = ['-Xmx256m', ...briefJvmFlags];

export function kafkaStreams(): Promise<JavaProgram> {
  return javaProgram({ name: 'Kafka-Streams', version: KAFKA_VERSION, megabytes: 26, pomPath });
}

/** A Kafka Streams application that keeps a topic with Long keys as a GlobalKTable. */
export class GlobalTable {
  readonly #child: ChildProcess;
  readonly #folder: string;

  private constructor(child: ChildProcess, folder: string) {
    this.#child = child;
    this.#folder = folder;
  }

  static async start(program: JavaProgram, { brokerList }: Reachable, topic: string): Promise<GlobalTable> {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-streams-'));
    const args = [...streamsJvmFlags, source, brokerList, freshTopicName('global'), topic, join(folder, 'state')];
    return new GlobalTable(await spawnServer(program, args, { folder, logPath: join(folder, 'log') }), folder);
  }

  /** undefined: the application is still starting. Rejects if it has ended. */
  async entries(): Promise<Record<string, string> | undefined> {
    const log = await readFile(join(this.#folder, 'log'), 'utf8');
    if (this.#child.exitCode !== null) throw new Error(`Kafka Streams ended:\n${log}`);
    const json = [...log.matchAll(/^TABLE (\{.*\})$/gm)].at(-1)?.[1];
    return json === undefined ? undefined : JSON.parse(json);
  }

  async stop(): Promise<void> {
    await killServer(this.#child);
    await rm(this.#folder, { recursive: true, force: true });
  }
}
