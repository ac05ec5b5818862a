import { BitacoraError, orThrow } from '../../runtime/errors.ts';
import { getOrAdd, groupBy } from '../../runtime/maps.ts';
import { endMsOf, hasExpired } from '../../store/expiry.ts';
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

/**
 * The most keys that one read asks for at a time, if each key may need its own request or is likely to return a value.
 */
const costlyKeysMax = 128;

type Result = Reading | BitacoraError;

/**
 * The look-ups that begin in one turn of the event loop. They share a question to each peer, and a deadline. Each key
 * is identified by its *place*, which is its index in `keys`.
 */
interface Round {
  readonly peers: readonly Peer[];
  /** The keys, with one character for each byte. */
  readonly keys: string[];
  readonly places: Map<string, number>;
  /** The group of each key, at the key's index in `keys`. */
  readonly groupAt: Group[];
  /** The groups that have no result yet. */
  readonly open: Set<Group>;
  /** For each home partition, the group that new keys of that partition join. */
  readonly joined: Map<number, Group>;
  /** The reads that lack a result. */
  readers: Reader[];
  cancelDeadline?: () => void;
}

/**
 * The keys of one round that have the same home and have had the same events. One `LookupRace` decides for them all.
 */
interface Group {
  readonly round: Round;
  readonly home: number;
  readonly race: LookupRace;
  size: number;
  /** The pending reply from Kafka, while the race is asking for a partition's end. */
  end?: Promise<number | undefined> | undefined;
  /** Set when a record of the key has arrived from Kafka. That key is then the only one in the group. */
  arrivedKey?: string;
  result?: Result;
}

/** One call of `findMany`. */
interface Reader {
  readonly places: readonly number[];
  /** The results collected so far, in the order of `places`. */
  readonly results: Result[];
  resolve(results: Result[]): void;
}

type RaceEvent = (race: LookupRace, here: LocalView) => void;

/**
 * Asks peers for keys that are not in memory. A read joins only a round that has not been sent yet, because a peer may
 * have answered an earlier question before a write that the reader knows of.
 */
export class Lookups {
  readonly #options: LookupsOptions;
  readonly #here: () => LocalView;
  /** The rounds that still have keys without a result. */
  readonly #rounds = new Set<Round>();
  /**
   * Maps each key to the rounds that ask for it. A round waits in `#unlisted`, and its keys are added here only when a
   * record arrives from Kafka. Most rounds end before that.
   */
  readonly #roundsByKey = new Map<string, Round[]>();
  readonly #unlisted = new Set<Round>();
  /** The groups whose races have just ended. */
  #decided: Group[] = [];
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
      maxAgeMs: options.store.maxAgeMs,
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
   * How many keys one read may pass to `findMany` at a time. More could overfill the memory of a node that gets
   * its values from peers.
   */
  get keysAtOnce(): number {
    return this.#isBehind ? costlyKeysMax : askedKeysMax;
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
    return this.findMany([key.toString('latin1')], () => homeOf(key))?.then(([result]) => orThrow(result!));
  }

