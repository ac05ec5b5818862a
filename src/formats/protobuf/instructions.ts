import { written } from '../fields/binary.ts';
import type { Field } from '../fields/field.ts';
import type { Instruction } from '../programs/recipe.ts';
import { type Plan, type Step, wires } from './field-plans.ts';

const messageOps = {
  members: 'record',
  wrapper: 'wrapper',
  time: 'time',
  decimal: 'decimal',
  plain: undefined,
} as const;

/** Tells the kernel to read a message as its plan says. */
export function messageInstruction(plan: Plan, field: Field | undefined): Instruction {
  const { form, steps, defaults, requiredBits } = plan;
  if (form === 'unknown') return { op: 'decline' };
  const list = (): Instruction[] => {
    const texts = new Map<Field | undefined, Buffer>(defaults.map((each) => [each.field, each.json]));
    // The numbers of the fields may have large gaps.
    return Object.entries(steps).flatMap(([id, step]) =>
      step
        ? {
            ...fieldInstruction(step, plan),
            ...quickWay(step, Number(id)),
            id: Number(id),
            bit: step.bit,
            text: texts.get(step.field),
          }
        : [],
    );
  };
  return {
    op: field ? messageOps[form] : 'record',
    field,
    size: defaults.length,
    requiredBits,
    inner: { key: plan, list },
  };
}

function quickWay({ kind, field, wire, bit, max, isRepeated, jsonLength }: Step, id: number): Partial<Instruction> {
  const tag = 8 * id + wire;
  const isText = kind === 'string' && (field === undefined || (field.needsOnlyKind && !isRepeated));
  const isVarint = kind === 'integer' && wire === wires.varint && field === undefined && max >= 2 ** 31 - 1;
  if (!(isText || isVarint) || bit !== 0 || tag >= 2 ** 14) return {};
  const quickTag = tag < 0x80 ? tag : 0x80 | (tag & 0x7f) | ((tag >> 7) << 8);
  return { quickTag, jsonLength, size: max === Number.POSITIVE_INFINITY ? 8 : 4 };
}

function fieldInstruction(step: Step, { parts }: Plan): Instruction {
  const { field, isRepeated, isMap } = step;
  if (field && parts.includes(field)) return { ...valueInstruction(step, field), field: parts.indexOf(field) };
  if (!isRepeated) return valueInstruction(step, field);
  const item = field === undefined || field.needsOnlyKind ? undefined : written;
  return { op: isMap ? 'map' : 'array', field, inner: { key: step, list: () => [valueInstruction(step, item)] } };
}

function valueInstruction(step: Step, field: Field | undefined): Instruction {
  const { kind, wire, min, max, jsonLength, symbols } = step;
  const encoding = step.isZigzag ? 1 : step.isUnsigned ? 2 : 0;
  const common = { field, wire, min, max, jsonLength, encoding, size: wire === wires.fixed32 ? 4 : 8 };
  const list = (): Instruction[] =>
    [...symbols].sort(([a], [b]) => a - b).map(([id, text]) => ({ op: 'constant', id, text }));
  switch (kind) {
    case 'message':
      return { ...common, ...messageInstruction(step.inner ?? step.makeInner!(), field) };
    case 'symbol':
      return { ...common, op: kind, inner: { key: symbols, list } };
    case 'string':
      return { ...common, op: 'text' };
    case 'unscaled':
      return { ...common, op: field ? kind : 'bytes' };
    default:
      return { ...common, op: kind === 'unknown' ? 'decline' : kind };
  }
}
