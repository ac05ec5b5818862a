import { tidied } from './options/as-typed.ts';
import { nameIn, prefixed, variablePrefix } from './options/variable-names.ts';

/**
 * The settings from OpenTelemetry's variables
 * (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/).
 */
export interface TraceSettings {
  /** The URL to which spans are posted, or undefined if they are not posted. */
  readonly url: string | undefined;
  readonly printsSpans: boolean;
  /** The HTTP header fields that carry a trace from one server to the next. */
  readonly fields: readonly string[];
  /** 'none', or the lowest level of OpenTelemetry's own messages that is logged. */
  readonly logLevel: (typeof logLevels)[number];
  /**
   * The environment variables that OpenTelemetry's library reads itself, normalized for it. Remove a variable from the
   * environment if it is undefined here.
   */
  readonly variables: Readonly<Record<string, string | undefined>>;
}

export interface TraceEndpoints {
  /** A base URL. Traces go to the path `v1/traces` below it. */
  readonly otelExporterOtlpEndpoint: string | undefined;
  /** The full URL for traces, which is used as it is. */
  readonly otelExporterOtlpTracesEndpoint: string | undefined;
}

const otlp = 'OTEL_EXPORTER_OTLP';
const defaultEndpoint = 'http://localhost:4318';
const protocol = 'http/protobuf';
const logLevels = ['none', 'error', 'warn', 'info', 'debug', 'verbose', 'all'] as const;
const samplers = ['always_on', 'always_off', 'traceidratio'].flatMap((name) => [name, `parentbased_${name}`]);
const fieldsOf = { tracecontext: ['traceparent', 'tracestate'], baggage: ['baggage'], none: [] } as const;
const integerMax = 2 ** 31 - 1;
const timeouts = [`${otlp}_TIMEOUT`, `${otlp}_TRACES_TIMEOUT`, 'OTEL_BSP_EXPORT_TIMEOUT'];
/** The variables that take an integer, each with its lowest valid value. */
const integers = {
  OTEL_BSP_SCHEDULE_DELAY: 0,
  OTEL_BSP_MAX_QUEUE_SIZE: 1,
  OTEL_BSP_MAX_EXPORT_BATCH_SIZE: 1,
  OTEL_ATTRIBUTE_COUNT_LIMIT: 0,
  OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT: 0,
  OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT: 0,
  OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT: 0,
};

/**
 * Reads the tracing settings from OpenTelemetry's environment variables. Returns undefined if tracing is off. As the
 * specification demands, an empty variable counts as unset, and an invalid one only causes a warning. A value that was
 * meant for other programs in the same environment must not stop the node.
 */
export function traceSettings(
  endpoints: TraceEndpoints,
  environment: NodeJS.ProcessEnv,
  warn: (line: string) => void,
): TraceSettings | undefined {
  const renamed = Object.fromEntries(
    Object.keys(environment)
      .filter((name) => name.startsWith(prefixed('OTEL_')))
      .map((name) => name.slice(variablePrefix.length))
      .map((env) => [env, environment[nameIn(environment, env)]]),
  );
  const given = new Variables({ ...environment, ...renamed }, warn);
  if (given.choice('OTEL_SDK_DISABLED', ['true', 'false']) === 'true') return undefined;
  const exporters = given.choices('OTEL_TRACES_EXPORTER', ['otlp', 'console', 'none']);
  if (exporters?.includes('none')) return undefined;
  const printsSpans = exporters?.includes('console') ?? false;
  // Only an explicit exporter gets the default endpoint, so that a node without any of these variables sends nothing.
  const fallback = exporters === undefined ? undefined : defaultEndpoint;
  const url = exporters?.includes('otlp') === false ? undefined : urlOf(endpoints, fallback, warn);
  for (const name of ['OTEL_CONFIG_FILE', 'OTEL_EXPERIMENTAL_CONFIG_FILE']) {
    if (given.text(name) !== undefined) warn(`${name} is ignored: set OpenTelemetry's other variables instead`);
  }
  if (url === undefined && !printsSpans) return undefined;
  const asked = given.text(`${otlp}_TRACES_PROTOCOL`) === undefined ? `${otlp}_PROTOCOL` : `${otlp}_TRACES_PROTOCOL`;
  const advice = `spans are sent by ${protocol}, which collectors usually take at port 4318`;
  if (url !== undefined) given.choice(asked, [protocol], advice);
  const propagators = given.choices('OTEL_PROPAGATORS', ['tracecontext', 'baggage', 'none']);
  return {
    url,
    printsSpans,
    fields: (propagators ?? (['tracecontext', 'baggage'] as const)).flatMap((name) => fieldsOf[name]),
    logLevel: given.choice('OTEL_LOG_LEVEL', logLevels) ?? 'info',
    variables: { ...renamed, ...libraryVariables(given) },
  };
}

