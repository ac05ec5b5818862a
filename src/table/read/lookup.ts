import { BitacoraError, orThrow } from '../../runtime/errors.ts';
import { groupBy } from '../../runtime/maps.ts';
import { hasExpired } from '../../store/expiry.ts';
import type { Store } from '../../store/store.ts';
import { askedKeysMax, type Peer, type Peers, type Reading } from '../peers.ts';
import type { Replica, ReplicaParts } from '../replica/replica.ts';
import { topicIdOf } from '../topic-id.ts';
import { DroppedAnswers, type LocalView, type LookupOutcome, LookupRace } from './lookup-race.ts';

/** Says when peers are asked for a key that is not in memory. `behind` asks them only until this node has caught up. */
export type MissLookupPolicy = 'always' | 'behind' | 'never';

export interface LookupsOptions extends Pick<ReplicaParts, 'store' | 'log' | 'replica' | 'clock' | 'metrics'> {
  readonly policy: MissLookupPolicy;
  readonly peers: Peers;
}

const outcomeNames = { log: 'log_won', found: 'hit', absent: 'not_found', unknown: 'unknown' } as const;

/** Makes a `Reading` from this node's memory. `known` is the result of `Store.look` for the key. */
export function readingOf(known: ReturnType<Store['look']>, home: number, replica: Replica): Reading {
  const found = typeof known === 'number' ? undefined : known;
  const partition = found?.partition ?? (known as number | undefined) ?? home;
  return { partition, position: replica.position(partition), found, source: 'log' };
}

/** One read asks for this many keys at a time if each may cost a request or bring a value. */
const costlyKeysMax = 128;

/** The look-ups that begin in one turn of the event loop. They share a question to each peer, and a deadline. */
interface Round {
  readonly peers: readonly Peer[];
  readonly misses: Miss[];
  /** The group that a new key joins, by its home. */
  readonly groups: Map<number, Group>;
  /** The number of misses that have no result yet. */
  open: number;
  cancelDeadline?: () => void;
}

/** The keys of one round that have the same home and have had the same events, so that one race decides for all. */
interface Group {
  readonly round: Round;
  readonly home: number;
  readonly race: LookupRace;
  /** Lists the group's keys, and also those that have left it since. `size` counts only the present ones. */
  readonly misses: Miss[];
  size: number;
  /** Kafka's coming reply to the race's request for a partition's end. */
  end?: Promise<number | undefined> | undefined;
}

/** The look-up of one key in one round. */
interface Miss {
  /** The key, with one character for each byte. */
  readonly key: string;
  /** Each read that waits for the key has a function here, which is called once `result` is set. */
  readonly readers: (() => void)[];
  group: Group;
  result: Reading | BitacoraError | undefined;
}

type RaceEvent = (race: LookupRace, here: LocalView) => void;

/**
 * Asks peers for keys that are not in memory. A read joins only a round that has not been sent yet, because a peer may
 * have answered an earlier question before a write that the reader knows of.
 */
export class Lookups {
  readonly #options: LookupsOptions;
  readonly #here: () => LocalView;
  /** The open look-ups of each key, the oldest first. */
  readonly #misses = new Map<string, Miss[]>();
  readonly #outcomes = { hit: 0, not_found: 0, log_won: 0, unknown: 0 };
  readonly #dropped = new DroppedAnswers();
  #callers = 0;
  /** The round that is sent at the end of this turn. */
  #unsent: Round | undefined;
  #stopListening: (() => void) | undefined;

