import { FatalError, rootMessage } from '../runtime/errors.ts';
import { text } from '../runtime/options/option-types.ts';
import type { ValuesOf } from '../runtime/options/read-options.ts';
import { exchange } from './http-exchange.ts';
import { nodeUrl } from './value-types.ts';

/** Options of every command that asks a node for data. */
export const nodeFlags = {
  node: {
    env: 'BITACORA_URL',
    type: nodeUrl,
    default: 'http://localhost:8082',
    help: 'HTTP API of the node. Write https:// if it speaks TLS.',
  },
  table: { type: text(/^.+$/s, 'name of a table', 'NAME'), help: 'Table to use. Default: the first one of the node.' },
  token: {
    env: 'BITACORA_TOKEN',
    type: text(/^[!-~]+$/, 'a token'),
    secret: true,
    help: 'Token to log in with, if the node has an ACCESS_FILE.',
  },
  json: { help: 'Print JSON, one object a line.' },
} as const;

/** Keeps the topic id of the first response, which later requests send back. */
export interface SameTopic {
  topicId?: string | undefined;
}

export interface NodeRequest {
  readonly method?: 'PUT' | 'POST' | 'DELETE';
  /**
   * Set this for a POST request that only reads. If no response arrives, the error then does not warn that the request
   * may have taken effect.
   */
  readonly isRead?: boolean;
  /** The part of the path after `/rpc`. */
  readonly path?: string;
  /** The whole path of a status page, such as `/tables`. It replaces `path`. */
  readonly page?: string;
  readonly query: Readonly<Record<string, string | Uint8Array | undefined>>;
  readonly headers?: Readonly<Record<string, string>>;
  /** Pass the same object with requests that must all reach one topic, such as the pages of a scan. */
  readonly sameTopic?: SameTopic | undefined;
  readonly body?: Uint8Array<ArrayBuffer>;
  readonly signal?: AbortSignal;
}

/** The timeout is longer than a node waits for Kafka by default, so that the node can report the outcome of a write. */
const timeoutMs = 30_000;
/** Matches the network errors which prove that the request did not reach the node. */
const notSent = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|(UND_ERR_)?CONNECT_TIMEOUT)$/;
const topicIdHeader = 'bitacora-topic-id';

/** The error for a request that the node has refused, or whose outcome is unknown. */
export class NodeError extends FatalError {
  override readonly exitCode: number;
  /** An error code of docs/reference/OPERATIONS.md, or undefined if the error has no response of a node. */
  readonly code: string | undefined;
  /** The status of the response, or 503 if there was none. */
  readonly status: number;
  /** Whether the same request may succeed later. */
  readonly isPassing: boolean;
  /** The problem document of the response, if it had one. */
  readonly problem: object | undefined;

  constructor(
    message: string,
    { code, status = 503, problem, cause }: { code?: string; status?: number; problem?: object; cause?: unknown } = {},
  ) {
    super(message, { cause });
    this.code = code;
    this.status = status;
    this.problem = problem;
    this.isPassing = status >= 502 || status === 429;
    // The exit codes differ so that scripts do not mistake a node that is down for a key that does not exist.
    this.exitCode = code === 'key_not_found' || code === 'condition_failed' ? 1 : 3;
  }
}

/** Sends a request to a node, and returns the JSON text of the response. Throws a `NodeError` if the request fails. */
export async function askNode(flags: ValuesOf<typeof nodeFlags>, request: NodeRequest): Promise<string> {
  const timed = { signal: AbortSignal.timeout(timeoutMs), ...request };
  const failed = (error: Error): never => fail(flags.node, error, request);
  // Uses `fetch` if a proxy is wanted, because in some versions of Node.js only `fetch` supports one.
  if (process.env.NODE_USE_ENV_PROXY) return (await (await openResponse(flags, timed)).text().catch(failed)).trimEnd();
  const { status, headers, text } = await exchange(...httpOf(flags, timed)).catch(failed);
  if (status >= 300) throw errorOf(flags.node, status, text);
  if (request.sameTopic) request.sameTopic.topicId ??= headers[topicIdHeader] as string | undefined;
  return text.trimEnd();
}

/**
 * Sends a request, and returns the response with its body unread. Throws a `NodeError` unless the request has
 * succeeded.
 */
export async function openResponse(flags: ValuesOf<typeof nodeFlags>, request: NodeRequest): Promise<Response> {
  const response = await fetch(...httpOf(flags, request)).catch((error) => fail(flags.node, error, request));
  if (!response.ok) throw errorOf(flags.node, response.status, await response.text().catch(() => ''));
  if (request.sameTopic) request.sameTopic.topicId ??= response.headers.get(topicIdHeader) ?? undefined;
  return response;
}

/** Returns the URL of a request, and its method, headers, body and signal. */
function httpOf({ node, table, token }: ValuesOf<typeof nodeFlags>, request: NodeRequest) {
  const { path = '', page = `/rpc${path}`, query, headers, sameTopic = {}, isRead: _, ...init } = request;
  const parameters = Object.entries({ ...query, table }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${percentEncoded(value)}`,
  );
  const login = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const topic = sameTopic.topicId === undefined ? {} : { [topicIdHeader]: sameTopic.topicId };
  // Some firewalls refuse a request without a user agent.
  const allHeaders: Record<string, string> = { accept: '*/*', 'user-agent': 'node', ...login, ...topic, ...headers };
  return [`${node}${page}?${parameters.join('&')}`, { ...init, headers: allHeaders }] as const;
}

export function percentEncoded(value: string | Uint8Array): string {
  return Buffer.from(value as string)
    .toString('hex')
    .replace(/../g, '%$&');
}

function fail(node: string, error: Error, { method, isRead }: NodeRequest): never {
  const code = ((error.cause ?? error) as NodeJS.ErrnoException).code ?? '';
  const [reason] = rootMessage(error).split('\n');
  const message = `no response from ${node} (${reason}); ${adviceFor(code, isRead ? undefined : method)}`;
  throw new NodeError(message, { cause: error });
}

function adviceFor(code: string, method: NodeRequest['method']): string {
  if (/CERT|SIGNATURE/.test(code)) return 'set NODE_EXTRA_CA_CERTS to the file of its certificate authority';
  if (/SSL|EPROTO/.test(code)) return 'if it does not speak TLS, write http:// in place of https://';
  if (notSent.test(code)) return 'start a node with "bitacora start", or name another with --node or BITACORA_URL';
  if (method === 'POST') return 'the request may have succeeded: run the command again';
  if (method !== undefined) return 'the write may have succeeded: read the key, or write again';
  return 'try again, or name another node with --node or BITACORA_URL. If it speaks TLS, write https://';
}

function errorOf(node: string, status: number, body: string): NodeError {
  let problem: { readonly code?: unknown; readonly detail?: unknown } | null = null;
  try {
    problem = JSON.parse(body);
  } catch {
    // A body that is not JSON does not come from the HTTP API of a node. The check below reports that.
  }
  const { code, detail } = problem ?? {};
  if (typeof code !== 'string') {
    const said = JSON.stringify(body.trim().slice(0, 100));
    return new NodeError(`${node} is not the HTTP API of a node: it returned ${status} ${said}`, { status });
  }
  const advice = code === 'login_required' ? ' Set BITACORA_TOKEN to a token of its ACCESS_FILE.' : '';
  return new NodeError(`${detail}${advice}`, { code, status, problem: problem! });
}
