import type { FieldOutcome } from '../../query/past.ts';
import { h } from '../base/dom.ts';

/** The values are JSON. One is undefined if the field is missing on that side. */
export interface FieldChange {
  name: string;
  before: string | undefined;
  after: string | undefined;
  present?: string | undefined;
  outcome?: FieldOutcome | undefined;
}

const fieldsMax = 20;

/** With `isReversed`, each change leads from `after` back to `before`. */
export function differenceView(fields: FieldChange[], isReversed = false) {
  const side = (tag: string, json: string | undefined) =>
    json === undefined ? h('i.muted', 'none') : h(tag, json.length > 200 ? `${json.slice(0, 200)}…` : json);
  const sides = ({ before, after, present, outcome }: FieldChange) => {
    if (outcome === 'done') return ['is already as it was'];
    if (outcome === 'unfit') return ['cannot take ', side('span', before)];
    if (outcome === 'conflict') {
      return ['conflict: was ', side('span', before), ', then ', side('span', after), ', now ', side('b', present)];
    }
    return [side('del', isReversed ? after : before), ' → ', side('ins', isReversed ? before : after)];
  };
  return [
    ...fields.slice(0, fieldsMax).map((field) => h('div', h('b', field.name), ' ', sides(field))),
    fields.length > fieldsMax && h('div.muted', `and ${fields.length - fieldsMax} more`),
  ];
}
