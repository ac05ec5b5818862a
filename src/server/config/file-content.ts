import type { TableSettings } from '../../node/table-settings.ts';
import type { ViewSettings } from '../../query/named-view.ts';
import type { IssuerSettings } from '../../runtime/logins/settings.ts';
import type { FileVariable } from '../../runtime/options/read-options.ts';

/** One table, as the section `tables` of CONFIG_FILE defines it. */
export interface FileTable {
  readonly name: string;
  readonly topic: string;
  /** Where the table is defined in CONFIG_FILE, such as `bitacora.yaml, line 3`. */
  readonly place: string;
  /** The settings that CONFIG_FILE gives under this table's name, without defaults. */
  readonly own: Partial<TableSettings>;
  /** The location in CONFIG_FILE of each setting that is given under this table's name. */
  readonly places: Partial<Record<keyof TableSettings, string>>;
}

/**
 * One view, as the section `views` of CONFIG_FILE defines it, with the name of its table and its location in the file.
 */
export interface FileView {
  readonly table: string;
  readonly place: string;
  readonly settings: ViewSettings;
}

export interface FileContent {
  /** The file's options, by their variable names. If the file has `tables`, KAFKA_TOPIC lists their topics. */
  readonly variables: ReadonlyMap<string, FileVariable>;
  /** The tables in the order of the file, or undefined if the file has no `tables`. */
  readonly tables: readonly FileTable[] | undefined;
  readonly issuers: readonly IssuerSettings[];
  readonly views: readonly FileView[];
}
