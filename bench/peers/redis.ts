/**
 * Benchmarks Redis. The variant `single` is one server. The other variants have a primary and two
 * replicas, and each write waits for one replica. The variant `no` has no append-only file, and
 * `everysec` fsyncs that file every second.
 */
import { createDataset } from '../harness/dataset.ts';
import { runAsTrial } from '../harness/trial.ts';
import { clientOf, importClient, measure, type PeerOptions, textKeysOf } from './client.ts';
import { freePorts, retryUntilSuccess, startRedis } from './servers.ts';

const WAIT_MS_MAX = 5000;

interface Redis {
  set(key: string, value: Buffer): Promise<unknown>;
  getBuffer(key: string): Promise<Buffer | null>;
  info(section: string): Promise<string>;
  pipeline(): Pipeline;
  disconnect(): void;
}

interface Pipeline {
  set(key: string, value: Buffer): Pipeline;
  wait(replicaCount: number, timeoutMs: number): Pipeline;
  /** Executes the pipeline, and returns the error and the reply of each command. */
  exec(): Promise<[Error | null, unknown][]>;
}

interface RedisModule {
  readonly Redis: new (options: object) => Redis;
}

interface RedisOptions extends PeerOptions {
  readonly variant: 'single' | 'no' | 'everysec';
}

interface Write {
  readonly key: string;
  readonly value: Buffer;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/**
 * A writer that acknowledges a write once a Redis replica has it. WAIT blocks the connection, so
 * writes that arrive during a WAIT are batched and share the next one.
 */
class ReplicatedWriter {
  private readonly redis: Redis;
  private waiting: Write[] = [];
  private isSending = false;

  constructor(redis: Redis) {
    this.redis = redis;
  }

  put(key: string, value: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ key, value, resolve, reject });
      if (this.isSending) return;
      this.isSending = true;
      // Sending is deferred so that other writes from the same event loop iteration join the batch.
      setImmediate(() => this.send());
    });
  }

  private async send(): Promise<void> {
    while (this.waiting.length > 0) {
      const writes = this.waiting;
      this.waiting = [];
      try {
        await this.sendTogether(writes);
        for (const { resolve } of writes) resolve();
      } catch (error) {
        for (const { reject } of writes) reject(error as Error);
      }
    }
    this.isSending = false;
  }

  private async sendTogether(writes: readonly Write[]): Promise<void> {
    const pipeline = this.redis.pipeline();
    for (const { key, value } of writes) pipeline.set(key, value);
    const replies = await pipeline.wait(1, WAIT_MS_MAX).exec();
    for (const [error] of replies) if (error !== null) throw error;
    const [, replicaCount] = replies.at(-1)!;
    if (replicaCount === 0) throw new Error('No Redis replica acknowledged a write in time');
  }
}

await runAsTrial(async ({ keys, seconds, variant }: RedisOptions) => {
  const { Redis } = await importClient<RedisModule>('ioredis');
  const dataset = createDataset(keys);
  const isSingle = variant === 'single';
  const ports = await freePorts(isSingle ? 1 : 3);
  const pids = await startRedis(ports, isSingle ? 'no' : variant);
  const redis = new Redis({ host: '127.0.0.1', port: ports[0], enableAutoPipelining: true });
  await retryUntilSuccess(async () => {
    const online = (await redis.info('replication')).match(/state=online/g) ?? [];
    if (online.length < ports.length - 1) throw new Error('A Redis replica did not come online');
  });
  const writer = isSingle ? null : new ReplicatedWriter(redis);
  const client = clientOf(dataset, textKeysOf(dataset), {
    put: (key, value) => (writer === null ? redis.set(key, value) : writer.put(key, value)),
    get: (key) => redis.getBuffer(key),
  });
  const workloads = isSingle ? (['put', 'get'] as const) : (['put'] as const);
  const measurements = await measure({ client, seconds, workloads, pids });
  redis.disconnect();
  return measurements;
});
