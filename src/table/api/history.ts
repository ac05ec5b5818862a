import { BitacoraError } from '../../runtime/errors.ts';
import type { HistoryPage, HistoryRequest } from '../history/history.ts';
import type { Row } from '../keys/row.ts';
import { isAllowed, rowsToRead, type Use } from './rows-for.ts';

export interface KeyHistory extends HistoryPage {
  /** Whether the table takes writes, and the client may write the key. */
  readonly mayWrite: boolean;
}

/** A client with prefixes gets only the records whose own bytes have one of them. */
export async function historyOf(use: Use, request: HistoryRequest): Promise<KeyHistory> {
  const { table, rights } = use;
  rights?.checkAny('history', 'history');
  if (table.format.hasRecords) {
    const detail = 'A table of records has no history, since each record is a row. Filter by "$record.key" instead.';
    throw new BitacoraError('parameter_invalid', detail);
  }
  const find = async (): Promise<Row> => {
    const [row] = (await rowsToRead(use, [{ text: request.text }], { level: 'linearizable' }, 'history')).rows;
    if (!isAllowed(rights, 'history', row!)) throw rights!.refusal('history');
    return row!;
  };
  const page = await table.history.page(request, find, rights?.scope('history'));
  return { ...page, mayWrite: !table.isReadOnly && (rights?.allow('write', page.key) ?? true) };
}