  constructor(options: LookupsOptions) {
    this.#options = options;
    const { metrics, replica, clock } = options;
    this.#here = () => ({
      partitions: replica.partitions ?? 0,
      position: (partition) => replica.position(partition),
      end: (partition) => replica.end(partition),
      isCaughtUp: (partition) => replica.isCaughtUp(partition),
      nowMs: clock.nowMs(),
    });
    metrics.counter('bitacora_lookup_callers_total', 'Reads that waited for peers.', () => this.#callers);
    metrics.counter(
      'bitacora_lookups_total',
      'Keys that peers were asked for, by outcome: hit, not_found, log_won (the record came from Kafka first) or unknown.',
      () => this.#outcomes,
      'outcome',
    );
    metrics.counter(
      'bitacora_peer_answers_dropped_total',
      'Answers of peers that were not used, by reason: stale (from behind this node), forged (from beyond the end of the partition), ' +
        'unverified, contradicted (overwritten since) or unread ("not found" from a peer that has not caught up).',
      () => ({ ...this.#dropped }),
      'reason',
    );
  }

  /**
   * How many keys one read may pass to `findMany` at a time. More could overfill the queue of an older peer, or the
   * memory of a node that gets its values from peers.
   */
  get keysAtOnce(): number {
    return this.#isBehind || this.#options.peers.hasOlderPeer ? costlyKeysMax : askedKeysMax;
  }

  /** Whether `find` would ask a peer now. */
  get mayAsk(): boolean {
    return this.#nextRound() !== undefined;
  }

  get #isBehind(): boolean {
    const { replica } = this.#options;
    return !replica.hasCaughtUp || replica.isFromSnapshot;
  }

  /** Asks the peers for one key, as `findMany` does. Rejects with `not_caught_up` if no usable answer came in time. */
  find(key: Buffer, homeOf: (key: Buffer) => number): Promise<Reading> | undefined {
    return this.findMany([key], homeOf)?.then(([result]) => orThrow(result!));
  }

  /**
   * Asks the peers for at least one key. Returns undefined if no peer is to be asked; this node's memory then decides.
   * A key's result is `not_caught_up` if no usable answer came in time.
   */
  findMany(keys: readonly Buffer[], homeOf: (key: Buffer) => number): Promise<(Reading | BitacoraError)[]> | undefined {
    const round = this.#nextRound();
    if (round === undefined) return undefined;
    this.#callers += keys.length;
    return new Promise((resolve) => {
      let open = keys.length;
      const reader = (): void => {
        open -= 1;
        if (open === 0) resolve(misses.map(({ result }) => result!));
      };
      const misses = keys.map((key) => this.#join(round, key, homeOf(key), reader));
    });
  }

  /** Returns the round of this turn, or undefined if no peer is to be asked. */
  #nextRound(): Round | undefined {
    const { policy } = this.#options;
    if (policy === 'never' || (policy === 'behind' && !this.#isBehind)) return undefined;
    if (this.#unsent !== undefined) return this.#unsent;
    const peers = this.#options.peers.reachable();
    if (peers.length === 0) return undefined;
    const round: Round = { peers, misses: [], groups: new Map(), open: 0 };
    this.#unsent = round;
    setImmediate(() => this.#send(round));
    return round;
  }

  #join(round: Round, bytes: Buffer, home: number, reader: () => void): Miss {
    const key = bytes.toString('latin1');
    const earlier = this.#misses.get(key);
    const last = earlier?.at(-1);
    if (last?.group.round === round) {
      last.readers.push(reader);
      return last;
    }
    let group = round.groups.get(home);
    if (group === undefined || group.race.outcome !== undefined) {
      const ids = round.peers.map(({ id }) => id);
      group = { round, home, race: new LookupRace(ids, home, this.#here()), misses: [], size: 0 };
      round.groups.set(home, group);
    }
    const miss: Miss = { key, readers: [reader], group, result: undefined };
    group.misses.push(miss);
    group.size += 1;
    round.misses.push(miss);
    round.open += 1;
    if (earlier === undefined) this.#misses.set(key, [miss]);
    else earlier.push(miss);
    this.#stopListening ??= this.#listen();
    return miss;
  }

  #listen(): () => void {
    return this.#options.store.listeners.add({
      arrived: (buffer, keyStart, keyEnd) => {
        const misses = this.#misses.get(buffer.toString('latin1', keyStart, keyEnd));
        if (misses !== undefined) this.#tell(misses, (race) => race.logDelivered());
      },
      cleared: () => this.#tell([...this.#misses.values()].flat(), (race) => race.abandon()),
    });
  }

  #send(round: Round): void {
    const { peers, replica, clock } = this.#options;
    this.#unsent = undefined;
    if (round.open === 0) return;
    const { misses } = round;
    round.cancelDeadline = clock.after(peers.timeoutMs, () => this.#tell(misses, (race, here) => race.deadline(here)));
    const question = {
      keys: misses.map(({ key }) => key),
      topic: replica.memoryName!,
      topicId: topicIdOf(replica.topic),
    };
    for (const peer of round.peers) {
      peer.ask(question, (answer, places) =>
        this.#tell(
          places.map((place) => misses[place]!),
          (race, here) => (answer === undefined ? race.failed(peer.id, here) : race.answered(peer.id, answer, here)),
        ),
      );
    }
  }

  /** Reports an event to the races of these keys. If it concerns only a part of a group, that part leaves the group. */
  #tell(misses: readonly Miss[], event: RaceEvent): void {
    for (const [group, part] of groupBy(misses, ({ group }) => group)) {
      if (group.race.outcome !== undefined) continue;
      this.#advance(part.length === group.size ? group : this.#split(group, part), event);
    }
  }

  #split(group: Group, misses: Miss[]): Group {
    const part: Group = { ...group, race: group.race.fork(), misses, size: misses.length };
    group.size -= part.size;
    for (const miss of misses) miss.group = part;
    if (group.end !== undefined) this.#awaitEnd(part, group.end);
    return part;
  }

  #advance(group: Group, event: RaceEvent): void {
    const { race } = group;
    if (race.outcome !== undefined) return;
    event(race, this.#here());
    // A record arrives in the middle of its batch, and the store must be read only after that.
    if (race.outcome !== undefined) queueMicrotask(() => this.#settle(group, race.outcome!));
    const partition = race.wantedEnd;
    if (partition === undefined) return;
    race.endAsked();
    const end = this.#options.log.latestEnds(partition).then(
      (ends) => ends[partition],
      () => undefined,
    );
    this.#awaitEnd(group, end);
  }

  #awaitEnd(group: Group, reply: Promise<number | undefined>): void {
    group.end = reply;
    void reply.then((end) => {
      group.end = undefined;
      this.#advance(group, (race, here) => (end === undefined ? race.endUnknown(here) : race.endIs(end, here)));
    });
  }

  #settle(group: Group, outcome: LookupOutcome): void {
    const { round, race, size } = group;
    this.#outcomes[outcomeNames[outcome.kind]] += size;
    for (const [reason, count] of Object.entries(race.dropped)) {
      this.#dropped[reason as keyof DroppedAnswers] += count * size;
    }
    let result: Reading | BitacoraError | undefined;
    for (const miss of group.misses) {
      if (miss.group !== group) continue;
      // The outcome `log` is about one key, so its group has no other.
      result ??= this.#resultOf(miss.key, group.home, outcome);
      miss.result = result;
      const ofKey = this.#misses.get(miss.key)!;
      if (ofKey.length === 1) this.#misses.delete(miss.key);
      else ofKey.splice(ofKey.indexOf(miss), 1);
      for (const reader of miss.readers) reader();
    }
    round.open -= size;
    if (round.open === 0) round.cancelDeadline?.();
    if (this.#misses.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  #resultOf(key: string, home: number, outcome: LookupOutcome): Reading | BitacoraError {
    const { store, replica, clock } = this.#options;
    switch (outcome.kind) {
      case 'log':
        return readingOf(store.look(Buffer.from(key, 'latin1'), clock.nowMs()), home, replica);
      case 'found': {
        const { position, value } = outcome;
        const found = hasExpired(value.expiresAtMs, clock.nowMs()) ? undefined : value;
        return { partition: value.partition, position, found, source: 'peer' };
      }
      case 'absent':
        return { partition: home, position: outcome.position, found: undefined, source: outcome.source };
      case 'unknown':
        if (!outcome.shown) return notCaughtUp('No peer that knows the key answered in time.');
        return new BitacoraError(
          'not_caught_up',
          'A peer has a newer value than this node has heard of, and Kafka did not confirm it in time. Try again later.',
        );
    }
  }
}

export function notCaughtUp(why: string): BitacoraError {
  return new BitacoraError('not_caught_up', `The node is still reading the topic. ${why} Try again later.`);
}
