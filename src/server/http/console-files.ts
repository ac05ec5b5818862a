import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { gzipSync } from 'node:zlib';
import type { Request, Response } from 'express';
import { onDemand, packageOnDemand } from '../../runtime/on-demand.ts';
import { packageFile } from '../../runtime/package-file.ts';
import { packageVersion } from '../../runtime/version.ts';

const express = packageOnDemand<typeof import('express')>('express');
const consoleFolder = packageFile(import.meta.url.endsWith('.ts') ? 'src/console/' : 'dist/console/');

/**
 * A file of the console. It has no data, so it needs no login. The browser may only load and ask what this node serves, shows the console
 * in no other page, and refuses to make HTML out of text.
 */
function showFile(name: string): (request: Request, response: Response) => void {
  let file: ReturnType<typeof readConsoleFile> | undefined;
  return (request, response) => {
    // Only when somebody asks: most nodes start without anybody looking.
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
    // Weak, because it is the same for the packed file.
    ETag: `W/"${createHash('sha256').update(bytes).digest('base64url').slice(0, 22)}"`,
    'Cache-Control': 'no-cache',
    'Content-Security-Policy':
      "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
      "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    'X-Frame-Options': 'DENY',
    'X-Content-Type-Options': 'nosniff',
    'Referrer-Policy': 'no-referrer',
  };
  return { bytes, fields, packed: gzipSync(bytes) };
}

export const consolePath = '/console/';
export const consoleFiles = readdirSync(consoleFolder).filter((name) => name !== 'index.html' && !name.endsWith('.ts'));

/** For terminals and scripts at `/`. */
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
export function showConsole(response: ServerResponse): Promise<void> {
  return new Promise((resolve, reject) => {
    response.once('finish', resolve);
    app()(response.req as Request, response as Response, reject);
  });
}
