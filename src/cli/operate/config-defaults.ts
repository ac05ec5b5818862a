import type { TableSettings } from '../../node/table-settings.ts';
import { posingWarnings } from '../../node/write-warnings.ts';
import { defaultSets, newestDefaults } from '../../runtime/options/defaults.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import { nodeConfig } from '../../server/config/config.ts';
import type { ConfigFile } from '../../server/config/config-file.ts';
import { options } from '../../server/config/options.ts';
import { looseFieldsOf } from '../../server/config/view-settings.ts';
import { memoryLimitsOf } from '../../server/memory-plan.ts';
import { textTable } from '../print/output.ts';

interface Change {
  readonly name: string;
  readonly value: string;
  /** The part that gets the value, such as the node or one table. */
  readonly scope: string;
}

export interface DefaultsReport {
  readonly isSet: boolean;
  readonly changes: readonly Change[];
}

/** Lists what the setting `defaults` changes in a configuration, or else what the newest set would. */
export function defaultsReport(
  values: ValuesOf<typeof options>,
  file: ConfigFile | undefined,
  sources: ReadonlyMap<string, string>,
): DefaultsReport {
  const { defaults = defaultSets[newestDefaults] } = values;
  const unset = Object.entries(defaults.options).filter(([name]) => name in options && !sources.has(name));
  const parsed = unset.map(([name, text]) => [name, options[name as keyof typeof options].type.parse(text)]);
  const before = nodeConfig({ ...values, defaults: undefined }, file);
  // A view that the defaults would refuse is only reported, because the present configuration is valid.
  const after = nodeConfig(
    {
      ...values,
      ...Object.fromEntries(parsed),
      defaults: { ...defaults, strictTypes: false, refusesPosingKeys: false },
    },
    file,
  );
  const limits = sources.has('fitMemory') ? [] : Object.entries(memoryLimitsOf(after));
  const changes = [
    ...unset.map(([name, value]) => change(name, value, 'the node')),
    ...limits.flatMap(([name, value]) => (sources.has(name) ? [] : change(name, value, 'the node, on this machine'))),
    ...after.tables.flatMap((table, at) => tableChanges(before.tables[at]!, table, defaults.keepPastMs)),
    ...after.tables.flatMap((table, at) => (defaults.strictTypes ? typeChanges(before.tables[at]!, table) : [])),
    ...after.tables
      .filter((table) => defaults.refusesPosingKeys && posingWarnings([table]).length > 0)
      .map(({ name }) => change('$isKey', 'required', `views of table ${name}, as the warning explains`)),
  ];
  return { isSet: values.defaults !== undefined, changes };
}

export function defaultsText({ isSet, changes }: DefaultsReport): string {
  const title = isSet
    ? 'The setting "defaults" gives these values:'
    : `With defaults: "${newestDefaults}" (BITACORA_DEFAULTS, see docs/UPGRADING.md), these settings would change:`;
  const rows = changes.map(({ name, value, scope }) => [name, value, scope]);
  return `${title}\n${textTable(['SETTING', 'VALUE', 'FOR'], rows)}`;
}

function tableChanges(before: TableSettings, after: TableSettings, keepPastMs: number): Change[] {
  const { name, topic, rows, readOnly, keepPast, newestSchema, views = [] } = after;
  const getsPast = keepPast === undefined && rows === 'keys' && !readOnly;
  return [
    ...(newestSchema === before.newestSchema ? [] : [change('newestSchema', newestSchema, `table ${name}`)]),
    ...(getsPast ? [change('keepPast', keepPastMs, `topic ${topic}, if the node creates it`)] : []),
    ...views
      .filter(({ bytesMax }, at) => bytesMax !== before.views![at]!.bytesMax)
      .map((view) => change('bytesMax', view.bytesMax, `view ${view.name}`)),
  ];
}

function typeChanges({ views = [] }: TableSettings, after: TableSettings): Change[] {
  return views
    .filter(({ insert, update, strictTypes }) => (insert ?? update) !== undefined && strictTypes === undefined)
    .map((view) => {
      const loose = looseFieldsOf(view, after).join(', ');
      return change('strictTypes', true, `view ${view.name}${loose && `, which then needs a fixed type for ${loose}`}`);
    });
}

function change(name: string, value: unknown, scope: string): Change {
  return { name, value: String(value), scope };
}
