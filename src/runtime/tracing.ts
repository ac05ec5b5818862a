import type { Attributes, Context, DiagLogger, Span, SpanKind, Tracer } from '@opentelemetry/api';
import { pause, systemClock } from './clock.ts';
import type { Logger } from './logger.ts';
import type { TraceSettings } from './trace-settings.ts';

type Api = typeof import('@opentelemetry/api');

/** HTTP header fields. */
type Fields = Readonly<Record<string, unknown>>;

/** The tracer, or undefined while tracing is off. Checking this variable is then the only cost of tracing. */
let tracing: { readonly api: Api; readonly tracer: Tracer; readonly fields: readonly string[] } | undefined;

const errorsMax = 20;
/** The longest wait for the last spans, so that a collector that hangs does not keep the node from stopping. */
const endWithinMs = 3_000;

/** Starts tracing. Returns a function that sends the remaining spans and stops tracing. */
export async function startTracing(
  settings: TraceSettings,
  version: string,
  logger: Logger,
): Promise<() => Promise<void>> {
  const { url, printsSpans, fields, logLevel, variables } = settings;
  for (const [name, value] of Object.entries(variables)) {
    if (value === undefined) delete process.env[name];
    else process.env[name] = value;
  }
  const [api, sdk, exporter, resources] = await Promise.all([
    import('@opentelemetry/api'),
    import('@opentelemetry/sdk-trace-node'),
    import('@opentelemetry/exporter-trace-otlp-proto'),
    import('@opentelemetry/resources'),
  ]);
  api.diag.setLogger(diagnosticLogger(logger), api.DiagLogLevel[logLevel.toUpperCase() as Uppercase<typeof logLevel>]);
  const own = resources.resourceFromAttributes({ 'service.name': 'bitacora', 'service.version': version });
  const detected = resources.detectResources({ detectors: [resources.envDetector] });
  const provider = new sdk.NodeTracerProvider({
    resource: resources.defaultResource().merge(own).merge(detected),
    spanProcessors: [
      ...(url === undefined ? [] : [new sdk.BatchSpanProcessor(new exporter.OTLPTraceExporter({ url }))]),
      ...(printsSpans ? [new sdk.SimpleSpanProcessor(new sdk.ConsoleSpanExporter())] : []),
    ],
  });
  provider.register();
  tracing = { api, tracer: provider.getTracer('bitacora', version), fields };
  return async () => {
    tracing = undefined;
    // OpenTelemetry's logger already reports the errors of the shutdown.
    await Promise.race([provider.shutdown().catch(() => {}), pause(systemClock, endWithinMs)]);
  };
}

/**
 * Returns a logger for OpenTelemetry that logs each error once. The library repeats its error every few seconds while
 * the collector is down.
 */
function diagnosticLogger(logger: Logger): DiagLogger {
  const said = new Set<string>();
  const error = (text: string): void => {
    const message = /"message":"((?:[^"\\]|\\.)*)"/.exec(text)?.[1] ?? text;
    if (said.has(message) || said.size >= errorsMax) return;
    said.add(message);
    logger.warn(`traces may be lost; OpenTelemetry reports: ${message}`);
  };
  const info = (text: string): void => logger.info(`OpenTelemetry reports: ${text}`);
  return { error, warn: error, info, debug: info, verbose: info };
}

/** Returns only the header fields that the propagators in OTEL_PROPAGATORS use. */
function carried<T>(headers: Readonly<Record<string, T>>, fields: readonly string[]): Record<string, T> {
  return Object.fromEntries(fields.flatMap((name) => (headers[name] === undefined ? [] : [[name, headers[name]]])));
}

export function isTracing(): boolean {
  return tracing !== undefined;
}

/** Starts the span of an incoming request. Returns undefined while tracing is off. */
export function startRequest(name: string, attributes: Attributes, headers: Fields = {}): RequestSpan | undefined {
  if (tracing === undefined) return undefined;
  const { api, tracer, fields } = tracing;
  const parent = api.propagation.extract(api.ROOT_CONTEXT, carried(headers, fields));
  const span = tracer.startSpan(name, { kind: api.SpanKind.SERVER, attributes }, parent);
  return new RequestSpan(api, span, api.trace.setSpan(parent, span));
}

export class RequestSpan {
  readonly #api: Api;
  readonly #span: Span;
  readonly #context: Context;

  constructor(api: Api, span: Span, context: Context) {
    this.#api = api;
    this.#span = span;
    this.#context = context;
  }

  /** Runs `call`, and makes the spans that it starts children of this request's span. */
  run<T>(call: () => T): T {
    return this.#api.context.with(this.#context, call);
  }

  end(attributes: Attributes, hasFailed: boolean): void {
    this.#span.setAttributes(attributes);
    if (hasFailed) this.#span.setStatus({ code: this.#api.SpanStatusCode.ERROR });
    this.#span.end();
  }
}

/** Adds attributes to the span of the current request. */
export function describeRequest(attributes: Attributes): void {
  tracing?.api.trace.getActiveSpan()?.setAttributes(attributes);
}

/** The span of a call to another server. */
export interface CallSpan {
  /** Runs `call` within the span, and passes it the headers by which the other server can continue the trace. */
  run<T>(call: (headers: Readonly<Record<string, string>>) => T): T;
  /** Ends the span. Only the first call counts. */
  end(error?: unknown): void;
}

/** Starts the span of a call to another server. Returns undefined unless a traced request is in progress. */
export function startCall(kind: 'CLIENT' | 'PRODUCER', name: string, attributes: Attributes): CallSpan | undefined {
  if (tracing?.api.trace.getActiveSpan() === undefined) return undefined;
  const { api, tracer, fields } = tracing;
  const span = tracer.startSpan(name, { kind: api.SpanKind[kind] satisfies SpanKind, attributes });
  const context = api.trace.setSpan(api.context.active(), span);
  return {
    run(call) {
      const headers: Record<string, string> = {};
      api.propagation.inject(context, headers);
      return api.context.with(context, () => call(carried(headers, fields)));
    },
    end(error) {
      if (!span.isRecording()) return;
      // The span gets only the error's code, because its message may quote users' keys.
      const message = String((error as { readonly code?: unknown } | undefined)?.code ?? '');
      if (error !== undefined) span.setStatus({ code: api.SpanStatusCode.ERROR, message });
      span.end();
    },
  };
}

/** Runs a call to another server within a span of `startCall`, which ends when the call's promise settles. */
export function traced<T>(
  kind: 'CLIENT' | 'PRODUCER',
  name: string,
  attributes: Attributes,
  call: (headers: Readonly<Record<string, string>> | undefined) => Promise<T>,
): Promise<T> {
  const span = startCall(kind, name, attributes);
  if (span === undefined) return call(undefined);
  const result = span.run(call);
  result.then(() => span.end(), span.end);
  return result;
}

/**
 * Traces a request of a protocol other than HTTP. The span ends when `call` returns, or when the promise from
 * `pendingOf` settles.
 */
export function tracedCall<T>(name: string, call: () => T, pendingOf: (result: T) => unknown = (result) => result): T {
  const span = startRequest(name, {});
  if (span === undefined) return call();
  try {
    const result = span.run(call);
    const pending = pendingOf(result);
    if (!(pending instanceof Promise)) {
      span.end({}, false);
    } else {
      pending.then(
        () => span.end({}, false),
        () => span.end({}, true),
      );
    }
    return result;
  } catch (error) {
    span.end({}, true);
    throw error;
  }
}
