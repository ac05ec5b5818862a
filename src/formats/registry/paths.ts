import type { SchemaName } from '../schema-id.ts';

/*
 * A schema is named by its path in the registry's API.
 */

/** Apicurio's own API, as seen from its `/apis/ccompat/v7`. */
export const apicurioApi = '../../registry/v2/';

/** For messages. */
export function shownPath(path: string): string {
  return path.replace(apicurioApi, 'apis/registry/v2/');
}

/** Each context of a registry counts its ids by itself. The subject tells the registry which context is meant. */
export function pathOf({ id, guid, apicurio }: SchemaName, subject: string): string {
  if (apicurio !== undefined) return `${apicurioApi}ids/${apicurio}s/${id}`;
  return id === undefined ? `schemas/guids/${guid}` : `schemas/ids/${id}?subject=${encodeURIComponent(subject)}`;
}

export function latestOf(subject: string): string {
  return `subjects/${encodeURIComponent(subject)}/versions/latest`;
}

/** The subject of a path from `latestOf`. undefined for other paths. */
export function subjectOfLatest(path: string): string | undefined {
  const [, subject] = /^subjects\/([^/]+)\/versions\/latest$/.exec(path) ?? [];
  return subject && decodeURIComponent(subject);
}

/** With a deleted schema, its references may be deleted too. Values still need both. */
export function versionOf(subject: string, version: number): string {
  return `subjects/${encodeURIComponent(subject)}/versions/${version}?deleted=true`;
}

/** For an id, this is its path in the default context, or in the context that the registry's URL names. */
export function withoutQuery(path: string): string {
  return path.replace(/\?.*/, '');
}
