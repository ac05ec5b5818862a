"""Prints what psycopg, SQLAlchemy and pandas see of the table `orders`. The argument is the URL of the database."""

import datetime
import decimal
import sys

import pandas
import psycopg
import sqlalchemy

url = sys.argv[1]
columns = "id, customer, amount, placed, paid, due, ref, big, weight, details"
since = datetime.datetime(2020, 1, 1, tzinfo=datetime.timezone.utc)

with psycopg.connect(url) as connection:
    text = f"select {columns} from orders where id = any(%s) and placed > %s and amount > %s order by id"
    for binary in (False, True):
        for prepare in (False, True):
            values = ([1, 2, 7], since, decimal.Decimal("0.5"))
            print("rows", connection.execute(text, values, binary=binary, prepare=prepare).fetchall())
        with connection.cursor(name="Some Orders", binary=binary) as cursor:
            cursor.itersize = 70
            cursor.execute("select id, amount from orders where id > %s order by id", (10,))
            print("cursor", cursor.description, cursor.fetchmany(2))
            cursor.scroll(5)
            print("rest", sum(amount for _, amount in cursor))
    try:
        with connection.transaction():
            connection.execute("select nothing from orders")
    except psycopg.errors.UndefinedColumn as error:
        print("error", error.diag.statement_position, connection.info.transaction_status.name)
    # A rollback makes psycopg drop its prepared statements.
    connection.rollback()
    with connection.pipeline():
        cursors = [connection.execute("select customer from orders where id = %s", (id,)) for id in (3, 4, 5)]
    print("pipeline", [cursor.fetchone() for cursor in cursors])
    connection.execute("set time zone 'Asia/Kolkata'")
    print("zone", connection.execute("select min(placed) from orders").fetchone())

engine = sqlalchemy.create_engine(url.replace("postgresql:", "postgresql+psycopg:"), pool_pre_ping=True)
inspector = sqlalchemy.inspect(engine)
print("tables", inspector.get_schema_names(), sorted(inspector.get_table_names()), inspector.get_view_names())
orders = sqlalchemy.Table("orders", sqlalchemy.MetaData(), autoload_with=engine)
print("reflected", [(column.name, repr(column.type)) for column in orders.columns], orders.primary_key.columns.keys())
day = sqlalchemy.func.date_trunc("day", orders.c.placed).label("day")
per_day = sqlalchemy.select(day, sqlalchemy.func.count(), sqlalchemy.func.sum(orders.c.amount)).group_by("day").order_by("day")
print(pandas.read_sql(per_day, engine).to_csv())
frame = pandas.read_sql_table("orders", engine, columns=columns.split(", ")).sort_values("id")
print(frame.dtypes.to_dict(), frame.head(8).to_csv(index=False))
with engine.connect().execution_options(stream_results=True) as connection:
    print("chunks", [len(chunk) for chunk in pandas.read_sql("select id from orders", connection, chunksize=200)])
