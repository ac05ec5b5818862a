import { setTimeout } from 'node:timers/promises';
import { isBuildingColumns } from '../../../query/hints/building-columns.ts';
import type { CliContext } from '../../command.ts';
import { askNode, NodeError } from '../../node-request.ts';
import { printableJson } from '../../print/escapes.ts';
import { cutLists, cutNotes } from '../includes.ts';
import type { QueryFlags } from './flags.ts';
import { type Answer, answerOf, notesOn, type Question, workNote } from './question.ts';
import { csvOf, printCsv, tableOf } from './result-text.ts';

/** The most attempts for a query that times out because the node is still building its columns. */
const attemptsMax = 30;
const retryMs = 250;

/**
 * Prints all pages up to the limit. JSON is printed page by page. A table or CSV is printed at the end, because its
 * columns depend on all rows.
 */
export async function printOnce(flags: QueryFlags, question: Question, context: CliContext): Promise<void> {
  const { output, note } = context;
  const { kind, limit } = question;
  const kept: string[] = [];
  const work: Pick<Answer, 'index' | 'examined'>[] = [];
  const cut = new Set<string>();
  const hints = new Map<string, Answer['hints'][number]>();
  let found = 0;
  let hasNotJson = false;
  let page: Answer | undefined;
  do {
    const after = page?.after;
    page = answerOf(question, await ask(flags, question.body(found, { after }), note));
    const wanted = page.items.slice(0, limit - found);
    if (!flags.json) kept.push(...wanted);
    else if (kind === 'count') await output.line(`{"count":${wanted[0]}}`);
    else await output.write(wanted.map((item) => `${printableJson(item)}\n`).join(''));
    if (flags.include.length > 0) for (const list of cutLists(wanted)) cut.add(list);
    found += page.items.length;
    work.push({ index: page.index, examined: page.examined });
    for (const hint of page.hints) hints.set(hint.message, hint);
    hasNotJson ||= page.hasNotJson;
    if (after !== undefined && page.after === after) throw new NodeError(`${flags.node} returned the same page twice`);
  } while (page.after !== undefined && found <= limit && !output.closed.aborted);
  await printKept(flags, question, kept, context);
  if (found === 0 && !flags.json) note('No entry matches.');
  if (found > limit) note(`Stopped after ${limit}; more ${kind} match. Raise --limit, or write --limit all.`);
  for (const line of [...cutNotes(cut), ...notesOn({ ...page, hasNotJson, hints: [...hints.values()] })]) note(line);
  if (!flags.json && !flags.csv) note(workNote(work));
}

/** Prints the items of all pages as CSV or as a table. */
export async function printKept(
  flags: QueryFlags,
  question: Question,
  kept: readonly string[],
  { output, note }: CliContext,
): Promise<void> {
  if (flags.csv) await printCsv(csvOf(question, kept), output);
  else if (kept.length > 0) {
    const { lines, notes } = tableOf(question, kept, output.isTerminal);
    for (const line of lines) await output.write(`${line}\n`);
    for (const line of notes) note(line);
  }
}

async function ask(flags: QueryFlags, body: string, note: CliContext['note'], attempt = 1): Promise<string> {
  const headers = { 'content-type': 'application/json' };
  try {
    return await askNode(flags, { method: 'POST', path: '/query', query: {}, headers, body: Buffer.from(body) });
  } catch (error) {
    if (!(error instanceof NodeError && isBuildingColumns(error)) || attempt >= attemptsMax) throw error;
    if (attempt === 1) note('The node is reading these fields into columns, which makes later queries fast. Waiting …');
    await setTimeout(retryMs);
    return ask(flags, body, note, attempt + 1);
  }
}
