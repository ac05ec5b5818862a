import { createInterface } from 'node:readline';
import type { ReadStream } from 'node:tty';
import {
  actionText,
  fieldsFlag,
  leavesWholeRows,
  othersNote,
  ownersNote,
  partitionNotes,
  shortfallOf,
  stayingWords,
  type UndoSummary,
  undoActions,
  writeCountOf,
} from '../../../query/past.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { integer } from '../../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../../runtime/options/read-options.ts';
import { commandLine } from '../../../runtime/shell-words.ts';
import { printable } from '../../../runtime/terminal-text.ts';
import { counted, withCommas } from '../../../runtime/with-commas.ts';
import type { CliContext } from '../../command.ts';
import { NodeError, nodeFlags, type SameTopic } from '../../node-request.ts';
import { plainCommand } from '../../plain-command.ts';
import { printableJson } from '../../print/escapes.ts';
import { groupLines, type Listed, listedOf, rangeLines, summaryLines, wholeRowsNotes } from './report.ts';
import { askPast, inUtc, rangeFlags } from './request.ts';

const undoFlags = {
  ...rangeFlags,
  yes: { help: 'Write without asking.' },
  deleteAdded: {
    help: 'Also delete the added rows that have no earlier record. They may be new, or Kafka may have removed their old values.',
  },
  ifRecords: {
    type: integer(0, Number.MAX_SAFE_INTEGER),
    help: 'Refuse unless the log still has this many records before --since. The command that a plan prints has it with --delete-added.',
  },
} as const;

type Flags = ValuesOf<typeof undoFlags>;

export const undoCommand = plainCommand({
  path: ['undo'],
  summary: 'put back the rows that have changed between two moments',
  flags: undoFlags,
  notes: [
    'It shows its plan, and writes only after a confirmation or with --yes. A row that somebody else has written in between or since is left alone.',
    'On a table that is in use, name the damaged fields with --fields. Each gets its old value unless a later record has changed it, and all else stays as it is now.',
    'Before it writes, it prints a command with fixed positions. If the undo is interrupted, run that one: a duration would mean another range.',
    'Exit code 1 means that the plan was not confirmed, that some rows are unknown or could not be written, or that no changed row has a field of --fields. A token needs the rights history and write, or admin.',
  ],
  examples: [
    'bitacora undo --since 3h --fields price',
    'bitacora undo --since 1h --author deploy',
    'bitacora undo --since 0:2000 --until 0:7100 --yes',
  ],
  async run({ flags: given }, cli) {
    // `sameTopic` ties all requests to one topic, because the plan's positions are valid only in that topic.
    const context = { ...cli, sameTopic: {} };
    const { note } = context;
    const flags = await inUtc(given, note);
    const { deleteAdded, ifRecords } = flags;
    const plan = await step(flags, { deleteAdded, ifRecords }, context);
    const writeCount = writeCountOf(plan);
    const { added } = plan.actions;
    for (const { message } of plan.notes) note(message);
    if (added > 0 && !plan.hasLostRecords && plan.earlierRecords > 0) {
      note(`To delete ${counted(added, 'row')} without an earlier record too, add --delete-added.`);
    }
    const range = { since: plan.since.position, until: plan.until.position };
    if (writeCount === 0) {
      if (flags.json && flags.yes) await step({ ...flags, yes: false }, { ...range, deleteAdded }, context);
      note('There is nothing to write.');
      return conclude(flags, plan, context);
    }
    if (plan.addsOwners) note(ownersNote);
    if (flags.fields.length === 0) for (const line of wholeRowsNotes(plan)) note(line);
    if (plan.staying) note(stayingText(flags, plan));
    const consent = { 'delete-added': deleteAdded, 'if-records': deleteAdded && String(plan.earlierRecords) };
    const selection = selectionOf(flags, plan);
    const fixed = undoLine(flags, { ...selection, ...consent, yes: true });
    if (!flags.yes) await confirm(`Write ${counted(writeCount, 'row')}?`, fixed, context);
    note(`If this is interrupted, finish it with: ${fixed}`);
    const guard = deleteAdded ? plan.earlierRecords : ifRecords;
    const done = await step(flags, { ...range, write: true, deleteAdded, ifRecords: guard }, context).catch((error) => {
      if (!(error instanceof NodeError) || error.code === 'position_gone' || error.code === 'position_unknown') {
        throw error;
      }
      throw new NodeError(
        `${error.message.replace(/\.$/, '')}. Some rows may have been written. To finish, run: ${fixed}`,
      );
    });
    for (const { code, message } of done.notes) {
      if (partitionNotes.includes(code) && !plan.notes.some((told) => told.message === message)) note(message);
    }
    if (done.written !== undefined) {
      const { hasOthers, ...own } = done.written;
      note(
        `To plan an undo of this undo, run: ${undoLine(flags, { ...own, prefix: flags.prefix, fields: selection.fields })}`,
      );
      if (done.actions.done + done.actions.unconfirmed > 0) {
        note('That range has only the writes that this run knows it has made, and none of an earlier run.');
      }
      if (hasOthers && own.author === undefined) note(othersNote);
    }
    conclude(flags, done, context);
  },
});

