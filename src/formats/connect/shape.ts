import { onDemand } from '../../runtime/on-demand.ts';
import { isObject, type Json } from '../avro/type.ts';
import type { FieldShape, Shape } from '../versions/shape.ts';
import { connectType, defaultJson } from './types.ts';

/** Returns the shape of one of Connect's schemas. An optional field without a default has the default null. */
export function connectShape(schema: unknown): Shape {
  if (!isObject(schema)) return {};
  if (schema.type === 'array') return { items: connectShape(schema.items) };
  if (schema.type === 'map') return { values: connectShape(schema.values) };
  const { fields } = schema;
  if (!Array.isArray(fields) || connectType(schema).shownAs !== 'struct') return {};
  return { records: [{ ids: [''], fields: onDemand(() => fields.filter(isObject).map(fieldOf)) }] };
}

function fieldOf(schema: Json): FieldShape {
  const name = String(schema.field);
  const fallback: FieldShape['fallback'] = () => {
    const json = defaultJson(schema) ?? (schema.optional === true ? 'null' : undefined);
    const { show } = connectType(schema);
    return json === undefined ? undefined : { shown: show(json, 'shown'), queried: show(json, 'queried') };
  };
  return { name, ids: [name], shape: connectShape(schema), fallback };
}
