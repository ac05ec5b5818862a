import { expect } from 'chai';
import { type Answer, ask } from './http-client.ts';

export interface ToolResult {
  readonly isError: boolean;
  readonly words: string;
  /** The JSON of the second block. */
  readonly text: string;
  // biome-ignore lint/suspicious/noExplicitAny: each tool has data of its own form.
  readonly data: any;
}

export const mcpHeaders = { 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream' };

/** Arguments may be JSON already, for numbers that JavaScript would round. */
export function callMessage(name: string, given: object | string, id = 1): string {
  const json = typeof given === 'string' ? given : JSON.stringify(given);
  return `{"jsonrpc":"2.0","id":${id},"method":"tools/call","params":{"name":"${name}","arguments":${json}}}`;
}

export function toolResult(message: string): ToolResult {
  const { result } = JSON.parse(message);
  expect(result?.content, message).to.have.length(2);
  const [{ text: words }, { text }] = result.content;
  return { isError: result.isError === true, words, text, data: JSON.parse(text) };
}

/** Uses /mcp as a client of the protocol's version 2025-11-25 does. */
export class McpClient {
  readonly #node: { readonly port: number };
  readonly #headers: Record<string, string>;

  constructor(node: { readonly port: number }, token?: string) {
    this.#node = node;
    this.#headers = { ...mcpHeaders, ...(token && { Authorization: `Bearer ${token}` }) };
  }

  post(body: string, headers: Record<string, string> = {}): Promise<Answer> {
    return ask(this.#node, 'POST', '/mcp', { body, headers: { ...this.#headers, ...headers } });
  }

  async toolNames(): Promise<string[]> {
    const { result } = JSON.parse(await this.#message('{"jsonrpc":"2.0","id":1,"method":"tools/list"}'));
    return result.tools.map(({ name }: { name: string }) => name);
  }

  async call(name: string, given: object | string = {}): Promise<ToolResult> {
    return toolResult(await this.#message(callMessage(name, given)));
  }

  async #message(body: string): Promise<string> {
    const { status, text } = await this.post(body);
    expect(status, text).to.equal(200);
    return /^data: (.*)$/m.exec(text)![1]!;
  }
}
