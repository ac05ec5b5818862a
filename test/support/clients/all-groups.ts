import type { Agent } from 'node:http';
import { parseExactly } from '../judges/exact-json.ts';
import { ask } from './http-client.ts';

export type Group = Readonly<Record<string, unknown>>;

const pagesMax = 1_000;

/**
 * Reads all pages of a query with `group`, from each of the nodes in turn. `members` is its body without the braces.
 * Numbers are `Exact`.
 */
export async function allGroups(
  nodes: readonly { readonly port: number }[],
  members: string,
  agent: Agent,
): Promise<Group[]> {
  const groups: Group[] = [];
  for (let pages = 0, rest = ''; pages < pagesMax; pages += 1) {
    const body = `{${members}${rest}}`;
    const { status, text } = await ask(nodes[pages % nodes.length]!, 'POST', '/rpc/query', { body, agent });
    if (status !== 200) throw new Error(`${body} got ${status}: ${text}`);
    const page = parseExactly(text) as { groups: Group[]; after?: string };
    groups.push(...page.groups);
    if (page.after === undefined) return groups;
    rest = `,"after":"${page.after}"`;
  }
  throw new Error(`{${members}} has more than ${pagesMax} pages`);
}
