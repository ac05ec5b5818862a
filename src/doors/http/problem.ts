import { type ErrorCode, errorTable } from '../../runtime/errors.ts';
import type { FieldText } from './transport/response-writer.ts';

export interface Problem {
  readonly status: number;
  readonly fields: FieldText;
  readonly body: string;
}

/** The header fields that every response with a certain status gets. */
const statusFields: Readonly<Record<number, FieldText>> = {
  401: 'WWW-Authenticate: Bearer\r\n',
  429: 'Retry-After: 1\r\n',
  503: 'Retry-After: 1\r\n',
};

/** The header field that makes a browser show its dialog for a name and a password. */
export const basicChallenge: FieldText = 'WWW-Authenticate: Basic realm="bitacora", charset="UTF-8"\r\n';

/** Formats an error as problem details (RFC 9457). Programs should test `code`, which is stable. */
export function problemOf(code: ErrorCode, detail: string, more?: object): Problem {
  const { status, title } = errorTable[code];
  const body = `${JSON.stringify({ type: 'about:blank', title, status, code, detail, ...more })}\n`;
  return { status, fields: `Content-Type: application/problem+json\r\n${statusFields[status] ?? ''}`, body };
}
