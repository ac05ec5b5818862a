import { compact, itemsOf } from '../../../formats/json/text.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { scriptInUtf8, TextError } from '../../../runtime/text-file.ts';
import type { Key, TableApi, Write } from '../../../table/api/table-api.ts';
import { isContentType, isExpiry } from '../../../table/write/write-checks.ts';
import type { BodyLimit } from '../body.ts';
import { conditionFrom } from '../conditions.ts';
import { parseObject } from '../json.ts';
import { base64, invalid, memberTexts, text } from '../json-members.ts';
import { ttlMs } from '../parameters.ts';
import { parseHeaders } from '../record-headers.ts';
import { simpleWrites } from './simple-batch.ts';

/** The most keys and writes in one request, counted together. */
export const batchKeysMax = 1_000;
const bodyBytesMax = 1024 * 1024;
/** The most JSON values in a body, including nested ones. */
const bodyValuesMax = 10 * batchKeysMax;

export const batchBodyLimit: BodyLimit = {
  bytesMax: bodyBytesMax,
  code: 'body_too_large',
  detail: `The body of a batch may have up to ${bodyBytesMax} bytes. Send fewer keys or values at once.`,
};

export interface Batch {
  readonly writes: readonly Write[];
  readonly keys: readonly Key[];
  /** Whether the values are only checked, and not written. */
  readonly dryRun: boolean;
}

type Members = Readonly<Record<string, unknown>>;

const members = ['keys', 'writes', 'keyEncoding', 'dryRun'];
const writeMembers = [
  'key',
  'value',
  'encoding',
  'delete',
  'ttlMs',
  'expiresAt',
  'contentType',
  'ifMatch',
  'ifNoneMatch',
  'headers',
  'keepHeaders',
];

/** Parses the body of `POST /rpc/batch`. Throws a `BitacoraError` that names what is wrong. */
export function parseBatch(body: Buffer | undefined, table: TableApi): Batch {
  const utf8 = bodyInUtf8(body ?? Buffer.alloc(0), ' Send other bytes in base64.');
  const simple = simpleWrites(utf8, batchKeysMax);
  if (simple !== undefined) return { keys: [], writes: simple, dryRun: false };
  const parsed = parseObject(utf8, bodyValuesMax);
  if (parsed === undefined) {
    const detail = `The body must be a JSON object, such as {"keys":["KEY", ...]}, with up to ${batchKeysMax} keys and writes, and up to ${bodyValuesMax} JSON values in all.`;
    throw new BitacoraError('request_malformed', detail);
  }
  const texts = memberTexts(utf8.toString('utf8'), members, 'the body');
  const { keys = [], writes = [], keyEncoding, dryRun = false } = parsed;
  if (parsed.keys === undefined && parsed.writes === undefined) {
    throw new BitacoraError(
      'key_missing',
      'The body needs keys, {"keys":["KEY", ...]}, or writes, {"writes":[{"key":"KEY","value":"VALUE"}, ...]}.',
    );
  }
  if (!Array.isArray(keys) || !Array.isArray(writes)) throw invalid('"keys" and "writes" must be arrays.');
  if (keys.length + writes.length > batchKeysMax) {
    throw invalid(`A batch may have up to ${batchKeysMax} keys and writes.`);
  }
  if (keyEncoding !== undefined && keyEncoding !== 'base64') {
    throw invalid('"keyEncoding" must be "base64"; leave it out when the keys are text.');
  }
  if (typeof dryRun !== 'boolean') throw invalid('"dryRun" must be true or false.');
  const keyOf = (key: unknown, place: string): Key =>
    keyEncoding === 'base64' ? base64(key, place) : { text: text(key, place) };
  const writeTexts = itemsOf(texts.get('writes') ?? '[]');
  return {
    dryRun,
    keys: keys.map((key, i) => keyOf(key, `keys[${i}]`)),
    writes: writes.map((write: unknown, i): Write => {
      const place = `writes[${i}]`;
      if (typeof write !== 'object' || write === null || Array.isArray(write)) {
        throw invalid(`${place} must be an object.`);
      }
      const jsons = memberTexts(writeTexts[i]!, writeMembers, place);
      const valueJson = jsons.get('value');
      const headersJson = jsons.get('headers');
      const {
        key,
        value,
        encoding,
        delete: deletes,
        ttlMs: ttl,
        expiresAt,
        contentType,
        ifMatch,
        ifNoneMatch,
        keepHeaders = false,
      } = write as Members;
      // A deletion may have `"value":null`, because generated clients send null for a member that is not set.
      const isDeletion =
        deletes === true &&
        (value ?? null) === null &&
        [ttl, expiresAt, contentType, encoding].every((each) => each === undefined);
      if (!isDeletion && (value === undefined || (deletes ?? false) !== false)) {
        throw invalid(
          `${place} must have "value", or "delete":true without "ttlMs", "expiresAt", "contentType" and "encoding".`,
        );
      }
      if (ttl !== undefined && typeof ttl !== 'number') throw invalid(`${place}.ttlMs must be a number.`);
      if (expiresAt !== undefined && (!isExpiry(expiresAt) || ttl !== undefined)) {
        throw invalid(`${place}.expiresAt must be a time in milliseconds since 1970, and goes without "ttlMs".`);
      }
      if (!isContentType(contentType)) throw invalid(`${place}.contentType must be 1 to 256 characters of ASCII.`);
      if (typeof keepHeaders !== 'boolean') throw invalid(`${place}.keepHeaders must be true or false.`);
      return {
        key: keyOf(key, `${place}.key`),
        value: isDeletion ? null : givenValue({ value, valueJson: valueJson!, encoding }, place),
        ttlMs: ttl === undefined ? undefined : ttlMs.read(String(ttl), `${place}.ttlMs`),
        expiresAtMs: expiresAt,
        contentType,
        onlyIf: conditionFrom(tag(ifMatch, `${place}.ifMatch`), tag(ifNoneMatch, `${place}.ifNoneMatch`), table),
        headers: headersJson === undefined ? undefined : parseHeaders(Buffer.from(headersJson), `${place}.headers`),
        keepsHeaders: keepHeaders,
      };
    }),
  };
}

export function bodyInUtf8(body: Buffer, advice = ''): Buffer {
  try {
    return scriptInUtf8(body);
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    throw new BitacoraError('request_malformed', `In the body, ${error.message}.${advice}`);
  }
}

interface GivenValue {
  readonly value: unknown;
  /** The value's JSON text from the body. Unlike `value`, it keeps all digits of its numbers. */
  readonly valueJson: string;
  readonly encoding: unknown;
}

function givenValue({ value, valueJson, encoding }: GivenValue, place: string): Write['value'] {
  if (encoding === 'base64') return base64(value, `${place}.value`);
  if (encoding !== undefined) throw invalid(`${place}.encoding must be "base64"; leave it out when the value is text.`);
  if (typeof value === 'string') return { text: text(value, `${place}.value`), form: 'text' };
  return { text: Buffer.from(compact(valueJson)), form: 'json' };
}

function tag(value: unknown, place: string): string | undefined {
  if (value === undefined || typeof value === 'string') return value;
  throw invalid(`${place} must be a string.`);
}
