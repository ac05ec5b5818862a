import { isFramed } from '../connect/connect-format.ts';
import type { Bytes } from '../format.ts';
import { embedsSchemas, type FormatName, hasVersions } from '../formats.ts';
import { latestOf } from '../registry/paths.ts';
import { isAbsent } from '../registry.ts';
import type { Source } from './findings.ts';

/**
 * Chooses the setting `newestSchema` if values of the format name their schemas, unless the registry neither returns
 * the topic's subject nor says that it has none. The setting could then keep values from being read.
 */
export async function guessNewestSchema(
  { topic, registry }: Pick<Source, 'topic' | 'registry'>,
  format: FormatName,
  values: readonly Bytes[],
): Promise<{ readonly newestSchema?: true; readonly note?: string }> {
  if (!hasVersions(format, registry !== undefined)) return {};
  const subject = `${topic}-value`;
  const hasFramed = values.some(({ latin1, contentType }) => isFramed(latin1.charCodeAt(0), contentType));
  const answer = hasFramed || !embedsSchemas(format) ? await registry?.tryFind(latestOf(subject)) : undefined;
  if (answer === undefined || 'codec' in answer || isAbsent(answer)) return { newestSchema: true };
  const note = `Records of older schemas lack the fields that were added later, because "newestSchema" needs the subject "${subject}". ${answer.problem}`;
  return hasFramed ? { note } : {};
}
