// These forms follow the chapter "Functions and Operators" of PostgreSQL's manual. They leave out what has changed
// since version 15. A semicolon ends a form. {kind} stands for an expression of that kind, {same} repeats the last one,
// and «a|b» is a choice.

/**
 * `num` is an exact numeric. `approx` is a quotient or the like, of which 15 digits count, so it is never compared or
 * subtracted. `small` is an integer for lengths and positions, `big` one that would overflow, and `doc` a JSON object
 * of the shape in `samples`.
 */
export type Kind = keyof typeof forms;

const list = (text: string): string[] => text.split(';').map((each) => each.trim());

/** Rows and constants take their values from here. The times are near the changes of clocks in `zones`. */
export const samples = {
  int: list('0; 1; 1; 2; 2; 3; 5; 7; 10; 12; -1; -3; -7; 100; 255; -1000; 40000'),
  big: list('0; -5; 2147483648; 9007199254740993; -9007199254740993; 1711846800000'),
  num: list('0; 0.5; 1.5; 2.5; -2.5; -0.5; 1.10; 1.005; 0.125; 2.675; 19.99; -19.99; 100; 0.01; 9999.995; 33.333'),
  float: list('0; 0.1; 0.5; 1.5; 2.5; -2.5; -0.75; 3; 1e-7; 1234.5678; 1000000; 2.675; 0.30000000000000004'),
  text: [
    ...list(`; a; A; ab; abc; Abc; lamp; red lamp; o'neil mc-Coy; 50%; a_b; back\\slash; a,b,,c; 42; x1y22; "q"; NULL`),
    ...list('ñandú; Émile; ÉCOLE; straße; İz; 東京; 🙂 ok; ana@example.org; /shop/a.b?c=1'),
    '  padded ',
    'two\nlines',
  ],
  bool: list('true; false'),
  date: list(`2024-02-29; 2024-01-31; 2024-03-31; 2024-03-10; 2024-10-27; 2023-12-31; 2023-01-01; 2021-01-03; 2000-01-01;
    1969-12-31`),
  time: list('00:00:00; 02:30:00; 12:00:00.5; 23:59:59.999999; 09:05:07'),
  ts: list(`2024-03-31T02:30:00; 2024-10-27T02:30:00; 2024-03-10T02:30:00; 2024-11-03T01:30:00; 2024-01-31T12:00:00.5;
    2024-02-29T00:00:00; 2023-12-31T23:59:59.999999; 2021-01-03T15:04:05.123; 1969-12-31T23:59:58.75`),
  tstz: list(`2024-03-31T00:59:59Z; 2024-03-31T01:00:00Z; 2024-03-30T01:30:00Z; 2024-10-27T00:30:00Z; 2024-10-27T01:30:00Z;
    2024-03-10T07:00:00Z; 2024-11-03T05:30:00Z; 2024-11-03T06:30:00.25Z; 2024-04-06T15:10:00Z; 2024-01-31T22:15:30.123456Z;
    2023-12-31T23:30:00Z; 1969-12-31T23:59:59.5Z`),
  doc: list(String.raw`{"n":1.10,"s":"red","tags":["a","b"],"in":{"x":1,"ok":true}}; {"n":-3,"s":"ñ \"q\" \\","tags":[]};
    {"s":null,"n":2.50,"in":{"x":null,"list":[1,2.0,{"y":"z"}]}}; {"tags":["b","東京",null,"b"],"n":1e2,"a.b":1}; {};
    {"zz":12345678901234567890,"s":"50%","n":0,"in":{"x":7,"ok":false},"tags":["a"]}`),
};

export const zones = list('UTC; Europe/Madrid; America/New_York; Asia/Kolkata; Australia/Lord_Howe');

