import type { Clock } from '../../runtime/clock.ts';
import { attempt } from '../codec.ts';
import type { Bundle, Reference } from './bundle.ts';
import { AbsentError, BadResponseError, bodyOf, checkReferences, isNothing, nothingAt } from './fetch.ts';
import { apicurioApi } from './paths.ts';
import type { RegistryServers } from './servers.ts';

interface Link {
  readonly name: string;
  readonly groupId?: string | null;
  readonly artifactId: string;
  readonly version: string;
}

/**
 * Fetches a schema and its references from Apicurio's own API, which returns the bare schema and lists the references
 * at another path.
 */
export async function fetchApicurioBundle(servers: RegistryServers, path: string, clock: Clock): Promise<Bundle> {
  const response = await servers.get(path);
  if (isNothing(response)) throw new AbsentError(nothingAt(path));
  const schema = bodyOf(response, path);
  const startMs = clock.monotonicMs();
  const seen = new Set<string>();
  const references: Reference[] = [];
  const addReferences = async (parent: string): Promise<void> => {
    for (const { name, groupId, artifactId, version } of await linksAt(servers, `${parent}/references`)) {
      const [group, artifact, number] = [groupId ?? 'default', artifactId, version].map(encodeURIComponent);
      const ownPath = `${apicurioApi}groups/${group}/artifacts/${artifact}/versions/${number}`;
      if (seen.has(`${ownPath} ${name}`)) continue;
      seen.add(`${ownPath} ${name}`);
      checkReferences(seen.size, clock.monotonicMs() - startMs);
      const referenced = bodyOf(await servers.get(ownPath), ownPath);
      await addReferences(ownPath);
      references.push({ name, schema: referenced });
    }
  };
  await addReferences(path);
  return { type: typeOf(schema), schema, references };
}

async function linksAt(servers: RegistryServers, path: string): Promise<readonly Link[]> {
  const body = bodyOf(await servers.get(path), path);
  const links: unknown = attempt(() => JSON.parse(body));
  const isLink = (link: Partial<Link> | null): boolean =>
    [link?.name, link?.groupId ?? '', link?.artifactId, link?.version].every((text) => typeof text === 'string');
  if (Array.isArray(links) && links.every(isLink)) return links;
  throw new BadResponseError('what it returned for the references of a schema is no list of them');
}

/**
 * Guesses the type of a schema, which Apicurio's response does not name. An ambiguous schema such as
 * `{"type":"string"}` counts as Avro.
 */
function typeOf(schema: string): string {
  const parsed = attempt(() => JSON.parse(schema) as { readonly type?: unknown; readonly $schema?: unknown } | null);
  if (parsed === undefined) return 'PROTOBUF';
  if (typeof parsed === 'string' || Array.isArray(parsed)) return 'AVRO';
  const isAvro = /^(record|enum|fixed|map|bytes|int|long|float|double|string|boolean)$/.test(String(parsed?.type));
  const hasRecords = parsed?.type === 'array' && schema.includes('"fields"');
  return (isAvro || hasRecords) && parsed?.$schema === undefined ? 'AVRO' : 'JSON';
}
