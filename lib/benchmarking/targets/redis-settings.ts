/** Asks a Redis server for its persistence and replicas, which a comparison states with its results. */

import type { RedisReply } from '../workloads/redis-reply.ts';
import { StoreError } from '../workloads/store-error.ts';
import type { RedisConnection } from './redis-connection.ts';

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

/** Sends a command that hosted servers and ACLs often reject, and returns `null` in that case. */
export function askIfAllowed(connection: RedisConnection, ...words: string[]): Promise<RedisReply> {
  return connection.send(...words).catch((error: unknown) => {
    if (error instanceof StoreError && !connection.closed.aborted) return null;
    throw error;
  });
}

export async function readConfig(
  connection: RedisConnection,
  name: string,
): Promise<string | null> {
  const reply = await askIfAllowed(connection, 'CONFIG', 'GET', name);
  return Array.isArray(reply) && reply.length === 2 ? String(reply[1]) : null;
}

export function infoField(info: RedisReply, name: string): string | null {
  return new RegExp(`^${name}:(\\w+)`, 'm').exec(String(info))?.[1] ?? null;
}

export async function readRedisSettings(connection: RedisConnection): Promise<RedisSettings> {
  const config = (name: string) => readConfig(connection, name);
  const info = await askIfAllowed(connection, 'INFO');
  const field = (name: string) => infoField(info, name);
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
  return { durability, replicaCount: replicas === null ? null : Number(replicas), isCluster };
}
