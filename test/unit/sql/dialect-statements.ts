const lines = (text: string) => text.trim().split('\n');

/** The dialect must give exactly what PostgreSQL gives for these statements, by their subjects. */
export const statements: Readonly<Record<string, readonly string[]>> = {
  'the texts of all types': lines(String.raw`
select * from orders order by id
select v, v::text, array[v], row(v, 1) from float8s order by id
select v, array[v, null], row(v), to_json(v) from texts order by v desc
select v, to_json(v), v - interval '3000 years' from timestamps order by v
select v, v::text, to_json(v) from timestamptzs order by 1
select v, to_json(v), v::text from dates order by 1
select b.v, array[b.v], length(b.v), t.v, u.v from byteas b, times t, uuids u order by u.v, b.v, t.v
select at - '2024-05-01', count * interval '1 mon -1 day 1.5 sec', justify_days(id * interval '100 days'), weight::real from orders
select from customers
select 'x' as "a (b) {c} \ d", 1.50, null, '\x00ff'::bytea, '{1,NULL}'::int[], 'NaN'::numeric, 1e40, '0044-03-15 BC'::date from customers`),
  joins: lines(`
select o.id, c.name from orders o join customers c on c.id = o.customer where price > 2.675
select o.id, c.name from orders o full join customers c on c.id = o.customer and c.name = 'Ana'
select * from orders right join customers using (id)
select id, j from (customers full join (select id, paid from orders) o using (id)) j
select c.id, l.* from customers c left join lateral (select id, price from orders where customer = c.id order by id desc limit 2) l on true
select c.id, count(*) from customers c, orders o left join (customers a cross join customers b) on a.id = o.id and b.id < a.id group by 1
select c.id, json_agg(o order by o.id), count(o) from customers c left join orders o on o.customer = c.id group by 1`),
  subqueries: lines(`
select id, (select max(price) from orders where customer = c.id), exists (select * from orders where customer = c.boss) from customers c
select id, id in (select customer from orders), id not in (select boss from customers), credit > all (select price from orders where id < 3) from customers
select id, (id, boss) in (select customer, count from orders where id > c.id), (id, boss) not in (select 1, 4), (id, boss) < (select 2, 1) from customers c
select id, array(select price from orders where customer = c.id order by id desc), name like any (select note from orders) from customers c
select (select id from orders) from customers
select count(*) from customers, generate_series(1, 2000) i where (select x from unnest(array[i, -id, 0]) x limit 1) <> i or (select unnest(array[i, -id, 0]) limit 1) <> i
select count(*) from customers, generate_series(1, 200) i where (select j from (select j from generate_series(1, 30) j where j > i % 9 + id order by j desc) s limit 1) <> 30
select id, (select name where id > 1 union all select 'z' limit 1), array(select id union all (select customer from orders order by id) union all select boss) from customers
select customer, (select sum(o.price) + c.id from customers c where id = 1) from orders o group by customer
select id, (select json_agg(x) from (select id, price, at from orders where customer = c.id order by id desc) x) from customers c
select id from orders o where price < (select 0.2 * avg(price) from orders where customer = o.customer)
select id, (customer, count) > (1, 0), (customer, note) <= (1, 'a b'), (customer, count) is null, o is not null from orders o`),
  'WITH and set operations': lines(`
with recursive up(id, path, total) as (select id, array[id], 0.5 from customers where id = 2 union all select boss, path || boss, total * 1.5 from up join customers using (id) where boss <> all (path)) select * from up
with recursive n(i) as (select min(id) from customers union select i % 5 + 1 from n), m as materialized (select i * 2 j from n) select * from m a, m b where a.j < b.j
select price from orders union all select credit from customers union all select id from customers order by 1 nulls first limit 3
select customer from orders intersect all select boss from customers except select 3::int8
select day from orders union select at from orders order by 1
select price, note::char(4) from orders union select 7, null
select body::jsonb from orders where id = 1 union select '{"a":2.50}'
select price from orders except select 2.670
select price from orders except all select 2.670
select price from orders intersect select unnest(array[100.00, 100.00, 5.5, null])
select count(*) from (select price from orders intersect all select unnest(array[2.670, 2.67, 2.67, 100, 5])) x
select note, null from orders union select name::varchar, id from customers
select * from (values (1, 1.5, 'a'), (2, 2.25, null)) v(id, x, y) join customers using (id)`),
  'DISTINCT, ORDER BY and LIMIT': lines(`
select distinct customer, paid from orders order by customer desc, paid
select distinct on (customer) customer, id from orders order by customer, price desc nulls last, id
select id from orders order by note desc, id limit 4 offset 2
select customer from orders order by customer offset 1 fetch first 3 rows with ties
select id from orders order by id limit null offset (select count(*) from customers)
select id from orders limit -1
select id, (body->>'n')::numeric - count from orders order by 2, 1
select count(distinct (body->>'n')::numeric), count(distinct body::jsonb->'n'), count(distinct (customer, paid)), count(distinct note::char(4)) from orders
select id, count * interval '1 mon -29 days -25 hours' from orders order by 2, 1`),
  groups: lines(`
select customer, count(*), count(note), sum(price), sum(id), sum(count), sum(weight), avg(price), avg(count), avg(weight), min(note), max(at), bool_and(paid) from orders group by 1
select customer % 2, paid, grouping(customer % 2, paid), count(*) from orders group by cube (1, 2) having count(*) > 1
select customer, 'x', count(*) from orders group by rollup (customer), grouping sets ((), (customer), (2))
select customer, count(*) from orders group by distinct rollup (customer), rollup (customer)
select sum(10 / count) filter (where count <> 0), sum(distinct customer), avg(distinct price), array_agg(id) filter (where false) from orders
select count(*), sum(price), avg(id), string_agg(note, ','), json_agg(id), stddev(id), percentile_cont(0.5) within group (order by id) from orders where false
select 1 from orders having true
select c.*, count(*), (select c.credit) from customers c join orders on customer = c.id group by c.id
select string_agg(note, '|' order by id desc), string_agg(distinct note, ''), string_agg(note, note order by id), array_agg(distinct price), array_agg(at order by id) from orders
select jsonb_agg(body order by id), json_object_agg(id, price order by id), jsonb_agg(distinct customer), bit_or(count), sum(at - '2024-01-01'), array_agg(o order by id) from orders o
select percentile_cont(0.3) within group (order by price), percentile_disc(0.5) within group (order by note desc), percentile_cont(array[0.1, 0.9]) within group (order by weight), mode() within group (order by customer), rank(3) within group (order by count) from orders
select customer, stddev(price), var_pop(id), variance((body->>'n')::numeric), stddev_pop(count), round(var_samp(weight)::numeric, 6), corr(id, count) from orders group by 1
select sum(v), avg(v), stddev(v), min(v) from int8s
select stddev(v), max(v), min(v), sum(v::numeric), max(v::numeric), count(distinct v) from float8s where v not between 1e100 and 1e301
select sum((body->>'n')::numeric), avg((body->>'n')::numeric * count), max((body->>'n')::numeric), sum(price / 3) from orders
select json_array_elements_text(body->'tags'), count(*) from orders group by 1
select date_trunc('month', at), to_char(at, 'Month'), (body->>'s') || 'x', count(*) from orders group by 1, 2, 3`),
  windows: lines(`
select id, row_number() over w, rank() over (order by customer), ntile(3) over w, cume_dist() over (order by paid), percent_rank() over w from orders window w as (order by id)
select id, lag(price) over w, lead(price, 2, 0) over w, lag(note, count) over w, first_value(at) over w, nth_value(id, 2) over w from orders window w as (partition by customer order by id)
select id, sum(price) over (order by id rows between 2 preceding and 1 following exclude current row), avg(count) over (order by customer groups 1 preceding), count(*) filter (where paid) over () from orders
select id, count(*) over (order by at range interval '1 day' preceding), count(*) over (order by price desc range between 0.005 preceding and 20 following), count(*) over (order by day range '1 mon' preceding), sum(id) over (order by count range 2 preceding) from orders
select id, x, row_number() over (partition by id), lag(x) over (partition by id) from orders, unnest(array[id, 50, 30]) x
select id, count(*) over (order by weight range 1e-5 preceding) from orders
select id, count(*) over (order by weight range -1 preceding) from orders
select customer, sum(price) / sum(sum(price)) over (), rank() over (order by avg(price)) from orders group by 1
select id, json_agg(id) over w, array_agg(note) over w, stddev(price) over w, sum((body->>'n')::numeric) over w from orders window w as (order by id rows 1 preceding)`),
  'aggregates that PostgreSQL computes over frames': lines(`
select id, bit_or(id) over (order by customer), bit_xor(id) filter (where paid) over (partition by paid), json_agg(id) over (order by id rows between unbounded preceding and unbounded following), 't1_.c0' from orders
select id, bit_xor(id) over (order by id rows unbounded preceding), bit_xor(id) over (order by customer range between current row and unbounded following), bit_xor(id) over (order by customer range unbounded preceding exclude group) from orders
select customer, bit_xor(count(*)) over (order by customer), (select name from customers where id = customer) from orders group by 1 having count(*) > 0
select id, (select max(x) from (select bit_xor(o.id + c.id) over (order by o.id) x from orders o where customer = c.id) s) from customers c
select o, c.name, bit_or(o.id) over (partition by c.name), unnest(array[1, 2]) from orders o left join customers c on c.id = customer
select json_agg(id) over (), bit_or(1) over () from (select id from orders order by id desc) s
select bit_or(1) over () from orders
select id, sum(v::numeric) over w, avg(v::numeric) over (), sum(v::numeric) over (order by id rows unbounded preceding) from float8s where id < 11 window w as (order by id)
select id, stddev(v) over (order by id) from int8s`),
  'percentiles and intervals': lines(`
select customer, percentile_cont(array[0, 0.33, 1, 0.5]) within group (order by price desc), percentile_disc(array[0.9, 0, 0.5]) within group (order by price), percentile_disc('{0.5}'::float8[]) within group (order by note) from orders group by 1
select percentile_cont(array[0.5]) within group (order by id), percentile_disc(array[0.5]) within group (order by at) from orders where false
select percentile_cont(array[0.5, null]) within group (order by id), percentile_disc('{}'::float8[]) within group (order by id) from orders
select percentile_disc(array[0, 0.5, 1]) within group (order by case when paid then price else 0 end), percentile_disc(0.3) within group (order by coalesce(price, 0.5)) from orders
select percentile_cont(array[0.5, 2]) within group (order by id) from orders
select paid, percentile_cont(0.37) within group (order by span), percentile_cont(array[0.1, 0.5]) within group (order by span desc), percentile_disc(array[0.5]) within group (order by span), min(span), max(span) from (select paid, count * interval '1 mon -1 day 1.5 sec' span from orders) s group by 1
select sum(id * interval '100000000 days') from orders`),
  'regular expressions that only PostgreSQL knows, or refuses':
    String.raw`a\b \ma (a)\1 a(?=b) a{,2} []a] [[:upper:]] ***=a (?n)^a a{256} a{2,1} a** ^* (a a) [a [b-a] [a-c-e] [\w-.] \q a\ (a{200}){6}`
      .split(' ')
      .map((pattern) => `select id, v ~ '${pattern}' from texts`),
  'letters with three cases, and numbers that round to the same double': lines(`
select regexp_match('θ' || v, 'ϴ|θa', 'i') from texts
select id, v::jsonb @> '{"a":0.1234567890123456789013}', v::jsonb @> '{"a":0.1234567890123456789012}', v::jsonb @> '{"a":1.1}' from jsons`),
  numerics: lines(`
select price * credit, price + credit, price - 1, price / credit, price % credit, - price, price * price * price from orders, customers
select round(avg(price), 2), avg(price)::numeric(5,2), avg(price) = 2.675, floor(avg(price) * 1000) from orders where id < 3
select round(price / 7, 2), floor(price / 0.01), ceil(price / -3), (price / 3)::int, price / 3 > 0.89, price / 3 = 0.89, price / 100.0, trunc(price / 8, 3) from orders
select coalesce(price, 0), 'x' || case when paid then price else 1 end, greatest(price, 2.675), nullif(price, 0), coalesce(price, 0) + 1 from orders
select floor(extract(epoch from at) / 300) * 300, round(weight::numeric, 1), power(price, 2), sqrt(abs(price)) > 2 from orders
select price::numeric(5,1) from orders
select price / count from orders
select id / count from orders
select weight / count from orders
select v + v from int4s`),
  expressions: lines(String.raw`
select case when count <> 0 then 10 / count end, case when id < 0 then (note || 'x')::int end, case customer when 1 then 'a' when 2 then note end, coalesce(id, 1 / (id - id)) from orders
select case when note ~ '^\d+$' then note::int end, paid is not true, customer is distinct from count, not paid or count > 0 from orders
select id from orders where note ~ '^\d+$' and note::int > 5
select note::int from orders
select count(*) from customers, generate_series(0, 30000) i where id = 1 and i % 999 <> 0 and 1000 / (i % 999) > 500
select coalesce(id, 1 / (id - id)), coalesce(id + 1, 1 / (id - id)), string_agg('a', '' order by 'b'::text) from orders group by id
select id, sum(span) over w, avg(span) over w, sum(at - '2024-05-01') filter (where paid) over w from (select *, count * interval '7 mon -29 days 25:01:01.000007' * (1 - id % 3) span from orders) spans window w as (order by id) order by id
select paid, sum(id * interval '1 year -1 day -1.5 sec'), avg(count * interval '1 mon 1 sec'), sum(distinct count * interval '1 day') from orders group by 1 order by 1
select count(distinct span) from orders, unnest(array[interval '1 day -1 hour', '23 hours', '1 mon -1 day', '29 days', '-1 mon 31 days', '24 hours']) span
select customer in (1, 2, null), price not in (2.67, 100), note like any (array['a%', '%s']), id = any (array[customer, count]), id > all ('{}'::int[]), id = any (null::int[]), customer in (count, 1) from orders
select body #> '{tags,0}', body #>> '{in,s}', body::jsonb #>> '{in,n}', body::jsonb @? '$.n', 'x' = 'x' || note, ~ count from orders
select format('%s-%L', id, note), concat(note, price, paid), initcap(note), note || id || paid, regexp_replace(note, '\w', '$1', 'g'), note similar to '(a|i)%', make_interval(days => count), to_char(price, '999G990D0') from orders
select body::jsonb @> '{"n":1.1}', body::jsonb || '{"z":1}', (body::jsonb)['in']['n'], jsonb_build_object('id', id, 'at', at), row_to_json(o), int4range(count, 5) @> 2, to_tsvector('simple', note) from orders o
select (array[id, count])[2], (array[id])[count], (string_to_array(note, ' '))[1:1], array[price]::text[], cardinality(array[[id, 1], [2, 3]]), array[id, 1] < array[3::int8], (o).note from orders o
select json_value(body::jsonb, '$.n' returning numeric), json_object('a': id, 'b': body), note is json, json_exists(body, '$.tags[$i]' passing count as i) from orders
select upper(note || 'ß') = upper(note) || 'ß', initcap('ß' || note), lower(note || 'Ⓐ') = lower(note) || lower('Ⓐ') from orders
select upper(note collate "C"), note collate "C" < 'b', note::varchar(2), note::char(3) = 'a', at >= day, (day, day + 1) overlaps (day, day) from orders
select count(*) filter (where count <> 0 and 10 / count > 1), sum(id) filter (where count = 0 or 10 / count > 1) from orders
select concat(gen_random_uuid(), gen_random_uuid()) ~ '^(.{36})\1$', array_shuffle(array[id]), at at time zone 'SystemV/EST5EDT' from orders
select x = x::text::numeric, y = y::text::numeric from (select (random() * 100)::int / 10.0 x, case when random() < 0.5 then 1.0 else 2 end y from orders, customers) s
select count(distinct k) = count(*) from (select round((random() * 30)::numeric) k from generate_series(1, 50), customers group by 1) s
select count(distinct gen_random_uuid()), bool_and(case floor(random() * 2) when 0 then true when 1 then true else false end), bool_and(now() = current_timestamp and at < now() - interval '1 day') from orders`),
  'functions that return sets': lines(`
select id, e.* from orders, json_array_elements(body->'tags') with ordinality e
select id, key, value from orders left join lateral jsonb_each(body::jsonb) on true
select customer, generate_series(1, 30) from orders order by id desc
select array_agg(x) from (select generate_series(1, 40 + id) x from orders order by id desc) s
select array_agg(x) from (select generate_series(1, 40 + i) x from customers, generate_series(9, 1, -1) i where id = 1) s
select id, unnest(array[price, 1]), generate_series(1, count) from orders
select d, count(id) from generate_series(timestamptz '2024-03-29', '2024-04-01', '1 day') d left join orders on date_trunc('day', at) = d group by 1 order by 1
select id, r.* from orders, json_to_record(body) r(n numeric(8,1), tags text[])
select id, e from customers left join lateral json_array_elements_text(null) e on true
select id, (select array_agg(i) from generate_series(5, 1, -2) i), n from customers, generate_series(1, 2) n
select a, b from customers, generate_series(1, 100000) a, generate_series(1, 100000) b where a = b and a < 3
select id, x.* from customers, unnest(array[1, 2], array[name]) x, upper(name) u
select id, regexp_matches(note, '(.)(.)', 'g'), (json_each_text(body)).key from orders
select id, (select string_agg(t, '+') from json_array_elements_text(body->'tags') t) from orders`),
};

