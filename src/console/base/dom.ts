// Builds and updates the page. Text from the server only ever becomes text nodes and attributes.

/** @typedef {Node | string | number | false | null | undefined} Child */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => unknown)>} Props */

/**
 * Creates an element: `h('p.hint', { id: 'a' }, 'text')`. The properties are optional. A function becomes an event handler, and `true` an
 * attribute without a value.
 * @param {string} name with a class, if it has one
 * @param {Props | Child | Child[]} [first]
 * @param {...(Child | Child[])} more
 * @returns {HTMLElement}
 */
export function h(name, first, ...more) {
  const [tag = '', className] = name.split('.');
  const isProps = typeof first === 'object' && first !== null && !Array.isArray(first) && !(first instanceof Node);
  const props = { class: className, .../** @type {Props} */ (isProps ? first : {}) };
  const children = isProps ? more : [/** @type {Child | Child[]} */ (first), ...more];
  return /** @type {HTMLElement} */ (fill(document.createElement(tag), props, children));
}

/** @param {string} text @param {() => unknown} onclick @param {Props} [props] */
export function button(text, onclick, props) {
  return h('button', { type: 'button', onclick, ...props }, text);
}

/** @param {string} tag @param {Props} props @param {...Child} children */
export function svg(tag, props, ...children) {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), props, children);
}

/** @param {Element} element @param {Props} props @param {(Child | Child[])[]} children */
function fill(element, props, children) {
  for (const [name, value] of Object.entries(props)) {
    if (typeof value === 'function') /** @type {any} */ (element)[name] = value;
    else if (value !== undefined && value !== false) setAttribute(element, name, value === true ? '' : String(value));
  }
  for (const child of children.flat()) {
    if (child !== undefined && child !== null && child !== false) element.append(/** @type {Node | string} */ (child));
  }
  return element;
}

/**
 * Sets an attribute. `style` is set as a property, because the content security policy forbids the attribute.
 * @param {Element} element @param {string} name @param {string} value
 */
function setAttribute(element, name, value) {
  if (name === 'style') /** @type {HTMLElement} */ (element).style.cssText = value;
  else element.setAttribute(name, value);
}

/**
 * Updates the children of `parent` to match `children`, and changes only what differs. So the focus, the selection and the scroll position stay, and
 * screen readers repeat nothing. Elements with an `id` are matched by it, even if they have moved.
 * @param {Element} parent
 * @param {...(Child | Child[])} children
 */
export function show(parent, ...children) {
  const focused = /** @type {HTMLElement | null} */ (document.activeElement);
  const keeper = /** @type {HTMLElement | null | undefined} */ (focused?.closest('[data-keeps-focus]'));
  morph(parent, [...h('div', {}, ...children).childNodes]);
  // Moving an element drops its focus, so restore it. If the element is gone, focus its `data-keeps-focus` ancestor.
  if (keeper && document.activeElement !== focused)
    (focused?.isConnected ? focused : keeper).focus({ preventScroll: true });
}

const handlers = [
  ...['onclick', 'oninput', 'onchange', 'onsubmit', 'onkeydown', 'onblur', 'onmousedown'],
  ...['onpointerdown', 'onpointermove', 'onpointerup', 'onpointercancel', 'onpointerleave'],
];

/** @param {Element} parent @param {ChildNode[]} wanted */
function morph(parent, wanted) {
  const byId = new Map([...parent.children].filter(({ id }) => id !== '').map((child) => [child.id, child]));
  let at = parent.firstChild;
  for (const next of wanted) {
    const id = idOf(next);
    /** @type {ChildNode | null | undefined} */
    const old = id === '' ? at : byId.get(id);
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

/** @param {Element} old @param {Element} next */
function update(old, next) {
  // A redraw keeps what the user has typed, unless the `value` attribute changes.
  const isOther = old instanceof HTMLInputElement && old.getAttribute('value') !== next.getAttribute('value');
  for (const { name } of [...old.attributes]) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) setAttribute(old, name, value);
  for (const name of handlers) /** @type {any} */ (old)[name] = /** @type {any} */ (next)[name];
  morph(old, [...next.childNodes]);
  if (isOther && old !== document.activeElement) old.value = next.getAttribute('value') ?? '';
  if (old instanceof HTMLInputElement) old.checked = next.hasAttribute('checked');
  if (old instanceof HTMLSelectElement) old.value = /** @type {HTMLSelectElement} */ (next).value;
}

/** @param {Node} node */
function idOf(node) {
  return node instanceof Element ? node.id : '';
}

/** These properties turn off an input's automatic corrections. */
export const verbatim = { spellcheck: 'false', autocapitalize: 'none', autocomplete: 'off' };

/** @param {[Child, Child | Child[]][]} facts */
export function factList(facts) {
  const rows = facts.map(([name, value]) => value && h('div', h('dt', name), h('dd', value)));
  return h('dl', rows);
}

/** Returns a click handler that makes a whole row a link. Selecting text does not open it. @param {string} href */
export function opening(href) {
  return (/** @type {MouseEvent & { target: Element }} */ { target }) => {
    if (!target.closest('a, button, .pick') && getSelection()?.isCollapsed) location.assign(href);
  };
}

/** Opens a dialog in place of any other, and removes it when it closes. @param {string} title @param {...(Child | Child[])} content */
export function openDialog(title, ...content) {
  const props = { id: 'dialog', 'aria-label': title, onclose: () => dialog.remove() };
  const dialog = /** @type {HTMLDialogElement} */ (h('dialog.panel', props, h('h2', title), ...content));
  document.getElementById('dialog')?.remove();
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** A button that copies the text of its parent's previous sibling. @param {string} title */
export function copyButton(title) {
  const onclick = async (/** @type {{ target: HTMLElement }} */ { target }) => {
    const source = /** @type {Element} */ (target.parentElement?.previousElementSibling);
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

/** @param {string} id */
export function part(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** @param {string} selector */
export function focus(selector) {
  /** @type {HTMLElement | null} */ (document.querySelector(selector))?.focus();
}

/** @param {string} name @param {string} text @param {string} type */
export function saveFile(name, text, type) {
  const href = URL.createObjectURL(new Blob([text], { type }));
  h('a', { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Waits for `ms`, and then until the page is visible or `signal` aborts. @param {number} ms @param {AbortSignal} signal */
export async function pause(ms, signal) {
  do await new Promise((resolve) => setTimeout(resolve, ms));
  while (document.hidden && !signal.aborted);
}

const whole = new Intl.NumberFormat('en');

/** @param {number} value */
export function count(value) {
  return whole.format(value);
}

/** @param {number} rows */
export function rowCount(rows) {
  return rows === 1 ? '1 row' : `${count(rows)} rows`;
}

/** Formats a number like 0.12, 4.5 or 1,240. @param {number} value */
export function digits(value) {
  return value >= 100 ? count(Math.round(value)) : String(Number(value.toPrecision(2)));
}

/** @param {number} value */
export function bytes(value) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, value)) / 10));
  const scaled = value / 1024 ** power;
  return `${power === 0 || scaled >= 100 ? Math.round(scaled) : scaled.toFixed(1)} ${units[power]}`;
}

/** Formats a duration in one unit, such as 350 ms or 5 min. It uses days only from 48 hours on. @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${Math.floor(ms / 1000)} s`;
  if (ms < 3_600_000) return `${Math.floor(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.floor(ms / 3_600_000)} h`;
  return `${count(Math.floor(ms / 86_400_000))} d`;
}
