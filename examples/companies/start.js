// Starts an identity provider, a node with its embedded broker, a stand-in for a database with Debezium, the shop,
// and a server for the page.
import { spawn } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { openDatabase } from './database.js';
import { startProvider } from './provider.js';
import { runShop } from './shop.js';

const { PORT = '8080', LOGIN_PORT = '8081', API_PORT = '8082', AVRO_PORT = '8182', BROKER_PORT = '9192' } = process.env;
const [pageUrl, issuer, nodeUrl] = [PORT, LOGIN_PORT, API_PORT].map((port) => `http://localhost:${port}`);
const read = (name) => readFileSync(new URL(name, import.meta.url), 'utf8');

await startProvider(issuer, { page: pageUrl, console: nodeUrl });

// The node gets copies of its two files, with the ports of this run and with tokens for Debezium and the shop.
const folder = mkdtempSync(join(tmpdir(), 'companies-'));
const [password, shopToken] = [randomUUID(), randomUUID()];
const hashOf = (token) => createHash('sha256').update(token).digest('hex');
const services = `debezium sha256:${hashOf(password)} read write
shop sha256:${hashOf(shopToken)} read:requests write:requests
`;
const config = read('bitacora.yaml').replace('http://localhost:8081', issuer).replace('http://localhost:8080', pageUrl);
writeFileSync(join(folder, 'bitacora.yaml'), config);
writeFileSync(join(folder, 'access.txt'), read('access.txt') + services);

const program = fileURLToPath(new URL('dist/cli.js', import.meta.resolve('bitacora-db/package.json')));
const env = {
  CONFIG_FILE: 'bitacora.yaml',
  ACCESS_FILE: 'access.txt',
  LOG_LEVEL: 'error',
  API_PORT,
  AVRO_PORT,
  BROKER_PORT,
};
const node = spawn(process.execPath, [program, 'start'], { cwd: folder, env, stdio: ['ignore', 'inherit', 'inherit'] });
node.on('exit', (code) => {
  rmSync(folder, { recursive: true });
  process.exit(code ?? 1);
});
for (const event of ['SIGINT', 'SIGTERM', 'exit']) process.on(event, () => node.kill());
while (!(await fetch(`${nodeUrl}/health/ready`).catch(() => undefined))?.ok) await sleep(100);

const sasl = { mechanism: 'plain', username: 'debezium', password };
const database = await openDatabase({ brokers: [`localhost:${BROKER_PORT}`], sasl });
runShop(nodeUrl, shopToken, database).catch((error) => {
  // The watch also breaks when Ctrl-C stops the node.
  if (!node.killed) throw error;
});

// Any server of static files would do: the page talks to the provider and to the node itself.
const files = new Map([
  ['/', ['text/html', read('page/index.html')]],
  ['/popup.html', ['text/html', read('page/popup.html')]],
  ['/style.css', ['text/css', read('page/style.css')]],
  ['/app.js', ['text/javascript', read('page/app.js')]],
  ['/login.js', ['text/javascript', read('page/login.js')]],
  ['/web.js', ['text/javascript', read(import.meta.resolve('bitacora-db/web'))]],
  ['/oauth4webapi.js', ['text/javascript', read(import.meta.resolve('oauth4webapi'))]],
  ['/settings.js', ['text/javascript', `export default ${JSON.stringify({ issuer, nodeUrl })};`]],
]);
createServer((request, response) => {
  const [type, body] = files.get(request.url.split('?')[0]) ?? [];
  if (body === undefined) response.writeHead(404).end();
  else response.writeHead(200, { 'Content-Type': `${type}; charset=utf-8` }).end(body);
}).listen(Number(PORT), '127.0.0.1', () => {
  console.log(`Open ${pageUrl} as Ana, and in a private window as Bo. The console is at ${nodeUrl}.`);
  console.log('To move an order to the other company, type its number here, or just press Enter.');
});

for await (const line of createInterface({ input: process.stdin, terminal: false })) {
  console.log(await database.moveOrder(Number(line.trim() || 1001)));
}