/** These choices have names, because several forms use them. */
export const words: Readonly<Record<string, readonly string[]>> = {
  zone: zones.map((zone) => `'${zone}'`),
  is: list('=; =; <>; <; <=; >; >='),
  not: ['', '', 'NOT'],
  unit: list('second; minute; hour; day; day; week; month; month; quarter; year; decade'),
  dateField: list('year; month; day; dow; isodow; doy; week; quarter; isoyear; decade; century; epoch'),
  timeField: list('hour; hour; minute; second; milliseconds; microseconds; epoch'),
  like: list(String.raw`'a%'; '%a%'; '_b%'; '%\%'; '%\_%'; '%\\%'; 'é%'; '%LAMP'; '__'; '%'; ''; '%ß%'`),
  regex: list(
    String.raw`'^a'; '[0-9]+'; '\d{2}'; '(a|b)+'; '\s+'; '^.$'; '[[:upper:]]'; '\w+$'; 'l.*?p'; '\mlamp'; '(.)@(.*)'`,
  ),
  timeFormat:
    list(`'YYYY-MM-DD'; 'YYYY-MM'; 'YYYY-MM-DD HH24:MI:SS'; 'Mon DD, YYYY'; 'FMDay, FMDDth FMMonth'; 'IYYY-"W"IW';
    'HH12:MI AM'; 'YYYY "Q"Q'; 'Dy DDD D'; 'HH24:MI:SS.MS'; 'Month'; 'HH24 TZH:TZM'`),
  numberFormat: list(`'FM999,999,990.00'; '99990.9'; '000000'; 'S9999D99'; 'FM990.0%'; '9999PR'`),
};

