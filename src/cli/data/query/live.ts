import { printable } from '../../../runtime/terminal-text.ts';
import type { CliContext } from '../../command.ts';
import { NodeError } from '../../node-request.ts';
import { NodeStream } from '../../node-stream.ts';
import { memberCells } from '../../print/cells.ts';
import { printableJson } from '../../print/escapes.ts';
import { cutLists, cutNotes } from '../includes.ts';
import type { QueryFlags } from './flags.ts';
import { type LiveView, ResultLog, ResultScreen } from './live-view.ts';
import { answerOf, notesOn, type Question } from './question.ts';
import { type Shown, tableOf } from './result-text.ts';

interface ProblemJson {
  readonly status: number;
  readonly code: string;
  readonly detail: string;
}

/** Prints the query's result, and prints it again whenever it changes, until the command is interrupted. */
export async function printLive(flags: QueryFlags, question: Question, context: CliContext): Promise<void> {
  const { output, interrupted } = context;
  const view = viewOf(flags, question, context);
  let shown: Shown = { lines: [], notes: [] };
  const warn = (warning: string) => view.show({ lines: shown.lines, notes: [printable(warning), ...shown.notes] });
  const stream = new NodeStream({ ...flags, table: undefined }, AbortSignal.any([interrupted(), output.closed]), {
    lost: () => warn(`bitacora: lost the connection to ${flags.node}; reconnecting`),
  });
  const body = Buffer.from(`{"queries":{"query":${question.body(0, { table: flags.table })}}}`);
  const request = {
    method: 'POST',
    path: '/live',
    query: {},
    headers: { 'content-type': 'application/json' },
    body,
  } as const;
  try {
    for await (const line of stream.lines(() => request)) {
      const [result, error] = memberCells(line, ['result', 'error']);
      if (result !== undefined) {
        shown = shownOf(flags, question, result, output.isTerminal);
        await view.show(shown);
      } else if (error !== undefined) {
        const { status, code, detail } = JSON.parse(error) as ProblemJson;
        // Status 422 (too slow, or too many groups) does not end the command, because the table may change so that the
        // query succeeds.
        if (status === 501 || (status < 500 && status !== 422)) throw new NodeError(detail, { code, status });
        await warn(`bitacora: ${detail} The node tries again.`);
      }
    }
  } finally {
    view.close();
  }
}

function viewOf({ json }: QueryFlags, { kind }: Question, { output, note, environment }: CliContext): LiveView {
  if (output.isTerminal && !json && environment.TERM !== 'dumb') return new ResultScreen(output);
  return new ResultLog(output, note, json || kind === 'count' ? '\n' : '\n\n');
}

/**
 * Formats one result of a live query as lines to print and remarks for the user. With --json, a result is one line, so
 * that a program knows where it ends.
 */
function shownOf({ json, include }: QueryFlags, question: Question, result: string, isTerminal: boolean): Shown {
  const { kind, limit } = question;
  const answer = answerOf(question, result);
  const items = answer.items.slice(0, limit);
  const { lines, notes } = json
    ? { lines: [printableJson(`{"${kind}":${kind === 'count' ? items[0] : `[${items}]`}}`)], notes: [] }
    : tableOf(question, items, isTerminal);
  const all = [...notes, ...(include.length > 0 ? cutNotes(cutLists(items)) : [])];
  if (items.length === 0 && !json) all.push('No entry matches.');
  if (answer.items.length > limit) all.push(`Only the first ${limit} ${kind} are shown. Raise --limit for more.`);
  else if (answer.after !== undefined) all.push(`A live result is one page, so more ${kind} may match than are shown.`);
  return { lines, notes: [...all, ...notesOn(answer)] };
}
