import { h } from '../base/dom.ts';

/** The two texts are JSON. One is undefined if the field is missing on that side. */
export interface FieldChange {
  name: string;
  before: string | undefined;
  after: string | undefined;
}

const fieldsMax = 20;

export function differenceView(fields: FieldChange[]) {
  const side = (tag: string, json: string | undefined) =>
    json === undefined ? h('i.muted', 'none') : h(tag, json.length > 200 ? `${json.slice(0, 200)}…` : json);
  return [
    ...fields
      .slice(0, fieldsMax)
      .map(({ name, before, after }) => h('div', h('b', name), ' ', side('del', before), ' → ', side('ins', after))),
    fields.length > fieldsMax && h('div.muted', `and ${fields.length - fieldsMax} more`),
  ];
}
