import { Agent } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import { type Clock, pause, withDeadline } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import { sendWithin } from '../../runtime/http-request.ts';
import type { Logger } from '../../runtime/logger.ts';
import { isTls, type RegistryConnection, secureContextOf, urlsOf } from './connection.ts';
import { type LoginHeaders, RegistryLogin } from './login.ts';

export interface Response {
  readonly status: number;
  /** The body, or undefined if it is longer than `responseBytesMax`. */
  readonly body: string | undefined;
  readonly retryAfter: string | undefined;
}

interface Server {
  readonly url: string;
  /** The URL without a password. */
  readonly name: string;
  /**
   * Set by a `Retry-After` header. Until `untilMs` on the monotonic clock, requests to this server fail with `error`
   * without being sent.
   */
  pause?: { readonly untilMs: number; readonly error: Error };
}

export const responseBytesMax = 1024 * 1024;
/** Each server gets this long to respond. */
const timeoutMs = 3_000;
/**
 * Allows 32 connections, because one page may need hundreds of schemas, and the timeout also runs while a request waits
 * for a connection.
 */
const agentOptions = { keepAlive: true, maxSockets: 32 };
/** If a `Retry-After` is at most this long, the request waits and is retried. With a longer one, the request fails. */
const patienceMs = 2_000;
const pauseMinMs = 100;
const pauseMaxMs = 10 * 60_000;
/**
 * These statuses mean that all requests to a server will fail: a wrong login, too many requests, or a proxy without a
 * registry behind it.
 */
const downStatuses = [401, 407, 408, 429, 502, 503, 504];
const accept = 'application/vnd.schemaregistry.v1+json, application/json';

/**
 * Sends requests to the servers of one registry, with failover. A request goes to the server that responded last, and
 * to the next if that one fails.
 */
export class RegistryServers {
  readonly #connection: RegistryConnection;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #login: RegistryLogin;
  readonly #servers: readonly Server[];
  readonly #agent = new Agent(agentOptions);
  #current: Server;
  #tlsAgent: TlsAgent | undefined;
  /** The TLS settings that were read last, as JSON. They are compared to detect a change of certificates. */
  #tlsSettings = '';
  #isStopped = false;

  constructor(connection: RegistryConnection, clock: Clock, logger: Logger) {
    this.#connection = connection;
    this.#clock = clock;
    this.#logger = logger;
    this.#login = new RegistryLogin(connection, clock);
    this.#servers = urlsOf(connection).map((url) => ({ url, name: url.replace(/^(\w+:\/\/)?.*@/s, '$1') }));
    this.#current = this.#servers[0]!;
  }

  /** The servers' URLs without passwords, for the log. */
  get name(): string {
    return this.#servers.map(({ name }) => name).join(', ');
  }

  /**
   * Sends a GET request for a URL path of the registry, and rejects if no server works. It retries once in two cases:
   * after a short `Retry-After`, or after a 401 if the login has a fresh access token by then.
   */
  async get(path: string): Promise<Response> {
    const clock = this.#clock;
    const headers = await this.#headers();
    const startMs = clock.monotonicMs();
    try {
      return await this.#askInTurn(path, headers, startMs);
    } catch (error) {
      const pauseEnds = this.#servers.flatMap((server) => server.pause?.untilMs ?? []);
      const resumeAtMs = Math.min(...pauseEnds.filter((untilMs) => untilMs > startMs));
      const waitMs = resumeAtMs - clock.monotonicMs();
      if (waitMs <= patienceMs) {
        await pause(clock, Math.max(0, Math.ceil(waitMs)));
        // Pass at least `resumeAtMs` as the time. A timer may fire a little early, and the server would then still
        // count as paused.
        return this.#askInTurn(path, await this.#headers(), Math.max(resumeAtMs, clock.monotonicMs()));
      }
      const renewed = error instanceof LoginError ? await this.#headers() : headers;
      if (renewed.authorization === headers.authorization) throw error;
      return this.#askInTurn(path, renewed, clock.monotonicMs());
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#agent.destroy();
    this.#tlsAgent?.destroy();
  }

  async #headers(): Promise<LoginHeaders> {
    const headers = await withDeadline(this.#login.headers(), timeoutMs, this.#clock);
    if (headers === undefined) throw new Error(`no token within ${timeoutMs} ms`);
    return headers;
  }

  async #askInTurn(path: string, headers: LoginHeaders, nowMs: number): Promise<Response> {
    const first = this.#current;
    const at = this.#servers.indexOf(first);
    const errors: unknown[] = [];
    let fault: Response | undefined;
    for (const server of [...this.#servers.slice(at), ...this.#servers.slice(0, at)]) {
      try {
        if (server.pause !== undefined && nowMs < server.pause.untilMs) throw server.pause.error;
        const response = await this.#ask(server, path, headers);
        if (response.status === 500) {
          fault = response;
          throw new Error('it returned status 500');
        }
        if (server !== first && this.#current === first) {
          this.#current = server;
          this.#logger.warn(
            `the schema registry at ${first.name} failed (${rootMessage(errors[0])}): using ${server.name}`,
          );
        }
        return response;
      } catch (error) {
        errors.push(error);
      }
    }
    // A 500 is returned instead of thrown, so that it does not count as an outage. Its cause may be just one schema.
    if (fault !== undefined) return fault;
    throw errors.find((error) => error instanceof LoginError) ?? errors[0];
  }

