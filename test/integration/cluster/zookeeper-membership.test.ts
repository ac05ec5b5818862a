import { randomUUID } from 'node:crypto';
import { expect } from 'chai';
import { ZooKeeperConnection } from '../../../src/cluster/membership/zookeeper/connection.ts';
import { ZookeeperMembership } from '../../../src/cluster/membership/zookeeper/zookeeper-membership.ts';
import { type Clock, systemClock } from '../../../src/runtime/clock.ts';
import type { FatalError } from '../../../src/runtime/errors.ts';
import { membershipContract, WatchedMember } from '../../support/judges/membership-contract.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { until } from '../../support/until.ts';
import { CuttableProxy } from '../../support/zookeeper/cuttable-proxy.ts';
import { HurriedClock } from '../../support/zookeeper/hurried-clock.ts';
import { RawClient } from '../../support/zookeeper/raw-client.ts';
import { type OwnZookeeper, ownZookeeper } from '../../support/zookeeper/zookeeper.ts';

/** Sessions are so long that a busy machine ends none. */
const sessionTimeoutMs = 15_000;
/** A node with this clock soon stops waiting for another session to end. No other wait is longer than a session. */
const impatient = () => ({ clock: new HurriedClock(sessionTimeoutMs) });
const a = 'a.test:8082';
const b = 'b.test:8082';

