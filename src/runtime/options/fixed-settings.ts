import { boolean, type Option, type OptionType, oneOf } from './option-types.ts';

/** Says where users find the step for each change that an upgrade brings. */
export const upgradeStepsPlace = 'See the upgrade steps in CHANGELOG.md';

/**
 * These settings have one possible value. Files and programs may state it, and no code reads it. `step` is for users
 * who state another value.
 */
const fixedSettings = {
  defaults: { value: '0.5', step: 'there is one set of defaults' },
  strictColumns: {
    value: true,
    step: 'a value that does not fit its declared type is NULL in SQL, so declare no type for a field of mixed values',
  },
  strictTypes: { value: true, step: 'give each field that the view lets users write a type in "types"' },
  strictRepeats: { value: true, step: 'a repeated insert with other claims gets 409' },
  strictClusterName: { value: true, step: 'set "clusterName" if the node asks for it' },
  strictReadiness: { value: true, step: 'a starting node is ready once all of its tables answer' },
  strictAtomicReads: { value: true, step: 'repeat a read of several keys that a starting node refuses' },
  fitMemory: { value: true, step: 'set MEMORY_MAX if tables need more memory than they get by default' },
  placement: { value: 'stable', step: 'start new nodes beside the old ones, because they keep other partitions' },
  strictConditions: { value: true, step: 'leave "onlyIf" out of a write that has no condition' },
  exactNumbers: { value: true, step: 'expect a bigint or a JsonNumber for a number that JavaScript would round' },
  resumeAfterPause: { value: true, step: 'let the stream create one more topic, for its positions' },
} as const;

type FixedName = keyof typeof fixedSettings;

function refusalOf(name: FixedName): string {
  const { value, step } = fixedSettings[name];
  return `only ${value} is supported, and is the default. Remove the setting; ${step}. ${upgradeStepsPlace}`;
}

/** Returns the type that takes the setting's one value, and names the upgrade step for any other. */
export function fixedType(name: FixedName): OptionType<true> {
  const { value } = fixedSettings[name];
  const spellings: OptionType<unknown> = value === true ? boolean : oneOf(value);
  return {
    ...oneOf(String(value)),
    parse: (text) => spellings.parse(text) === value || undefined,
    isFixed: true,
    explain: () => refusalOf(name),
  };
}

/** Returns the setting as an option, which help texts and the manual leave out. */
export function fixedOption<const Env extends string>(name: FixedName, env: Env) {
  const help = `Always ${fixedSettings[name].value}.`;
  return { env, type: fixedType(name), help, isUnlisted: true } as const satisfies Option;
}

/** Throws a `TypeError` if a program's options give one of these settings another value. */
export function checkFixed(options: object): void {
  for (const name of Object.keys(fixedSettings) as FixedName[]) {
    const given: unknown = Reflect.get(options, name);
    if (given !== undefined && String(given) !== String(fixedSettings[name].value)) {
      throw new TypeError(`${name} is ${JSON.stringify(given)}: ${refusalOf(name)}`);
    }
  }
}
