/**
 * The target of `--against redis://…`. A record is one string. For a workload with scans, a
 * sorted set indexes the keys, as in YCSB's Redis binding.
 *
 * Invariant: the benchmark writes and deletes only keys that start with its own random prefix.
 */
import { randomBytes } from 'node:crypto';
import { asSentence, messageOf } from '../../core/errors.ts';
import { InputError } from '../../terminal/exit.ts';
import { plural } from '../../terminal/output.ts';
import type { RedisAddress } from '../plan/redis-url.ts';
import { StoreError } from '../workloads/store-error.ts';
import { REPLY_TIMEOUT_MS, RedisConnection } from './redis-connection.ts';
import { type RedisLoad, RedisMemory } from './redis-memory.ts';
import { readRedisSettings } from './redis-settings.ts';
import { type BenchStore, plainOperations } from './store.ts';
import type { Target } from './target.ts';
import { WriteBatcher } from './write-batcher.ts';

/** How long a write waits for a replica. `WAIT` must return before the connection times out. */
const WAIT_TIMEOUT_MS = REPLY_TIMEOUT_MS / 2;

type Command = readonly (string | Uint8Array)[];

const CERTIFICATE_ADVICE =
  "Check the server's TLS certificate. To trust a private CA, set NODE_EXTRA_CA_CERTS to its file.";
const AUTHENTICATION_ADVICE =
  'Give the credentials in the URL, as in redis://[USER]:PASSWORD@HOST:PORT. Keep the colon even if the user has no password.';
const adviceByCode = new Map([
  ['DISCONNECTED', 'Check that a Redis server is running at that address.'],
  ['NOAUTH', AUTHENTICATION_ADVICE],
  ['WRONGPASS', AUTHENTICATION_ADVICE],
  ['READONLY', 'Pass the URL of the primary.'],
]);

/**
 * Connects to a Redis server, and checks that it can run the workload.
 * @param load The workload, or `null` for one without scans on a server that the caller has started.
 * @throws {InputError} if it cannot
 */
export async function openRedis(
  address: RedisAddress,
  label: string,
  load: RedisLoad | null,
  signal: AbortSignal,
): Promise<Target> {
  const hasScans = load !== null && load.workload.proportions.SCAN > 0;
  const prefix = `ringlet-bench-${randomBytes(8).toString('hex')}:`;
  const connections: RedisConnection[] = [];
  const disconnect = () => {
    for (const connection of connections) connection.close();
  };
  signal.addEventListener('abort', disconnect);
  try {
    // WAIT blocks its connection, so reads have a connection of their own.
    while (connections.length < 2) connections.push(await RedisConnection.open(address, signal));
    const [reader, writer] = connections as [RedisConnection, RedisConnection];
    const { durability, replicaCount, isCluster } = await readRedisSettings(reader);
    if (isCluster) throw new StoreError('CLUSTER', 'Redis Cluster is not supported');
    await checkCommands(writer, prefix, hasScans);
    const memory = load && (await RedisMemory.check(writer, address.database, load));
    const hasReplicas = (replicaCount ?? 0) > 0;
    const stalled = new AbortController();
    const write = hasReplicas
      ? replicatedWriter(writer, stalled)
      : (command: Command) => writer.send(...command);
    const store = storeOn(reader, write, prefix, hasScans);
    // A record that does not fit ends the comparison instead of being inserted.
    const insert: BenchStore['insert'] = async (key, value) => {
      await memory!.reserve().catch((error: unknown) => {
        stalled.abort(error);
        throw error;
      });
      return store.insert(key, value);
    };
    return {
      label,
      durability,
      replicas: describeReplicas(replicaCount),
      method: `pipelined GET and SET on two connections${hasReplicas ? '; concurrent writes share a WAIT' : ''}`,
      isInProcess: false,
      store: memory === null ? store : { ...store, insert },
      failed: AbortSignal.any([reader.closed, writer.closed, stalled.signal]),
      async close() {
        reader.close();
        await writer.drainAndClose();
        await removeKeys(address, prefix).catch((error: unknown) => {
          throw new Error(
            `Cannot remove the benchmark's keys from ${label}: ${asSentence(messageOf(error))} Delete the keys that match ${prefix}* if the server still has them.`,
          );
        });
      },
    };
  } catch (error) {
    disconnect();
    signal.throwIfAborted();
    if (!(error instanceof StoreError)) throw error;
    const isUntrusted = /_CERT|_SIGNATURE/.test(error.message);
    const advice = isUntrusted ? CERTIFICATE_ADVICE : (adviceByCode.get(error.code) ?? '');
    throw new InputError(`Cannot use ${label}: ${asSentence(error.message)} ${advice}`.trim());
  } finally {
    signal.removeEventListener('abort', disconnect);
  }
}

