import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { goProgram } from '../support/conformance/go-program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import { findPeer, PeerServer } from '../support/judges/peer-program.ts';
import { javaProgram } from '../support/kafka/java.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { bothServers } from '../support/redis/both-servers.ts';

const folder = new URL('../support/redis/', import.meta.url);
const pathOf = (file: string) => fileURLToPath(new URL(file, folder));

describe('larger programs that use Redis, unmodified', function () {
  this.timeout(900_000);
  const { ports, expectOfBoth } = bothServers();

  // First, while the servers have no other keys.
  it('redis_exporter', async function () {
    const program = await findPeer({
      name: 'redis_exporter',
      file: 'prometheus-redis-exporter',
      variable: 'REDIS_EXPORTER',
      howToGet: 'apt-get install prometheus-redis-exporter',
    });
    if (program === undefined) this.skip();
    for (const [name, redisPort] of Object.entries(ports)) {
      const client = new Redis({ host: '127.0.0.1', port: redisPort });
      await client.pipeline().set('lasting', '1').set('brief', '1', 'EX', 600).strlen('brief').strlen('none').exec();
      client.disconnect();
      const scrape = async (port: number) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
      const exporter = await PeerServer.start(
        program,
        async ({ port }) => ['-redis.addr', `127.0.0.1:${redisPort}`, '-web.listen-address', `127.0.0.1:${port}`],
        scrape,
      );
      const text = await scrape(exporter.port).finally(() => exporter.stop());
      const lines = text.split('\n');
      const wanted = [
        'redis_up 1',
        'redis_exporter_last_scrape_error{err=""} 0',
        'redis_db_keys{db="db0"} 2',
        'redis_commands_total{cmd="strlen"} 2',
      ];
      for (const line of wanted) expect(lines, name).to.include(line);
      for (const metric of ['connected_clients', 'memory_used_bytes', 'commands_processed_total']) {
        expect(text, name).to.match(new RegExp(`^redis_${metric} [1-9]`, 'm'));
      }
    }
  });

  it("Feast's online store", async function () {
    const python = await orSkip(this, pythonWith('feast[redis]==0.67.0'));
    await expectOfBoth(python, [pathOf('feast/use.py')], {
      materialized: {
        driver_id: [7, 299, 300],
        trips: [1007, 1299, null],
        rating: [4.5, 4.5, null],
        city: ['Cádiz', 'Cádiz', null],
      },
      'newer and older': [1, 1008],
      'after teardown': 0,
    });
  });

  it('redsync', async function () {
    const program = await orSkip(this, goProgram(new URL('redsync', folder)));
    await expectOfBoth(program, [], {
      isTakenTwice: false,
      isExtended: true,
      isReleased: true,
      turns: 60,
      overlaps: 0,
    });
  });

  it('Spring Session', async function () {
    const jars = { name: 'Spring Session', version: '3.5.7', megabytes: 20, pomPath: pathOf('spring-session/pom.xml') };
    const { java, classPath } = await orSkip(this, javaProgram(jars));
    const expected = { user: 'ana', cart: null, hasOldId: false, isDeleted: true, hasExpired: true };
    await expectOfBoth(java, ['-cp', classPath, pathOf('spring-session/SpringSession.java')], expected);
  });
});
