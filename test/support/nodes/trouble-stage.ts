import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Problem } from '../../../src/cli/operate/findings.ts';
import { type Trouble, type TroubleCode, troubleTable } from '../../../src/runtime/troubles.ts';
import { EmbeddedBroker } from '../kafka/embedded-broker.ts';
import { freePort } from '../kafka/ports.ts';
import { createTopic, freshTopicName } from '../kafka/topics.ts';
import { eventually } from '../until.ts';
import { CliProcess, runCli } from './cli-process.ts';
import { InProcessNode } from './in-process-node.ts';
import type { RunningNode } from './running-node.ts';

type Variables = Record<string, string>;

/** The set-up of one story about a trouble: a topic, files, nodes, and the checks of what users see. */
export class TroubleStage {
  readonly topic = freshTopicName('troubles');
  readonly folder = mkdtempSync(join(tmpdir(), 'bitacora-troubles-'));
  broker: EmbeddedBroker;
  /** The variables with which nodes and commands log in to Kafka, and trust each other. */
  login: Variables = {};
  /** Requests the pages of a node. A story with TLS replaces it. */
  read = async (node: RunningNode, path: string): Promise<string> => (await node.fetch(path)).text();
  /** What the story has shown so far. */
  readonly steps: ('seen' | 'gone')[] = [];
  readonly #code: TroubleCode;
  readonly #cleanUps: (() => unknown)[] = [];

  constructor(code: TroubleCode, broker: EmbeddedBroker) {
    this.#code = code;
    this.broker = broker;
  }

  /** Switches to a broker that the story may stop or damage. */
  async ownBroker(flags: readonly string[] = []): Promise<void> {
    const broker = await EmbeddedBroker.launch({ flags });
    this.broker = broker;
    this.onEnd(() => broker.stop());
  }

  /** Writes a file in one step, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.folder, name);
    writeFileSync(`${path}.new`, text);
    renameSync(`${path}.new`, path);
    return path;
  }

  /** Writes the configuration file, and returns the variable that names it. */
  configure(content: object): Variables {
    return { CONFIG_FILE: this.write('bitacora.json', `${JSON.stringify(content)}\n`) };
  }

  createTopic(name = this.topic, partitions = 1): Promise<void> {
    return createTopic(this.broker, name, { partitions, config: { 'cleanup.policy': 'compact' } });
  }

  /**
   * Returns the variables of a node. With PEERS it writes no heartbeats, so the commands of other stories do not find
   * it.
   */
  async variables(own: Variables = {}): Promise<Variables> {
    const { API_PORT = String(await freePort()) } = own;
    return {
      BROKER_LIST: this.broker.brokerList,
      ...this.login,
      DATA_DIR: this.folder,
      API_HOST: '127.0.0.1',
      API_PORT,
      PEERS: `127.0.0.1:${API_PORT}`,
      CLUSTER_NAME: `${this.topic}-cluster`,
      ...(own.CONFIG_FILE === undefined && { KAFKA_TOPIC: this.topic }),
      ...own,
    };
  }

  /** Starts a node without waiting for it. */
  async launch(own: Variables = {}): Promise<InProcessNode> {
    const node = await InProcessNode.start(await this.variables(own));
    this.onEnd(() => node.end());
    return node;
  }

  /** Starts a node, and waits until it has no trouble. */
  async start(own: Variables = {}): Promise<InProcessNode> {
    const node = await this.launch(own);
    await this.#hasOnly(node, []);
    return node;
  }

  /**
   * Waits until the story's trouble is the node's only one, checks that every view of the list shows it, and returns
   * it.
   */
  async sees(node: RunningNode, table?: string): Promise<Trouble> {
    const code = this.#code;
    const [trouble] = (await this.#hasOnly(node, [code])) as [Trouble];
    expect(trouble.table).to.equal(table);
    expect(await this.#gauge(node)).to.deep.equal([`bitacora_troubles{code="${code}",table="${table ?? ''}"} 1`]);
    expect(JSON.parse(await this.read(node, '/tables')).troubles.map((each: Trouble) => each.code)).to.deep.equal([
      code,
    ]);
    const [status, doctor] = await Promise.all([this.#report('status', node), this.#report('doctor', node)]);
    const isError = troubleTable[code].severity === 'error';
    expect(status.code, JSON.stringify(status)).to.equal(isError ? 1 : 0);
    if (!isError) expect(status.notes.join()).to.include(code).and.include(trouble.advice);
    for (const { problems } of isError ? [status, doctor] : [doctor]) {
      const shown = problems.filter((each) => each.code !== undefined).map(({ problem: _, ...rest }) => rest);
      expect(shown).to.deep.equal([{ code, advice: trouble.advice, node: addressOf(node), ...(table && { table }) }]);
    }
    this.steps.push('seen');
    return trouble;
  }

  /** Waits until the node has no trouble, and checks that the gauge and `status` agree. */
  async seesItGo(node: RunningNode): Promise<void> {
    await this.#hasOnly(node, []);
    expect(await this.#gauge(node)).to.deep.equal([]);
    expect(await this.#report('status', node)).to.deep.equal({ code: 0, problems: [], notes: [] });
    this.steps.push('gone');
  }

  /** Runs a command, and asserts that it succeeds. */
  async run(...words: string[]): Promise<void> {
    const { code, stderr } = await runCli(this.broker, words, '', this.login);
    expect(code, stderr).to.equal(0);
  }

  /** Registers a step of the clean-up. Later steps run first. */
  onEnd(cleanUp: () => unknown): void {
    this.#cleanUps.unshift(cleanUp);
  }

  async end(): Promise<void> {
    for (const cleanUp of this.#cleanUps) await cleanUp();
    rmSync(this.folder, { recursive: true, force: true });
  }

  async #hasOnly(node: RunningNode, codes: readonly TroubleCode[]): Promise<Trouble[]> {
    let troubles: Trouble[] = [];
    await eventually(async () => {
      ({ troubles } = JSON.parse(await this.read(node, '/health/troubles')));
      const found = troubles.map(({ code }) => code);
      expect(found, `${JSON.stringify(troubles)}\n${node.output}`).to.deep.equal(codes);
    });
    return troubles;
  }

  async #gauge(node: RunningNode): Promise<string[]> {
    return (await this.read(node, '/metrics')).match(/^bitacora_troubles\b.*/gm) ?? [];
  }

  async #report(
    command: string,
    node: RunningNode,
  ): Promise<{ code: number | null; problems: Problem[]; notes: string[] }> {
    const words = [command, '--json', addressOf(node)];
    // Node.js reads NODE_EXTRA_CA_CERTS only when a process starts.
    const { code, stdout, stderr } = await ('NODE_EXTRA_CA_CERTS' in this.login
      ? new CliProcess(this.broker, words, this.login).result()
      : runCli(this.broker, words, '', this.login));
    expect(stdout.length, stderr).to.be.greaterThan(0);
    const { problems, notes = [] } = JSON.parse(stdout.toString());
    // The command is given only one node of the story.
    return { code, problems, notes: notes.filter((note: string) => !/has skipped|To check all nodes/.test(note)) };
  }
}

export function addressOf({ port }: RunningNode): string {
  return `127.0.0.1:${port}`;
}

/** Moves the node's measure of elapsed time ahead. Its timers stay as they are. */
export function skip({ clock }: InProcessNode, ms: number): void {
  const { monotonicMs } = clock;
  clock.monotonicMs = () => monotonicMs() + ms;
}
