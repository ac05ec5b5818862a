import { asRareCalls, remoteText } from './fallback.ts';
import { arrayText, inputText } from './texts.ts';
import { isUsualTime, local } from './times.ts';
import { at, bind, bindSql, elementType, type Session, type Value } from './value.ts';

/**
 * Returns SQL that prints a value in DuckDB, with the condition under which that text equals PostgreSQL's. Returns
 * undefined if only PostgreSQL can print it.
 */
function usualText({ zone }: Session, { type, sql }: Value): [isUsual: string, text: string] | undefined {
  const text = `${sql}::varchar`;
  if (type === 'float8') return [`abs(${sql}) < 1e15`, `regexp_replace(${text}, '\\.0$', '')`];
  if (type === 'date' || type === 'timestamp') return [isUsualTime(type, sql), text];
  // Leave negative intervals to PostgreSQL, which prints them differently from DuckDB: it writes a plus sign after a
  // negative part, and "-1 days".
  if (type === 'interval') return [`not contains(${text}, '-')`, `replace(${text}, 'month', 'mon')`];
  if (type !== 'timestamptz' || zone === undefined) return undefined;
  if (zone === 'UTC') return [isUsualTime(type, sql), `${local(zone, sql)}::varchar || '+00'`];
  const withOffset = bind(
    [
      { type: 'timestamp', sql: local(zone, sql) },
      { type, sql },
    ],
    (time, instant) => {
      const minutes = `((epoch_us(${time.sql}) - epoch_us(${instant.sql})) // 60000000)`;
      return `${time.sql}::varchar || replace(printf('%+03d:%02d', ${minutes} // 60, abs(${minutes}) % 60), ':00', '')`;
    },
  );
  return [isUsualTime(type, sql, zone), withOffset];
}

function rowText(session: Session, row: Value): string {
  const fields = row.fields!.map((field) =>
    bindSql(printed(session, field), (text) => {
      const escaped = `'"' || replace(replace(${text}, '\\', '\\\\'), '"', '""') || '"'`;
      return `case when regexp_matches(${text}, '^$|[(),"\\\\\\s\\v]') then ${escaped} else coalesce(${text}, '') end`;
    }),
  );
  return `case when ${row.sql} is not null then '(' || ${fields.join(` || ',' || `) || "''"} || ')' end`;
}

/** Returns the SQL for the text that PostgreSQL prints for a value. */
export function printed(session: Session, value: Value): string {
  const { type, sql } = value;
  if (elementType(type)) return arrayText(value, (element) => printed(session, element));
  if (value.fields) return bind([value], (row) => rowText(session, row));
  if (type === 'record') return `${sql}::varchar`;
  if (type === 'bool') return `left(${sql}::varchar, 1)`;
  if (!/^(float[48]|date|timestamp|timestamptz|interval)$/.test(type)) return inputText(value);
  return bind([at(value, sql)], (bound) => {
    const slow = remoteText(session, 'text', [bound]);
    const [isUsual, text] = usualText(session, bound) ?? [];
    return isUsual ? `case when not (${isUsual}) then ${asRareCalls(slow)} else ${text} end` : slow;
  });
}
