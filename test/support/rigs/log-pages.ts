import { askLog } from './log-rig.ts';

/** Runs a query, and follows its cursors to the last page. */
export async function askPages(...[sources, question, options]: Parameters<typeof askLog>) {
  const pages = [await askLog(sources, question, options)];
  while (pages.at(-1)!.after !== undefined) {
    pages.push(await askLog(sources, { ...question, after: pages.at(-1)!.after }, options));
  }
  return pages;
}
