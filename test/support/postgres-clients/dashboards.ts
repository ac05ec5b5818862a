// Has statements of the kinds that three programs send, which the tests do not run themselves. Each list is one
// session.

type Sent = string | readonly [text: string, ...values: string[]];

const during = "placed between '2026-03-05T00:00:00Z' and '2026-03-12T10:30:00.5Z'";

const grafana: Sent[] = [
  "select current_setting('server_version_num')::int / 100 >= 1500",
  "select extversion from pg_extension where extname = 'timescaledb'",
  `select quote_ident(table_name) from information_schema.tables where table_schema in (
    select case trim(path[n]) when '"$user"' then user else trim(path[n]) end
    from string_to_array(current_setting('search_path'), ',') path,
      generate_series(1, array_upper(string_to_array(current_setting('search_path'), ','), 1)) n) order by 1`,
  `select quote_ident(column_name), data_type from information_schema.columns
    where table_name = (parse_ident('public.orders'))[2] order by ordinal_position`,
  `select floor(extract(epoch from placed) / 21600) * 21600 as "time", customer as metric, sum(amount) from orders
    where ${during} group by 1, 2 order by 1, 2`,
  `select placed as "time", weight from orders where ${during} and customer in ('Ada', 'Zoë') order by 1 limit 50`,
  `select date_bin('12 hours', placed, timestamptz '1970-01-01') as "time", count(*) from orders group by 1 order by 1`,
  'select distinct customer as __text, customer as __value from orders order by 1',
];

const metabase: Sent[] = [
  'SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ UNCOMMITTED',
  "SET SESSION TIMEZONE TO 'Europe/Madrid';",
  'show timezone;',
  'BEGIN READ ONLY',
  `select n.nspname, c.relname, d.description, nullif(s.n_dead_tup, 0) from pg_class c join pg_namespace n on n.oid = c.relnamespace
    left join pg_description d on d.objoid = c.oid and d.classoid = 'pg_class'::regclass
    left join pg_stat_user_tables s on s.relid = c.oid where n.nspname !~ '^pg_|^information_schema$' and c.relkind in ('r', 'v') order by 2`,
  `select tablename, has_schema_privilege(current_user, schemaname, 'usage'),
    has_any_column_privilege(current_user, format('%I.%I', schemaname, tablename), 'select') from pg_tables where schemaname = 'public' order by 1`,
  [
    `select c.column_name, c.udt_name, k.column_name is not null, c.is_nullable,
      col_description(format('%I.%I', c.table_schema, c.table_name)::regclass::oid, c.ordinal_position)
    from information_schema.columns c left join (information_schema.table_constraints t
      join information_schema.key_column_usage k using (table_schema, table_name, constraint_name))
      on t.constraint_type = 'PRIMARY KEY' and t.table_name = c.table_name and k.column_name = c.column_name
    where c.table_schema = $1 order by c.table_name, c.ordinal_position`,
    'public',
  ],
  'SELECT TRUE AS "_" FROM "public"."orders" WHERE 1 <> 1 LIMIT 0',
  `SELECT SUBSTRING("public"."orders"."customer", 1, 1234) AS "substring1", ("public"."orders"."details"#>> array['box', 'size']::text[])::decimal AS "size"
    FROM "public"."orders" ORDER BY "public"."orders"."id" ASC LIMIT 20`,
  `-- Metabase:: userID: 1 queryType: MBQL
    SELECT CAST("public"."orders"."placed" AS date) AS "placed", COUNT(*) AS "count", count(distinct "public"."orders"."customer")
    FROM "public"."orders" GROUP BY CAST("public"."orders"."placed" AS date) ORDER BY CAST("public"."orders"."placed" AS date) ASC`,
  [
    `SELECT CAST((DATE_TRUNC('week', ("placed" + INTERVAL '1 day')) + INTERVAL '-1 day') AS date), SUM(CASE WHEN "paid" = TRUE THEN "amount" ELSE 0.0 END)::float
    FROM "public"."orders" WHERE LOWER("customer") LIKE $1 AND "placed" < DATE_TRUNC('month', NOW() + INTERVAL '100 year') GROUP BY 1 ORDER BY 1`,
    '%o%',
  ],
  `SELECT (FLOOR(("amount" / 50.0)) * 50.0)::float AS "bin", CAST(extract(month from "placed") AS integer), PERCENTILE_CONT(0.5) within group (order by "weight")
    FROM "public"."orders" GROUP BY 1, 2 ORDER BY 1, 2`,
  'ROLLBACK',
];

const dbeaver: Sent[] = [
  "SET application_name = 'DBeaver 25 - Main'",
  'SET extra_float_digits = 3',
  'select current_schema(), session_user is not null',
  'SET search_path = public, "$user"',
  'show search_path',
  'select count(*) from (select d.oid, d.* from pg_catalog.pg_database d where datname = current_database() and datallowconn) own',
  ['select setting from pg_catalog.pg_settings where name = $1', 'standard_conforming_strings'],
  "select string_agg(word, ',') like '%vacuum%' from pg_catalog.pg_get_keywords()",
  'select * from pg_catalog.pg_enum where 1 <> 1 limit 1',
  `select t.oid, t.typname, format_type(nullif(t.typbasetype, 0), t.typtypmod) from pg_catalog.pg_type t
    left join pg_catalog.pg_class c on c.oid = t.typrelid where t.oid < 30 order by 1`,
  [
    `select c.relname, pg_get_expr(c.relpartbound, c.oid), pg_get_partkeydef(c.oid), pg_total_relation_size(c.oid) < 0 is not true
    from pg_catalog.pg_class c where c.relnamespace = $1 and c.relkind not in ('i', 'I', 'c') order by 1`,
    '2200',
  ],
  `select a.attname, a.atttypid, a.atttypmod, pg_get_expr(d.adbin, d.adrelid, true) from pg_catalog.pg_attribute a
    left join pg_catalog.pg_attrdef d on (d.adrelid, d.adnum) = (a.attrelid, a.attnum)
    where a.attrelid = 'orders'::regclass and a.attnum > 0 and not a.attisdropped order by a.attnum`,
  "select contype, conkey, pg_get_constraintdef(oid) from pg_catalog.pg_constraint where conrelid = 'orders'::regclass and contype <> 'n'",
  'select o.id, o.ref, o.details from public.orders as o where o.paid order by o.id desc limit 200 offset 200',
  'select count(*) from public.orders o',
];

export const dashboards: Readonly<Record<string, readonly Sent[]>> = {
  Grafana: grafana,
  Metabase: metabase,
  DBeaver: dbeaver,
};
