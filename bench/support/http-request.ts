import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';

export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface HttpAddress {
  readonly url: string;
  /** The certificate of a server with TLS. */
  readonly ca?: string | undefined;
}

/** Sends a request that is not measured, and returns the body of a successful response. */
export async function send({ url, ca }: HttpAddress, { body, ...options }: HttpRequest): Promise<string> {
  const request = ca === undefined ? http.request(url, options) : https.request(url, { ...options, ca });
  const [response] = (await once(request.end(body), 'response')) as [http.IncomingMessage];
  const answer = await text(response);
  if (response.statusCode! >= 300) throw new Error(`${options.path} has answered ${response.statusCode}: ${answer}`);
  return answer;
}
