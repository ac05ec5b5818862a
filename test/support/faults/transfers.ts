import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { Random } from '../protocol/mutations.ts';
import { patiently, until } from '../until.ts';
import { outcomeOf } from './counters.ts';

/** The keys of a bank have its name as their tag, so they share a partition. */
const banks = ['north', 'south', 'east', 'west'];
const accountsEach = 4;
const opening = 1_000;
const limit = 20;
const clientsEach = 4;
const pauseMs = 20;

const transferScript = `
  local from, to = redis.call('get', KEYS[1]), redis.call('get', KEYS[2])
  redis.call('mset', KEYS[1], from - ARGV[1], KEYS[2], to + ARGV[1], KEYS[3], 1)
  return 1`;
const limiterScript = `
  local count = tonumber(redis.call('get', KEYS[1]) or 0)
  if count >= ${limit} then return 0 end
  redis.call('set', KEYS[1], count + 1)
  return 1`;

type Outcome = 'ok' | 'failed' | 'unknown';

interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
  /** A key that the transfer writes too, which shows later whether it happened. */
  readonly receipt: string;
  readonly isScript: boolean;
  outcome: Outcome;
}

interface Window {
  readonly key: string;
  allowed: number;
  unknown: number;
  isFull: boolean;
}

const accountsOf = (bank: string) => Array.from({ length: accountsEach }, (_, i) => `{${bank}}account-${i}`);

/**
 * Clients of the Redis ports of nodes that move amounts between accounts, by MULTI with WATCH and by a script, and use
 * a rate limiter.
 */
export class Transfers {
  readonly transfers: Transfer[] = [];
  readonly #ports: readonly number[];
  readonly #random: Random;
  readonly #windows = new Map(banks.map((bank): [string, Window[]] => [bank, []]));
  readonly #broken = new Set<string>();
  /** By port and bank, how many transfers were acknowledged. */
  readonly #served = new Map<string, number>();
  #working: Promise<unknown> = Promise.resolve();
  #isStopped = false;

  constructor(ports: readonly number[], seed: number) {
    this.#ports = ports;
    this.#random = new Random(seed);
  }

