// The choice of the fields and the kinds of changes that a diff or an undo takes.

import { type DiffSummary, fieldsFlag } from '../../query/past.ts';
import { splitFields } from '../../query/short-filter.ts';
import type { Place } from '../base/address.ts';
import { keyText } from '../base/api.ts';
import { button, type EventAt, h, rowCount } from '../base/dom.ts';

export type Selection = Partial<Pick<Place, 'changed' | 'only'>>;

export const addedAndDeleted: Selection = { changed: '', only: encodeURIComponent('added,deleted') };

export function byFields(names: readonly string[]): Selection {
  return { changed: encodeURIComponent(fieldsFlag(names) ?? '') };
}

/** Returns the members of a request. One is undefined if the address does not narrow by it. */
export function selectedIn(place: Place): Record<'fields' | 'only', string[] | undefined> {
  const [fields, only] = [place.changed, place.only].map((list) => (list ? splitFields(keyText(list)) : undefined));
  return { fields, only };
}

/** Asks which fields are wrong, so that nobody takes back the sales of an afternoon together with its prices. */
export function fieldsQuestion(
  { fields }: DiffSummary,
  onChoose: (selection: Selection) => void,
  onCancel: () => void,
) {
  const chosen = (form: HTMLFormElement) => new FormData(form).getAll('field') as string[];
  const onchange = ({ currentTarget: form }: EventAt<HTMLFormElement>) => {
    form.querySelector<HTMLButtonElement>('.primary')!.disabled = chosen(form).length === 0;
  };
  const onsubmit = (event: EventAt<HTMLFormElement>) => {
    event.preventDefault();
    onChoose(byFields(chosen(event.currentTarget)));
  };
  const boxes = fields.map(({ name, rows }) =>
    h(
      'label.consent',
      h('input', { type: 'checkbox', name: 'field', value: name }),
      h('b', name),
      ` in ${rowCount(rows)}`,
    ),
  );
  return h(
    'form',
    { id: 'undo-fields', onchange, onsubmit },
    h('p', 'Several fields have changed. Which are wrong? The others will stay as they are now.'),
    boxes,
    h(
      'div.actions',
      button('Cancel', onCancel),
      button('Plan for whole rows', () => onChoose({})),
      h('button.primary', { disabled: true }, 'Plan for these fields'),
    ),
  );
}
