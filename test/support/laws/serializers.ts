import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { confluentKafka, pythonWith } from '../conformance/python.ts';
import { briefJvmFlags, javaKafka, killServer } from '../kafka/java.ts';

/** The keys or the values of a topic, and how its producers write them. */
export interface Source {
  readonly kind: string;
  readonly part: 'key' | 'value';
  readonly topic: string;
  readonly strategy?: string;
  readonly place?: string;
}

/** A key or a value, and the header that names its schema, both in hex. */
export interface Serialized {
  readonly hex: string;
  readonly header?: string;
}

/** A process with real serializers and deserializers. It takes one request at a time. */
export interface Serializers {
  /** Random values of random schemas. Some values come twice, in different spellings. */
  write(source: Source, seed: number): Promise<Serialized[]>;
  /** Texts that are equal if the deserializer returns equal values. */
  meanings(source: Source, records: readonly Serialized[]): Promise<string[]>;
  stop(): Promise<void>;
}

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

/** Those of confluent-kafka, with the registry that they use. */
export async function pythonSerializers(): Promise<Serializers & { readonly registryUrl: string }> {
  const { next, ...serializers } = start(await pythonWith(confluentKafka), ['-B', pathOf('serializers.py')]);
  return { ...serializers, registryUrl: await next<string>() };
}

/** Those of Kafka and Kafka Connect. */
export async function javaSerializers(): Promise<Serializers> {
  const { java, classPath } = await javaKafka();
  return start(java, [...briefJvmFlags, '-cp', classPath, pathOf('Serializers.java')]);
}

function start(program: string, args: readonly string[]): Serializers & { next<T>(): Promise<T> } {
  const child = spawn(program, args);
  let errors = '';
  child.stderr.on('data', (chunk) => {
    errors += chunk;
  });
  // `next` reports the end of the process.
  child.stdin.on('error', () => {});
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async <T>(): Promise<T> => {
    const { done, value } = await lines.next();
    if (done) throw new Error(`${program} has ended: ${errors}`);
    const answer = JSON.parse(value);
    if (answer.error !== undefined) throw new Error(`${program} says: ${answer.error}`);
    return answer;
  };
  const ask = <T>(request: object): Promise<T> => {
    child.stdin.write(`${JSON.stringify(request)}\n`);
    return next();
  };
  return {
    next,
    write: (source, seed) => ask({ ...source, seed }),
    meanings: (source, records) => ask({ ...source, records }),
    stop: () => killServer(child),
  };
}