/** The last form of `int` fails for some values. */
export const forms = {
  small: list('({int} % 4)::int; length({text}) % 5'),
  big: list('{big} «+|-» {int}; {big} / «2|1000|-7»; abs({big})'),
  int: list(`{int} «+|-» {int}; {int} * {small}; {int} «/|%» nullif({int}, 0); {int} / «2|-3|10»; -{int}; abs({int}); {big} % 1000;
    mod({int}, «3|-3»); «gcd|lcm»({int}, 12); {int} «&|#» {int}; {int} >> 1; {num}::«int|bigint»; {float}::bigint; {bool}::int;
    «length|char_length|octet_length|ascii»({text}); position({text} IN {text}); strpos({text}, 'a'); {date} - {date};
    extract(«year|month|day|dow» FROM {date})::int; width_bucket({num}, 0, 100, 10); cardinality({texts}); array_length({ints}, 1);
    array_position({texts}, {text}); ({ints})[{small}]; json_array_length({doc}->'tags'); ({doc}#>>'{in,x}')::int;
    num_nulls({int}, {text}); regexp_count({text}, {regex}); substring({text} FROM '[0-9]{1,4}')::int;
    «{int} / {int}|({num} % {num})::int|{text}::int|{big}::int|{int}::int * 100000 / 100000|sqrt({int})::int»`),
  num: list(`{num} «+|-» {num}; {num} * {int}; {num} * «0.21|1.1|100»; {num} * {num}; {num} % «2|0.3»; -{num}; {int}::numeric;
    «abs|sign|ceil|floor|round|trunc»({num}); «round|trunc»({num}, «0|1|2|2|-1»); round({approx}::numeric, «1|2|4»);
    {num}::numeric(20, «0|1|2»); round({float}::numeric, 2); div({num}, 2); ({doc}->>'n')::numeric; ({doc}::jsonb->'n')::numeric;
    extract({dateField} FROM «{date}|{ts}|{tstz}»); extract({timeField} FROM «{ts}|{tstz}|{time}»); coalesce({num}, 0);
    extract(«epoch|day|hour|month» FROM {interval}); to_number('1,234.5', '9,999.9')`),
  float:
    list(`{float} «+|-|*» {float}; {float} / nullif({float}, 0); {int}::float8 / «3|10»; {num}::double precision; sqrt(abs({float}));
    «abs|sign|ceil|floor|round|trunc»({float}); «floor|round»({int}); date_part('«{dateField}|{timeField}»', «{ts}|{tstz}»);
    ({doc}->>'n')::float8; {float} * {num}`),
  approx:
    list(`{num} / nullif(«{num}|{int}», 0); 100.0 * {int} / nullif({int}, 0); {int} / «2.0|3.0|60.0»; {num} / «3|100»;
    «sqrt|ln|log»(abs(«{num}|{float}|{int}») + 2); power(«{num}|{float}|{int}», 2); {small} ^ 3; exp({small}); cbrt({float});
    «sin|cos|atan|degrees|radians»({float}); atan2({int}, 2); log(2, abs({num}) + 2); pi() * {float}`),
  text: list(String.raw`{text} || {text}; {text} || ' ' || «{int}|{num}|{date}»; «lower|upper|lower|upper|initcap|reverse|md5»({text});
    «trim|ltrim|rtrim»({text}); trim(«BOTH|LEADING|TRAILING» 'a ' FROM {text}); «left|right|repeat|substr»({text}, {small});
    substring({text} FROM {small} FOR «1|3»); «lpad|rpad»({text}, «2|7»«|, '0'|, 'ñ-'»); replace({text}, «'a'|''|{text}», {text});
    split_part({text}, «','|' '|'@'|''», «1|2|-1»); translate({text}, 'abñ', 'X'); overlay({text} PLACING '**' FROM 2);
    concat({text}, «{int}|{bool}|{num}|{tstz}»); concat_ws('-', {text}, {int}, {date}); format('«%s: %s|%L, %5s|%-6s%%%s»', {text}, {int});
    regexp_replace({text}, {regex}, «''|'<\&>'»«|, 'g'|, 'gi'»); substring({text} FROM {regex}); (regexp_match({text}, {regex}))[1];
    to_char(«{date}|{ts}|{tstz}|{tstz}», {timeFormat}); to_char(«{num}|{int}», {numberFormat}); to_char({interval}, 'HH24:MI');
    «{int}|{big}|{num}|{float}|{bool}|{date}|{ts}|{tstz}|{interval}|{json}|{jsonb}»::text; {text}::varchar(3); chr(200 + {small});
    to_hex({int}); quote_«literal|ident|nullable»({text}); encode(convert_to({text}, 'UTF8'), '«hex|base64»'); ({texts})[{small}];
    {doc}->>'«s|s|n|in|tags|a.b|zz|none»'; {doc}->'tags'->>«0|-1»; {doc}«|::jsonb»#>>'{«in,x|tags,1|in,list,2,y|in,list|n»}';
    {jsonb}->>'«s|n|in»'; json_typeof({json}); jsonb_typeof({jsonb}); json_extract_path_text({doc}, 'in', 'ok');
    array_to_string(«{texts}|{ints}», ','«|, '?'»); CASE {int} WHEN 1 THEN 'one' WHEN 2 THEN {text} «|ELSE 'many'» END`),
  bool: list(`{int} {is} «{int}|{num}|{float}|'3'»; {num} {is} «{num}|'1.1'»; {text} {is} «{text}|'abc'»; {float} {is} {float};
    {date} {is} «{date}|{ts}|{tstz}|'2024-03-01'»; {tstz} {is} «{tstz}|{ts}|'2024-03-31 02:00'»; {time} {is} {time};
    {interval} {is} {interval}; {bool} «AND|OR» {bool}; {bool} «AND|OR» {bool}; NOT {bool}; {bool} IS {not} «TRUE|FALSE|UNKNOWN»;
    «{int}|{text}|{tstz}|{json}» IS {not} NULL; {int} IS {not} DISTINCT FROM {int}; {int} {not} IN (1, 2, «3|NULL|{int}»);
    {text} {not} IN ('a', 'lamp', {text}); {num} {not} BETWEEN «|SYMMETRIC» {num} AND {num}; ({int}, {text}) {is} ({int}, {text});
    {tstz} BETWEEN '2024-03-10T00:00:00Z' AND '2024-10-27T01:00:00Z'; {tstz} {is} «now()|current_date» - interval '100 years';
    {text} {not} «LIKE|ILIKE» {like}; {text} «LIKE|ILIKE» '%' || {text} || '%'; {text} LIKE '%!%%' ESCAPE '!';
    {text} «~|~*|!~|!~*» {regex}; {text} {not} SIMILAR TO '«%a_|[a-c]+|%[0-9]{2}»'; starts_with({text}, {text});
    {int} «= ANY|<> ALL|> ALL» ({ints}); {text} = ANY ({texts}); {text} LIKE ANY (ARRAY[{like}, {like}]); {texts} «@>|<@|&&» {texts};
    {jsonb} @> '«{"s":"red"}|{"n":1.1}|{"tags":["b"]}»'; {jsonb} ? '«s|in|a»'; {jsonb} ?& ARRAY['n', 's']; {jsonb} = {jsonb};
    ({doc}#>>'{in,ok}')::boolean; jsonb_path_exists({jsonb}, '$.n ? (@ > 1)'); ({date}, {date}) OVERLAPS ({date}, {date})`),
  date: list(`{date} «+|-» {small}; «{ts}|{tstz}»::date; date({tstz}); date_trunc('{unit}', {date})::date; make_date(2024, 2, 9 + {small});
    ({tstz} AT TIME ZONE {zone})::date; to_date(to_char({date}, 'DD/MM/YYYY'), 'DD/MM/YYYY'); {date}::text::date`),
  time: list(`«{ts}|{tstz}»::time; {time} + {interval}; make_time(9, 5 + {small}, 1.5)`),
  ts: list(`«{ts}|{date}» «+|-» {interval}; date_trunc('{unit}', {ts}); {tstz} AT TIME ZONE {zone}; timezone({zone}, {tstz});
    «{date}|{tstz}»::timestamp; {date} + {time}; date_bin('«15 minutes|1 day|7 days»', {ts}, '2001-01-01'); {ts}::timestamp(0);
    make_timestamp(2024, 3, 31, 2, 30 + {small}, 0)`),
  tstz: list(`{tstz} «+|-» {interval}; date_trunc('{unit}', «{tstz}|{tstz}|{date}»); date_trunc('{unit}', {tstz}, {zone});
    {ts} AT TIME ZONE {zone}; «{ts}|{date}»::timestamptz; date_bin('«5 minutes|1 hour|1 day»', {tstz}, '2001-01-01');
    to_timestamp(1711846800 + {int}); to_timestamp(floor(extract(epoch FROM {tstz}) / 300) * 300); {tstz}::text::timestamptz;
    to_timestamp(to_char({ts}, 'YYYY-MM-DD HH24:MI'), 'YYYY-MM-DD HH24:MI')`),
  interval:
    list(`{ts} - {ts}; {tstz} - {tstz}; age({ts}, {ts}); age({tstz}, {tstz}); {interval} «+|-» {interval}; -{interval};
    {small} * interval '1 «day|hour|month»'; {interval} «* 1.5|/ 2»; make_interval(days => {small}); {time} - {time};
    justify_«hours|days|interval»({interval}); ({small} || ' days')::interval; date_trunc('hour', {interval})`),
  doc: [],
  json: list(`{doc}; {doc}->'«in|tags|n|s»'; {doc}#>'{in,list}'; json_build_object('a', {int}, 'b', «{text}|{num}|{tstz}|{json}»);
    json_build_array({text}, {bool}); to_json(«{text}|{date}|{ints}»)`),
  jsonb: list(`{doc}::jsonb; {doc}::jsonb; {jsonb}->'«in|tags|n»'; {doc}::jsonb «- 's'|#- '{in,x}'»; {jsonb} || {jsonb};
    jsonb_build_object('s', {text}, 'n', {num}); to_jsonb(«{int}|{text}|{ts}»); jsonb_strip_nulls({jsonb});
    jsonb_set({doc}::jsonb, '{n}', to_jsonb({int})); jsonb_path_query_first({jsonb}, '$.tags[*]')`),
  ints: list('ARRAY[{small}, {int}::int]; array_«append|remove»({ints}, {small}); {ints} || {ints}; ({ints})[1:2]'),
  texts: list(
    `ARRAY[{text}::text, {text}]; string_to_array({text}, «','|' '»); regexp_split_to_array({text}, {regex})`,
  ),
} satisfies Record<string, readonly string[]>;