describe('ZooKeeper membership', () => {
  let zookeeper: OwnZookeeper;
  let chroots = 0;
  const freshChroot = () => `/of-a-test/${++chroots}`;

  before(async function () {
    zookeeper = await ownZookeeper(this);
  });

  after(async () => {
    await zookeeper?.stop();
  });

  /** Lets the session behind a cut proxy expire soon: resumes it with a short timeout, and vanishes. */
  async function shortenSession(proxy: CuttableProxy, timeoutMs = 400): Promise<void> {
    const opening = ZooKeeperConnection.open({
      server: zookeeper.hosts[0]!,
      session: { ...proxy.session, timeoutMs },
      sessionTimeoutMs: timeoutMs,
      openTimeoutMs: sessionTimeoutMs,
      clock: systemClock,
      signal: new AbortController().signal,
    });
    // On a busy machine, the session may expire before the server has replied.
    await (await opening.catch(() => undefined))?.destroy();
  }

  membershipContract('ZooKeeper', {
    abilities: { notices: true, refusesSecond: true, forgets: true },
    makeCluster: async () => {
      const chroot = freshChroot();
      const raw = await RawClient.open(zookeeper.hosts);
      const proxies = await Promise.all(Array.from({ length: 4 }, () => CuttableProxy.to(zookeeper.hosts[0]!)));
      const used = new Map<unknown, CuttableProxy>();
      return {
        makeAdapter: (onFatal, isDoomed) => {
          const proxy = proxies[used.size]!;
          const membership = make({ hosts: [proxy.address], chroot, onFatal, ...(isDoomed && impatient()) });
          used.set(membership, proxy);
          return membership;
        },
        plant: async (entry) => {
          const path = `${chroot}/bitacora/servers/${entry}`;
          for (let end = path.indexOf('/', 1); end > 0; end = path.indexOf('/', end + 1)) {
            await raw.create(path.slice(0, end)).catch(() => undefined);
          }
          await raw.create(path);
        },
        kill: async (membership) => {
          const proxy = used.get(membership)!;
          proxy.cut();
          await shortenSession(proxy, 2_000);
        },
        forgotten: async (membership, id) => {
          const killed = used.get(membership)!.session.id.toString('hex');
          await until(async () => (await raw.owner(`${chroot}/bitacora/servers/${id}`)) !== killed);
        },
        stop: async () => {
          await Promise.all(proxies.map((proxy) => proxy.stop()));
          await raw.close();
        },
      };
    },
  });

  describe('over a server of its own', () => {
    let raw: RawClient;
    let chroot: string;
    let lines: string[];
    let proxy: CuttableProxy;
    let otherProxy: CuttableProxy;
    const watched: WatchedMember[] = [];

    beforeEach(async () => {
      chroot = freshChroot();
      lines = [];
      raw = await RawClient.open(zookeeper.hosts);
      proxy = await CuttableProxy.to(zookeeper.hosts[0]!);
      otherProxy = await CuttableProxy.to(zookeeper.hosts[0]!);
    });

    afterEach(async () => {
      await Promise.all(watched.splice(0).map(({ membership }) => membership.leave()));
      await Promise.all([proxy.stop(), otherProxy.stop()]);
      await raw.close();
    });

    const serverOf = (id: string) => `${chroot}/bitacora/servers/${id}`;
    const complaints = () => lines.filter((line) => !line.startsWith('debug'));

    /** Joins and answers when the node is registered. */
    async function join(id: string, over: Partial<Parameters<typeof make>[0]> & { socket?: string } = {}) {
      const { socket, ...options } = over;
      const self = { id, instance: randomUUID(), ...(socket !== undefined && { socket }) };
      const member = new WatchedMember(self, (onFatal) =>
        make({ hosts: zookeeper.hosts, chroot, lines, onFatal, ...options }),
      );
      watched.push(member);
      await member.membership.join(member.self);
      return member;
    }

    it('registers host:port of HTTP and socket under the paths that others know, and takes both away', async () => {
      const member = await join(a, { socket: 'a.test:8182' });
      await until(async () => (await raw.owner(`${chroot}/bitacora/sockets/a.test:8182`)) !== undefined);
      expect(await raw.children(`${chroot}/bitacora/servers`)).to.deep.equal([a]);
      expect(await raw.read(serverOf(a))).to.equal(a);
      expect(await raw.read(`${chroot}/bitacora/sockets/a.test:8182`)).to.equal('a.test:8182');
      expect(await raw.owner(serverOf(a))).to.not.match(/^0+$/);
      expect(await raw.owner(`${chroot}/bitacora`)).to.match(/^0+$/);
      await member.membership.leave();
      expect(await raw.children(`${chroot}/bitacora/servers`)).to.deep.equal([]);
      expect(await raw.children(`${chroot}/bitacora/sockets`)).to.deep.equal([]);
      expect(complaints()).to.deep.equal([]);
    });

    it('finds with a secret only those that have it, and is not ended by an entry without it', async () => {
      const secret = 'a secret of all nodes';
      for (const path of [...pathsDownTo(chroot), ...pathsDownTo('/bitacora/servers').map((path) => chroot + path)]) {
        await raw.create(path).catch(() => undefined);
      }
      for (const id of [a, 'evil.test:1']) await raw.create(serverOf(id), id);
      const held = await join(a, { secret, ...impatient() });
      const first = await join(b, { secret });
      const second = await join('c.test:8082', { secret });
      await first.sees('c.test:8082');
      await second.sees(b);
      await until(() => complaints().some((line) => line.includes('without CLUSTER_SECRET')));
      expect(held.fatal).to.deep.equal([]);
      await raw.remove(serverOf(a));
      await first.sees(a, 'c.test:8082');
    });

    it('has its nodes right under the root where there is no chroot', async () => {
      await join(a, { chroot: '' });
      await until(async () => (await raw.owner(`/bitacora/servers/${a}`)) !== undefined);
      expect(await raw.read(`/bitacora/servers/${a}`)).to.equal(a);
    });

    it('keeps the members while the server is gone, and is registered again when it is back', async () => {
      const first = await join(a);
      const second = await join(b);
      await first.sees(b);
      await second.sees(a);
      await raw.close();
      await zookeeper.kill();
      await until(() => lines.filter((line) => line.startsWith('warn')).length === 2);
      expect(first.members).to.deep.equal([b]);
      await zookeeper.start();
      raw = await RawClient.open(zookeeper.hosts);
      await until(() => lines.filter((line) => line.startsWith('info')).length === 2);
      await first.sees(b);
      expect(first.events.filter(({ kind }) => kind === 'left')).to.deep.equal([]);
      expect(complaints().filter((line) => line.includes('is not available'))).to.have.length(2);
      expect(complaints().filter((line) => line.includes('is available again'))).to.have.length(2);
      // Whether the server kept the sessions or not: new members are seen, and leaving works.
      await first.membership.leave();
      await second.sees();
      await until(async () => (await raw.owner(serverOf(b))) !== undefined);
    });

    it('joins at once where no server is yet, and registers when it comes', async () => {
      const late = await CuttableProxy.to(zookeeper.hosts[0]!);
      late.cut();
      const nobody = `127.0.0.1:${await freePort()}`;
      await join(a, { hosts: [nobody, late.address] });
      await until(() => complaints().length > 0);
      expect(await raw.owner(serverOf(a))).to.equal(undefined);
      late.mend();
      await until(async () => (await raw.owner(serverOf(a))) !== undefined);
      await until(() => complaints().length > 1);
      expect(complaints()[0]).to.match(/^warn: ZooKeeper is not available/);
      expect(complaints().slice(1)).to.deep.equal(['info: ZooKeeper is available again']);
      await watched[0]!.membership.leave();
      await late.stop();
    });

    it('keeps its session over the loss of a connection', async () => {
      const first = await join(a, { hosts: [proxy.address] });
      const second = await join(b);
      await first.sees(b);
      await second.sees(a);
      const owner = await raw.owner(serverOf(a));
      const { id } = proxy.session;
      proxy.cut();
      proxy.mend();
      await second.membership.leave();
      await first.sees();
      expect(proxy.session.id).to.deep.equal(id);
      expect(await raw.owner(serverOf(a))).to.equal(owner);
      expect(first.fatal).to.deep.equal([]);
    });

    it('registers again after the server was frozen for longer than the session', async () => {
      const clock = new HurriedClock();
      const proxies = [proxy, otherProxy];
      const first = await join(a, { hosts: [proxy.address], clock });
      const second = await join(b, { hosts: [otherProxy.address], clock });
      await first.sees(b);
      await second.sees(a);
      zookeeper.pause();
      try {
        clock.hurriesAboveMs = sessionTimeoutMs / 2;
        await until(() => lines.filter((line) => line.includes('the server is silent')).length >= 4);
        // Each of them has noticed, however often either has tried.
        await until(() => lines.filter((line) => line.includes('is not available')).length === 2);
        expect(first.members).to.deep.equal([b]);
      } finally {
        clock.hurriesAboveMs = Number.POSITIVE_INFINITY;
        for (const each of proxies) each.cut();
        zookeeper.resume();
      }
      // The server's clock cannot be hurried, so the sessions are shortened before the nodes reach the server again.
      await Promise.all(proxies.map((each) => shortenSession(each)));
      await until(async () => (await raw.children(`${chroot}/bitacora/servers`)).length === 0);
      for (const each of proxies) each.mend();
      await until(() => lines.filter((line) => line.includes('is available again')).length === 2);
      await until(async () => (await raw.children(`${chroot}/bitacora/servers`)).length === 2);
      await first.sees(b);
      await second.sees(a);
      expect([...first.fatal, ...second.fatal]).to.deep.equal([]);
    });

    it('registers again when its session has expired', async () => {
      const member = await join(a, { hosts: [proxy.address], socket: 'a.test:8182' });
      await until(async () => (await raw.owner(`${chroot}/bitacora/sockets/a.test:8182`)) !== undefined);
      const before = await raw.owner(serverOf(a));
      // Whoever knows a session's id and password may close it, as the server does when it expires.
      await (await RawClient.open(zookeeper.hosts, proxy.session)).close();
      await until(async () => ![undefined, before].includes(await raw.owner(serverOf(a))));
      await until(async () => ![undefined, before].includes(await raw.owner(`${chroot}/bitacora/sockets/a.test:8182`)));
      expect(complaints()).to.include('warn: the ZooKeeper session has expired; registering again');
      await join(b);
      await member.sees(b);
      expect(member.fatal).to.deep.equal([]);
    });

    it('registers again when somebody has removed its node, or all of them', async () => {
      const member = await join(a);
      await until(async () => (await raw.owner(serverOf(a))) !== undefined);
      await raw.remove(serverOf(a));
      await until(async () => (await raw.owner(serverOf(a))) !== undefined);
      await member.membership.leave();

      const other = await join(b);
      await until(async () => (await raw.owner(serverOf(b))) !== undefined);
      await raw.remove(serverOf(b));
      await raw.remove(`${chroot}/bitacora/servers`).catch(() => undefined);
      await until(async () => (await raw.owner(serverOf(b))) !== undefined);
      await join(a);
      await other.sees(a);
    });

    it('waits for a former process of the same id to vanish', async () => {
      const first = await join(a, { hosts: [proxy.address] });
      await until(async () => (await raw.owner(serverOf(a))) !== undefined);
      const former = await raw.owner(serverOf(a));
      proxy.cut();
      const second = await join(a);
      await until(() => complaints().some((line) => line.includes('waiting for it to end')));
      await shortenSession(proxy);
      await until(async () => ![undefined, former].includes(await raw.owner(serverOf(a))));
      expect(complaints().filter((line) => line.includes('waiting for it to end'))).to.have.length(1);
      await first.membership.leave();
      expect(await raw.owner(serverOf(a))).to.not.equal(undefined);
      expect(second.fatal).to.deep.equal([]);
    });

    it('never removes the node of another, and takes nothing persistent for a session that ends', async () => {
      for (const path of [...pathsDownTo(chroot), ...pathsDownTo('/bitacora/servers').map((path) => chroot + path)]) {
        await raw.create(path).catch(() => undefined);
      }
      await raw.create(serverOf(a), 'planted');
      const member = await join(a, impatient());
      await join(b);
      await member.sees(b);
      await until(() => member.fatal.length > 0);
      expect(await raw.read(serverOf(a))).to.equal('planted');
      await member.membership.leave();
      expect(await raw.read(serverOf(a))).to.equal('planted');
    });

    it('says once that it may not register, and goes on trying', async () => {
      for (const path of [...pathsDownTo(chroot), ...pathsDownTo('/bitacora/servers').map((path) => chroot + path)]) {
        await raw.create(path).catch(() => undefined);
      }
      await raw.allow(`${chroot}/bitacora/servers`, false);
      const member = await join(a);
      await join(b);
      await until(() => complaints().length > 1);
      await raw.allow(`${chroot}/bitacora/servers`, true);
      await member.sees(b);
      await until(() => complaints().length > 3);
      expect(complaints()).to.have.members(
        [a, b].flatMap(() => [
          'warn: ZooKeeper refuses a request of this node (NO_AUTH), so nodes may not find each other; retrying',
          'info: ZooKeeper accepts the requests of this node again',
        ]),
      );
      expect(member.fatal).to.deep.equal([]);
    });

    it('leaves nothing open when it leaves, connected or not', async () => {
      const member = await join(a, { hosts: [proxy.address] });
      await until(async () => (await raw.owner(serverOf(a))) !== undefined);
      await member.membership.leave();
      await until(() => proxy.connections === 0);
      expect(await raw.owner(serverOf(a))).to.equal(undefined);

      const cutOff = await join(b, { hosts: [proxy.address] });
      await until(async () => (await raw.owner(serverOf(b))) !== undefined);
      proxy.cut();
      await cutOff.membership.leave();
      await shortenSession(proxy);
      proxy.mend();
      await until(async () => (await raw.owner(serverOf(b))) === undefined);
      expect(proxy.connections).to.equal(0);
    });
  });
});

function make(options: {
  hosts: readonly string[];
  chroot: string;
  onFatal: (error: FatalError) => void;
  lines?: string[];
  secret?: string;
  clock?: Clock;
}): ZookeeperMembership {
  const { hosts, chroot, onFatal, secret, lines = [], clock = systemClock } = options;
  const logger = keepingLogger(lines);
  const connect = { hosts, chroot };
  return new ZookeeperMembership({ connect, sessionTimeoutMs, secret, clock, logger, onFatal });
}

/** `/a`, `/a/b`, ... */
function pathsDownTo(path: string): string[] {
  const names = path.split('/').slice(1);
  return names.map((_, depth) => `/${names.slice(0, depth + 1).join('/')}`);
}
