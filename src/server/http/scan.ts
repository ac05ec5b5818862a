import { bytesMember } from '../../formats/format.ts';
import type { Consistency } from '../../table/table.ts';
import { namedTopic } from '../other-topic.ts';
import { jsonEntry, LongList, prepareEntries } from './json.ts';
import type { Call } from './operation.ts';
import { consistencyOf } from './read.ts';
import { ageFields, formatAllPositions, positionField, sinceMember } from './session-position.ts';

/** Decoded values may be much larger than the stored ones, whose size ends a response too. */
const responseLengthMax = 16 * 1024 * 1024;

interface ScanValues {
  readonly prefix: Buffer | undefined;
  readonly from: Buffer | undefined;
  readonly to: Buffer | undefined;
  readonly after: Buffer | undefined;
  readonly order: 'bytes' | 'key' | undefined;
  readonly where: string | undefined;
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly consistency: Consistency['level'];
}

/** `GET /rpc/scan`. Each page of the store becomes JSON in a turn of its own, so that a long scan does not delay other requests. */
export async function scanKeys({ api, table, values, request, response }: Call<ScanValues>): Promise<void> {
  const { format } = table;
  const topic = namedTopic(table);
  const consistency = consistencyOf(values.consistency, request, table);
  const scan = await (values.where === undefined
    ? table.scanRows(values, consistency)
    : table.scanMatches(values, values.where, consistency));
  const json = new LongList('{"entries":[', ',');
  const { keysOnly } = values;
  let after: Buffer | undefined;
  for await (const page of scan.pages()) {
    const { entries } = page;
    await prepareEntries(format, entries);
    const added = await json.add(
      entries,
      ([key, stored]) => jsonEntry(format, key, stored, { keysOnly, topic }),
      responseLengthMax,
    );
    after = added < entries.length ? entries[added - 1]![0] : page.after;
    if (json.length >= responseLengthMax) break;
  }
  const position = formatAllPositions(scan.positions, topic);
  // The client sends it back as it is, so it is bytes in every format.
  const next = after === undefined ? '' : `,${bytesMember('after', after.toString('latin1'))}`;
  const notJson = 'notJson' in scan && scan.notJson > 0 ? `,"notJson":${scan.notJson}` : '';
  const body = json.end(`]${next},"position":"${position}"${notJson}${sinceMember(table)}}\n`);
  const fields = `Content-Type: application/json; charset=utf-8\r\n${positionField(position)}${ageFields(table)}`;
  api.responses.send(request, response, 200, fields, body);
}