/** {T} is the kind that is wanted. */
export const conditionals =
  list(`CASE WHEN {bool} THEN {T} «|ELSE {T}|WHEN {bool} THEN {T} ELSE {T}» END; coalesce({T}, {T});
  nullif({T}, {T}); «greatest|least»({T}, {T})`);

export const constants: Readonly<Partial<Record<Kind, readonly string[]>>> = {
  small: list('0; 1; 2; 3; (-1)'),
  interval: list(`(interval '«1 day|24 hours|1 month|90 minutes|1 year 2 months|-7 days|1 day 02:03:04.5|1 week»')`),
  ints: list(`ARRAY[1, 2, 3]; ARRAY[2, NULL]; ('{}'::int[]); ('{7,-1,7}'::int[])`),
  texts: list(`ARRAY['a', 'lamp']; ('{abc,NULL,"a b"}'::text[])`),
};

/** No result depends on the order of rows. {order} is a total order, and floats are summed only if they are whole. */
export const aggregates: Readonly<Partial<Record<Kind, readonly string[]>>> = {
  int: list('count(*); count(*); count(«{int}|{text}|{json}»); «min|max»({int}); bit_«and|or»({int})'),
  num: list('«sum|min|max»({num}); sum({num}); sum({int})'),
  approx: list('avg(«{int}|{num}|{num}»); «sum|avg»({int}::float8); «stddev|stddev_pop|variance|var_pop»({small})'),
  big: list('«sum|min|max»({big})'),
  float: list('«min|max»({float})'),
  text: list('«min|max»({text})'),
  bool: list('«bool_and|bool_or|every»({bool})'),
  date: list('«min|max»({date})'),
  tstz: list('«min|max»({tstz})'),
  interval: list('«sum|avg|max»({ts} - {ts})'),
};

