// The dialog in which the user gives types to the fields of a topic.

import { columnsOf } from '../base/cells.ts';
import { button, h, openDialog } from '../base/dom.ts';
import { fieldsOf } from '../base/fields.ts';
import type { Opening, Settings } from './opening.ts';

const typeNames = {
  '': 'As stored',
  time: 'Time as text',
  epoch_s: 'Seconds since 1970',
  epoch_ms: 'Milliseconds since 1970',
  epoch_us: 'Microseconds since 1970',
  epoch_ns: 'Nanoseconds since 1970',
  duration: 'Duration, such as 1.5s',
  number: 'Number, also in quotes',
  decimal: 'Decimal, never an integer in SQL',
  integer: 'Integer of 64 bits',
  text: 'Text',
  boolean: 'Boolean',
  uuid: 'UUID',
  date: 'Date',
  timestamp: 'Timestamp, without a zone in SQL',
  timestamptz: 'Timestamp, with a zone in SQL',
};
const fieldsMax = 300;

export function typesButton({ settings, preview }: Opening, choose: (change: Settings) => void) {
  const types = new Map(Object.entries(settings.types ?? {}));
  const summary = [...types].map((pair) => pair.join(': ')).join(', ') || 'None';
  const open = () => {
    const rows = preview.map((entry) => ({ ...entry, fields: fieldsOf(entry, settings.valueFormat) }));
    const seen = [...columnsOf(rows, new Map(), undefined).keys()].filter((name) => !/^(\$record\.|$)/.test(name));
    const names = [...new Set([...types.keys(), ...seen.slice(0, fieldsMax)])];
    const selects = names.map((name) => {
      const own = types.get(name) ?? '';
      const options = Object.entries(own in typeNames ? typeNames : { ...typeNames, [own]: own }).map(([value, text]) =>
        h('option', { value, selected: value === own }, text),
      );
      return h('select', { 'aria-label': `Type of ${name}` }, options);
    });
    const apply = () => {
      dialog.close();
      const chosen = selects.flatMap(({ value }, at) => (value === '' ? [] : [[names[at], value]]));
      choose({ types: Object.fromEntries(chosen) });
    };
    const dialog = openDialog(
      'Types of fields',
      h(
        'p',
        'A field with a type compares, sorts and groups by that type. Its stored values stay as they are. In SQL, a value that does not fit its type is NULL.',
      ),
      names.length === 0 && h('p.hint', 'The newest values have no fields.'),
      h(
        'div.choices',
        names.map((name, at) => h('label', h('code', name), selects[at])),
      ),
      h(
        'div.actions',
        button('Apply', apply, { class: 'primary' }),
        button('Cancel', () => dialog.close()),
      ),
    );
  };
  const label = `Types: ${summary}`;
  return h('div', { id: 'choice-types' }, 'Types', button(summary, open, { title: label, 'aria-label': label }));
}