/** DuckDB must compute these statements by itself. */
export const nativeStatements: readonly string[] = lines(String.raw`
select note ~ 'took 8[0-9]{2} ms', note ~* '^(a|É)\s?', note !~ '\d+$', note !~* '[^a-c.-]', regexp_like(note, 'A.b', 'i'), note similar to '(a|i)%' from orders
select substring(name from '^(A|b)\w+'), regexp_match(name, '(.*)(.)\y'), regexp_replace(name, '([aeiou])', '<\1\&\\>', 'gi') from customers
select body::jsonb @> '{"in":{"s":"x"}}', body::jsonb @> '{"tags":["b",null,1.5]}', body::jsonb @> '{"n":1.1}', body::jsonb->'tags' @> '"a"' from orders where id <> 3 and id <> 9
select body::jsonb ? 's', body::jsonb ? note, body::jsonb ?| array['in', 's'], body::jsonb ?& '{n,tags}', jsonb_typeof(body::jsonb) from orders
select body::jsonb->'in'->'s', body::jsonb->>'s', body::jsonb #>> '{in,s}', body::jsonb->'tags'->>1, jsonb_array_length(body::jsonb->'tags') from orders where id < 3
select percentile_cont(array[0.5, 0.9]) within group (order by price), percentile_disc(array[0.5]) within group (order by at - '2020-01-01') from orders
select sum(at - '2020-01-01') over (order by id), sum((body->>'n')::numeric) over (order by id) from orders where id in (3, 4)`);

