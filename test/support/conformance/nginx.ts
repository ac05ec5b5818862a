import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ask } from '../clients/http-client.ts';
import { findPeer, PeerServer } from '../judges/peer-program.ts';
import { Unavailable } from '../kafka/unavailable.ts';

/** Starts nginx in front of a node. `settings` follow its `proxy_pass`. */
export function startNginx(node: { readonly port: number }, settings: string): Promise<PeerServer> {
  return startNginxWith((port) => {
    const server = `listen 127.0.0.1:${port}; location / { proxy_pass http://node; ${settings} }`;
    // nginx keeps a connection only if `settings` also remove its `Connection: close`.
    return `upstream node { server 127.0.0.1:${node.port}; keepalive 4; } server { ${server} }`;
  });
}

/** Starts nginx. `httpBlockFor` returns the content of its `http` block, which must listen on the given port. */
export async function startNginxWith(httpBlockFor: (port: number) => string): Promise<PeerServer> {
  const program = await findPeer({
    name: 'nginx',
    file: 'nginx',
    variable: 'NGINX',
    howToGet: 'apt-get install nginx',
  });
  if (program === undefined) throw new Unavailable('there is no nginx');
  return PeerServer.start(
    program,
    async ({ port, folder }) => {
      const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
      const http = `access_log off; ${paths.join(' ')} ${httpBlockFor(port)}`;
      const file = join(folder, 'nginx.conf');
      await writeFile(file, `daemon off; master_process off; pid pid; error_log stderr; events {} http { ${http} }`);
      return ['-p', folder, '-c', file];
    },
    (port) => ask({ port }, 'GET', '/health/live'),
  );
}
