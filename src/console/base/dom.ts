// Builds and updates the page. Text from the server only ever becomes text nodes and attributes.

import { counted } from '../../runtime/with-commas.ts';

export type Child = Node | string | number | false | null | undefined;

type Attribute = string | number | boolean | undefined;
type Control = HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement;

/** The type of the element with a name such as `dialog.panel`. */
type ElementOf<Name extends string> = Name extends `${infer Tag}.${string}`
  ? ElementOf<Tag>
  : Name extends keyof HTMLElementTagNameMap
    ? HTMLElementTagNameMap[Name]
    : HTMLElement;

/** An event as a handler of the element `E` gets it. The target may be a child, unless the element is a control. */
export type EventAt<E, Kind = Event> = Kind & { currentTarget: E; target: E extends Control ? E : HTMLElement };

/** A redraw replaces the handlers of these events. */
const redrawnEvents = [
  'click',
  'input',
  'change',
  'submit',
  'keydown',
  'blur',
  'mousedown',
  'pointerdown',
  'pointermove',
  'pointerup',
  'pointercancel',
  'pointerleave',
] as const;
const handlers = redrawnEvents.map((name) => `on${name}` as const);

type Handlers<E> = {
  [Name in (typeof redrawnEvents)[number] as `on${Name}`]?: (event: EventAt<E, HTMLElementEventMap[Name]>) => unknown;
};

/** The attributes and event handlers of an element. */
export type Props<E = HTMLElement> = Handlers<E> & Record<string, Attribute | ((event: never) => unknown)>;

/**
 * Creates an element: `h('p.hint', { id: 'a' }, 'text')`. The properties are optional. A function becomes an event
 * handler, and `true` an attribute without a value.
 * @param name with a class, if it has one
 */
export function h<Name extends string>(
  name: Name,
  first?: Props<ElementOf<Name>> | Child | Child[],
  ...more: (Child | Child[])[]
): ElementOf<Name> {
  const [tag = '', className] = name.split('.');
  const isProps = typeof first === 'object' && first !== null && !Array.isArray(first) && !(first instanceof Node);
  const props = { class: className, ...(isProps ? first : {}) };
  const children = isProps ? more : [first, ...more];
  return fill(document.createElement(tag), props, children) as ElementOf<Name>;
}

export function button(text: string, onclick: () => unknown, props?: Props<HTMLButtonElement>) {
  return h('button', { type: 'button', onclick, ...props }, text);
}

export function svg(tag: string, props: Props, ...children: Child[]) {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), props, children);
}

function fill(element: Element, props: Record<string, unknown>, children: (Child | Child[])[]) {
  for (const [name, value] of Object.entries(props)) {
    if (typeof value === 'function') Reflect.set(element, name, value);
    else if (value !== undefined && value !== false) setAttribute(element, name, value === true ? '' : String(value));
  }
  for (const child of children.flat()) {
    if (child !== undefined && child !== null && child !== false) {
      element.append(typeof child === 'number' ? String(child) : child);
    }
  }
  return element;
}

/** Sets an attribute. `style` is set as a property, because the content security policy forbids the attribute. */
function setAttribute(element: Element, name: string, value: string) {
  if (name === 'style') (element as HTMLElement).style.cssText = value;
  else element.setAttribute(name, value);
}

/**
 * Updates the children of `parent` to match `children`, and changes only what differs. So the focus, the selection and
 * the scroll position stay, and screen readers repeat nothing. Elements with an `id` are matched by it, even if they
 * have moved.
 */
export function show(parent: Element, ...children: (Child | Child[])[]) {
  const focused = document.activeElement as HTMLElement | null;
  const keeper = focused?.closest<HTMLElement>('[data-keeps-focus]');
  morph(parent, [...h('div', {}, ...children).childNodes]);
  // Moving an element drops its focus, so restore it. If the element is gone, focus its `data-keeps-focus` ancestor.
  if (keeper && document.activeElement !== focused) {
    (focused?.isConnected ? focused : keeper).focus({ preventScroll: true });
  }
}

function morph(parent: Element, wanted: ChildNode[]) {
  const byId = new Map([...parent.children].filter(({ id }) => id !== '').map((child) => [child.id, child]));
  let at = parent.firstChild;
  for (const next of wanted) {
    const id = idOf(next);
    const old: ChildNode | null | undefined = id === '' ? at : byId.get(id);
    if (!old || old.nodeName !== next.nodeName || idOf(old) !== id) {
      parent.insertBefore(next, at);
      continue;
    }
    if (old === at) at = at.nextSibling;
    else parent.insertBefore(old, at);
    if (old instanceof Element && next instanceof Element) update(old, next);
    else if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
  }
  while (at !== null) {
    const gone = at;
    at = at.nextSibling;
    gone.remove();
  }
}

