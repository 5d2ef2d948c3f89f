/** Asks a Redis server for its persistence and replicas, which a comparison states with its results. */
import { StoreError } from '../store.ts';
import type { RedisConnection, RedisReply } from './redis-connection.ts';

export interface RedisSettings {
  /** When the server makes a write durable, in words. */
  readonly durability: string;
  /** The number of connected replicas, or `null` if the server does not report it. */
  readonly replicaCount: number | null;
  readonly isCluster: boolean;
}

const UNKNOWN = 'unknown (the server does not report it)';

const fsyncTexts = new Map([
  ['always', 'fsync before each acknowledgment (AOF, appendfsync always)'],
  ['everysec', 'fsync once per second (AOF, appendfsync everysec)'],
  ['no', 'no fsync before an acknowledgment (AOF, appendfsync no)'],
]);

export async function readRedisSettings(connection: RedisConnection): Promise<RedisSettings> {
  // Hosted servers and ACLs often refuse INFO or CONFIG, which must not prevent the benchmark.
  const ask = (...words: string[]): Promise<RedisReply> =>
    connection.send(...words).catch((error: unknown) => {
      if (error instanceof StoreError && !connection.closed.aborted) return null;
      throw error;
    });
  const config = async (name: string) => {
    const reply = await ask('CONFIG', 'GET', name);
    return Array.isArray(reply) && reply.length === 2 ? String(reply[1]) : null;
  };
  const info = await ask('INFO');
  const field = (name: string) =>
    new RegExp(`^${name}:(\\w+)`, 'm').exec(String(info))?.[1] ?? null;
  const isCluster = field('cluster_enabled') === '1';
  // Redis always reports `aof_enabled`. A server that does not, such as `ringlet serve`, only
  // emulates Redis, and its answers say nothing about how it stores data.
  if (info !== null && field('aof_enabled') === null) {
    return { durability: UNKNOWN, replicaCount: null, isCluster };
  }
  const hasAof = field('aof_enabled') ?? { yes: '1', no: '0' }[String(await config('appendonly'))];
  let durability = UNKNOWN;
  if (hasAof === '1') {
    const policy = String(await config('appendfsync'));
    durability = fsyncTexts.get(policy) ?? 'AOF with an unknown fsync policy (CONFIG was refused)';
  } else if (hasAof === '0') {
    const save = await config('save');
    if (save === '') durability = 'none (no AOF and no snapshots)';
    else durability = `${save === null ? 'at most periodic' : 'periodic'} snapshots (no AOF)`;
  }
  const replicas = field('connected_slaves');
  return {
    durability,
    replicaCount: replicas === null ? null : Number(replicas),
    isCluster,
  };
}
