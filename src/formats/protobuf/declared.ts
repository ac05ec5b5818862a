import { getOrAdd } from '../../runtime/maps.ts';
import { areEventFields } from '../connect/change-events.ts';
import { anyDecimal, type DeclaredFields, type DeclaredType } from '../declared.ts';
import { type Protobuf, protobuf } from './library.ts';

type Rules = readonly (readonly [name: RegExp, type: DeclaredType])[];

/** Lists the scalar types, and the messages that JSON shows as scalars. */
const scalars: Rules = [
  [/^(bool|\.google\.protobuf\.BoolValue)$/, 'boolean'],
  [/^(s?int32|sfixed32|\.google\.protobuf\.Int32Value)$/, 'int'],
  [/^(\w+(32|64)|\.google\.protobuf\.U?Int(32|64)Value)$/, 'long'],
  [/^(float|double|\.google\.protobuf\.(Float|Double)Value)$/, 'double'],
  [/^(string|\.google\.protobuf\.(StringValue|FieldMask))$/, 'text'],
  [/^(bytes|\.google\.protobuf\.BytesValue)$/, 'bytes'],
  [/^\.google\.protobuf\.Timestamp$/, 'zoned'],
  [/^\.google\.protobuf\.Duration$/, 'duration'],
];

const connectScalars: Rules = [
  ...scalars,
  [/^\.confluent\.type\.Decimal$|\.VariableScaleDecimal$/, anyDecimal],
  [/^\.google\.type\.Date$/, 'date'],
  [/^\.google\.type\.TimeOfDay$/, 'clock'],
];

const known = new WeakMap<Protobuf.Type, DeclaredFields>();

/**
 * Returns the types of a message's fields. If `hasEvents` is set and the message is a change event, it returns those of
 * the event's row.
 */
export function declaredFields(message: Protobuf.Type, isConnect: boolean, hasEvents: boolean): DeclaredFields {
  const { after, op, source } = message.fields;
  const isBare = (): boolean =>
    areEventFields(message.fieldsArray.map(({ protoName }) => protoName!)) && !after!.repeated && !after!.map;
  const row = hasEvents && ((op && source?.resolvedType) || isBare()) ? after?.resolvedType : undefined;
  const type = row instanceof protobuf().Type ? row : message;
  const rules = isConnect ? connectScalars : scalars;
  return getOrAdd(
    known,
    type,
    () => new Map(type.fieldsArray.map((field) => [field.jsonName ?? field.name, typeOf(field, rules)])),
  );
}

function typeOf({ resolvedType, type, repeated, map }: Protobuf.Field, rules: Rules): DeclaredType {
  if (repeated || map) return 'nested';
  if (resolvedType instanceof protobuf().Enum) return 'text';
  return rules.find(([name]) => name.test(resolvedType?.fullName ?? type))?.[1] ?? 'nested';
}