/** Plans the undo or writes it, and prints the outcome. */
async function step(
  flags: Flags,
  members: { readonly write?: boolean; readonly [member: string]: unknown },
  { output, terminal, sameTopic }: CliContext & { readonly sameTopic: SameTopic },
): Promise<UndoSummary> {
  const listed: Listed[] = [];
  // With --yes, a program gets each row once, with its outcome.
  const isQuiet = flags.json && flags.yes && !members.write;
  const onRow = (json: string) => (flags.json ? output.line(printableJson(json)) : void listed.push(listedOf(json)));
  const { result } = await askPast<UndoSummary>(
    '/undo',
    flags,
    { ...members, ...(isQuiet && { limit: 0 }) },
    { terminal, onRow, sameTopic },
  );
  if (flags.json) {
    await output.line(printableJson(JSON.stringify({ [members.write ? 'result' : 'plan']: result })));
    return result;
  }
  const groups = undoActions.flatMap((action) => {
    const count = result.actions[action] ?? 0;
    const isWrite = action === 'restore' || action === 'delete';
    const isListed = action !== 'done' && !(isWrite && members.write);
    const title = `${withCommas(count)} ${actionText(action, count, !members.write)}`;
    return groupLines(title, count, isListed ? listed.filter((row) => row.action === action) : []);
  });
  if (members.write && result.moving) {
    const title = `${withCommas(result.moving)} of the written rows moved to another partition`;
    // An undo by field has listed these rows as unconfirmed.
    const moved = listed.filter(({ move }) => move !== undefined && flags.fields.length === 0);
    groups.push(...groupLines(title, result.moving, moved, writeCountOf(result) + result.actions.unconfirmed));
  }
  const head = members.write ? ['Outcome'] : [...rangeLines(result, flags.zone), ...summaryLines(result)];
  await output.line([...head, ...groups, ''].join('\n'));
  return result;
}

function undoLine({ node, table }: Flags, more: Parameters<typeof commandLine>[1]): string {
  return commandLine(['undo'], { node: node !== nodeFlags.node.default && node, table, ...more });
}

async function confirm(question: string, fixed: string, { stdin, note }: CliContext): Promise<void> {
  if (!(stdin as Partial<ReadStream>).isTTY) {
    throw new FatalError(`nothing was written. To write this plan, run: ${fixed}`);
  }
  note(`${question} [y/N]`);
  const lines = createInterface({ input: stdin, terminal: false });
  const answer = await new Promise<string>((resolve) => lines.once('line', resolve).once('close', () => resolve('')));
  lines.close();
  if (!/^y(es)?$/i.test(answer.trim())) throw new FatalError('nothing was written');
}

/** Returns the flags that select the same changes again. */
function selectionOf({ prefix, author, header, where, filter, fields, only }: Flags, { since, until }: UndoSummary) {
  const range = { since: since.position, until: until.position };
  return { ...range, prefix, author, header, where, filter, fields: fieldsFlag(fields.flat()), only };
}

/** Says how many rows stay changed, and which command would go on with them. */
function stayingText(flags: Flags, summary: UndoSummary): string {
  const { staying = 0, repairFields, unproven, hasLostRecords } = summary;
  const text = stayingWords(staying, summary);
  const selection = selectionOf(flags, summary);
  if (repairFields !== undefined) {
    const byField = undoLine(flags, { ...selection, fields: fieldsFlag(repairFields) });
    const caution = ' Leave only the damaged fields in --fields, because the range may have ordinary writes too.';
    return `${text}${repairFields.length > 1 ? caution : ''} To put their fields back and keep the later writes, run: ${printable(byField)}`;
  }
  if (!leavesWholeRows(summary)) return text;
  const whole = {
    ...selection,
    fields: undefined,
    only: ['added', 'deleted'].filter((kind) => flags.only?.includes(kind) ?? true).join(),
    'delete-added': unproven > 0 && !hasLostRecords,
  };
  return `${text} To plan an undo of the added and deleted rows, run: ${undoLine(flags, whole)}`;
}

/** Prints the last line, which is an error if the undo has not done all that it was asked for. */
function conclude(flags: Flags, summary: UndoSummary, { note }: CliContext): void {
  const count = shortfallOf(summary);
  const isKnown = summary.staying !== undefined && stayingWords(summary.staying, summary) !== '';
  const lines = isKnown ? [stayingText(flags, summary)] : [];
  if (count > 0) {
    const verb = count === summary.actions.unconfirmed ? 'confirm' : 'put back';
    throw new FatalError(
      [`the undo is not complete: it could not ${verb} ${counted(count, 'row')}`, ...lines].join('. '),
    );
  }
  for (const line of lines) note(line);
  if (summary.notes.some(({ code }) => code === 'fields_missing')) {
    throw new FatalError('the undo is not complete: --fields names a field that no changed row has');
  }
}