  async start(): Promise<void> {
    await this.#untilDone(this.#ports[0]!, async (client) => {
      for (const key of banks.flatMap(accountsOf)) await client.set(key, opening, 'NX');
    });
    for (const port of this.#ports) await this.#balances(port);
    const ports = this.#ports.flatMap((port) => Array<number>(clientsEach).fill(port));
    this.#working = Promise.all(ports.map((port) => this.#work(port)));
    // `isServed` and `stop` report it.
    this.#working.catch(() => {});
  }

  /** Resolves when each node has made `count` more transfers in each bank. */
  async isServed(count = 3): Promise<void> {
    this.#served.clear();
    const pairs = this.#ports.length * banks.length;
    const isServed = () => [...this.#served.values()].filter((each) => each >= count).length >= pairs;
    const pause = () => Promise.race([sleep(pauseMs), this.#working]);
    await until(() => this.#isStopped || isServed(), { ...patiently, pause });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#working;
  }

  get fullWindows(): number {
    return [...this.#windows.values()].flat().filter(({ isFull }) => isFull).length;
  }

  /** What the nodes have got wrong. Call it after `stop`. */
  async brokenPromises(): Promise<string[]> {
    const expected = new Map(banks.flatMap(accountsOf).map((key) => [key, opening]));
    for (let at = 0; at < this.transfers.length; at += 500) {
      const some = this.transfers.slice(at, at + 500);
      const receipts = await this.#latest(
        this.#ports[0]!,
        some.map(({ receipt }) => receipt),
      );
      for (const [i, { from, to, amount, outcome }] of some.entries()) {
        const hasHappened = receipts[i] !== null;
        if (outcome === 'ok' && !hasHappened) this.#broken.add('an acknowledged transfer is lost');
        if (outcome === 'failed' && hasHappened) this.#broken.add('a transfer that failed has happened');
        if (hasHappened) expected.set(from, expected.get(from)! - amount).set(to, expected.get(to)! + amount);
      }
    }
    for (const port of this.#ports) {
      const isRight = `${await this.#balances(port)}` === `${[...expected.values()]}`;
      if (!isRight) this.#broken.add('the balances are not those of the transfers');
    }
    for (const { allowed, unknown, isFull } of [...this.#windows.values()].flat()) {
      if (allowed > limit) this.#broken.add('the rate limit was exceeded');
      if (isFull && allowed + unknown < limit) this.#broken.add('the rate limiter refused too early');
    }
    return [...this.#broken];
  }

  #balances(port: number): Promise<(string | null)[]> {
    return this.#latest(port, banks.flatMap(accountsOf));
  }

  /** Reads after WATCH are linearizable. */
  #latest(port: number, keys: string[]): Promise<(string | null)[]> {
    return this.#untilDone(port, (client) => client.watch(keys[0]!).then(() => client.mget(keys)));
  }

  #work(port: number): Promise<void> {
    return this.#untilDone(port, async (client) => {
      while (!this.#isStopped) {
        const bank = this.#random.pick(banks);
        const sum = (await client.mget(accountsOf(bank))).reduce((all, each) => all + Number(each), 0);
        if (sum !== accountsEach * opening) this.#broken.add('the sum has changed');
        if (await this.#transfer(client, bank)) {
          this.#served.set(`${port} ${bank}`, (this.#served.get(`${port} ${bank}`) ?? 0) + 1);
        }
        await this.#request(client, bank);
        await sleep(this.#random.below(pauseMs));
      }
    });
  }

  async #transfer(client: Redis, bank: string): Promise<boolean> {
    const random = this.#random;
    const accounts = accountsOf(bank);
    const from = accounts.splice(random.below(accountsEach), 1)[0]!;
    const to = random.pick(accounts);
    const amount = 1 + random.below(99);
    const isScript = random.below(2) === 0;
    const [have, has] = isScript ? [] : await client.watch(from, to).then(() => client.mget(from, to));
    const receipt = `{${bank}}receipt-${this.transfers.length}`;
    const transfer: Transfer = { from, to, amount, receipt, isScript, outcome: 'unknown' };
    this.transfers.push(transfer);
    try {
      const reply = isScript
        ? await client.eval(transferScript, 3, from, to, receipt, amount)
        : await client
            .multi()
            .set(from, Number(have) - amount)
            .set(to, Number(has) + amount)
            .set(receipt, 1)
            .exec();
      transfer.outcome = reply === null ? 'failed' : 'ok';
      return reply !== null;
    } catch (error) {
      transfer.outcome = outcomeOfError(error);
      throw error;
    }
  }

  async #request(client: Redis, bank: string): Promise<void> {
    const windows = this.#windows.get(bank)!;
    if (windows.at(-1)?.isFull ?? true) {
      windows.push({ key: `{${bank}}requests-${windows.length}`, allowed: 0, unknown: 0, isFull: false });
    }
    const window = windows.at(-1)!;
    try {
      if ((await client.eval(limiterScript, 1, window.key)) === 1) window.allowed += 1;
      else window.isFull = true;
    } catch (error) {
      if (outcomeOfError(error) === 'unknown') window.unknown += 1;
      throw error;
    }
  }

  /** Each attempt has a connection of its own. ioredis would repeat commands on a new one, but not their WATCH. */
  async #untilDone<Result>(port: number, attempt: (client: Redis) => Promise<Result>): Promise<Result> {
    for (;;) {
      const client = new Redis({ host: '127.0.0.1', port, retryStrategy: () => null, enableReadyCheck: false });
      client.on('error', () => {});
      try {
        return await attempt(client);
      } catch (error) {
        outcomeOfError(error);
        await sleep(5 * pauseMs);
      } finally {
        client.disconnect();
      }
    }
  }
}

/** Throws if no fault explains the error. */
function outcomeOfError(error: unknown): Outcome {
  const { message } = error as Error;
  return /^(Connection is closed|Command aborted due to connection close)/.test(message)
    ? 'unknown'
    : outcomeOf(message);
}