  /** Sends a request to one server. Rejects if the server does not work at all. */
  async #ask(server: Server, path: string, headers: LoginHeaders): Promise<Response> {
    const response = await this.#send(`${server.url}/${path}`, headers);
    const { status, retryAfter } = response;
    if (!downStatuses.includes(status)) return response;
    if (status === 401) {
      this.#login.refused(headers);
      throw new LoginError('it returned status 401; check the login');
    }
    const pauseMs = pauseOf(retryAfter, this.#clock.nowMs());
    if (pauseMs === undefined) throw new StatusError(`it returned status ${status}`);
    const error = new StatusError(
      `it returned status ${status}, and wants no request for ${Math.ceil(pauseMs / 1_000)} s`,
    );
    server.pause = { untilMs: this.#clock.monotonicMs() + pauseMs, error };
    throw error;
  }

  async #send(url: string, headers: LoginHeaders): Promise<Response> {
    if (this.#isStopped) throw new Error('its client has stopped');
    const agent = isTls(url) ? this.#currentTlsAgent() : this.#agent;
    const request = { agent, headers: { accept, ...headers }, responseBytesMax, mayRepeat: () => !this.#isStopped };
    const response = await sendWithin(url, request, timeoutMs, this.#clock);
    return {
      status: response.status,
      body: response.body?.toString('utf8'),
      retryAfter: response.headers['retry-after'],
    };
  }

  /**
   * Returns the TLS agent, which is replaced when the certificates change. Requests that are under way finish on their
   * old connections.
   */
  #currentTlsAgent(): TlsAgent {
    const { ca, cert, key, keyPassword } = this.#connection;
    const settings = JSON.stringify([ca, cert, key, keyPassword]);
    const previous = this.#tlsAgent;
    if (previous !== undefined && settings === this.#tlsSettings) return previous;
    this.#tlsSettings = settings;
    try {
      this.#tlsAgent = new TlsAgent({
        ...agentOptions,
        secureContext: secureContextOf({ ca, cert, key, keyPassword }),
      });
    } catch (error) {
      if (previous === undefined) throw new Error(`the client certificate cannot be used: ${rootMessage(error)}`);
      this.#logger.warn(
        `the new client certificate for the schema registry cannot be used (${rootMessage(error)}): keeping the previous one`,
      );
      return previous;
    }
    for (const idle of Object.values(previous?.freeSockets ?? {}).flat()) idle?.destroy();
    return this.#tlsAgent;
  }
}

/** The server has responded with one of `downStatuses`. */
export class StatusError extends Error {}

/** The registry does not accept the login. */
class LoginError extends StatusError {}

/** Converts `Retry-After`, which has seconds or a date (RFC 9110, section 10.2.3), to a pause in ms. */
function pauseOf(retryAfter: string | undefined, nowMs: number): number | undefined {
  if (retryAfter === undefined) return undefined;
  const pauseMs = /^\d+(\.\d+)?$/.test(retryAfter) ? Number(retryAfter) * 1_000 : Date.parse(retryAfter) - nowMs;
  return Number.isNaN(pauseMs) ? undefined : Math.min(Math.max(pauseMs, pauseMinMs), pauseMaxMs);
}
