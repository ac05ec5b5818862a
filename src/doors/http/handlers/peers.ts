import { setImmediate } from 'node:timers/promises';
import { encodeHeld, parseQuestion } from '../../../cluster/holder-calls.ts';
import { encodeAnswers, parseKeys } from '../../../cluster/lookup-calls.ts';
import { encodeOutcomes, isRefusal, parseShared, sha256 } from '../../../cluster/owner-calls.ts';
import { progressFields } from '../../../cluster/peer-answer.ts';
import { isServed } from '../../../cluster/protocol.ts';
import { asError, BitacoraError, errorTable } from '../../../runtime/errors.ts';
import type { CallOutcome } from '../../../table/peers.ts';
import type { BodyLimit } from '../body.ts';
import { parseObject } from '../json.ts';
import type { PlainCall, TableCall } from '../operation.ts';

/**
 * The base size limit for the body of another node's request, such as writes that it forwards to this node as their
 * owner. `groupsLimit` adds room for one value of the largest size in base64.
 */
const groupsBytes = 2 * 1024 * 1024;
const bodyValuesMax = 100_000;

export function groupsLimit(valueBytesMax: number): BodyLimit {
  const bytesMax = groupsBytes + 2 * valueBytesMax;
  return { bytesMax, code: 'body_too_large', detail: `The body may have up to ${bytesMax} bytes.` };
}

/** The parameters of a POST from another node. */
interface PeerValues {
  readonly protocol: number | undefined;
  readonly sha256: string;
}

/**
 * `POST /rpc/cluster`: runs the calls that another node has forwarded to the owner of their partitions, and streams one
 * line of outcomes for each partition. A line is sent at the end of the event loop's turn in which that partition's
 * calls have ended.
 */
export async function writeAsOwner(call: TableCall<PeerValues>): Promise<void> {
  const { api, table, request, response } = call;
  const all = parsedBody(call, parseShared);
  const fields = 'Content-Type: application/x-ndjson\r\n';
  const ended: { at: number; outcomes: readonly CallOutcome[] | Error }[] = [];
  let wake = (): void => {};
  for (const [at, calls] of all.entries()) {
    void table.peers
      .writeAsOwner(calls)
      .catch(asError)
      .then((outcomes) => {
        ended.push({ at, outcomes });
        wake();
      });
  }
  const lineOf = ({ at, outcomes }: (typeof ended)[number]): string => {
    const calls = all[at]!;
    if (!(outcomes instanceof Error)) {
      return encodeOutcomes(calls, outcomes, { at, isApplied: table.peers.hasApplied(calls.partition, outcomes) });
    }
    const isKnown = outcomes instanceof BitacoraError;
    if (!isKnown) api.logger.error({ err: outcomes }, 'Forwarded writes failed with an unexpected error.');
    return encodeOutcomes(calls, [], { at, isRefused: isKnown && isRefusal(errorTable[outcomes.code].status) });
  };
  for (let left = all.length; left > 0; ) {
    await new Promise<void>((resolve) => {
      wake = resolve;
    });
    await setImmediate();
    const isFirst = left === all.length;
    left -= ended.length;
    const text = Buffer.from(ended.splice(0).map(lineOf).join(''));
    if (isFirst && left === 0) return api.responses.send(request, response, 200, fields, text);
    if (isFirst) api.responses.open(response, 200, fields);
    if (left > 0) response.write(text);
    else response.end(text);
  }
}

/** `POST /rpc/cluster/keys`: returns this node's records of some keys to a node that keeps other partitions. */
export async function holdKeys(call: TableCall<PeerValues>): Promise<void> {
  const { api, table, request, response } = call;
  const answer = await table.peers.hold(parsedBody(call, parseQuestion));
  api.responses.send(request, response, 200, 'Content-Type: application/octet-stream\r\n', encodeHeld(answer));
}

/** `POST /rpc/cluster/look-ups`: returns this node's values of many keys to a peer that has no record of them. */
export function peekKeys(call: PlainCall<PeerValues>): void {
  const { api, table, request, response } = call;
  const { bytes, lengths } = parsedBody(call, parseKeys);
  const peeked = table.peers.peekMany(bytes, lengths);
  const fields = `${progressFields(peeked)}Content-Type: application/octet-stream\r\n`;
  api.responses.send(request, response, 200, fields, encodeAnswers(peeked));
}

function parsedBody<T>(
  { values, body = Buffer.alloc(0) }: PlainCall<PeerValues>,
  parse: (body: Readonly<Record<string, unknown>>) => T | undefined,
): T {
  if (!isServed(values.protocol)) {
    const detail =
      'The request comes from a release with another protocol, which this node does not serve. Nothing was written. Run the same release on all nodes.';
    throw new BitacoraError('partition_unavailable', detail);
  }
  // Check the body against the hash in the URL, because the sending node's signature covers only the URL.
  const fields = sha256(body) === values.sha256 ? parseObject(body, bodyValuesMax) : undefined;
  const parsed = fields && parse(fields);
  if (parsed !== undefined) return parsed;
  throw new BitacoraError('request_malformed', 'The body is not valid. Only nodes send this request.');
}
