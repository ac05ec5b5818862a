import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { gzipSync } from 'node:zlib';
import type { Request, Response } from 'express';
import type { Issuer } from '../../runtime/logins/verify.ts';
import { onDemand, packageOnDemand } from '../../runtime/on-demand.ts';
import { packageFile } from '../../runtime/package-file.ts';
import { packageVersion } from '../../runtime/version.ts';
import { Query } from './parameters.ts';

const express = packageOnDemand<typeof import('express')>('express');
/** The build bundles src/console into this folder. */
const consoleFolder = packageFile('dist/console/');

/**
 * Returns the console's Content-Security-Policy. The console may load files only from this node, and send requests only
 * to this node and to the issuers at which it logs in. No other page may embed it, and its scripts cannot turn text
 * into HTML.
 */
function policyOf(issuers: readonly Issuer[]): string {
  const origins = issuers
    .flatMap(({ url, keys, consoleClient }) => (consoleClient === undefined ? [] : [url, keys.tokenUrl]))
    .flatMap((url) => (URL.canParse(url) && /^https?:\/\/[\w.:-]+$/.exec(new URL(url).origin)?.[0]) || []);
  const asked = ["'self'", ...new Set(origins)].join(' ');
  return (
    `default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src ${asked}; base-uri 'none'; ` +
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
  );
}

/** Returns the handler that serves one file of the console. These files contain no user data, so they need no login. */
function showFile(name: string): (request: Request, response: Response) => void {
  let file: ReturnType<typeof readConsoleFile> | undefined;
  return (request, response) => {
    // Read the file at its first request, because nobody opens the console of most nodes.
    file ??= readConsoleFile(name);
    const isPacked = request.acceptsEncodings('gzip') !== false;
    response.set(file.fields).type(name).vary('Accept-Encoding');
    if (isPacked) response.set('Content-Encoding', 'gzip');
    response.send(isPacked ? file.packed : file.bytes);
  };
}

function readConsoleFile(name: string) {
  const bytes = readFileSync(new URL(name, consoleFolder));
  const fields = {
    // The ETag is weak, because the compressed file has the same one.
    ETag: `W/"${createHash('sha256').update(bytes).digest('base64url').slice(0, 22)}"`,
    'Cache-Control': 'no-cache',
    'X-Frame-Options': 'DENY',
    'X-Content-Type-Options': 'nosniff',
    'Referrer-Policy': 'no-referrer',
  };
  return { bytes, fields, packed: gzipSync(bytes) };
}

export const consolePath = '/console/';
// A node that runs from its sources has no console before the first build.
export const consoleFiles = existsSync(consoleFolder)
  ? readdirSync(consoleFolder).filter((name) => name !== 'index.html')
  : [];

/** The response at `/` for clients that do not ask for HTML, such as curl. */
const overview = `bitacora ${packageVersion()}. Open this address in a browser to see the console.

GET    /rpc?key=K          reads a key
PUT    /rpc?key=K&value=V  sets it
DELETE /rpc?key=K          deletes it
GET    /rpc/scan?prefix=P  lists keys
POST   /rpc/query          finds values by their fields
POST   /rpc/live           streams the results of queries
GET    /rpc/history?key=K  lists the versions of a key
GET    /rpc/watch          streams changes
GET    /health/ready       tells whether the node has caught up
GET    /openapi.json       describes all requests
`;

/**
 * Parses the query string of `/`, but ignores it in a login callback. An identity provider sends the browser back to
 * `/` with parameters that only the console reads.
 */
export class ConsoleQuery extends Query {
  override read(url: string, queryAt: number): ReturnType<Query['read']> {
    return /[?&]state=/.test(url) ? {} : super.read(url, queryAt);
  }
}

const app = onDemand(() => {
  const files = express()().disable('x-powered-by').disable('etag');
  const showIndex = showFile('index.html');
  files.get('/', (request, response) => {
    const showText = () => response.type('text').send(overview);
    response.format({ text: showText, html: () => showIndex(request, response), default: showText });
  });
  for (const name of consoleFiles) files.get(`${consolePath}${name}`, showFile(name));
  return files;
});

/** Responds to a request for `/` or one of `consoleFiles`. */
export function showConsole({ issuers }: { issuers(): readonly Issuer[] }, response: ServerResponse): Promise<void> {
  // Set the policy on every response, even one with status 304, so that browsers with cached files learn of new
  // issuers.
  response.setHeader('Content-Security-Policy', policyOf(issuers()));
  return new Promise((resolve, reject) => {
    response.once('finish', resolve);
    app()(response.req as Request, response as Response, reject);
  });
}
