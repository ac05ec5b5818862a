import type { CutJson } from '../../../query/past.ts';
import type { ValuesOf } from '../../../runtime/options/read-options.ts';
import type { NodeRequest, nodeFlags } from '../../node-request.ts';
import { cutText } from './report.ts';
import { openPast } from './request.ts';

/** Returns the JSON of a key's value at a moment, and notes which moment that is. Throws a `NodeError`. */
export async function readAsOf(
  flags: ValuesOf<typeof nodeFlags> & { readonly zone: string | undefined },
  query: NodeRequest['query'],
  note: (line: string) => void,
): Promise<string> {
  const json = (await (await openPast(flags, { path: '/past', query })).text()).trimEnd();
  const { asOf, warning } = JSON.parse(json) as { readonly asOf: CutJson; readonly warning?: string };
  if (!flags.json) note(`This is the value as of ${cutText(asOf, flags.zone)}.`);
  if (warning !== undefined) note(warning);
  return json;
}