function update(old: Element, next: Element) {
  // A redraw keeps what the user has typed, unless the `value` attribute changes.
  const isOther = old instanceof HTMLInputElement && old.getAttribute('value') !== next.getAttribute('value');
  for (const { name } of [...old.attributes]) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) setAttribute(old, name, value);
  for (const name of handlers) {
    const handler = Reflect.get(next, name);
    if (handler !== Reflect.get(old, name)) Reflect.set(old, name, handler);
  }
  // Read the choice first, because `morph` may move the chosen option out of `next`.
  const chosen = next instanceof HTMLSelectElement ? next.value : '';
  morph(old, [...next.childNodes]);
  if (isOther && old !== document.activeElement) old.value = next.getAttribute('value') ?? '';
  if (old instanceof HTMLInputElement) old.checked = next.hasAttribute('checked');
  if (old instanceof HTMLSelectElement) old.value = chosen;
}

function idOf(node: Node) {
  return node instanceof Element ? node.id : '';
}

/** These properties turn off an input's automatic corrections. */
export const verbatim = { spellcheck: 'false', autocapitalize: 'none', autocomplete: 'off' };

export function factList(facts: [Child, Child | Child[]][]) {
  const rows = facts.map(([name, value]) => value && h('div', h('dt', name), h('dd', value)));
  return h('dl', rows);
}

/** Returns a click handler that makes a whole row a link. Selecting text does not open it. */
export function opening(href: string) {
  return ({ target }: MouseEvent & { target: Element }) => {
    if (!target.closest('a, button, .pick') && getSelection()?.isCollapsed) location.assign(href);
  };
}

/** Opens a dialog in place of any other, and removes it when it closes. */
export function openDialog(title: string, ...content: (Child | Child[])[]) {
  const props = { id: 'dialog', 'aria-label': title, onclose: () => dialog.remove() };
  const dialog: HTMLDialogElement = h('dialog.panel', props, h('h2', title), ...content);
  document.getElementById('dialog')?.remove();
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** A button that copies the text of its parent's previous sibling. */
export function copyButton(title: string) {
  const onclick = async ({ target }: { target: HTMLElement }) => {
    const source = target.parentElement!.previousElementSibling!;
    try {
      await navigator.clipboard.writeText(source.textContent ?? '');
      target.textContent = 'Copied';
    } catch {
      // Without TLS there is no clipboard, so select the text instead.
      getSelection()?.selectAllChildren(source);
      target.textContent = 'Selected for you to copy';
    }
  };
  return h('button.primary', { type: 'button', 'aria-live': 'polite', onclick }, title);
}

export function part(id: string) {
  return document.getElementById(id)!;
}

export function focus(selector: string) {
  document.querySelector<HTMLElement>(selector)?.focus();
}

export function saveFile(name: string, text: string, type: string) {
  const href = URL.createObjectURL(new Blob([text], { type }));
  h('a', { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * Returns how long to wait before a load that began at `startMs` is repeated: nine times as long as it took, so that it
 * takes at most a tenth of the node's time.
 */
export function restAfter(startMs: number, leastMs = 1_000) {
  return Math.max(leastMs, 9 * (performance.now() - startMs));
}

/** Waits for `ms`, and then until the page is visible or `signal` aborts. */
export async function pause(ms: number, signal: AbortSignal) {
  do await new Promise((resolve) => setTimeout(resolve, ms));
  while (document.hidden && !signal.aborted);
}

const whole = new Intl.NumberFormat('en');

export function count(value: number) {
  return whole.format(value);
}

export function rowCount(rows: number) {
  return counted(rows, 'row');
}

/** Formats a number like 0.12, 4.5 or 1,240. */
export function digits(value: number) {
  return value >= 100 ? count(Math.round(value)) : String(Number(value.toPrecision(2)));
}

/** Formats a duration in one unit, such as 350 ms or 5 min. It uses days only from 48 hours on. */
export function duration(ms: number) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${Math.floor(ms / 1000)} s`;
  if (ms < 3_600_000) return `${Math.floor(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.floor(ms / 3_600_000)} h`;
  return `${count(Math.floor(ms / 86_400_000))} d`;
}
