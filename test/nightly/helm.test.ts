import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import type { Option } from '../../src/runtime/options/option-types.ts';
import { parseConfigFile } from '../../src/server/config/config-file.ts';
import { options as nodeOptions } from '../../src/server/config/options.ts';
import { goProgram } from '../support/conformance/go-program.ts';
import { type Ended, run, runWell } from '../support/conformance/program.ts';
import { stepsOf } from '../support/judges/code-blocks.ts';
import { type JavaProgram, javaProgram } from '../support/kafka/java.ts';
import { type Kafka, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const chart = join(root, 'docker/helm');
const sources = new URL('../support/helm/', import.meta.url);
const strimziSource = fileURLToPath(new URL('strimzi/StrictStrimzi.java', sources));

const everything = {
  image: 'registry.example.com/bitacora:0.6.0',
  imagePullSecret: 'registry',
  replicas: 5,
  copies: 2,
  secret: 'own',
  tlsSecret: 'certificate',
  options: { KAFKA_TOPIC: 'profiles,prices', CREATE_TOPIC: true, VALUE_BYTES_MAX: 16_777_216 },
  storageClass: 'fast',
  allowFrom: [{ namespaceSelector: { matchLabels: { name: 'monitoring' } } }],
  serviceMonitor: { enabled: true, labels: { release: 'prometheus' } },
};

interface KubernetesObject {
  readonly kind: string;
  readonly apiVersion: string;
}

interface StatefulSet extends KubernetesObject {
  readonly spec: { readonly template: { readonly spec: { readonly containers: readonly [Container] } } };
}

interface Container {
  readonly env: readonly { readonly name: string; readonly value?: string }[];
  readonly resources: Readonly<Record<'requests' | 'limits', { readonly memory: string }>>;
  readonly readinessProbe: { readonly httpGet: { readonly path: string } };
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

describe('the Helm chart', function () {
  this.timeout(120_000);
  let renderer: string;
  let strimzi: JavaProgram;
  let kafka: Kafka;
  let folder: string;

  before(async function () {
    this.timeout(900_000);
    renderer = await orSkip(this, goProgram(new URL('chart', sources)));
    const pomPath = fileURLToPath(new URL('strimzi/pom.xml', sources));
    strimzi = await orSkip(this, javaProgram({ name: 'Strimzi', version: '0.51.0', megabytes: 7, pomPath }));
    kafka = await sharedKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-helm-'));
  });

  after(async () => {
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  /**
   * Lints and renders the chart. Fails if an object has a field that its type does not have, or a pod has privileges.
   */
  async function render(
    values: object | string,
    { from = chart, set = [] }: { readonly from?: string; readonly set?: readonly string[] } = {},
  ): Promise<{ notes: string; objects: KubernetesObject[] }> {
    const stdin = typeof values === 'string' ? values : JSON.stringify(values);
    const { stdout } = await runWell(renderer, [from, 'db', 'data', ...set], { stdin });
    const rendered = JSON.parse(stdout) as { notes: string; objects: KubernetesObject[] };
    const resources = rendered.objects.filter(({ apiVersion }) => apiVersion.startsWith('kafka.strimzi.io/'));
    if (resources.length > 0) {
      await runWell(strimzi.java, ['-cp', strimzi.classPath, strimziSource], { stdin: JSON.stringify(resources) });
    }
    return rendered;
  }

  const kindsOf = (objects: readonly KubernetesObject[]) => objects.map(({ kind }) => kind).sort();
  const always = ['NetworkPolicy', 'PodDisruptionBudget', 'Service', 'Service', 'StatefulSet'];

  it('is valid with Kafka by address, with Kafka by Strimzi, and with everything', async () => {
    const plain = await render({ brokers: 'kafka:9092' });
    expect(kindsOf(plain.objects)).to.have.members(always);
    expect(plain.notes).to.include('http://db.data.svc:8082').and.include('kubectl create secret generic db ');
    const ofMonitoring = ['ServiceMonitor', 'PrometheusRule', 'ConfigMap'];
    const ofStrimzi = ['Kafka', 'KafkaNodePool', 'KafkaUser'];
    expect(kindsOf((await render({ strimzi: { enabled: true } })).objects)).to.have.members([...always, ...ofStrimzi]);
    const all = await render({ ...everything, strimzi: { enabled: true, storage: '1Ti' } });
    expect(kindsOf(all.objects)).to.have.members([...always, ...ofStrimzi, ...ofMonitoring]);
    expect(all.notes).to.include('https://db.data.svc:8082');
    expect(JSON.stringify(all.objects)).to.include('{"name":"SHARD","value":"$(POD_NAME)/5"}');
    expect(JSON.stringify(all.objects)).to.include('{"name":"VALUE_BYTES_MAX","value":"16777216"}');
  });

  it('takes the values that --reuse-values brings from 0.6.0, unless they divide tables by modulo', async () => {
    const reused = { strictReadiness: false, placement: 'modulo' };
    expect(await podOf(reused)).to.deep.equal(await podOf({}));
    expect(await podOf({ copies: 2, placement: 'stable' })).to.deep.equal(await podOf({ copies: 2 }));
    expect(await failureOf(podOf({ ...reused, copies: 2 }))).to.include('only the placement stable');
  });

  it('gives a pod stopSeconds to stop, on top of BITACORA_DRAIN_MS', async () => {
    for (const [values, seconds] of [
      [{ stopSeconds: 300 }, 300],
      [{ options: { BITACORA_DRAIN_MS: 90_500 } }, 151],
      [{ stopSeconds: 20, options: { BITACORA_DRAIN_MS: '10000' } }, 30],
    ] as const) {
      const { objects } = await render({ brokers: 'kafka:9092', ...values });
      const set = objects.find(({ kind }) => kind === 'StatefulSet');
      expect(set).to.nested.include({ 'spec.template.spec.terminationGracePeriodSeconds': seconds });
    }
  });

  it('gives the pods their account, place, Redis port and SQL port', async () => {
    const annotations = { 'eks.amazonaws.com/role-arn': 'arn:aws:iam::123456789012:role/db' };
    const tolerations = [{ key: 'memory', operator: 'Exists', effect: 'NoSchedule' }];
    const pod = { podAnnotations: { scrape: 'true' }, podLabels: { team: 'shop' }, nodeSelector: { disk: 'ssd' } };
    const values = { ...pod, tolerations, brokers: 'kafka:9092', redisPort: 6379, sqlPort: 5432, rackFromZone: true };
    const { objects, notes } = await render({ ...values, serviceAccount: { create: true, annotations } });
    const ofKind = (kind: string, from = objects) => from.filter((each) => each.kind === kind);
    expect(ofKind('ServiceAccount')[0]).to.deep.nested.include({
      'metadata.name': 'db',
      'metadata.annotations': annotations,
    });
    const { template } = (ofKind('StatefulSet')[0] as StatefulSet).spec;
    expect(template).to.deep.nested.include({
      'metadata.annotations': pod.podAnnotations,
      'metadata.labels.team': 'shop',
      'spec.serviceAccountName': 'db',
      'spec.nodeSelector': pod.nodeSelector,
      'spec.tolerations': tolerations,
      'spec.containers[0].ports[2]': { name: 'redis', containerPort: 6379 },
      'spec.containers[0].ports[3]': { name: 'sql', containerPort: 5432 },
    });
    expect(template.spec.containers[0].env).to.deep.include.members([
      { name: 'REDIS_PORT', value: '6379' },
      { name: 'BITACORA_SQL_PORT', value: '5432' },
      { name: 'KAFKA_RACK', valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } },
    ]);
    for (const service of ofKind('Service')) {
      expect(service).to.deep.nested.include({ 'spec.ports[2]': { name: 'redis', port: 6379, targetPort: 'redis' } });
      expect(service).to.deep.nested.include({ 'spec.ports[3]': { name: 'sql', port: 5432, targetPort: 'sql' } });
    }
    expect(ofKind('NetworkPolicy')[0]).to.nested.include({ 'spec.ingress[0].ports[2].port': 'redis' });
    expect(ofKind('NetworkPolicy')[0]).to.nested.include({ 'spec.ingress[0].ports[3].port': 'sql' });
    expect(notes).to.include('db.data.svc:6379').and.include('db.data.svc:5432');

    const existing = (await render({ brokers: 'kafka:9092', serviceAccount: { name: 'own' } })).objects;
    expect(kindsOf(existing)).to.have.members(always);
    expect(ofKind('StatefulSet', existing)[0]).to.nested.include({ 'spec.template.spec.serviceAccountName': 'own' });
  });

  it('gives nodes their tables in a ConfigMap, and leaves the pods alone when only those change', async () => {
    const values = { brokers: 'kafka:9092', options: { DEFAULT_TABLE: 'prices' } };
    const before = (await render({ ...values, tables: { prices: {} } })).objects;
    const tables = { prices: { topic: '007', readOnly: true }, accounts: {} };
    const after = (await render({ ...values, tables })).objects;
    const pods = (objects: KubernetesObject[]) => objects.find(({ kind }) => kind === 'StatefulSet') as StatefulSet;
    expect(pods(after)).to.deep.equal(pods(before));
    const [{ env, volumeMounts }] = pods(after).spec.template.spec.containers;
    expect(env).to.deep.include({ name: 'CONFIG_FILE', value: '/config/bitacora.yaml' });
    expect(volumeMounts).to.deep.include({ name: 'config', mountPath: '/config', readOnly: true });
    const { data } = after.find(({ kind }) => kind === 'ConfigMap') as { data?: Record<string, string> };
    const read = parseConfigFile('bitacora.yaml', data!['bitacora.yaml']!).tables!;
    expect(Object.fromEntries(read.map(({ name, own }) => [name, own]))).to.deep.equal(tables);
  });

  it('gives nodes their views and issuers, also without tables', async () => {
    const where = { company: { $claim: 'company' }, deleted: null, total: { $lt: 20_000_000 } };
    const views = { mine: { table: 'orders', where, fields: ['id'] } };
    const issuers = { acme: { url: 'https://login.example.com', audience: 'shop' } };
    const { objects } = await render({ brokers: 'kafka:9092', options: { KAFKA_TOPIC: 'orders' }, views, issuers });
    expect(JSON.stringify(objects)).to.include('"value":"/config/bitacora.yaml"').and.include('"mountPath":"/config"');
    const { data } = objects.find(({ kind }) => kind === 'ConfigMap') as { data?: Record<string, string> };
    const read = parseConfigFile('bitacora.yaml', data!['bitacora.yaml']!);
    expect(JSON.parse(read.views[0]!.settings.where)).to.deep.equal(where);
    expect(read.issuers[0]).to.include({ name: 'acme', ...issuers.acme });
  });

  const brokers = 'kafka:9092';
  const find = (kind: string, objects: readonly KubernetesObject[]) => objects.find((each) => each.kind === kind);
  const podOf = async (values: object, from = chart) =>
    (find('StatefulSet', (await render({ brokers, ...values }, { from })).objects) as StatefulSet).spec.template.spec;
  const failureOf = (rendering: Promise<unknown>): Promise<string> => rendering.then(() => 'none', String);

  it('gives the pods their affinity, spread, volumes, variables and user', async () => {
    const term = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'kafka' } } };
    const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } };
    const spread = { topologyKey: 'rack', maxSkew: 2, whenUnsatisfiable: 'DoNotSchedule' };
    const volume = { name: 'scratch', emptyDir: { medium: 'Memory' } };
    const mount = { name: 'scratch', mountPath: '/tmp' };
    const envFrom = [{ secretRef: { name: 'login' } }];
    const pod = await podOf({
      affinity,
      envFrom,
      topologySpreadConstraints: [spread, { ...spread, ...term }],
      extraVolumes: [volume],
      extraVolumeMounts: [mount],
      podSecurityContext: { runAsUser: 1_000_660_000, runAsGroup: 0 },
    });
    const matchLabels = { 'app.kubernetes.io/name': 'bitacora', 'app.kubernetes.io/instance': 'db' };
    expect(pod).to.deep.nested.include({
      affinity,
      'topologySpreadConstraints[0]': { ...spread, labelSelector: { matchLabels } },
      'topologySpreadConstraints[1]': { ...spread, ...term },
      'volumes[1]': volume,
      'containers[0].envFrom': envFrom,
      'securityContext.runAsUser': 1_000_660_000,
      'securityContext.runAsGroup': 0,
      'securityContext.fsGroup': 1000,
    });
    const atTmp = ({ containers }: typeof pod) =>
      containers[0].volumeMounts.filter((each) => each.mountPath === '/tmp');
    expect(atTmp(pod)).to.deep.equal([mount]);
    expect(atTmp(await podOf({}))).to.have.length(1);
    expect(await failureOf(podOf({ extraVolumes: [{ ...volume, name: 'secrets' }] }))).to.include('another name');
  });

  it('has an Ingress and no NetworkPolicy on request', async () => {
    const tls = [{ secretName: 'certificate', hosts: ['db.example.com'] }];
    const ingress = { enabled: true, className: 'traefik', hosts: [{ host: 'db.example.com' }], tls };
    expect((await render({ brokers, ingress })).notes).to.include('allowFrom');
    const networkPolicy = { enabled: false };
    const { objects } = await render({ brokers, ingress, networkPolicy });
    expect(kindsOf(objects)).to.include('Ingress').and.not.include('NetworkPolicy');
    const backend = { service: { name: 'db', port: { name: 'http' } } };
    const rules = [{ host: 'db.example.com', http: { paths: [{ path: '/', pathType: 'Prefix', backend }] } }];
    expect(find('Ingress', objects)).to.deep.include({ spec: { ingressClassName: 'traefik', tls, rules } });
    expect(await failureOf(render({ brokers, ingress: { enabled: true } }))).to.include('set ingress.hosts');
    expect(await failureOf(render({ brokers, networkPolicy, allowFrom: [{}] }))).to.include('allowFrom needs');
  });

  it('annotates the Service for clients', async () => {
    const annotations = { 'cloud.google.com/backend-config': '{"default":"live"}' };
    const { objects } = await render({ brokers, service: { annotations } });
    expect(find('Service', objects)).to.have.deep.nested.property('metadata.annotations', annotations);
  });

  it('keeps its user and its NetworkPolicy when --reuse-values leaves the newer values out', async () => {
    const from = join(folder, 'reused');
    await cp(chart, from, { recursive: true });
    const { stdout } = await runWell('git', ['show', '5d5a4538:docker/helm/values.yaml'], { cwd: root });
    await writeFile(join(from, 'values.yaml'), stdout);
    const values = { brokers, image: 'bitacora' };
    expect((await render(values, { from })).objects).to.deep.equal((await render(values)).objects);
  });

  describe('with values that YAML 1.1 changes', () => {
    const renderYaml = (yaml: string) => render(`brokers: ${brokers}\n${yaml}`);
    const withRelation = (relation: string) =>
      `options: { DEFAULT_TABLE: a }\ntables: { a: { relations: { b: { table: a, ${relation} } } } }`;
    const withView = (where: string) => `views: { v: { table: a, fields: [id], where: ${where} } }`;
    const configOf = async (yaml: string) => {
      const { data } = find('ConfigMap', (await renderYaml(yaml)).objects) as { data?: Record<string, string> };
      const { tables, views } = parseConfigFile('bitacora.yaml', data!['bitacora.yaml']!);
      return { tables, views };
    };

    it('takes `on` without quotes, also in a nested include', async () => {
      const relation = (on: string) => withRelation(`${on}: { x: id }, include: { c: { table: a, ${on}: { z: id } } }`);
      expect(await configOf(relation('on'))).to.deep.equal(await configOf(relation('"on"')));
    });

    it('passes a section that is a text on as it was typed', async () => {
      const where = '{ country: NO, paid: true, zip: 0123, id: 1234567890123456789 }';
      const { views, tables } = await configOf(
        `tables: |\n  on: {}\n  007: {}\nviews: |\n  v: { table: on, fields: [id], where: ${where} }`,
      );
      expect(views[0]!.settings.where).to.equal('{"country":"NO","paid":true,"zip":"0123","id":1234567890123456789}');
      expect(tables!.map(({ name }) => name)).to.deep.equal(['on', '007']);
    });

    it('refuses what has probably been changed, and says where', async () => {
      const cases = {
        'options.KAFKA_SASL_USERNAME': 'options: { KAFKA_SASL_USERNAME: 1234567890123456789 }',
        'views.v.where.country.$in[1]': withView('{ country: { $in: [SE, NO] } }'),
        'views.v.where.id': withView('{ id: -9007199254740993 }'),
        'views.v.where as true': withView('{ y: 1 }'),
        'views.v.fields[0]': 'views: { v: { table: a, fields: [007] } }',
        'issuers.i.audience': 'issuers: { i: { url: "https://example.com", audience: 0123 } }',
        'tables.a.relations.b.where.id': withRelation('key: id, where: { id: 1234567890123456789 }'),
      };
      for (const [place, yaml] of Object.entries(cases)) {
        expect(await failureOf(renderYaml(yaml)))
          .to.include(place)
          .and.include('in quotes');
      }
    });

    it('lists in its notes what may have been changed', async () => {
      const { notes } = await renderYaml(withRelation('key: id, limit: 5, where: { country: NO, zip: 0123 }'));
      expect(notes).to.include('b.where.country: false').and.include('b.where.zip: 83').and.not.include('limit');
      expect((await renderYaml('options: { KAFKA_RACK: 010 }')).notes).to.include('options.KAFKA_RACK: 8');
      expect((await renderYaml(withView('{ country: "NO", id: { $exists: true } }'))).notes).not.to.include('Check');
    });

    it('still takes true and false as texts and names in options and tables, and lists them', async () => {
      const { notes, objects } = await renderYaml(
        'options: { DEFAULT_TABLE: "false", CLUSTER_NAME: true }\ntables: { "false": {} }',
      );
      expect(JSON.stringify(objects)).to.include('{"name":"CLUSTER_NAME","value":"true"}');
      expect(notes).to.include('options.CLUSTER_NAME: true').and.include('the name tables.false');
      const field = await renderYaml(withRelation('key: id, where: { "true": x }'));
      expect(field.notes).to.include('the name tables.a.relations.b.where.true');
    });

    it('takes a boolean for every option that is a switch', async () => {
      const schema = JSON.parse(await readFile(join(chart, 'values.schema.json'), 'utf8'));
      const switches = Object.values<Option>(nodeOptions)
        .filter(({ type }) => type.parse('yes') !== undefined && type.parse('yes') === type.parse('on'))
        .filter(({ env }) => schema.properties.options.propertyNames.enum.includes(env));
      const options = Object.fromEntries(switches.map(({ env }) => [env, true]));
      expect((await render({ brokers, options })).notes).not.to.include('Check');
      const { containers } = await podOf({ options });
      expect(containers[0].env).to.deep.include({ name: 'READ_ONLY', value: 'true' });
    });
  });

  it('refuses an upgrade that would leave partitions without a node', async () => {
    // There is no cluster here, so a copy of the chart finds the running StatefulSet in its values.
    const from = join(folder, 'upgraded');
    await cp(chart, from, { recursive: true });
    const path = join(from, 'templates/_helpers.tpl');
    await writeFile(path, (await readFile(path, 'utf8')).replace(/lookup "apps\/v1"[^}]*/, '.Values.global.running '));
    const upgrade = async (before: object, after: object, changes = {}, labels = {}): Promise<string> => {
      const { spec } = find('StatefulSet', (await render({ brokers, ...before })).objects) as StatefulSet;
      const values = {
        brokers,
        ...after,
        global: { running: { metadata: { labels }, spec: { ...spec, ...changes } } },
      };
      return render(values, { from }).then(({ notes }) => notes.match(/The nodes change .*/)?.[0] ?? 'none', String);
    };
    expect(await upgrade({}, { copies: 2 })).to.include('The nodes change from whole tables to 3 parts');
    expect(await upgrade({ copies: 2 }, {})).to.include('The nodes change from 3 parts to whole tables');
    expect(await upgrade({ copies: 2 }, { copies: 2, memory: '4Gi' })).to.equal('none');
    expect(await upgrade({}, { replicas: 6 })).to.equal('none');
    expect(await upgrade({ copies: 2 }, { copies: 2, replicas: 6 }, { replicas: 0 })).to.equal('none');
    const stable = { copies: 2 };
    const [four, leaving] = [
      { ...stable, replicas: 4 },
      { ...stable, replicas: 4, parts: 3 },
    ];
    const older = { 'app.kubernetes.io/version': '0.5.0' };
    expect(await upgrade(stable, stable, {}, older)).to.include('Install a second release');
    const ownKafka = { ...stable, brokers: '', strimzi: { enabled: true } };
    expect(await upgrade(ownKafka, ownKafka, {}, older)).to.include('newer nodes. Stop all nodes first');
    expect(await upgrade({}, {}, {}, older)).to.equal('none');
    expect(await upgrade(stable, four)).to.equal('none');
    expect(await upgrade(four, stable)).to.include('First upgrade with replicas=4 and parts=3');
    expect(await upgrade(four, leaving)).to.equal('none');
    expect(await upgrade(leaving, stable)).to.equal('none');
    expect(await failureOf(podOf({ ...stable, parts: 4 }))).to.include('parts is more than replicas');
    expect(await failureOf(podOf({ copies: 4 }))).to.include('copies is more than replicas');
  });

  it('is refused with a misspelled field, or a pod that runs as root', async () => {
    const mistakes = [
      ['statefulset.yaml', 'podManagementPolicy', 'podManagmentPolicy'],
      ['statefulset.yaml', 'runAsNonRoot: true', 'runAsNonRoot: false'],
      ['servicemonitor.yaml', 'credentials', 'credential'],
      ['strimzi.yaml', 'deleteClaim', 'deleteClaims'],
    ] as const;
    for (const [file, right, wrong] of mistakes) {
      const copy = join(folder, wrong);
      await cp(chart, copy, { recursive: true });
      const path = join(copy, 'templates', file);
      await writeFile(path, (await readFile(path, 'utf8')).replace(right, wrong));
      const refusal = await render({ ...everything, strimzi: { enabled: true } }, { from: copy }).then(
        () => 'none',
        String,
      );
      expect(refusal).to.include(wrong.replace(/: .*/, ''));
    }
  });

  it('says in its notes if the memory has no room for SQL', async () => {
    const warns = async (values: object) => (await render({ brokers, ...values })).notes.includes('sql_disabled');
    for (const memory of ['1Gi', '1791Mi']) expect(await warns({ sqlPort: 5432, memory }), memory).to.equal(true);
    for (const memory of ['1792Mi', '2Gi', '1Ti']) {
      expect(await warns({ sqlPort: 5432, memory }), memory).to.equal(false);
    }
    expect(await warns({})).to.equal(false);
    expect(await warns({ sqlPort: 5432, sqlMemory: '1Gi' })).to.equal(false);
  });

  it('adds sqlMemory to the container for each SQL process', async () => {
    const sizesOf = async (values: object): Promise<unknown[]> => {
      const [{ env, resources }] = (await podOf(values)).containers;
      const settings = env.filter(({ name }) => /MEMORY_MAX|PROCESSES/.test(name));
      return [resources.requests.memory, resources.limits.memory, ...settings.map(({ value }) => value)];
    };
    expect(await sizesOf({})).to.deep.equal(['2Gi', '2Gi']);
    expect(await sizesOf({ sqlMemory: '1Gi' })).to.deep.equal(['3072Mi', '3072Mi', '1024MiB', '1']);
    const three = { memory: '4Gi', sqlMemory: '800Mi', options: { BITACORA_SQL_PROCESSES_MAX: 3 } };
    expect(await sizesOf(three)).to.deep.equal(['6496Mi', '6496Mi', '800MiB', '3']);
    expect(await failureOf(podOf({ sqlMemory: '767Mi' }))).to.include('set sqlMemory to 768Mi or more');
    expect(await failureOf(podOf({ sqlMemory: '1Gi', memory: '767Mi' }))).to.include('set memory to 768Mi or more');
    const twice = { sqlMemory: '1Gi', options: { BITACORA_SQL_MEMORY_MAX: '2GiB' } };
    expect(await failureOf(podOf(twice))).to.include('either sqlMemory or');
  });

  it('refuses values that it would have to ignore, and passwords among them', async () => {
    const refusal = async (values: object): Promise<string> => {
      const { exitCode, stderr }: Ended = await run(renderer, [chart, 'db', 'data'], { stdin: JSON.stringify(values) });
      expect(exitCode).to.equal(1);
      return stderr;
    };
    expect(await refusal({})).to.include('set brokers');
    expect(await refusal({ brokers: 'kafka:9092', strimzi: { enabled: true } })).to.include('not both');
    expect(await refusal({ brokers: 'kafka:9092', replica: 3 })).to.include("'replica' not allowed");
    expect(await refusal({ brokers, serviceAccount: { annotations: { a: 'b' } } })).to.include('serviceAccount.create');
    expect(await refusal({ brokers, rackFromZone: true, options: { KAFKA_RACK: 'a' } })).to.include('not both');
    expect(await refusal({ brokers, podLabels: { 'app.kubernetes.io/name': 'a' } })).to.include('from podLabels');
    expect(await refusal({ brokers, redisPort: 8082 })).to.include('redisPort');
    const tables = { prices: {} };
    expect(await refusal({ brokers, tables })).to.include('set options.DEFAULT_TABLE');
    const options = { DEFAULT_TABLE: 'prices', KAFKA_TOPIC: 'prices' };
    expect(await refusal({ brokers, tables, options })).to.include('either tables or options.KAFKA_TOPIC');
    const views = { v: { table: 'prices', fields: ['id'] } };
    expect(await refusal({ brokers, views, options: { CONFIG_FILE: '/secrets/a' } })).to.include('into that file');
    expect(await refusal({ brokers, options: { MEMORY_MAX: '3GiB' } }))
      .to.include('set memory')
      .and.include('envFrom');
    for (const name of ['BITACORA_MEMORY_MAX', 'KAFKA_SASL_PASSWORD', 'KAFKA_TOPICS']) {
      expect(await refusal({ brokers: 'kafka:9092', options: { [name]: 'x' } })).to.include(`'${name}'`);
    }
  });

  it('starts a node by the commands of docs/PRODUCTION.md', async () => {
    const commands = stepsOf('docs/PRODUCTION.md', 'Kubernetes').flatMap(({ command }) => command.split('\n'));
    const commandOf = (start: string) => commands.find((command) => command.startsWith(start))!;
    const secrets = join(folder, 'secrets');
    await mkdir(secrets);
    const shell = (command: string) => runWell('sh', ['-c', command], { cwd: secrets });
    const cli = `"${process.execPath}" "${join(root, 'dist/cli.js')}"`;
    const { stdout: token } = await shell(commandOf('bitacora access').replace('bitacora', cli));
    await shell(commandOf('openssl'));
    const inSecret = [...commandOf('kubectl create').matchAll(/--from-file=(\S+)/g)].map(([, file]) => file);
    expect(await readdir(secrets)).to.have.members(inSecret);

    for (const install of commands.filter((command) => command.startsWith('helm install'))) {
      await render({}, { set: [...install.matchAll(/ --set (\S+)/g)].map(([, setting]) => setting!) });
    }

    const options = { KAFKA_TOPIC: freshTopicName('helm'), CREATE_TOPIC: true };
    const { objects } = await render({ brokers: kafka.brokerList, options });
    const { spec } = objects.find(({ kind }) => kind === 'StatefulSet') as StatefulSet;
    const [container] = spec.template.spec.containers;
    const environment = container.env.flatMap(({ name, value }) => (value === undefined ? [] : [[name, value]]));
    const { mountPath } = container.volumeMounts.find(({ name }) => name === 'secrets')!;
    const here = Object.fromEntries(environment.map(([name, value]) => [name, value!.replace(mountPath, secrets)]));
    // Nobody knows the names of pods here.
    const node = await NodeProcess.start({ ...here, NODENAME: '127.0.0.1', API_HOST: '0.0.0.0', DATA_DIR: folder });
    try {
      await node.until(async () => (await node.fetch(container.readinessProbe.httpGet.path)).ok);
      expect((await node.fetch('/rpc?key=a&value=1', { method: 'POST' })).status).to.equal(401);
      node.token = token.trim();
      expect((await node.fetch('/rpc?key=a&value=1', { method: 'POST' })).status).to.equal(200);
      expect(await node.stop()).to.equal(0);
    } finally {
      await node.kill();
    }
  });
});
