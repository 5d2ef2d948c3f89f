/**
 * Tests expiry under node crashes, message loss and clock skew. A value is readable until it
 * expires and never afterward, and the values that it replaced never reappear. All of its replicas
 * are eventually garbage-collected.
 */
import test, { type ExecutionContext } from 'ava';
import type { Bucket } from '../../lib/buckets/bucket.ts';
import { string } from '../../lib/core/base/codecs.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { type ErrorCode, isRingletError } from '../../lib/core/errors.ts';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';

const KEY_COUNT = 12;
const DURATION_MS = 60_000;
const LONG_MS = 30_000;
/**
 * The longest TTL, plus one minute of allowed clock skew, plus the interval between expiry scans.
 */
const COLLECT_MS = LONG_MS + 60_000 + 240_000;
const SKEW_MS_MAX = 25_000;
const seeds = [1, 2];

const transientCodes: readonly ErrorCode[] = [
  'RINGLET_UNAVAILABLE',
  'RINGLET_TIMEOUT',
  'RINGLET_QUORUM_UNMET',
  'RINGLET_OVERLOADED',
  'RINGLET_NODE_STOPPED',
];

for (const seed of seeds) {
  test(`TTL: expired values and the values that they replaced never reappear under faults (seed ${seed})`, async (t) => {
    const { cluster, bucket, random } = open(seed);
    const isOver = () => cluster.nowMs >= DURATION_MS;
    const keys = Array.from({ length: KEY_COUNT }, (_, index) => new Key(bucket, `key ${index}`));
    const work = keys.map((key) => key.use(t, cluster, random.split(key.name), isOver));
    const all = Promise.all([...work, breakThings(cluster, random, isOver)]);
    all.catch(() => {});
    while (!isOver()) await cluster.run(1000);
    cluster.heal();
    await cluster.settle(all);
    await cluster.run(COLLECT_MS);
    for (const { name } of keys) {
      for (const { state } of cluster.replicas(bucket, name)) t.is(state, 'missing');
    }
    t.deepEqual(cluster.failures, []);
    t.log(`${keys.reduce((sum, { checkedCount }) => sum + checkedCount, 0)} reads`);
  });
}

function open(seed: number) {
  const cluster = SimulatedCluster.open({
    seed,
    nodes: 5,
    threads: 3,
    partitions: 8,
    replication: { n: 3, r: 2, w: 2, strict: true },
    requestTimeoutMs: 1000,
    background: { antiEntropyMs: 3000, collectMs: 2000 },
  });
  return { cluster, bucket: cluster.bucket('b', { codec: string }), random: new Prng(seed) };
}

/** One writer, which bases each write on a read. */
class Key {
  readonly name: string;
  checkedCount = 0;
  private readonly bucket: Bucket<string>;
  /** The expiry time of each value. */
  private readonly expiries = new Map<string, number>();
  /** Values whose writes failed and may have been applied. */
  private readonly uncertain = new Set<string>();
  /** The last acknowledged value. */
  private last = '';
  /** False if a later write may have replaced {@link last}. */
  private isLast = true;
  private count = 0;

  constructor(bucket: Bucket<string>, name: string) {
    this.bucket = bucket;
    this.name = name;
  }

  async use(
    t: ExecutionContext,
    cluster: SimulatedCluster,
    random: Prng,
    isOver: () => boolean,
  ): Promise<void> {
    while (!isOver()) {
      await cluster.sleep(random.int(8000));
      const context = await this.read(t, cluster);
      if (context === null || random.chance(0.6)) continue;
      await this.write(cluster, context, random.chance(0.3) ? LONG_MS : random.int(10_000) + 1);
    }
  }

  private async read(t: ExecutionContext, cluster: SimulatedCluster): Promise<string | null> {
    const beganMs = cluster.wallMs;
    try {
      const { siblings, context } = await this.bucket.get(this.name);
      this.checkedCount++;
      const isThere = this.isLast && cluster.wallMs < (this.expiries.get(this.last) ?? 0);
      if (isThere) t.true(siblings.includes(this.last), `${this.last} is lost`);
      for (const value of siblings) {
        const expiresMs = this.expiries.get(value)!;
        t.true(beganMs < expiresMs, `${value} has expired`);
        t.true(value === this.last || this.uncertain.has(value), `${value} was replaced`);
      }
      return context;
    } catch (error) {
      return pass(error);
    }
  }

  private async write(cluster: SimulatedCluster, context: string, ttlMs: number): Promise<void> {
    const value = `${this.name}, ${++this.count}`;
    this.expiries.set(value, cluster.wallMs + ttlMs);
    this.uncertain.add(value);
    this.isLast = false;
    try {
      await this.bucket.put(this.name, value, { context, ttlMs });
      this.uncertain.delete(value);
      this.last = value;
      this.isLast = true;
    } catch (error) {
      pass(error);
    }
  }
}

function pass(error: unknown): null {
  if (isRingletError(error) && transientCodes.includes(error.code)) return null;
  throw error;
}

async function breakThings(
  cluster: SimulatedCluster,
  random: Prng,
  isOver: () => boolean,
): Promise<void> {
  while (!isOver()) {
    for (const id of cluster.nodeIds) {
      cluster.node(id).skewClock(random.int(2 * SKEW_MS_MAX) - SKEW_MS_MAX);
    }
    await cluster.network.setDefault({ latencyMs: 1, jitterMs: 1, loss: 0.02 });
    const [id, other] = [random.pick(cluster.nodeIds), random.pick(cluster.nodeIds)];
    if (id === other || random.chance(0.5)) cluster.node(id).crash();
    else await cluster.network.block([id], [other]);
    await cluster.sleep(random.int(10_000));
    cluster.heal();
    await cluster.sleep(random.int(5000));
  }
}
