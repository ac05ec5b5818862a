"""Prints what a tool reads from the table orders. The arguments are the tool's name and the server's address."""
import sys

tool, url = sys.argv[1:3]
columns = "id, customer, amount, placed, paid, due, ref, big, weight, details"
everything = f"select {columns} from orders order by id"
groups = "select customer, count(*) n, sum(amount) total, max(placed) latest from orders group by 1 order by 1"
nothing = "select id, customer from orders where id < 0"


def show(frame):
    print(frame.schema)
    for row in frame.rows():
        print(row)


def polars_with(engine, **more):
    import polars

    for query in (everything, groups, nothing):
        show(polars.read_database_uri(query, url, engine=engine, **more))


def connectorx():
    import polars

    for protocol in ("binary", "csv", "cursor"):
        polars_with("connectorx", protocol=protocol)
    parts = polars.read_database_uri("select id, amount from orders", url, partition_on="id", partition_num=3)
    show(parts.sort("id"))


def adbc():
    from adbc_driver_postgresql import dbapi

    with dbapi.connect(url) as connection, connection.cursor() as cursor:
        print(connection.adbc_get_table_schema("orders"))
        objects = connection.adbc_get_objects(db_schema_filter="public", table_name_filter="orders").read_all()
        print(next(each["catalog_db_schemas"] for each in objects.to_pylist() if each["catalog_db_schemas"]))
        for query, parameters in (
            (everything, None),
            (groups, None),
            (nothing, None),
            ("select placed::time, decode(md5(customer), 'hex'), placed - due, array[id, 7] from orders order by id", None),
            ("select id, amount from orders where customer = $1 and id < $2 order by id", ("Zoë", 30)),
        ):
            cursor.execute(query, parameters)
            table = cursor.fetch_arrow_table()
            print(table.schema, *table.to_pylist(), sep="\n")


def attached():
    import pathlib

    import duckdb
    import duckdb_extension_postgres_scanner as package

    # DuckDB checks its makers' signature when it loads the extension.
    (extension,) = pathlib.Path(package.__file__).parent.glob("**/*.duckdb_extension")
    connection = duckdb.connect()
    connection.sql(f"load '{extension}'; set timezone = 'UTC'; attach '{url}' as pg (type postgres); use pg")
    return connection


def duckdb():
    connection = attached()
    for query in (
        "select table_name from information_schema.tables where table_catalog = 'pg' and table_schema = 'public' order by 1",
        "describe orders",
        everything,
        groups,
        "select count(*) from orders",
        "select id from orders where customer = 'Zoë' and amount > 250 and placed > '2026-03-10' and due < '2026-04-05' order by 1",
        """select id from orders where _key = '{"id":7}'""",
        "select id from orders where id in (8, 9) order by 1",
        "select a.id, b.weight, c.note from orders a join orders b on a.id = 2 * b.id join (values (4, 'x')) c(id, note) on c.id = a.id",
        "select * from postgres_query('pg', 'select paid, avg(weight) from orders group by 1') order by 1",
    ):
        print(*connection.sql(query).to_arrow_table().to_pylist(), sep="\n")


def duckdb_on_a_sample():
    """Reads the column n of the table that the third argument names, before and after it lists the columns again."""
    connection = attached()
    for _ in range(2):
        try:
            print(connection.sql(f'select max(n) from "{sys.argv[3]}"').fetchall())
        except Exception as error:
            print(error)
        connection.sql("call pg_clear_cache()")


{
    "connectorx": connectorx,
    "polars-adbc": lambda: polars_with("adbc"),
    "adbc": adbc,
    "duckdb": duckdb,
    "duckdb-on-a-sample": duckdb_on_a_sample,
}[tool]()
