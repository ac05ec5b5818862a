import { readFileSync } from 'node:fs';
import { copyFile, mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { briefJvmFlags, javaProgram, killServer, logExcerpt, spawnServer } from '../kafka/java.ts';
import { freePort } from '../kafka/ports.ts';
import { ignoreTimeout, patiently, until } from '../until.ts';

const pomPath = fileURLToPath(new URL('pom.xml', import.meta.url));
const version = /<keycloak\.version>(.+)<\/keycloak\.version>/.exec(readFileSync(pomPath, 'utf8'))![1]!;

/** These replace bin/kc.sh, which would first build the server again, and so change the cached files. */
const jvmFlags = [
  '-Xmx512m',
  ...briefJvmFlags,
  '-Dkc.config.built=true',
  '-Djava.util.logging.manager=org.jboss.logmanager.LogManager',
  '-Djava.util.concurrent.ForkJoinPool.common.threadFactory=io.quarkus.bootstrap.forkjoin.QuarkusForkJoinWorkerThreadFactory',
];
/** With a local cache, Keycloak opens no port for a cluster. */
const settings = ['--http-enabled=true', '--http-host=127.0.0.1', '--cache=local', '--db=dev-mem', '--import-realm'];

/** The password of all users. */
export const password = 'secret';

export interface Keycloak {
  /** The address of the realm in shop-realm.json. */
  readonly issuer: string;
  /** Returns a new access token, for the user's password. */
  tokenOf(username: string, client?: string): Promise<string>;
  /** Adds a key, which signs all later tokens. */
  addKey(): Promise<void>;
  /** Deletes the key with which the realm began. */
  deleteFirstKey(): Promise<void>;
  stop(): Promise<void>;
}

/** Starts a Keycloak whose logins may return to the two addresses. Throws `Unavailable` without Java or Maven. */
export async function startKeycloak(addresses: { PAGE_URL: string; NODE_URL: string }): Promise<Keycloak> {
  const program = await javaProgram({ name: 'Keycloak', version, megabytes: 176, pomPath, packed: true });
  const classPath = join(program.folder, `keycloak-${version}`, 'lib', 'quarkus-run.jar');
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-keycloak-'));
  const imports = join(folder, 'data', 'import');
  await mkdir(imports, { recursive: true });
  await copyFile(new URL('shop-realm.json', import.meta.url), join(imports, 'shop-realm.json'));
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const environment = {
    ...addresses,
    KC_BOOTSTRAP_ADMIN_USERNAME: 'admin',
    KC_BOOTSTRAP_ADMIN_PASSWORD: password,
    // Otherwise Keycloak looks for SSSD on the system's D-Bus.
    DBUS_SYSTEM_BUS_ADDRESS: `unix:path=${join(folder, 'no-bus')}`,
  };
  const logPath = join(folder, 'keycloak.log');
  const main = [`-Dkc.home.dir=${folder}`, 'io.quarkus.bootstrap.runner.QuarkusEntryPoint', 'start'];
  const args = [...jvmFlags, ...main, ...settings, `--http-port=${port}`, `--hostname=${url}`];
  const server = await spawnServer({ ...program, classPath }, args, { folder, logPath, environment });
  const stop = async (): Promise<void> => {
    await killServer(server);
    await rm(folder, { recursive: true, force: true });
  };
  const issuer = `${url}/realms/shop`;
  const isUp = async (): Promise<boolean> =>
    (await readFile(logPath, 'utf8')).includes('Listening on') && (await fetch(issuer)).ok;
  await until(async () => server.exitCode !== null || (await isUp()), patiently).catch(ignoreTimeout);
  if (server.exitCode !== null || !(await isUp())) {
    const log = await logExcerpt(logPath);
    await stop();
    throw new Error(`Keycloak did not start:\n${log}`);
  }
  // The key with the highest priority signs, and the first key has 100.
  let priority = 100;
  return {
    issuer,
    tokenOf: (username, client = 'shop') => tokenOf(issuer, username, client),
    async addKey() {
      priority += 1;
      const kind = { providerId: 'rsa-generated', providerType: 'org.keycloak.keys.KeyProvider' };
      const body = JSON.stringify({ ...kind, name: `key-${priority}`, config: { priority: [String(priority)] } });
      await components(url, '', { method: 'POST', body });
    },
    async deleteFirstKey() {
      const [first] = (await (await components(url, '?name=rsa-generated')).json()) as { id: string }[];
      await components(url, `/${first!.id}`, { method: 'DELETE' });
    },
    stop,
  };
}

async function tokenOf(issuer: string, username: string, client: string): Promise<string> {
  const body = new URLSearchParams({ grant_type: 'password', client_id: client, username, password });
  const response = await fetchWell(`${issuer}/protocol/openid-connect/token`, { method: 'POST', body });
  return ((await response.json()) as { access_token: string }).access_token;
}

/** Calls the part of Keycloak's admin API that has the realm's keys. */
async function components(url: string, path: string, init: RequestInit = {}): Promise<Response> {
  const token = await tokenOf(`${url}/realms/master`, 'admin', 'admin-cli');
  const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
  return fetchWell(`${url}/admin/realms/shop/components${path}`, { ...init, headers });
}

async function fetchWell(url: string, init: RequestInit): Promise<Response> {
  const response = await fetch(url, init);
  if (!response.ok) throw new Error(`${url} responded with ${response.status}: ${await response.text()}`);
  return response;
}
