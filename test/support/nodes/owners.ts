import type { Kafka } from '../kafka/kafka.ts';
import { rawRecords } from '../kafka/topics.ts';
import { until } from '../until.ts';
import { runCli } from './cli-process.ts';
import type { RunningNode } from './running-node.ts';

type Reachable = Pick<Kafka, 'brokerList'>;

const oldPrefix = '\0bitacora/';

/** Makes a conditional write, so that the key's partition gets an owner. */
export async function createKey(node: RunningNode, key: string, table?: string): Promise<void> {
  const path = `/rpc?key=${key}&value=0${table === undefined ? '' : `&table=${table}`}`;
  await until(async () => {
    const response = await node.fetch(path, { method: 'PUT', headers: { 'if-none-match': '*' } });
    const text = await response.text();
    if (!response.ok && response.status !== 503) throw new Error(`cannot create ${key}: ${text}`);
    return response.ok;
  });
}

/**
 * The keys of the records that nodes have written for each other into the topic and not deleted, without their prefix.
 */
export async function oldKeysOf(kafka: Parameters<typeof rawRecords>[0], topic: string): Promise<string[]> {
  const last = new Map((await rawRecords(kafka, topic)).map(({ key, value }) => [String(key), value]));
  return [...last].flatMap(([key, value]) => (key.startsWith(oldPrefix) && value ? [key.slice(oldPrefix.length)] : []));
}

/** What `bitacora doctor` says about the keys and records of the topic. The Kafka of a test has other faults. */
export async function problemsAbout(kafka: Reachable, topic: string, node: RunningNode): Promise<string[]> {
  const { stdout, stderr } = await runCli(kafka, [
    'doctor',
    '--json',
    '--kafka-topic',
    topic,
    `127.0.0.1:${node.port}`,
  ]);
  if (stdout.length === 0) throw new Error(stderr);
  const { problems } = JSON.parse(stdout.toString()) as { problems: { problem: string; advice: string }[] };
  return problems
    .map(({ problem, advice }) => `${problem} → ${advice}`)
    .filter((text) => text.includes(`"${topic}"`) && /keys?\b/.test(text));
}

/** The arguments of the command that `bitacora doctor` advises. */
export function advisedRehome(problem: string): string[] {
  const [, command] = /"bitacora (rehome [^"]+)"/.exec(problem) ?? [];
  if (command === undefined) throw new Error(`no command in: ${problem}`);
  return command.split(' ');
}
