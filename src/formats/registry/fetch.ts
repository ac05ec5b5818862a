import type { Clock } from '../../runtime/clock.ts';
import type { Bundle, Reference } from './bundle.ts';
import { shownPath, versionOf, withoutQuery } from './paths.ts';
import { type RegistryServers, type Response, responseBytesMax } from './servers.ts';

const referencesMax = 100;
/** Limits the time for fetching all references of a schema, because readers wait meanwhile. */
const referencesTimeoutMs = 15_000;

/** The registry has no such schema, or the schema is beyond a limit. */
export class NoSchemaError extends Error {}
/** The registry has nothing at the path that the caller named. */
export class AbsentError extends NoSchemaError {}
/**
 * The registry responded, but with an error or an invalid body. This is not an outage: other schemas may still be
 * available.
 */
export class BadResponseError extends Error {}
/** The registry works, but rejects this request, as with a status from 400 to 499. */
export class RefusedError extends BadResponseError {}

/** The registry works, but has refused this request because it gets too many. */
export class ThrottledError extends BadResponseError {}
/** The login has no right to read the schema. */
export class ForbiddenError extends RefusedError {}

/** The registry's response for a schema. */
interface Found {
  readonly id?: number;
  readonly subject?: unknown;
  readonly version?: unknown;
  readonly schema: string;
  readonly schemaType?: string;
  readonly references?: readonly { readonly name: string; readonly subject: string; readonly version: number }[];
  readonly ruleSet?: { readonly domainRules?: unknown; readonly encodingRules?: unknown };
}

/**
 * Fetches a schema and its references. Rejects with a `NoSchemaError` or a `BadResponseError`. Any other error means
 * that the registry is down.
 */
export async function fetchBundle(servers: RegistryServers, path: string, clock: Clock): Promise<Bundle> {
  const response = await getSchema(servers, path);
  if (isNothing(response)) throw new AbsentError(nothingAt(path));
  const found = foundIn(response, path);
  const context = contextOf(found.subject);
  const startMs = clock.monotonicMs();
  const seen = new Set<string>();
  const references: Reference[] = [];
  const addReferences = async (parent: Found, parentContext = ''): Promise<void> => {
    for (const { name, subject, version } of parent.references ?? []) {
      // A reference without a context belongs to the context of the schema that contains it.
      const qualified = contextOf(subject) === undefined ? parentContext + subject : subject;
      const ownPath = versionOf(qualified, version);
      if (seen.has(`${ownPath} ${name}`)) continue;
      seen.add(`${ownPath} ${name}`);
      checkReferences(seen.size, clock.monotonicMs() - startMs);
      const referenced = foundIn(await servers.get(ownPath), ownPath);
      await addReferences(referenced, contextOf(referenced.subject) ?? contextOf(qualified));
      references.push({ name, schema: referenced.schema });
    }
  };
  await addReferences(found, context);
  const { id, schema, schemaType: type = 'AVRO' } = found;
  const encrypts = encryptionOf(found);
  return {
    ...(id !== undefined && { id }),
    ...(path.startsWith('subjects/') && Number.isInteger(found.version) && { subjectVersion: found.version as number }),
    type,
    schema,
    references,
    ...(context && { context }),
    ...(encrypts && { encrypts }),
  };
}

/** Throws if a schema's references are too many, or take too long. */
export function checkReferences(count: number, elapsedMs: number): void {
  if (count > referencesMax) throw new NoSchemaError(`The schema has more than ${referencesMax} references.`);
  if (elapsedMs > referencesTimeoutMs) {
    throw new BadResponseError(`it did not return the schema's references within ${referencesTimeoutMs} ms`);
  }
}

/**
 * Requests a schema. If the registry does not find the id under the table's subject, it asks again by the id alone.
 * That finds the schemas of producers that name subjects after record types instead of topics.
 */
async function getSchema(servers: RegistryServers, path: string): Promise<Response> {
  const response = await servers.get(path);
  const barePath = withoutQuery(path);
  if (barePath === path) return response;
  // The request named both the schema id and the subject. Ask again by the id alone in two cases:
  // - The registry has not found the id under that subject.
  // - Access to the subject is forbidden, and the registry has only one context (namespace of ids). With several
  //   contexts, the id alone could name a different schema.
  const isUnambiguous = isNothing(response) || (response.status === 403 && (await hasOneContext(servers)));
  return isUnambiguous ? servers.get(barePath) : response;
}

async function hasOneContext(servers: RegistryServers): Promise<boolean> {
  const { status, body } = await servers.get('contexts');
  // The registry has only one context (namespace of schema ids) if it lacks the `/contexts` endpoint, or lists only the
  // default context. Confluent names the default context ".", and Apicurio names it ":.:".
  return status === 404 || (status === 200 && ['["."]', '[":.:"]'].includes(JSON.stringify(parsed(body))));
}

/**
 * Whether the registry says that it has nothing at the path. A 404 without an error code does not come from a registry.
 */
export function isNothing({ status, body }: Response): boolean {
  return status === 404 && typeof parsed(body)?.error_code === 'number';
}

export function nothingAt(path: string): string {
  return `The schema registry has nothing at /${shownPath(withoutQuery(path))}.`;
}

/**
 * Returns the body of a successful response, and otherwise throws. No error quotes the body, because a proxy may repeat
 * the credentials in it.
 */
export function bodyOf(response: Response, path: string): string {
  const { status, body } = response;
  if (isNothing(response)) throw new NoSchemaError(nothingAt(path));
  if (status === 403) {
    throw new ForbiddenError(
      `it returned status 403 for /${shownPath(path)}; give the login the right to read that subject`,
    );
  }
  if (status !== 200) {
    const problem = `it returned status ${status} for /${shownPath(path)}`;
    throw status >= 400 && status < 500 ? new RefusedError(problem) : new BadResponseError(problem);
  }
  if (body === undefined) throw new NoSchemaError(`The schema has more than ${responseBytesMax} bytes.`);
  return body;
}

function foundIn(response: Response, path: string): Found {
  const answer = parsed(bodyOf(response, path));
  if (isFound(answer) && (answer.id !== undefined || !path.startsWith('subjects/'))) return answer;
  throw new BadResponseError(`what it returned for /${path} is no schema`);
}

/** Returns the context prefix of a subject, such as `:.staging:` for `:.staging:prices-value`. */
function contextOf(subject: unknown): string | undefined {
  return typeof subject === 'string' ? /^:\.[^:]+:/.exec(subject)?.[0] : undefined;
}

function encryptionOf({ ruleSet }: Found): Bundle['encrypts'] {
  const has = (rules: unknown, type: string): boolean =>
    Array.isArray(rules) && rules.some((rule) => rule?.type === type && rule.disabled !== true);
  if (has(ruleSet?.encodingRules, 'ENCRYPT_PAYLOAD')) return 'payload';
  return has(ruleSet?.domainRules, 'ENCRYPT') ? 'fields' : undefined;
}

function isFound(answer: Readonly<Record<string, unknown>> | undefined): answer is Found & Record<string, unknown> {
  const { id = 1, schema, schemaType = '' } = answer ?? {};
  const references = answer?.references ?? [];
  return (
    Number.isInteger(id) &&
    typeof schema === 'string' &&
    typeof schemaType === 'string' &&
    Array.isArray(references) &&
    references.every(
      (each) => typeof each?.name === 'string' && typeof each.subject === 'string' && Number.isInteger(each.version),
    )
  );
}

function parsed(body: string | undefined): Readonly<Record<string, unknown>> | undefined {
  try {
    return JSON.parse(body ?? '') ?? undefined;
  } catch {
    return undefined;
  }
}
