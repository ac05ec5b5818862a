// Shows a value as JSON, text or bytes.

import { isJson, tokenEnd, withoutSpace } from '../../formats/json/text.ts';
import { type Entry, fromBase64, hex } from './api.ts';
import { type Child, count, h } from './dom.ts';

type Form = 'JSON' | 'Text' | 'Hex';

/** Longer values are cut, to keep the browser fast. */
const charactersMax = 100_000;
const hexBytesMax = 8_192;

/** The stored value in each form that it has. */
export interface Forms {
  bytes: Uint8Array;
  text: string | undefined;
  json: string | undefined;
}

export function formsOf({ value, valueJson, schema }: Entry, bytes: Uint8Array): Forms {
  const text = textOf(bytes);
  // The stored text counts as the value's JSON unless the node decoded it to something else, as for a change event.
  const holdsJson = text !== undefined && isJson(text) && (valueJson ?? text).trim() === text.trim();
  return { bytes, text, json: holdsJson ? text : (valueJson ?? (schema ? JSON.stringify(value) : undefined)) };
}

function textOf(bytes: Uint8Array) {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what tells bytes from text.
    return /[\0-\x08\x0e-\x1a]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

export function formNames({ json, text }: Forms): Form[] {
  const names: Form[] = [];
  if (json !== undefined) names.push('JSON');
  if (text !== undefined) names.push('Text');
  return [...names, 'Hex'];
}

export function valueView({ bytes, text = '', json = '' }: Forms, name: Form) {
  if (name === 'Hex') return cut(hexLines(bytes.subarray(0, hexBytesMax)), bytes.length, hexBytesMax, 'bytes');
  const all = name === 'Text' ? text : json;
  const start = all.slice(0, charactersMax);
  return cut(name === 'JSON' && start === all ? coloredJson(json) : start, all.length, charactersMax, 'characters');
}

function cut(shown: Child | Child[], length: number, maximum: number, unit: string) {
  return [
    h(
      'pre.value',
      { tabindex: 0, role: 'region', 'aria-label': 'Value' },
      length === 0 ? h('span.muted', 'empty') : shown,
    ),
    length > maximum && h('p.hint', `The first ${count(maximum)} of ${count(length)} ${unit}.`),
  ];
}

/** Splits JSON into indented tokens. `JSON.parse` would round long numbers. */
function tokensOf(json: string) {
  let depth = 0;
  let last = '';
  const tokens: { text: string; kind: string }[] = [];
  const newLine = () => `\n${'  '.repeat(depth)}`;
  for (let at = 0, end = 0; at < json.length; at = end) {
    end = tokenEnd(json, at);
    const token = json.slice(at, end);
    if (token.trim() === '') continue;
    if (token === ':') {
      tokens.at(-1)!.kind = 'name';
      tokens.push({ text: ': ', kind: '' });
      continue;
    }
    const isEnd = token === '}' || token === ']';
    if (isEnd) depth -= 1;
    const isInside = last === '{' || last === '[';
    const space = isEnd ? (isInside ? '' : newLine()) : isInside || last === ',' ? newLine() : '';
    if (token === '{' || token === '[') depth += 1;
    if (space !== '') tokens.push({ text: space, kind: '' });
    const kind = token.startsWith('"') ? 'string' : /^[{}[\],]/.test(token) ? '' : 'literal';
    tokens.push({ text: token, kind });
    last = token;
  }
  return tokens;
}

function coloredJson(json: string) {
  return tokensOf(json).map(({ text, kind }) => (kind === '' ? text : h(`span.json-${kind}`, text)));
}

export function indent(json: string) {
  return tokensOf(json)
    .map(({ text }) => text)
    .join('');
}

function hexLines(bytes: Uint8Array) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 8) {
    const row = bytes.subarray(at, at + 8);
    const text = Array.from(row, (byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '·')).join('');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex(row).join(' ').padEnd(23)}  ${text}\n`);
  }
  return h('span.hex', lines.join(''));
}

export function preview({ value = '', valueJson, encoding, decodeError }: Entry, lengthMax = 200) {
  if (encoding === 'base64') return h('span.muted', hex(fromBase64(value.slice(0, 64))).join(' '));
  const text = valueJson === undefined ? value : withoutSpace(valueJson);
  return [decodeError !== undefined && h('span.bad', 'not decoded '), text.slice(0, lengthMax).replace(/\s+/g, ' ')];
}

/** Shows a field briefly: text without quotes, anything else as JSON. */
export function fieldView(json: string | undefined) {
  if (json === undefined) return undefined;
  if (json === 'null' || json === '""') return h('i.muted', json);
  if (json.startsWith('"')) return (JSON.parse(json) as string).slice(0, 200);
  return /^[[{]/.test(json) ? h('code', json.slice(0, 200)) : json;
}

export function editable({ json, text }: Forms) {
  return json === undefined ? text : indent(json);
}

/** Marks the lines that `other` lacks. */
export function comparison(title: string, text: string, other: string) {
  const known = new Set(other.split('\n'));
  const lines = text.split('\n').map((line) => (known.has(line) ? `${line}\n` : h('mark', `${line}\n`)));
  return [h('h3', title), h('pre.value', { tabindex: 0, role: 'region', 'aria-label': title }, lines)];
}
