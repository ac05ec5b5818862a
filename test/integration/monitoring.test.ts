import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { parse, stringify } from 'yaml';
import { run, runWell } from '../support/conformance/program.ts';
import { orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { Unavailable } from '../support/kafka/unavailable.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: { readonly runbook: string };
}

interface Panel {
  readonly title: string;
  readonly targets?: readonly { readonly expr: string }[];
}

const root = fileURLToPath(new URL('../..', import.meta.url));
const alertsPath = join(root, 'docker/prometheus/alerts.yaml');
const read = (path: string) => readFile(join(root, path), 'utf8');

describe('the alerts and the dashboard, in Prometheus with two nodes', () => {
  const nodes: NodeProcess[] = [];
  let folder: string;
  let prometheus: ChildProcess;
  let url: string;
  let rules: readonly Rule[];

  before(async function () {
    const missing = () => Promise.reject(new Unavailable('there is no promtool (package prometheus)'));
    await orSkip(this, run('promtool', ['--version']).catch(missing));
    const kafka = await sharedKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-monitoring-'));
    rules = (parse(await readFile(alertsPath, 'utf8')) as { groups: { rules: Rule[] }[] }).groups[0]!.rules;
    const common = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: freshTopicName('monitoring') };
    for (const name of ['a', 'b']) {
      const snapshots = { SNAPSHOT_INTERVAL_MS: '300000', DATA_DIR: join(folder, name) };
      nodes.push(await NodeProcess.start({ ...common, ...snapshots, REDIS_PORT: String(await freePort()) }));
    }
    await Promise.all(nodes.map((node) => node.ready()));
    const port = await freePort();
    url = `http://127.0.0.1:${port}`;
    const targets = nodes.map((node) => `127.0.0.1:${node.port}`);
    const config = {
      global: { scrape_interval: '1s', evaluation_interval: '1s' },
      rule_files: [alertsPath],
      scrape_configs: [{ job_name: 'nodes', static_configs: [{ targets }] }],
    };
    await writeFile(join(folder, 'prometheus.yaml'), stringify(config));
    const flags = ['config.file=prometheus.yaml', 'storage.tsdb.path=data', `web.listen-address=127.0.0.1:${port}`];
    prometheus = spawn('prometheus', ['--log.level=error', ...flags.map((flag) => `--${flag}`)], { cwd: folder });
  });

  after(async () => {
    if (prometheus?.kill()) await once(prometheus, 'exit');
    await Promise.all(nodes.map((node) => node.kill()));
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  async function ask(path: string): Promise<unknown> {
    const response = await fetch(`${url}/api/v1/${path}`);
    const { data, error } = (await response.json()) as { data: unknown; error?: string };
    if (error !== undefined) throw new Error(`${decodeURIComponent(path)}: ${error}`);
    return data;
  }

  /** The number of series that an expression has. */
  async function seriesOf(expression: string): Promise<number> {
    const { result } = (await ask(`query?query=${encodeURIComponent(expression)}`)) as { result: unknown[] };
    return result.length;
  }

  it('have a test for each alert, and a runbook that exists', async () => {
    const cwd = join(root, 'docker/prometheus');
    await runWell('promtool', ['check', 'rules', 'alerts.yaml'], { cwd });
    await runWell('promtool', ['test', 'rules', 'alerts.test.yaml'], { cwd });
    const tests = await read('docker/prometheus/alerts.test.yaml');
    for (const { alert, annotations } of rules) {
      expect(tests).to.include(`{ labels: 'ALERTS{alertname="${alert}", alertstate="firing"`);
      const [path = '', anchor] = annotations.runbook.split('#');
      const headings = (await read(path)).match(/(?<=^#+ ).*/gm) ?? [];
      expect(headings.map((heading) => heading.toLowerCase().replaceAll(' ', '-'))).to.include(anchor);
    }
  });

  it('ask for metrics that nodes have: every panel shows something', async () => {
    const dashboard = JSON.parse(await read('docker/grafana/bitacora.json')) as { panels: Panel[] };
    const queries = dashboard.panels.flatMap(({ title, targets = [] }) =>
      targets.map(({ expr }) => [title, expr] as const),
    );
    expect(queries.length).to.be.greaterThan(10);
    // Rates need two samples with a request between them.
    const areSeen = async () => {
      await Promise.all(nodes.map((node) => node.fetch('/rpc?key=city&value=Sevilla', { method: 'PUT' })));
      return (
        (await seriesOf('rate(bitacora_http_request_duration_seconds_count{route="/rpc"}[10s]) > 0')) >= nodes.length
      );
    };
    await until(() => areSeen().catch(() => false));
    for (const [title, expression] of queries) {
      const filled = expression
        .replaceAll('$node', nodes.map(({ port }) => `127.0.0.1:${port}`).join('|'))
        .replaceAll('$table', '.*')
        .replaceAll('$__rate_interval', '1m');
      expect(await seriesOf(filled), title).to.be.greaterThan(0);
    }
  });

  it('ask for no metric that nodes lack, and raise no alert while all is well', async () => {
    const texts = [await readFile(alertsPath, 'utf8'), await read('docker/grafana/bitacora.json')];
    const names = new Set(texts.join().match(/\b(bitacora|process|nodejs)_\w+/g));
    expect(names.size).to.be.greaterThan(15);
    const exported = await (await nodes[0]!.fetch('/metrics')).text();
    for (const name of names) expect(exported).to.match(new RegExp(`^(# TYPE )?${name}[ {]`, 'm'));
    const { groups } = (await ask('rules')) as { groups: { rules: { health: string; state: string }[] }[] };
    const states = groups.flatMap((group) => group.rules.map(({ health, state }) => `${health} ${state}`));
    expect(states).to.deep.equal(rules.map(() => 'ok inactive'));
  });
});
