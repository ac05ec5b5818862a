import { Redis, type RedisPrograms, redisKeyAt } from '../test/support/judges/redis-server.ts';

export interface RedisFigures {
  /** What filling added to what Redis counts itself, and to what the system counts. */
  readonly usedBytesPerKey: number;
  readonly residentBytesPerKey: number;
  readonly insertsPerSecond: number;
}

/** A Redis of its own, filled. */
export async function redisFigures(
  programs: RedisPrograms,
  { keys, valueBytes }: { keys: number; valueBytes: number },
): Promise<RedisFigures> {
  const redis = await Redis.start(programs);
  try {
    const empty = await redis.memory();
    const fillMs = await redis.fill(keys, redisKeyAt, Buffer.alloc(valueBytes, 'v'));
    const full = await redis.memory();
    return {
      usedBytesPerKey: (full.usedBytes - empty.usedBytes) / keys,
      residentBytesPerKey: (full.residentBytes - empty.residentBytes) / keys,
      insertsPerSecond: (keys * 1_000) / fillMs,
    };
  } finally {
    await redis.stop();
  }
}
