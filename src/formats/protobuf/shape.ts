import { getOrAdd } from '../../runtime/maps.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import type { FieldShape, RecordShape, RowType } from '../versions/shape.ts';
import { defaultOf, nameOf } from './comparable.ts';
import { isConnectType } from './connect-types.ts';
import { declaredFields } from './declared.ts';
import { type Protobuf, protobuf } from './library.ts';

/**
 * Returns the messages of a file as types of rows. A field is identified by its number and by the kind of its values.
 */
export function protobufRowTypes(messages: readonly Protobuf.Type[], isConnect: boolean): RowType[] {
  const known = new Map<Protobuf.Type, RecordShape>();
  const recordOf = (message: Protobuf.Type): RecordShape =>
    getOrAdd(known, message, () => ({
      ids: [''],
      fields: onDemand(() => message.fieldsArray.filter(({ declaringField }) => declaringField === null).map(fieldOf)),
    }));
  const fieldOf = (field: Protobuf.Field): FieldShape => {
    const { id, type, resolvedType, repeated, map } = field;
    const name = resolvedType?.fullName ?? type;
    // JSON shows the well-known messages as scalars, or with members that are not their fields.
    const isSpecial = name.startsWith('.google.protobuf.') || (isConnect && isConnectType(name));
    const record = resolvedType instanceof protobuf().Type && !isSpecial ? recordOf(resolvedType) : undefined;
    const kind = record
      ? 'message'
      : resolvedType instanceof protobuf().Enum
        ? 'enum'
        : name.replace(/int(32|64)$/, 'int');
    const shape = { records: record && [record] };
    const zero = defaultOf(field);
    return {
      name: nameOf(field),
      ids: [`${id} ${kind} ${repeated} ${map}`],
      shape: map ? { values: shape } : repeated ? { items: shape } : shape,
      fallback: () => (zero === null ? undefined : { queried: JSON.stringify(zero) }),
    };
  };
  const inner = new Set(messages.flatMap(({ fieldsArray }) => fieldsArray.map(({ resolvedType }) => resolvedType)));
  return messages.map((message, i) => ({
    name: message.fullName.slice(1),
    record: recordOf(message),
    isInner: i > 0 && inner.has(message),
    declared: (hasEvents) => declaredFields(message, isConnect, hasEvents),
  }));
}
