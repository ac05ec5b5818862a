issuers:
  shop: { url: http://localhost:8081, audience: bitacora, consoleClient: console }
allowedOrigins: [http://localhost:8080]

keyFormat: connect
valueFormat: debezium
keep: rows
tables:
  orders:
    topic: shop.public.orders
    types: { total: number }
    indexes: [company_id]
    relations:
      lines: { table: lines, on: { order_id: id }, sort: [id], fields: [item, quantity, price] }
  lines:
    topic: shop.public.lines
    indexes: [order_id]

views:
  # A user sees the orders of the company that their token names, and never the column "margin".
  my_orders:
    table: orders
    where: { company_id: { $claim: company } }
    fields: [id, status, total]
    relations: [lines]
