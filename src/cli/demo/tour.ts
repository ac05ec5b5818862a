// The five questions of `bitacora demo`. Each has a view of the console and a command, which both answer it.

import { badRelease, type Shop } from './shop.ts';

export interface Question {
  readonly title: string;
  /** The question itself, and where the page shows its answer. */
  readonly text: string;
  /** The view of the console, as a URL fragment. */
  readonly address: string;
  readonly command: string;
}

/** The member `demo` of the response to `GET /tables`. The console shows it above each page. */
export interface Tour {
  readonly startedAt: string;
  /** The view that the console opens first. */
  readonly address: string;
  /** The folder in which the commands work. It is undefined if they work in any folder. */
  readonly folder: string | undefined;
  readonly questions: readonly Question[];
}

const hourMs = 3_600_000;
const hourlyLogs = { time: 'at', every: '1h', fields: 'at,level,service,message,ms' };
const statement = `select c.name, sum(o.total) as lost
from orders o join customers c on c.id = o.customer_id
where o.status = 'failed'
group by c.id, c.name order by lost desc, name limit 5`;

/** `node` is the demo's host and port. `folder` is where `npx bitacora` finds this program, unless it is global. */
export function tourOf(shop: Shop, node: string, folder: string | undefined): Tour {
  // Double quotes work in the shells of Windows too.
  const command = (words: string): string => `${folder === undefined ? '' : 'npx '}bitacora ${words} --node ${node}`;
  const order = shop.orders.find(({ row }) => row.status === 'failed')!.row.id;
  const corrected = shop.products.find(({ release }) => release === badRelease)!.row.sku;
  const since = new Date(shop.deployMs - hourMs).toISOString().replace(':00.000', '');
  const header = `release=${badRelease}`;
  const questions: Question[] = [
    {
      title: 'Find an order',
      text: `A customer asks what became of ${order}. The search finds the order, and its customer stands below it.`,
      address: addressOf('keys/orders', { search: order, key: order, fields: 'at,status,total' }),
      command: command(`query --table orders --search ${order} --fields status,total --include customer`),
    },
    {
      title: 'Errors by the hour',
      text: 'When did the shop break, and which service was it? Click the tallest bar to read the errors of that hour.',
      address: addressOf('keys/logs', { ...hourlyLogs, q: 'level=error', split: 'service' }),
      command: command('query --table logs --where level=error --every at=1h --group service --sort=-count --limit 5'),
    },
    {
      title: 'Join two tables',
      text: 'Which customers have lost the most in that incident? SQL joins the topics of orders and customers.',
      address: addressOf('sql/', { sql: statement }),
      command: command(`sql "${statement.replaceAll('\n', ' ')}"`),
    },
    {
      title: 'A live total',
      text: 'How much is paid, but not yet shipped? The sum in the card “total” grows as orders arrive.',
      address: addressOf('keys/orders', { q: 'status=paid', sort: '-at', columns: 'total' }),
      command: command('query --table orders --where status=paid --count --sum total --live'),
    },
    {
      title: 'Undo the deploy',
      text: `Release ${badRelease} has cut prices to a hundredth, and sales have gone on. Click “Undo price…” to put back the prices and keep the stock. Somebody has since corrected ${corrected} by hand, so the undo leaves that one alone.`,
      address: addressOf('changes/products', {
        time: '$record.time',
        from: since,
        to: 'now',
        header,
        changed: 'price',
      }),
      command: command(`undo --table products --since ${since} --header ${header} --fields price`),
    },
  ];
  const address = addressOf('keys/logs', { ...hourlyLogs, split: 'level' });
  return { startedAt: new Date(shop.startMs).toISOString(), address, folder, questions };
}

function addressOf(page: string, parameters: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(parameters).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return `#/${page}?${pairs.join('&')}`;
}
