import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { deferred } from '../../src/runtime/promises.ts';
import { startBrowser } from '../support/clients/browser.ts';
import { ask } from '../support/clients/http-client.ts';
import { bearer } from '../support/fakes/issuer.ts';
import { OidcProvider, resource } from '../support/fakes/oidc-provider.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { AccessFile, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { until } from '../support/until.ts';

const users = { ana: { team: 'shop' }, olga: { team: 'ops' }, nemo: {} };

describe('a login of the console at an identity provider', function () {
  this.timeout(60_000);
  let browser: Browser;
  let page: Page;
  let acme: OidcProvider;
  /** The node's settings for this provider lack `resource`, so its tokens are opaque. */
  let other: OidcProvider;
  let file: AccessFile;
  let node: TestNode;
  let proxy: Server;
  let url: string;
  let proxyUrl: string;
  let complaints: string[];
  let requests: string[];

  before(async function () {
    browser = await orSkip(this, startBrowser({ hosts: ['plain.test'], isWhole: true }));
    [acme, other] = await Promise.all([OidcProvider.start(), OidcProvider.start()]);
    file = new AccessFile({});
    const lines = 'shop jwt:acme/team=shop read:test write:test\nops jwt:acme/team=ops read status';
    file.write(linesOf({ root: ['admin'] }) + lines);
    const common = { audience: 'bitacora', consoleClient: 'console' };
    const issuers = [
      { name: 'acme', url: acme.url, ...common, consoleParameters: { scope: 'openid tables', resource } },
      { name: 'other', url: other.url, ...common },
    ];
    node = await startReadyNode({ accessFile: file.path, issuers });
    url = `http://127.0.0.1:${node.port}/`;
    proxy = createServer((incoming, response) => {
      const { url: path = '', method, headers } = incoming;
      if (!path.startsWith('/data/')) return void response.writeHead(404).end();
      const sent = request(url + path.slice('/data/'.length), { method, headers, agent: false }, (answer) => {
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
      });
      response.on('close', () => sent.destroy());
      incoming.pipe(sent).on('error', () => response.destroy());
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    proxyUrl = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/data/`;
    for (const provider of [acme, other]) provider.serve([url, proxyUrl], users);
    await put('treasure');
  });
  beforeEach(async () => {
    complaints = [];
    requests = [];
    acme.hasRefreshTokens = true;
    acme.grants.length = 0;
    acme.tokenLifeSeconds = 600;
    node.clock.wallMs = Date.now() + 300_000;
    page = await browser.newPage();
    page.on('request', (sent) => requests.push(sent.url()));
    page.on('pageerror', ({ message }) => complaints.push(message));
    page.on('console', (line) => {
      if (line.type() === 'error' && !line.text().startsWith('Failed to load resource')) complaints.push(line.text());
    });
  });
  afterEach(async () => {
    await page.close();
    expect(complaints).to.deep.equal([]);
  });
  after(async () => {
    await browser?.close();
    proxy?.close();
    await Promise.all([node?.stop(), acme?.stop(), other?.stop()]);
    file?.remove();
  });

  const put = (body: string) => ask(node, 'PUT', '/rpc?key=secret', { headers: bearer(tokenOf('root')), body });
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
  const shows = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const showsValue = (text: string) => page.getByRole('region', { name: 'Value' }).getByText(text).waitFor();
  const logIn = async (user: string, issuer = 'acme') => {
    await click(`Log in with ${issuer}`);
    await page.getByRole('link', { name: user }).click();
  };
  const stored = async () => JSON.parse(await page.evaluate<string>("sessionStorage['bitacora-login'] ?? 'null'"));
  /** Changes the login that the tab keeps, as time would. */
  const change = (statement: string) =>
    page.evaluate(`{
      const login = JSON.parse(sessionStorage['bitacora-login']);
      ${statement};
      sessionStorage['bitacora-login'] = JSON.stringify(login);
    }`);

  it('returns to the page that was asked for, also under the path of a proxy, lasts over a reload, is renewed, and ends', async () => {
    const address = `${proxyUrl}#/keys/test?key=secret`;
    await page.goto(address);
    await logIn('ana');
    await showsValue('treasure');
    expect(page.url()).to.equal(address);
    await shows(`curl -H "Authorization: Bearer $TOKEN" '${proxyUrl}rpc?table=test&key=secret'`);
    requests.length = 0;
    await page.reload();
    await showsValue('treasure');
    // The size limit of the first load leaves these files out, and this token lacks the right "status".
    expect(requests.filter((each) => /login|oauth|download|cluster|metrics/.test(each))).to.deep.equal([]);
    expect(await page.locator('#nav a, .problem').allTextContents()).to.deep.equal(['Rows', 'Changes']);
    await change("login.token = 'refused'");
    const renewed = page.waitForRequest(`${acme.url}/token`);
    await click('Edit');
    await click('Save');
    await shows('Saved.');
    expect(acme.grants).to.deep.equal(['authorization_code', 'refresh_token']);
    // The provider's response has named only this one of the configured scopes.
    expect((await renewed).postDataJSON()).to.include({ scope: 'tables' });

    await click('Your token');
    expect(await page.locator('dialog pre').textContent()).to.equal((await stored()).token);
    await page.keyboard.press('Escape');

    const { refreshToken } = (await stored()).grant;
    const revocation = deferred<void>();
    await page.route(/revocation/, (route) => revocation.promise.then(() => route.continue()));
    await click('Log out ana');
    // A click on a login button would be lost, because the browser is about to leave for the provider.
    await page.locator('#nav a').first().waitFor({ state: 'detached' });
    await shows(/^Log(ging out| in)/);
    expect(await page.locator('main').textContent()).to.equal('Logging out …');
    revocation.resolve();
    await page.getByRole('button', { name: 'End the session' }).waitFor();
    expect(new URL(page.url()).searchParams.get('logout_uri')).to.equal(proxyUrl);
    const body = new URLSearchParams({
      grant_type: 'refresh_token',
      client_id: 'console',
      refresh_token: refreshToken,
    });
    const renewal = await fetch(`${acme.url}/token`, { method: 'POST', body });
    expect(await renewal.json()).to.include({ error: 'invalid_grant' });
    await click('End the session');
    await logIn('olga');
    await page.getByRole('heading', { name: 'Nodes' }).waitFor();
  });

  it('[release] renews its token once when it is due, and goes on with a stream when the token expires', async () => {
    await page.goto(`${url}#/changes/test`);
    await logIn('ana');
    await shows('Waiting for changes.');
    const { token, renewAtMs, grant } = await stored();
    expect(grant.expiresAtMs - renewAtMs).to.be.within(140_000, 160_000);
    await change('login.renewAtMs = 1');
    // The page then sends several requests at once.
    await page.reload();
    await until(async () => (await stored()).token !== token);
    const isShown = (text: string) => until(() => page.getByText(text).first().isVisible(), { pause: () => put(text) });
    await isShown('silver');
    await page.evaluate(`new MutationObserver(() => {
      for (const { textContent } of document.querySelectorAll('.problem')) console.error(textContent);
    }).observe(document.body, { childList: true, subtree: true })`);
    acme.tokenLifeSeconds = 7_200;
    const reconnected = page.waitForResponse((response) => response.url().includes('/rpc/watch') && response.ok());
    node.clock.wallMs += 3_600_000;
    await reconnected;
    await isShown('treasure');
    expect(acme.grants).to.deep.equal(['authorization_code', 'refresh_token', 'refresh_token']);
  });

  it('[release] keeps its token while the provider is down, and renews it afterwards', async () => {
    await page.goto(`${url}#/keys/test?key=secret`);
    await logIn('ana');
    await showsValue('treasure');
    const { token } = await stored();
    await page.route(`${acme.url}/**`, (route) => route.abort());
    await change('login.renewAtMs = 1');
    await page.reload();
    await until(async () => (await stored()).renewAtMs > 1);
    await showsValue('treasure');
    expect(await stored()).to.include({ token });
    expect(await page.locator('.problem').count()).to.equal(0);
    await page.unrouteAll();
    await change('login.renewAtMs = 1');
    await until(async () => (await stored()).token !== token);
    expect(acme.grants).to.deep.equal(['authorization_code', 'refresh_token']);
  });

  it('[release] asks who logs in after a logout that cannot end the session at the provider', async () => {
    await page.route(/openid-configuration/, async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, json: { ...(await response.json()), end_session_endpoint: undefined } });
    });
    await page.goto(url);
    await logIn('ana');
    await click('Log out ana');
    await page.getByRole('button', { name: 'Log in with acme' }).waitFor();
    expect(await page.evaluate('JSON.stringify([sessionStorage, localStorage])')).to.equal(
      '[{},{"bitacora-logged-out":""}]',
    );
    // Without `prompt=login`, the provider would let Ana in again at once.
    await logIn('ana');
    await page.getByRole('button', { name: 'Log out ana' }).waitFor();
    expect(await page.evaluate('localStorage.length')).to.equal(0);
  });

  it('[release] offers a login again if the user comes back from the logout page of the provider', async () => {
    await page.goto(url);
    await logIn('ana');
    // After status 204 the page stays as it is, like one that the browser keeps for the back button.
    await page.route(/session\/end/, (route) => route.fulfill({ status: 204 }));
    await Promise.all([page.waitForRequest(/session\/end/), click('Log out ana')]);
    // Playwright's locators would wait for the end of that navigation.
    const has = (text: string) => until(() => page.evaluate<boolean>(`document.body.innerText.includes('${text}')`));
    await has('Logging out');
    await page.evaluate("dispatchEvent(new Event('pageshow'))");
    await has('Log in with acme');
  });

  it('[release] asks again for keys and for changes after status 429', async () => {
    const refuseOnce = (path: RegExp) =>
      page.route(path, (route) => route.fulfill({ status: 429, json: { title: 'Too many requests' } }), { times: 1 });
    await page.goto(`${url}#/keys/test`);
    await refuseOnce(/rpc\/scan/);
    await logIn('ana');
    await page.getByRole('link', { name: 'secret' }).waitFor();
    await refuseOnce(/rpc\/watch/);
    await page.getByRole('link', { name: 'Changes' }).click();
    await page.getByRole('heading', { name: /Changes/ }).waitFor({ state: 'attached' });
    await until(() => page.getByText('treasure').first().isVisible(), { pause: () => put('treasure') });
    const timesAsked = (path: string) => requests.filter((each) => each.includes(path)).length;
    expect(Math.min(timesAsked('/rpc/scan'), timesAsked('/rpc/watch'))).to.be.above(1);
  });

  it('[release] opens no stream in a tab that was hidden while its page was loading', async () => {
    await page.goto(`${url}#/changes/test`);
    await page.addInitScript(`{
      let isHidden = false;
      Object.defineProperty(document, 'hidden', { get: () => isHidden });
      const send = fetch;
      streams = 0;
      fetch = (address, options) => {
        if (sessionStorage['bitacora-login'] && String(address).endsWith('/tables')) isHidden = true;
        if (String(address).includes('/rpc/watch') && !options.signal.aborted) streams += 1;
        return send(address, options);
      };
    }`);
    await logIn('ana');
    await page.getByRole('heading', { name: /Changes/ }).waitFor({ state: 'attached' });
    expect(await page.evaluate('streams')).to.equal(0);
  });

  it('[release] asks for a new login when a token without a refresh token expires, and keeps the page', async () => {
    acme.hasRefreshTokens = false;
    await page.goto(`${url}#/keys/test?key=secret`);
    await logIn('ana');
    await showsValue('treasure');
    await change('login.grant.expiresAtMs = 1');
    node.clock.wallMs += 3_600_000;
    await shows('Your login has expired.');
    node.clock.wallMs -= 3_600_000;
    await click('Log in with acme');
    await showsValue('treasure');
  });

  it('[release] takes no code with another state or issuer, and shows the refusal of a provider as text', async () => {
    await page.goto(`${url}#/changes/test`);
    const begin = async () => {
      await click('Log in with acme');
      await page.getByRole('link', { name: 'cancel' }).waitFor();
      return new URL(requests.findLast((each) => each.includes('/auth?'))!).searchParams.get('state');
    };
    await logIn('cancel');
    await shows('acme has refused the login: The user said <b>no</b> (access_denied).');
    expect(page.url()).to.equal(`${url}#/changes/test`);
    const state = await begin();
    await page.goto(`${url}?code=c&state=another&iss=${acme.url}`);
    await shows('This login was not begun in this tab');
    expect(page.url()).to.equal(url);
    await page.goto(`${url}?code=c&state=${state}&iss=${other.url}`);
    await shows(/The response of acme is not valid: .*issuer/);
    expect(requests.filter((each) => each.endsWith('/token'))).to.deep.equal([]);
  });

  it('[release] says why a provider cannot be reached, a token is refused, or a user sees nothing', async () => {
    await page.goto(url);
    await page.route(/openid-configuration/, (route) => route.abort());
    await click('Log in with acme');
    await shows(`The browser cannot reach acme at ${acme.url}.`);
    await expectAccessible(page);
    await page.unrouteAll();
    await logIn('nemo');
    await shows('You are logged in, but have no right to any table.');
    await expectAccessible(page);
    await page.evaluate('sessionStorage.clear()');
    await logIn('ana', 'other');
    await shows('The node does not accept the token from other. It is neither in the access file');
  });

  it('[release] says what to do on a page without TLS, where a token still logs in', async () => {
    await page.goto(`http://plain.test:${node.port}/#/keys/test?key=secret`);
    await shows('Open the console with https, or at localhost.');
    expect(await page.getByRole('button', { name: 'Log in with acme' }).isDisabled()).to.equal(true);
    await page.getByLabel('Name').fill('root');
    await page.getByLabel('Token').fill(tokenOf('root'));
    await click('Log in');
    await showsValue('treasure');
  });
});