/** Each of these statements must be refused with a message that has these words. */
export const refusals: readonly (readonly [text: string, words: string])[] = [
  ['select id from orders for update', 'Locking rows'],
  ['select id from orders tablesample system (5)', 'TABLESAMPLE'],
  ['select id from orders, pg_class', 'catalogue'],
  ['select pg_typeof(o) from orders o', 'pg_typeof'],
  [
    'select (select count(*) from (select 1 from orders where id = -c.id group by grouping sets ((), ())) s) from customers c',
    'empty grouping set',
  ],
  ['select ctid from orders', 'system column'],
  ['select pg_sleep(id) from orders', 'pg_sleep'],
  [`select set_config('role', 'none', false) from orders`, 'set_config'],
  [`select table_to_xml('orders', true, true, '') from orders`, 'table_to_xml'],
  ['select id from orders order by int4range(count, 9)', 'Sorting values of the type int4range'],
  ['select count(*) from orders group by numrange(0, id)', 'Grouping values of the type numrange'],
  ['select id from orders order by note collate pg_c_utf8', 'collation'],
  ['select id from orders order by note using ~<~', 'operator ~<~'],
  ['select array[[id], [id]] from orders', 'several dimensions'],
  ['with recursive r(c) as (select note::char(3) from orders union table r) table r', 'UNION of the type character'],
  ['select distinct on (id) id, generate_series(1, 3) from orders order by id', 'DISTINCT ON beside'],
  ['select generate_series(1, generate_series(1, id)) from orders', 'inside another'],
  ['select (select 1 from orders limit c.id) from customers c', 'outer query in LIMIT'],
  ['select count(*) over (order by id rows (select 1) preceding) from orders', 'offset of a frame'],
  ['select r.id from orders, json_populate_record(null::customers, body) r', "a table's row"],
  ['select lag(id) ignore nulls over () from orders', 'IGNORE NULLS'],
  ['select v::numeric * v * v from int8s', '38 digits'],
  [`select v - '2024-01-01' from timestamps`, 'infinite interval'],
  [
    'with recursive r(i) as (select id from orders union select i from r) cycle i set c using p select i from r',
    'CYCLE',
  ],
];
