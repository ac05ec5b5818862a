import { getOrAdd } from '../../runtime/maps.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import type { Fallback, RecordShape, Shape } from '../versions/shape.ts';
import { Walk } from './bounds.ts';
import { Draft, type Type } from './type.ts';

const known = new WeakMap<Type, RecordShape>();

/** Returns the shape of a type. It takes the type compiled twice, because defaults need the JSON of both forms. */
export function avroShape(shown: Type, queried: Type): Shape {
  const { kind, inner = [] } = shown.layout ?? {};
  const innerShape = (i: number): Shape => avroShape(inner[i]!, queried.layout!.inner![i]!);
  if (kind === 'array') return { items: innerShape(0) };
  if (kind === 'map') return { values: innerShape(1) };
  if (kind !== 'union') return shown.record === undefined ? {} : { records: [recordShape(shown, queried)] };
  const branches = inner.map((_, i) => innerShape(i));
  return { ...Object.assign({}, ...branches), records: branches.flatMap(({ records = [] }) => records) };
}

/** Removes the namespace from a name, because Avro compares the versions of a record without it. */
export function shortName(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1);
}

function recordShape(shown: Type, queried: Type): RecordShape {
  const { names, fields } = shown.record!;
  return getOrAdd(known, shown, () => ({
    ids: names.map(shortName),
    fields: onDemand(() => {
      const ownNames = new Set(fields.map(({ name }) => name));
      return fields.map(({ name, aliases, type, default: given }, i) => {
        const other = queried.record!.fields[i]!.type;
        return {
          name,
          ids: [name, ...aliases.filter((alias) => !ownNames.has(alias))],
          shape: avroShape(type, other),
          fallback: () => (given === undefined ? undefined : fallbackOf(given, type, other)),
        };
      });
    }),
  }));
}

function fallbackOf(given: unknown, shown: Type, queried: Type): Fallback {
  const draft = new Draft();
  draft.isDefault = true;
  draft.nested(shown, given, '');
  const bytes = Buffer.concat(draft.parts);
  return { shown: shown.read(new Walk(bytes, 0)), queried: queried.read(new Walk(bytes, 0)) };
}
