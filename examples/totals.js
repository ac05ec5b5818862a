// What each customer has spent, kept up to date in the table "spent-by-customer".
// Run it with: bitacora stream examples/totals.js
import { json, stream } from 'bitacora-db';

export const totals = stream('orders', json())
  .filter((order) => order.paid)
  .groupBy((order) => order.customer)
  .reduce((sum, order) => sum + order.amount, 0)
  .toTable('spent-by-customer');
