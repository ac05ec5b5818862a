import { readdirSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import { readIssuers } from '../../../../src/runtime/logins/settings.ts';
import { parseYaml } from '../../../../src/runtime/options/yaml-file.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { TestIssuer } from '../../../support/fakes/issuer.ts';
import { AccessFile } from '../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';

const folder = new URL('../../../../dist/console/', import.meta.url);
const html = { Accept: 'text/html,application/xhtml+xml,*/*;q=0.8' };

const namesIn = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map((match) => match[1]!);

describe('the console', () => {
  let node: TestNode;
  before(async () => {
    node = await startReadyNode();
  });
  after(() => node.stop());

  it('is a page for browsers, and a list of requests for everybody else', async () => {
    const page = await ask(node, 'GET', '/', { headers: html });
    expect([page.status, page.headers['content-type']]).to.deep.equal([200, 'text/html; charset=utf-8']);
    for (const headers of [{}, { Accept: '*/*' }, { Accept: 'application/json' }]) {
      const { status, headers: fields, text } = await ask(node, 'GET', '/', { headers });
      expect([status, fields['content-type'], fields.vary]).to.deep.equal([200, 'text/plain; charset=utf-8', 'Accept']);
      expect(text).to.include('/openapi.json');
    }
  });

  it('consists of files that a browser loads again only when they have changed', async () => {
    const names = readdirSync(folder).filter((name) => name !== 'index.html');
    for (const path of ['/', ...names.map((name) => `/console/${name}`)]) {
      const packed = { ...html, 'Accept-Encoding': 'gzip' };
      const { status, headers, body } = await ask(node, 'GET', path, { headers: packed });
      expect([status, headers['cache-control']]).to.deep.equal([200, 'no-cache']);
      expect(gunzipSync(body).equals((await ask(node, 'GET', path, { headers: html })).body)).to.equal(true);
      const again = { ...packed, 'If-None-Match': String(headers.etag) };
      const second = await ask(node, 'GET', path, { headers: again });
      expect([second.status, second.body.length]).to.deep.equal([304, 0]);
    }
  });

  it('has a small first load, without the login, downloads, the SQL page and explore', async () => {
    const page = await ask(node, 'GET', '/', { headers: html });
    const names = new Set(namesIn(page.text, /"console\/(.+?)"/g));
    const later: string[] = [];
    let minifiedBytes = page.body.length;
    // The set grows meanwhile.
    for (const name of names) {
      const { status, text, body } = await ask(node, 'GET', `/console/${name}`);
      expect(status, name).to.equal(200);
      minifiedBytes += body.length;
      for (const imported of namesIn(text, /(?:from|import)"\.\/(.+?)"/g)) {
        names.add(imported);
      }
      later.push(...namesIn(text, /import\("\.\/(\w+)-/g));
    }
    expect(later).to.include.members(['login', 'provider', 'download', 'sql', 'explore', 'search']);
    expect(minifiedBytes).to.be.lessThan(200_000);
  });

  it('may load and ask only its own node, stands in no other page, and makes no HTML out of text', async () => {
    for (const path of ['/', '/console/app.js']) {
      const { headers } = await ask(node, 'GET', path, { headers: html });
      expect(headers).to.include({ 'x-frame-options': 'DENY', 'x-content-type-options': 'nosniff' });
      const policy = String(headers['content-security-policy']).split('; ');
      expect(policy).to.include.members(["default-src 'none'", "script-src 'self'", "connect-src 'self'"]);
      expect(policy).to.include.members(["frame-ancestors 'none'", "require-trusted-types-for 'script'"]);
    }
  });

  it('may also ask the issuers at which it logs in, and their token endpoints', async () => {
    const issuer = await TestIssuer.start();
    issuer.discovery = { token_endpoint: 'https://tokens.example/oauth; script-src *' };
    const without = await TestIssuer.start();
    const file = new AccessFile({});
    const issuers = [{ ...issuer.settings(), consoleClient: 'console' }, without.settings('machines')];
    const own = await startReadyNode({ accessFile: file.path, issuers });
    try {
      // A token waits for the discovery.
      await ask(own, 'GET', '/tables', { headers: { Authorization: `Bearer ${issuer.token()}` } });
      const { etag } = (await ask(node, 'GET', '/', { headers: html })).headers;
      const { status, headers } = await ask(own, 'GET', '/', { headers: { ...html, 'If-None-Match': String(etag) } });
      expect(status).to.equal(304);
      expect(headers['content-security-policy']).to.include(
        `connect-src 'self' ${issuer.url} https://tokens.example; base`,
      );
    } finally {
      await Promise.all([own.stop(), issuer.stop(), without.stop()]);
      file.remove();
    }
  });

  it('takes further parameters of a login from the configuration, but none that it sets itself', () => {
    const read = (more: string) =>
      readIssuers(parseYaml('file', `acme: { url: "https://login.example", audience: a, ${more} }`), '.')[0];
    const parameters = { scope: 'openid offline_access', audience: 'a' };
    const given = `consoleParameters: ${JSON.stringify(parameters)}`;
    expect(read(`consoleClient: c, ${given}`)?.consoleParameters).to.deep.equal(parameters);
    expect(() => read(given)).to.throw('consoleParameters needs "consoleClient"');
    expect(() => read('consoleClient: c, consoleParameters: { redirect_uri: x }')).to.throw(
      'sets "redirect_uri" itself',
    );
  });

  it('takes the answer of a provider in its address, and no other parameters', async () => {
    expect((await ask(node, 'GET', '/?code=c&state=s&session_state=x', { headers: html })).status).to.equal(200);
    expect((await ask(node, 'GET', '/?key=city', { headers: html })).status).to.equal(400);
  });
});
