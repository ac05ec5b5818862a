issuers:
  shop: { url: http://localhost:8081, audience: bitacora, consoleClient: console }
allowedOrigins: [http://localhost:8080]

tables:
  # Debezium writes these two tables.
  orders:
    topic: shop.public.orders
    keyFormat: connect
    valueFormat: debezium
    keep: rows
    types: { total: number }
    indexes: [company_id]
    relations:
      lines: { table: lines, on: { order_id: id }, sort: [id], fields: [item, quantity, price] }
      # Users choose the order_id of a request, so this relation links by the company too. It finds the latest request.
      requests: { table: requests, on: { company_id: company_id, order_id: id }, sort: [-at], limit: 1, fields: [outcome] }
  lines:
    topic: shop.public.lines
    keyFormat: connect
    valueFormat: debezium
    keep: rows
    indexes: [order_id]

  # Users write these two tables, through views.
  notes:
    valueFormat: json
    sizeMax: 100MiB
    types: { order_id: integer, text: text, at: time }
    indexes: [[company_id, at]]
  requests:
    valueFormat: json
    sizeMax: 100MiB
    types: { order_id: integer, at: time }
    indexes: [[company_id, order_id, at]]

views:
  # A user sees the orders of the company that their token names, and never the column "margin".
  my_orders:
    table: orders
    where: { company_id: { $claim: company } }
    fields: [id, status, total]
    relations: [lines, requests]

  # The whole company reads a note. Only its author edits or deletes it.
  my_notes:
    table: notes
    where: { company_id: { $claim: company } }
    fields: [order_id, text, author, author_name, at]
    # One company gets at most a twentieth of the table.
    bytesMax: 5MiB
    insert:
      fields: [order_id, text]
      set: { company_id: { $claim: company }, author: { $claim: sub }, author_name: { $claim: name }, at: { $now: 0s } }
    update: { fields: [text], where: { author: { $claim: sub } } }
    delete: { where: { author: { $claim: sub } } }

  # A user asks the shop to cancel an order. Only the shop changes the outcome.
  my_requests:
    table: requests
    where: { company_id: { $claim: company } }
    fields: [order_id, outcome]
    bytesMax: 5MiB
    insert: { fields: [order_id], set: { company_id: { $claim: company }, outcome: pending, at: { $now: 0s } } }
