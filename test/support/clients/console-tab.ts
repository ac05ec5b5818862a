import { resolveObjectURL } from 'node:buffer';
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { compileFunction } from 'node:vm';
import { build } from 'esbuild';
import { createElement, domOf, FakeElement, type FakeNode } from '../fakes/fake-dom.ts';
import { until } from '../until.ts';

const resolveDir = fileURLToPath(new URL('../../../src/console', import.meta.url));
/** Stack traces show the console's code under this name. */
const filename = 'console-in-a-tab.js';
const bundles = new Map<string, string>();

async function bundleOf(contents: string): Promise<string> {
  if (!bundles.has(contents)) {
    const { outputFiles } = await build({ stdin: { contents, resolveDir }, bundle: true, format: 'esm', write: false });
    bundles.set(contents, outputFiles[0]!.text);
  }
  return bundles.get(contents)!;
}

function storageOf(items = new Map<string, string>()) {
  return {
    getItem: (name: string) => items.get(name) ?? null,
    setItem: (name: string, value: string) => items.set(name, value),
    removeItem: (name: string) => items.delete(name),
  };
}

function nameOf(element: FakeElement): string {
  const label = element.closest('label')?.childNodes.find(({ nodeValue }) => nodeValue !== null);
  return element.getAttribute('aria-label') ?? (label ?? element).textContent;
}

type Reply = Response | Promise<Response> | undefined;

interface Timer {
  readonly call: () => unknown;
  readonly ms: number;
}

interface Login {
  readonly name: string;
  readonly token: string;
}

/**
 * Runs the whole console in the test's own process, on a fake DOM and against a real node. An error of the page is an
 * uncaught one, which fails the test. Tests of layout, focus, keys and accessibility need `startBrowser`.
 */
