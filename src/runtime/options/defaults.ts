import { type OptionType, oneOf } from './option-types.ts';

export type DefaultsName = '0.5';

/** The defaults that the setting `defaults` gives to other settings. See docs/adr/0074-defaults.md. */
export interface Defaults {
  readonly name: DefaultsName;
  /** The defaults of options that have a variable, as a user would write them. `readOptions` applies them. */
  readonly options: Readonly<Record<string, string>>;
  /** The default for each table that can have this setting. */
  readonly newestSchema: boolean;
  /** The `keepPast` of a topic that is being created, if Kafka allows it. Nothing is asked of an existing topic. */
  readonly keepPastMs: number;
  /** The `bytesMax` of each view through which users insert or update rows. */
  readonly viewBytesMax: number;
  /** The default for the library's formats. */
  readonly exactNumbers: boolean;
  /** The default for each view through which users insert or update rows. */
  readonly strictTypes: boolean;
  /** Whether a node refuses views through which users can make a value pose as a key. Otherwise it warns. */
  readonly refusesPosingKeys: boolean;
  /** The default for the TypeScript client. */
  readonly strictConditions: boolean;
  /** The default for streams with a table. */
  readonly resumeAfterPause: boolean;
}

/** A set must never change once it is released. A later release adds another one. */
export const defaultSets: Readonly<Record<DefaultsName, Defaults>> = {
  '0.5': {
    name: '0.5',
    options: {
      strictColumns: 'true',
      sqlRecords: 'complete',
      redisAtomicMset: 'true',
      strictReadiness: 'true',
      strictClusterName: 'true',
      fitMemory: 'true',
    },
    newestSchema: true,
    keepPastMs: 86_400_000,
    viewBytesMax: 16 * 2 ** 20,
    exactNumbers: true,
    strictTypes: true,
    refusesPosingKeys: true,
    strictConditions: true,
    resumeAfterPause: true,
  },
};

/** The set that a new installation should have. */
export const newestDefaults: DefaultsName = '0.5';

const names = oneOf(...(Object.keys(defaultSets) as DefaultsName[]));

export const defaultsType: OptionType<Defaults> = {
  ...names,
  parse(text) {
    const name = names.parse(text);
    return name && defaultSets[name];
  },
};