  /**
   * Asks the peers for at least one key. The keys have one character for each byte. Returns undefined if no peer is to
   * be asked; this node's memory then decides. A key's result is `not_caught_up` if no usable answer came in time.
   */
  findMany(keys: readonly string[], homeOf: (key: string) => number): Promise<Result[]> | undefined {
    const round = this.#nextRound();
    if (round === undefined) return undefined;
    this.#callers += keys.length;
    return new Promise((resolve) => {
      const places = keys.map((key) => this.#join(round, key, homeOf(key)));
      round.readers.push({ places, results: [], resolve });
    });
  }

  /** Returns the round of this turn, or undefined if no peer is to be asked. */
  #nextRound(): Round | undefined {
    const { policy } = this.#options;
    if (policy === 'never' || (policy === 'behind' && !this.#isBehind)) return undefined;
    if (this.#unsent !== undefined) return this.#unsent;
    const peers = this.#options.peers.reachable(this.#options.replica.topic?.topic ?? '');
    if (peers.length === 0) return undefined;
    const round: Round = {
      peers,
      keys: [],
      places: new Map(),
      groupAt: [],
      open: new Set(),
      joined: new Map(),
      readers: [],
    };
    this.#unsent = round;
    setImmediate(() => this.#send(round));
    return round;
  }

  /** Adds the key to the round, unless it is already waiting there. Returns its index in `round.keys`. */
  #join(round: Round, key: string, home: number): number {
    const earlier = round.places.get(key);
    if (earlier !== undefined && round.groupAt[earlier]!.result === undefined) return earlier;
    let group = round.joined.get(home);
    if (group === undefined || group.race.outcome !== undefined) group = this.#newGroup(round, home);
    const place = round.keys.push(key) - 1;
    round.places.set(key, place);
    round.groupAt.push(group);
    group.size += 1;
    if (!this.#unlisted.has(round)) this.#list(round, key);
    return place;
  }

  #newGroup(round: Round, home: number): Group {
    const ids = round.peers.map(({ id }) => id);
    const group: Group = { round, home, race: new LookupRace(ids, home, this.#here()), size: 0 };
    round.joined.set(home, group);
    round.open.add(group);
    if (!this.#rounds.has(round)) this.#unlisted.add(round);
    this.#rounds.add(round);
    this.#stopListening ??= this.#options.store.listeners.add({
      arrived: (buffer, keyStart, keyEnd) => this.#arrived(buffer.toString('latin1', keyStart, keyEnd)),
      cleared: () => {
        for (const each of this.#rounds) this.#tellAll(each, (race) => race.abandon());
      },
    });
    return group;
  }

  #list(round: Round, key: string): void {
    const rounds = getOrAdd(this.#roundsByKey, key, () => []);
    if (!rounds.includes(round)) rounds.push(round);
  }

  #arrived(key: string): void {
    if (this.#unlisted.size > 0) {
      for (const round of this.#unlisted) for (const each of round.keys) this.#list(round, each);
      this.#unlisted.clear();
    }
    const rounds = this.#roundsByKey.get(key);
    if (rounds === undefined) return;
    for (const round of rounds) {
      const place = round.places.get(key)!;
      this.#tell(round, [place], (race) => race.logDelivered());
      round.groupAt[place]!.arrivedKey = key;
    }
  }

  #send(round: Round): void {
    const { peers, replica, clock } = this.#options;
    this.#unsent = undefined;
    if (round.open.size === 0) return;
    round.cancelDeadline = clock.after(peers.timeoutMs, () =>
      this.#tellAll(round, (race, here) => race.deadline(here)),
    );
    const question = { keys: round.keys, topic: replica.memoryName!, topicId: topicIdOf(replica.topic) };
    for (const peer of round.peers) {
      peer.ask(question, (answer, places) =>
        this.#tell(round, places, (race, here) =>
          answer === undefined ? race.failed(peer.id, here) : race.answered(peer.id, answer, here),
        ),
      );
    }
  }

  /**
   * Reports an event to the races of the keys at these indexes. If the event concerns only some keys of a group, those
   * keys become a new group.
   */
  #tell(round: Round, places: readonly number[], event: RaceEvent): void {
    if (places.length === round.keys.length) {
      this.#tellAll(round, event);
      return;
    }
    for (const [group, part] of groupBy(places, (place) => round.groupAt[place]!)) {
      if (group.race.outcome !== undefined) continue;
      this.#advance(part.length === group.size ? group : this.#split(group, part), event);
    }
  }

  #tellAll({ open }: Round, event: RaceEvent): void {
    for (const group of open) this.#advance(group, event);
  }

  #split(group: Group, places: readonly number[]): Group {
    const { round } = group;
    const part: Group = { ...group, race: group.race.fork(), size: places.length };
    group.size -= part.size;
    round.open.add(part);
    for (const place of places) round.groupAt[place] = part;
    if (group.end !== undefined) this.#awaitEnd(part, group.end);
    return part;
  }

  #advance(group: Group, event: RaceEvent): void {
    const { race } = group;
    if (race.outcome !== undefined) return;
    event(race, this.#here());
    // Settle in a microtask, because a record arrives in the middle of its batch, and the store may be read only after
    // the whole batch is applied.
    if (race.outcome !== undefined && this.#decided.push(group) === 1) queueMicrotask(() => this.#settleDecided());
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

  #settleDecided(): void {
    const groups = this.#decided;
    this.#decided = [];
    for (const group of groups) this.#settle(group, group.race.outcome!);
    for (const round of new Set(groups.map(({ round }) => round))) {
      round.readers = round.readers.filter((reader) => !resolves(reader, round));
      if (round.open.size === 0) this.#end(round);
    }
  }

  #settle(group: Group, outcome: LookupOutcome): void {
    const { round, race, size } = group;
    this.#outcomes[outcomeNames[outcome.kind]] += size;
    for (const [reason, count] of Object.entries(race.dropped)) {
      this.#dropped[reason as keyof DroppedAnswers] += count * size;
    }
    group.result = this.#resultOf(group, outcome);
    round.open.delete(group);
  }

  #end(round: Round): void {
    round.cancelDeadline?.();
    this.#rounds.delete(round);
    if (!this.#unlisted.delete(round)) {
      for (const key of round.keys) {
        const others = this.#roundsByKey.get(key)?.filter((each) => each !== round);
        if (others?.length) this.#roundsByKey.set(key, others);
        else this.#roundsByKey.delete(key);
      }
    }
    if (this.#rounds.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  #resultOf({ arrivedKey, home }: Group, outcome: LookupOutcome): Result {
    const { store, replica, clock } = this.#options;
    switch (outcome.kind) {
      case 'log':
        return readingOf(store.look(Buffer.from(arrivedKey!, 'latin1'), clock.nowMs()), home, replica);
      case 'found': {
        const { position, value } = outcome;
        const found = hasExpired(endMsOf(value, store.maxAgeMs), clock.nowMs()) ? undefined : value;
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

/** Collects the reader's available results, and resolves the reader if it has them all. Returns whether it did so. */
function resolves({ places, results, resolve }: Reader, { groupAt }: Round): boolean {
  while (results.length < places.length) {
    const { result } = groupAt[places[results.length]!]!;
    if (result === undefined) return false;
    results.push(result);
  }
  resolve(results);
  return true;
}

export function notCaughtUp(why: string): BitacoraError {
  return new BitacoraError('not_caught_up', `The node is still reading the topic. ${why} Try again later.`);
}