function urlOf(endpoints: TraceEndpoints, fallback: string | undefined, warn: (line: string) => void) {
  const parsed = (name: string, text: string | undefined): URL | undefined => {
    if (text === undefined) return undefined;
    if (/^https?:\/\//i.test(tidied(text)) && URL.canParse(tidied(text))) return new URL(tidied(text));
    // The text is not shown, because a URL may have a token.
    warn(`${name} is ignored, because it is not a URL such as ${defaultEndpoint}`);
    return undefined;
  };
  const exact = parsed(`${otlp}_TRACES_ENDPOINT`, endpoints.otelExporterOtlpTracesEndpoint);
  if (exact !== undefined) return exact.href;
  const base = parsed(`${otlp}_ENDPOINT`, endpoints.otelExporterOtlpEndpoint) ?? parsed('', fallback);
  if (base !== undefined) base.pathname = base.pathname.replace(/\/*$/, '/v1/traces');
  return base?.href;
}

/**
 * Normalizes the variables that the library reads itself. The library would accept negative numbers, reject upper case,
 * and not treat a timeout of 0 as "no limit".
 */
function libraryVariables(given: Variables): TraceSettings['variables'] {
  const sampler = given.choice('OTEL_TRACES_SAMPLER', samplers);
  const ratio = sampler?.endsWith('ratio') ? (given.ratio('OTEL_TRACES_SAMPLER_ARG') ?? 1) : undefined;
  const compressions = [`${otlp}_COMPRESSION`, `${otlp}_TRACES_COMPRESSION`];
  const timeoutOf = (name: string): number | undefined => {
    const timeoutMs = given.integer(name, 0);
    return timeoutMs === 0 ? integerMax : timeoutMs;
  };
  return {
    [`${otlp}_ENDPOINT`]: undefined,
    [`${otlp}_TRACES_ENDPOINT`]: undefined,
    // If OTEL_EXPORTER_OTLP_TRACES_HEADERS is set, unset OTEL_EXPORTER_OTLP_HEADERS. OpenTelemetry's library would send
    // the headers of both variables, and the second may hold a token that is meant for another server.
    ...(given.text(`${otlp}_TRACES_HEADERS`) !== undefined && { [`${otlp}_HEADERS`]: undefined }),
    OTEL_TRACES_SAMPLER: sampler,
    OTEL_TRACES_SAMPLER_ARG: ratio?.toString(),
    ...Object.fromEntries([
      ...compressions.map((name) => [name, given.choice(name, ['gzip', 'none'])]),
      ...timeouts.map((name) => [name, timeoutOf(name)?.toString()]),
      ...Object.entries(integers).map(([name, min]) => [name, given.integer(name, min)?.toString()]),
    ]),
  };
}

/**
 * Reads and validates environment variables. Each method returns undefined if the variable is unset, empty or invalid,
 * and warns if it is invalid.
 */
class Variables {
  readonly #environment: NodeJS.ProcessEnv;
  readonly #warn: (line: string) => void;

  constructor(environment: NodeJS.ProcessEnv, warn: (line: string) => void) {
    this.#environment = environment;
    this.#warn = warn;
  }

  text(name: string): string | undefined {
    return tidied(this.#environment[name] ?? '') || undefined;
  }

  choice<const T extends string>(name: string, known: readonly T[], advice?: string): T | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : this.#known(name, text, known, advice);
  }

  /** Reads a comma-separated list, and drops its unknown and repeated items. */
  choices<const T extends string>(name: string, known: readonly T[]): readonly T[] | undefined {
    const items = (this.text(name) ?? '').split(',').map((item) => item.trim());
    const found = items.flatMap((item) => (item === '' ? [] : (this.#known(name, item, known) ?? [])));
    return found.length === 0 ? undefined : [...new Set(found)];
  }

  integer(name: string, min: number): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const isValid = /^\d+$/.test(text) && Number(text) >= min && Number(text) <= integerMax;
    return isValid ? Number(text) : this.#ignore(name, text, `expected an integer ${min}..${integerMax}`);
  }

  ratio(name: string): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const ratio = Number(text);
    return ratio >= 0 && ratio <= 1 ? ratio : this.#ignore(name, text, 'expected a number from 0 to 1');
  }

  #known<T extends string>(name: string, text: string, known: readonly T[], advice?: string): T | undefined {
    const found = known.find((each) => each === text.toLowerCase());
    return found ?? this.#ignore(name, text, advice ?? `expected one of ${known.join(', ')}`);
  }

  #ignore(name: string, text: string, advice: string): undefined {
    this.#warn(`${name} has ${JSON.stringify(text.slice(0, 80))}, which is ignored: ${advice}`);
    return undefined;
  }
}