/** PostgreSQL does not allow these aggregates over windows. */
export const groupAggregates: Readonly<Partial<Record<Kind, readonly string[]>>> = {
  int: list(`count(DISTINCT «{int}|{text}|{date}|{num}|({int}, {bool})»);
    «mode()|percentile_disc(0.5)|percentile_disc(0.9)» WITHIN GROUP (ORDER BY {int})`),
  approx: list('percentile_cont(«0.5|0.25|0.95») WITHIN GROUP (ORDER BY «{int}|{num}|{float}» «|DESC»)'),
  num: list(`round(«corr|covar_pop|regr_slope»({int}, {int})::numeric, 4); round(«stddev|var_samp»({num}), 2);
    round(100.0 * count(*) FILTER (WHERE {bool}) / nullif(count(*), 0), 1); round(avg({num}), 2); sum(DISTINCT {int})`),
  text: list(`string_agg({text}, ', ' ORDER BY {order}); string_agg(DISTINCT {text}::text, ',' ORDER BY {same}::text);
    mode() WITHIN GROUP (ORDER BY {text}); (array_agg({text} ORDER BY {order}))[1]`),
  ints: list('array_agg({int} ORDER BY {order}); array_agg(DISTINCT {int} ORDER BY {same})'),
  texts: list('array_agg({text} ORDER BY {order})'),
  json: list('json_agg(«{text}|{num}|{json}|{tstz}» ORDER BY {order})'),
  jsonb: list(`jsonb_agg({jsonb} ORDER BY {order}); jsonb_object_agg(coalesce({text}, ''), {int} ORDER BY {order})`),
};
