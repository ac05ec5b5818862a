import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type Server } from 'node:http';
import { type AddressInfo, connect as connectSocket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import protobuf from 'protobufjs';
import { connect } from '../../src/client/client.ts';
import { longWayCount } from '../support/judges/short-way.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

/** The part of OpenTelemetry's trace_service.proto that the test looks at. */
const { root } = protobuf.parse(`
  syntax = "proto3";
  message Export { repeated ResourceSpans resource_spans = 1; }
  message ResourceSpans { Resource resource = 1; repeated ScopeSpans scope_spans = 2; }
  message Resource { repeated KeyValue attributes = 1; }
  message ScopeSpans { repeated Span spans = 2; }
  message Span { bytes trace_id = 1; bytes span_id = 2; bytes parent_span_id = 4; string name = 5; int32 kind = 6; repeated KeyValue attributes = 9; }
  message KeyValue { string key = 1; AnyValue value = 2; }
  message AnyValue { string string_value = 1; int64 int_value = 3; }
`);

interface KeyValue {
  readonly key: string;
  readonly value: { readonly stringValue?: string; readonly intValue?: number };
}

interface Span {
  readonly service: unknown;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly name: string;
  readonly attributes: Readonly<Record<string, unknown>>;
}

const valuesOf = (attributes: readonly KeyValue[] = []) =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, value.stringValue ?? value.intValue]));

function spansOf(body: Buffer): Span[] {
  const type = root.lookupType('Export');
  const { resourceSpans } = type.toObject(type.decode(body), { bytes: String, longs: Number }) as {
    resourceSpans: {
      resource: { attributes: KeyValue[] };
      scopeSpans: { spans: (Omit<Span, 'attributes'> & { attributes?: KeyValue[] })[] }[];
    }[];
  };
  return resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans.flatMap(({ spans }) =>
      spans.map((span) => ({
        ...span,
        service: valuesOf(resource.attributes)['service.name'],
        attributes: valuesOf(span.attributes),
      })),
    ),
  );
}

describe('traces', () => {
  const topic = freshTopicName('traces');
  const nodes: NodeProcess[] = [];
  const spans: Span[] = [];
  const bodies: Buffer[] = [];
  let collector: Server;
  let redisPort: number;
  let brokerList: string;

  async function startNode(name: string, more: Record<string, string> = {}): Promise<NodeProcess> {
    const node = await NodeProcess.start({
      BROKER_LIST: brokerList,
      KAFKA_TOPIC: topic,
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
      OTEL_SERVICE_NAME: name,
      OTEL_BSP_SCHEDULE_DELAY: '100',
      ...more,
    });
    nodes.push(node);
    return node.ready();
  }

  before(async function () {
    ({ brokerList } = await sharedKafka(this));
    collector = createServer(async (request, response) => {
      expect(request.url).to.equal('/v1/traces');
      const body = await buffer(request);
      bodies.push(body);
      spans.push(...spansOf(body));
      response.end();
    }).listen(0, '127.0.0.1');
    await once(collector, 'listening');
    redisPort = await freePort();
    await startNode('first', { REDIS_PORT: String(redisPort) });
  });

  after(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    collector?.close();
  });

  async function spanOf(service: string, name: string, traceId?: string): Promise<Span> {
    const find = () =>
      spans.find(
        (each) => each.service === service && each.name === name && each.traceId === (traceId ?? each.traceId),
      );
    await until(() => find() !== undefined);
    return find()!;
  }

  /** As a caller sends it, and as it is in spans. */
  const parent = (digit: string, sampled = true) => {
    const trace = digit.repeat(32);
    const span = digit.repeat(16);
    const base64 = (hex: string) => Buffer.from(hex, 'hex').toString('base64');
    return {
      headers: { traceparent: `00-${trace}-${span}-${sampled ? '01' : '00'}` },
      traceId: base64(trace),
      spanId: base64(span),
    };
  };

  it('continue that of the caller, with the write to Kafka, and without keys and values', async () => {
    const { headers, traceId, spanId } = parent('a');
    const written = await nodes[0]!.fetch('/rpc?key=secret-key&value=secret-value', { method: 'PUT', headers });
    expect(written.status).to.equal(200);
    const request = await spanOf('first', 'PUT /rpc', traceId);
    expect(request.parentSpanId).to.equal(spanId);
    expect(request.attributes).to.deep.equal({
      'http.request.method': 'PUT',
      'http.route': '/rpc',
      'db.collection.name': topic,
      'http.response.status_code': 200,
    });
    expect((await spanOf('first', `send ${topic}`, traceId)).parentSpanId).to.equal(request.spanId);
  });

  it('are made on the short way too', async () => {
    const parsed = async (): Promise<number> => longWayCount(await (await nodes[0]!.fetch('/metrics')).text());
    const { headers, traceId, spanId } = parent('e');
    const before = await parsed();
    await nodes[0]!.fetch('/rpc?key=secret-key', { headers });
    // node:http has parsed only the second request for the metrics. No peer runs yet, whose health checks would count.
    expect(await parsed()).to.equal(before + 1);
    expect((await spanOf('first', 'GET /rpc', traceId)).parentSpanId).to.equal(spanId);
  });

  it('go on at the nodes that are asked for a key', async () => {
    const { headers, traceId } = parent('b');
    const second = await startNode('second');
    await second.until(async () => {
      expect((await second.fetch('/rpc?key=secret-missing', { headers })).status).to.equal(404);
      return spans.some(({ name, service }) => name === 'GET /rpc/cluster' && service === 'first');
    });
    const question = await spanOf('second', 'GET /rpc/cluster', traceId);
    const answers = spans.filter(({ service, name }) => service === 'first' && name === 'GET /rpc/cluster');
    expect(answers.map(({ traceId }) => traceId)).to.include(traceId);
    expect(answers.map(({ parentSpanId }) => parentSpanId)).to.include(question.spanId);
  });

  it('are not made if the caller does not want one', async () => {
    const unwanted = parent('c', false);
    await nodes[0]!.fetch('/rpc?key=secret-key', { headers: unwanted.headers });
    const wanted = parent('d');
    await nodes[0]!.fetch('/rpc?key=secret-key', { headers: wanted.headers });
    await spanOf('first', 'GET /rpc', wanted.traceId);
    expect(spans.map(({ traceId }) => traceId)).not.to.include(unwanted.traceId);
  });

  it('are made of calls by Avro and Redis too', async () => {
    const db = await connect({ nodes: [`127.0.0.1:${nodes[0]!.avroPort}`] });
    await db.put('secret-key', 'secret-value');
    await db.close();
    const { spanId } = await spanOf('first', 'avro put');
    await nodes[0]!.until(async () => spans.some(({ parentSpanId }) => parentSpanId === spanId));
    const redis = connectSocket(redisPort, '127.0.0.1');
    redis.write('*2\r\n$3\r\nGET\r\n$10\r\nsecret-key\r\n');
    await once(redis, 'data');
    redis.destroy();
    await spanOf('first', 'redis get');
    expect(Buffer.concat(bodies).includes('secret')).to.equal(false);
  });
});