export class ConsoleTab {
  /** The requests so far, such as `POST /rpc/log`. */
  readonly requests: string[] = [];
  /** The responses so far that have a status of 400 or more, such as `403 /rpc/watch`. */
  readonly refusals: string[] = [];
  /** Returns a response in place of the node's, or undefined to let the request pass. */
  respond: ((path: string, body: string, search: string, options: RequestInit) => Reply) | undefined;
  /** Each call of `performance.now` adds this much to its result, so that load makes no rest of the page longer. */
  msPerCall = 0.001;
  /** The page's `Date.now` is this much ahead of the system's clock. */
  clockOffsetMs = 0;
  readonly #body = createElement('body');
  readonly #location = new URL('about:blank');
  readonly #events = new EventTarget();
  readonly #sent: AbortController[] = [];
  readonly #downloads: FakeElement[] = [];
  /** The addresses to which `back` returns. */
  readonly #earlierHashes: string[] = [];
  /** The timers that wait for `runHeldTimers`. The set is undefined while timers run by themselves. */
  #heldTimers: Set<Timer> | undefined;
  #isClosed = false;
  #nowMs = 0;
  /** Mocha ignores unhandled rejections, so the tab turns those of the page into uncaught errors. */
  readonly #onRejection = (reason: unknown): void => {
    if (reason instanceof Error && reason.stack?.includes(filename)) throw reason;
  };

  async open(url: string, login?: Login): Promise<void> {
    for (const [, tag, id] of readFileSync(`${resolveDir}/index.html`, 'utf8').matchAll(/<(\w+) id="(\w+)"/g)) {
      const part = createElement(tag!);
      part.setAttribute('id', id!);
      this.#body.append(part);
    }
    process.on('unhandledRejection', this.#onRejection);
    // The app polls for ever, so its promise never resolves.
    void this.#run(await bundleOf("import './app.ts';"), url, login);
  }

  /** Runs a module in place of the app. It may import from `src/console`, and assigns its result to `output`. */
  async evaluate<Output>(source: string, url: string, login?: Login): Promise<Output> {
    return this.#run(`let output; ${await bundleOf(source)} return output;`, url, login);
  }

  #run<Output>(code: string, url: string, login: Login | undefined): Promise<Output> {
    this.#location.href = url;
    const now = () => Date.now() + this.clockOffsetMs;
    const globals = {
      ...domOf(this.#body, (link) => this.#downloads.push(link)),
      location: Object.assign(this.#location, {
        assign: (hash: string) => this.go(hash),
        replace: (hash: string) => this.#replace(hash),
      }),
      history: {
        replaceState: (_state: null, _title: string, hash: string) => Object.assign(this.#location, { hash }),
      },
      addEventListener: this.#events.addEventListener.bind(this.#events),
      sessionStorage: storageOf(new Map(login && [['bitacora-login', JSON.stringify(login)]])),
      localStorage: storageOf(),
      isSecureContext: true,
      innerWidth: 1_280,
      innerHeight: 720,
      navigator: {},
      matchMedia: () => ({ matches: false }),
      scrollTo() {},
      performance: { now: () => (this.#nowMs += this.msPerCall) },
      Date: new Proxy(Date, { get: (real, name) => (name === 'now' ? now : Reflect.get(real, name)) }),
      setTimeout: (call: (...values: unknown[]) => void, ms = 0, ...values: unknown[]) => {
        const timer = { call: () => this.#isClosed || call(...values), ms };
        return this.#heldTimers?.add(timer) ? timer : setTimeout(timer.call, ms).unref();
      },
      clearTimeout: (timer: Timer & NodeJS.Timeout) => this.#heldTimers?.delete(timer) || clearTimeout(timer),
      fetch: (to: string, options: RequestInit) => this.#fetch(to, options),
    };
    const main = compileFunction(`'use strict'; return (async () => { ${code} })();`, Object.keys(globals), {
      filename,
    });
    return main(...Object.values(globals));
  }

  #fetch(url: string, options: RequestInit): Promise<Response> {
    const { pathname, search } = new URL(url);
    const request = new AbortController();
    const { signal } = request;
    this.requests.push(`${options.method ?? 'GET'} ${pathname}`);
    return new Promise((resolve, reject) => {
      // A closed tab sends nothing and hears nothing.
      if (this.#isClosed) return;
      const fail = (error: unknown) => this.#isClosed || reject(error);
      options.signal?.throwIfAborted();
      // A browser does not warn of many requests with one signal.
      if (options.signal) setMaxListeners(0, options.signal);
      options.signal?.addEventListener('abort', () => request.abort(options.signal?.reason));
      signal.addEventListener('abort', () => fail(signal.reason));
      this.#sent.push(request);
      const response =
        this.respond?.(pathname, String(options.body ?? ''), search, options) ?? fetch(url, { ...options, signal });
      Promise.resolve(response).then((received) => {
        if (received.status >= 400) this.refusals.push(`${received.status} ${pathname}`);
        resolve(received);
      }, fail);
    });
  }

  go(hash: string): void {
    const before = this.#location.hash;
    this.#replace(hash);
    if (this.#location.hash !== before) this.#earlierHashes.push(before);
  }

  /** Does what the browser's Back button does. */
  back(): void {
    const hash = this.#earlierHashes.pop();
    if (hash === undefined) throw new Error('The tab has no earlier address.');
    this.#replace(hash);
  }

  #replace(hash: string): void {
    const before = this.#location.hash;
    this.#location.hash = hash;
    if (this.#location.hash !== before) setImmediate(() => this.#events.dispatchEvent(new Event('hashchange')));
  }

  /** Makes the page's `performance.now` jump ahead. */
  skip(ms: number): void {
    this.#nowMs += ms;
  }

  /** Makes the timers that the page sets from now on wait for `runHeldTimers`. */
  holdTimers(): void {
    this.#heldTimers = new Set();
  }

  /** Runs the held timers in one turn, the shortest first. Later timers run by themselves again. */
  runHeldTimers(): void {
    const timers = [...(this.#heldTimers ?? [])].sort((a, b) => a.ms - b.ms);
    this.#heldTimers = undefined;
    for (const { call } of timers) call();
  }

  get url(): string {
    return this.#location.href;
  }

  /** The text and the values of all attributes, also of hidden elements. */
  get content(): string {
    const attributes = this.#body.querySelectorAll('*').flatMap((each) => each.attributes);
    return [this.#body.textContent, ...attributes.map(({ value }) => value)].join('\n');
  }

  all(selector: string): FakeElement[] {
    return this.#body.querySelectorAll(selector).filter(({ isHidden }) => !isHidden);
  }

  texts(selector: string): string[] {
    return this.all(selector).map(({ textContent }) => textContent);
  }

  /** Returns the elements that have exactly this label or, if they have no label, this text. */
  named(name: string, selector = 'button'): FakeElement[] {
    return this.all(selector).filter((each) => nameOf(each) === name);
  }

  /** Waits until exactly one element has the name. */
  find(name: string, selector?: string): Promise<FakeElement> {
    return this.#until(`one "${name}"`, () => {
      const found = this.named(name, selector);
      return found.length === 1 && found[0];
    });
  }

  /** Waits until exactly one element matches the selector. */
  one(selector: string): Promise<FakeElement> {
    return this.#until(`one ${selector}`, () => this.all(selector).length === 1 && this.all(selector)[0]);
  }

  /** Waits until the page states the size of its result in exactly these words, such as "2 rows". */
  async hasRows(text: string): Promise<void> {
    await this.find(text, '#result strong');
  }

  /** Waits until the text is a part of what an element shows. */
  async shows(text: string, selector = 'main'): Promise<void> {
    const shownIn = (node: FakeNode): string =>
      node instanceof FakeElement && node.isHidden ? '' : (node.nodeValue ?? node.childNodes.map(shownIn).join(''));
    await this.#until(`"${text}"`, () => this.all(selector).some((each) => shownIn(each).includes(text)));
  }

  #until<Found>(what: string, ask: () => Found | false | undefined): Promise<Found> {
    return until(ask, { timeoutMs: 20_000, what: () => `${what} in: ${this.#body.textContent.slice(0, 3_000)}` });
  }

  async click(name: string, selector?: string): Promise<void> {
    const element = await this.find(name, selector);
    await this.#until(`"${name}" to be enabled`, () => !element.matches('[disabled], [aria-disabled=true]'));
    const [href, popover, type] = ['href', 'popovertarget', 'type'].map((each) => element.getAttribute(each));
    element.fire('click');
    if (href) this.go(href);
    else if (popover) this.#body.querySelector(`#${popover}`)!.showPopover();
    else if (type !== 'button') element.closest('form')?.fire('submit');
    await nextTurn();
  }

  /** Types into the input with this label, or chooses an option of the menu with this label. */
  async fill(label: string, value: string): Promise<void> {
    const control = await this.find(label, 'input, textarea, select');
    const isMenu = control.matches('select');
    if (isMenu) await this.#until(`the option "${value}"`, () => control.children.some((each) => each.value === value));
    control.value = value;
    control.fire(isMenu ? 'change' : 'input');
    await nextTurn();
  }

  async logIn({ name, token }: Login): Promise<void> {
    await this.fill('Name', name);
    await this.fill('Token', token);
    await this.click('Log in');
    await this.find(`Log out ${name}`);
  }

  /** Clicks "Download CSV", and returns the file. */
  async download(): Promise<{ name: string; text: string }> {
    await this.click('Download CSV');
    const link = await this.#until('a download', () => this.#downloads.shift());
    // `Blob.text` would drop a byte order mark.
    const bytes = await resolveObjectURL(link.getAttribute('href')!)!.arrayBuffer();
    return { name: link.getAttribute('download')!, text: Buffer.from(bytes).toString() };
  }

  close(): void {
    this.#isClosed = true;
    process.off('unhandledRejection', this.#onRejection);
    for (const request of this.#sent) request.abort();
  }
}
