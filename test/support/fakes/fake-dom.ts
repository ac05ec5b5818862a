// The part of the DOM that the console needs to draw its pages. It has no styles, layout or focus.

export class FakeNode {
  readonly nodeName: string;
  readonly childNodes: FakeNode[] = [];
  nodeValue: string | null;
  parentElement: FakeElement | null = null;

  constructor(nodeName: string, nodeValue: string | null = null) {
    this.nodeName = nodeName;
    this.nodeValue = nodeValue;
  }

  get firstChild(): FakeNode | null {
    return this.childNodes[0] ?? null;
  }

  get nextSibling(): FakeNode | null {
    const siblings = this.parentElement?.childNodes ?? [];
    return siblings[siblings.indexOf(this) + 1] ?? null;
  }

  get textContent(): string {
    return this.nodeValue ?? this.childNodes.map((child) => child.textContent).join('');
  }

  get isConnected(): boolean {
    return this.parentElement?.isConnected ?? this.nodeName === 'body';
  }

  remove(): void {
    const siblings = this.parentElement?.childNodes;
    siblings?.splice(siblings.indexOf(this), 1);
    this.parentElement = null;
  }
}

export class FakeText extends FakeNode {
  get data(): string {
    return this.textContent;
  }
}

export class FakeElement extends FakeNode {
  readonly style = { cssText: '' };
  checked = false;
  readonly #attributes = new Map<string, string>();
  #value: string | undefined;
  #isOpen = false;
  #isValid = true;

  get id(): string {
    return this.getAttribute('id') ?? '';
  }

  get value(): string {
    if (this.nodeName === 'textarea') return this.#value ?? this.textContent;
    if (this.nodeName === 'option') return this.getAttribute('value') ?? this.textContent;
    return this.#value ?? this.querySelector('option[selected]')?.value ?? this.getAttribute('value') ?? '';
  }

  set value(value: string) {
    this.#value = value;
  }

  get open(): boolean {
    return this.#isOpen;
  }

  get children(): FakeElement[] {
    return this.childNodes.filter((child) => child instanceof FakeElement);
  }