function describeReplicas(count: number | null): string {
  if (count === null) return 'unknown (the server does not report them)';
  if (count === 0) return '1';
  return `${count + 1} (the primary and ${plural(count, 'replica')}); a write waits for 2 (WAIT 1)`;
}

/** Tries each command that the workload and the cleanup need, without creating a key. */
async function checkCommands(
  connection: RedisConnection,
  prefix: string,
  hasScans: boolean,
): Promise<void> {
  const key = `${prefix}check`;
  await connection.send('SCAN', '0', 'MATCH', key);
  await connection.send('DEL', key);
  await connection.send('GET', key);
  await connection.send('SET', key, '', 'XX');
  if (!hasScans) return;
  try {
    await connection.send('ZADD', key, 'XX', '0', '');
    await connection.send('ZRANGE', key, '-', '+', 'BYLEX', 'LIMIT', '0', '1');
    await connection.send('MGET', key);
  } catch (error) {
    throw new StoreError(
      'NO_SCANS',
      `the workload has scans, which need ZRANGE BYLEX (Redis 6.2), but the server replied: ${messageOf(error)}`,
    );
  }
}

/** Returns a function that sends a write, and resolves when one replica has acknowledged it. */
function replicatedWriter(
  connection: RedisConnection,
  stalled: AbortController,
): (command: Command) => Promise<unknown> {
  const batcher = new WriteBatcher<Command>(async (commands) => {
    const writes = commands.map((command) => connection.send(...command));
    const wait = connection.send('WAIT', '1', String(WAIT_TIMEOUT_MS));
    const [replicaCount] = await Promise.all([wait, ...writes]);
    if (replicaCount !== 0) return;
    const reason = `no replica acknowledged a write within ${WAIT_TIMEOUT_MS / 1000} seconds`;
    stalled.abort(new StoreError('NOREPLICAS', reason));
    throw stalled.signal.reason;
  });
  return (command) => batcher.add(command);
}

function storeOn(
  reader: RedisConnection,
  write: (command: Command) => Promise<unknown>,
  prefix: string,
  hasScans: boolean,
): BenchStore {
  const index = `${prefix}index`;
  const read = async (key: string) =>
    ((await reader.send('GET', prefix + key)) as Buffer | null) ?? undefined;
  const set = (key: string, value: Uint8Array) => write(['SET', prefix + key, value]);
  return {
    ...plainOperations(read, set),
    insert: (key, value) =>
      hasScans ? Promise.all([set(key, value), write(['ZADD', index, '0', key])]) : set(key, value),
    // The index keeps the key, because an update may create the record again.
    delete: (key) => write(['DEL', prefix + key]),
    async scan(startKey, limit) {
      const range = [`[${startKey}`, '+', 'BYLEX', 'LIMIT', '0', String(limit)];
      const keys = (await reader.send('ZRANGE', index, ...range)) as Buffer[];
      if (keys.length > 0) await reader.send('MGET', ...keys.map((key) => prefix + key));
      return keys.length;
    },
  };
}

/** Deletes all keys with the prefix. It uses a new connection, because the others may have failed. */
async function removeKeys(address: RedisAddress, prefix: string): Promise<void> {
  const connection = await RedisConnection.open(address);
  try {
    let cursor = '0';
    do {
      const page = await connection.send('SCAN', cursor, 'MATCH', `${prefix}*`, 'COUNT', '1000');
      const [next, keys] = page as [Buffer, Buffer[]];
      if (keys.length > 0) await connection.send('DEL', ...keys);
      cursor = String(next);
    } while (cursor !== '0');
  } finally {
    connection.close();
  }
}