describe("a node with OpenTelemetry's variables", () => {
  const requests: { url: string | undefined; headers: IncomingHttpHeaders; spans: Span[] }[] = [];
  let collector: Server | undefined;
  let node: NodeProcess | undefined;

  after(async () => {
    await node?.kill();
    collector?.close();
  });

  it('sends to the endpoint for traces alone, and only warns of what it cannot use', async function () {
    const { brokerList } = await sharedKafka(this);
    collector = createServer(async (request, response) => {
      const { url, headers } = request;
      requests.push({ url, headers, spans: spansOf(gunzipSync(await buffer(request))) });
      response.end();
    }).listen(0, '127.0.0.1');
    await once(collector, 'listening');
    node = await NodeProcess.start({
      BROKER_LIST: brokerList,
      KAFKA_TOPIC: freshTopicName('traces'),
      OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}/spans/?team=a`,
      OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc',
      OTEL_EXPORTER_OTLP_COMPRESSION: 'GZIP',
      OTEL_EXPORTER_OTLP_HEADERS: 'x-general=1',
      OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'x-traces=2',
      OTEL_BSP_SCHEDULE_DELAY: '100',
      OTEL_BSP_EXPORT_TIMEOUT: '0',
      OTEL_PROPAGATORS: 'none',
    });
    await node.ready();
    await node.fetch('/rpc?key=k', { headers: { traceparent: `00-${'a'.repeat(32)}-${'a'.repeat(16)}-01` } });
    const find = () => requests.flatMap(({ spans }) => spans).find(({ name }) => name === 'GET /rpc');
    await node.until(async () => find() !== undefined);
    expect(find()!.parentSpanId ?? '').to.equal('');
    expect(requests[0]!.url).to.equal('/spans/?team=a');
    expect(requests[0]!.headers).to.include({ 'x-traces': '2' }).and.not.have.property('x-general');
    expect(node.output).to.match(/OTEL_EXPORTER_OTLP_PROTOCOL has \W+grpc\W+ which is ignored/);
    expect(node.output).not.to.include('traces may be lost');
  });
});