  get attributes(): { name: string; value: string }[] {
    return [...this.#attributes].map(([name, value]) => ({ name, value }));
  }

  /** Whether the element is in a closed popover or dialog, or under the attribute `hidden`. */
  get isHidden(): boolean {
    return (this.matches('[popover], dialog, [hidden]') && !this.#isOpen) || this.parentElement?.isHidden === true;
  }

  getAttribute(name: string): string | null {
    return this.#attributes.get(name) ?? null;
  }

  hasAttribute(name: string): boolean {
    return this.#attributes.has(name);
  }

  setAttribute(name: string, value: string): void {
    this.#attributes.set(name, value);
    if (name === 'checked') this.checked = true;
  }

  removeAttribute(name: string): void {
    this.#attributes.delete(name);
  }

  insertBefore(child: FakeNode, next: FakeNode | null): void {
    child.remove();
    child.parentElement = this;
    this.childNodes.splice(next ? this.childNodes.indexOf(next) : this.childNodes.length, 0, child);
  }

  append(child: FakeNode | string): void {
    this.insertBefore(typeof child === 'string' ? new FakeText('#text', child) : child, null);
  }

  before(sibling: FakeNode): void {
    this.parentElement?.insertBefore(sibling, this);
  }

  replaceChildren(...children: FakeNode[]): void {
    for (const child of [...this.childNodes]) child.remove();
    for (const child of children) this.append(child);
  }

  matches(selector: string): boolean {
    return matcherOf(selector)(this);
  }

  closest(selector: string): FakeElement | null {
    return this.matches(selector) ? this : (this.parentElement?.closest(selector) ?? null);
  }

  #collect(matches: Matcher, max: number, found: FakeElement[] = []): FakeElement[] {
    for (const child of this.childNodes) {
      if (found.length >= max || !(child instanceof FakeElement)) continue;
      if (matches(child)) found.push(child);
      child.#collect(matches, max, found);
    }
    return found;
  }

  querySelectorAll(selector: string): FakeElement[] {
    return this.#collect(matcherOf(selector), Infinity);
  }

  querySelector(selector: string): FakeElement | null {
    return this.#collect(matcherOf(selector), 1)[0] ?? null;
  }

  /** Calls the handlers of an event, such as `onclick`, on this element and on its ancestors. */
  fire(type: string, target: FakeElement = this): void {
    const { parentElement } = this;
    const handler = Reflect.get(this, `on${type}`) as ((event: object) => void) | undefined;
    handler?.({ target, currentTarget: this, preventDefault() {} });
    parentElement?.fire(type, target);
  }

  showPopover(): void {
    this.#isOpen = true;
  }

  hidePopover(): void {
    this.#isOpen = false;
  }

  showModal(): void {
    this.#isOpen = true;
  }

  close(): void {
    this.#isOpen = false;
    this.fire('close');
  }

  addEventListener(type: string, handler: () => void): void {
    const before = Reflect.get(this, `on${type}`) as (() => void) | undefined;
    Reflect.set(this, `on${type}`, () => [before?.(), handler()]);
  }

  setCustomValidity(message: string): void {
    this.#isValid = message === '';
  }

  reportValidity(): boolean {
    return this.#isValid && this.children.every((child) => child.reportValidity());
  }

  getBoundingClientRect(): object {
    return {};
  }

  focus(): void {}

  select(): void {}

  setSelectionRange(): void {}

  scrollIntoView(): void {}

  scrollTo(): void {}
}

type Matcher = (element: FakeElement) => boolean;

const matchers = new Map<string, Matcher>();

/** Understands tags, ids, classes, attributes, descendants, lists and `:has(> tag)`. It throws on all else. */
function matcherOf(selector: string): Matcher {
  if (!matchers.has(selector)) {
    const paths = selector.split(', ').map(pathMatcher);
    matchers.set(selector, (element) => paths.some((matches) => matches(element)));
  }
  return matchers.get(selector)!;
}

function pathMatcher(path: string): Matcher {
  const [, parent, tag] = /^(.+):has\(> (\w+)\)$/.exec(path) ?? [];
  if (parent !== undefined) return (each) => each.matches(parent) && each.children.some((child) => child.matches(tag!));
  // A space inside brackets belongs to the value of an attribute.
  const steps = path.split(/ (?![^[]*\])/);
  const parts = steps.pop()!.split(/(?=[#.[])/);
  const all = parts.map(partMatcher);
  if (steps.length > 0) all.push((each) => Boolean(each.parentElement?.closest(steps.join(' '))));
  return (each) => all.every((matches) => matches(each));
}

function partMatcher(part: string): Matcher {
  if (part === '*') return () => true;
  const [, sign, name, value] = /^([#.[]?)([\w-]+)(?:="?([\w :-]+)"?)?\]?$/.exec(part) ?? [];
  if (name === undefined) throw new Error(`The fake DOM does not know the selector "${part}". Use a browser.`);
  if (sign === '#') return ({ id }) => id === name;
  if (sign === '.') return (each) => (each.getAttribute('class') ?? '').split(' ').includes(name);
  if (sign === '') return ({ nodeName }) => nodeName === name;
  return (each) => (value === undefined ? each.hasAttribute(name) : each.getAttribute(name) === value);
}

class FakeInput extends FakeElement {}

class FakeSelect extends FakeElement {}

class FakeFormData extends Map<string | null, string> {
  constructor(form: FakeElement) {
    super(form.querySelectorAll('[name]').map((input) => [input.getAttribute('name'), input.value]));
  }
}

export function createElement(tag: string): FakeElement {
  const Kind = { input: FakeInput, select: FakeSelect }[tag] ?? FakeElement;
  return new Kind(tag);
}

/** Returns the global names of the DOM for a page with this body. `onSave` gets the link of each download. */
export function domOf(body: FakeElement, onSave: (link: FakeElement) => void) {
  return {
    Node: FakeNode,
    Text: FakeText,
    Element: FakeElement,
    HTMLInputElement: FakeInput,
    HTMLSelectElement: FakeSelect,
    FormData: FakeFormData,
    getSelection: () => ({ isCollapsed: true }),
    document: Object.assign(new EventTarget(), {
      body,
      activeElement: body,
      head: { append: (link: FakeElement) => link.fire('load') },
      createElement(tag: string) {
        const element = createElement(tag);
        return tag === 'a' ? Object.assign(element, { click: () => onSave(element) }) : element;
      },
      createElementNS: (_space: string, tag: string) => createElement(tag),
      getElementById: (id: string) => body.querySelector(`#${id}`),
      querySelector: (selector: string) => body.querySelector(selector),
      querySelectorAll: (selector: string) => body.querySelectorAll(selector),
    }),
  };
}
