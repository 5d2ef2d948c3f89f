/**
 * Tests scans under node crashes, message loss, concurrent writes and ring changes. Each scan must
 * return every unmodified key exactly once, in order, and with its last acknowledged value, because
 * quorums are strict and R + W > N.
 */
import test, { type ExecutionContext } from 'ava';
import type { Bucket } from '../../lib/buckets/bucket.ts';
import type { ScanOptions } from '../../lib/client/scans/scan.ts';
import { string } from '../../lib/core/base/codecs.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { type ErrorCode, isRingletError } from '../../lib/core/errors.ts';
import type { ChangeRequest } from '../../lib/core/ring/ring-change.ts';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

const KEY_COUNT = 200;
const SCAN_COUNT = 8;
const DURATION_MS = 10_000;
const LIMIT_MS = 100_000;
const seeds = [1, 2, 3];

const lossyLinks = { latencyMs: 1, jitterMs: 1, loss: 0.02 };

/** A key and its value, or a key alone. */
type Found = [key: string, value?: string];

/** Errors after which a scan can continue: nodes are down, or messages were lost. */
const transientCodes: readonly ErrorCode[] = [
  'RINGLET_UNAVAILABLE',
  'RINGLET_TIMEOUT',
  'RINGLET_QUORUM_UNMET',
  'RINGLET_OVERLOADED',
];

for (const seed of seeds) {
  test(`a scan under faults returns each unmodified key once, in order, with its latest value (seed ${seed}) [slow]`, async (t) => {
    const fixture = new Fixture(seed);
    const { cluster } = fixture;
    await cluster.settle(fixture.write());
    const isOver = () => cluster.nowMs >= DURATION_MS;
    const work = [fixture.breakThings(isOver), fixture.touchOthers(isOver)];
    let hasEnded = false;
    const all = Promise.all([fixture.scanAll(t), ...work]).finally(() => {
      hasEnded = true;
    });
    all.catch(() => {});
    // `settle` would give up when the cluster is idle, which happens when all clients sleep.
    while (!hasEnded && cluster.nowMs < LIMIT_MS) await cluster.run(100);
    t.true(hasEnded, 'the scan terminates');
    await all;
    t.deepEqual(cluster.failures, []);
    t.log(fixture.summary);
  });
}

test('a keys-only scan transfers no values', async (t) => {
  let sentBytes = 0;
  const cluster = SimulatedCluster.open({
    partitions: 8,
    observer: {
      onMessage: ({ encoded }) => {
        sentBytes += encoded.length;
      },
    },
  });
  const bucket = cluster.bucket('b');
  const keys = Array.from({ length: 50 }, (_, index) => `key ${10 + index}`);
  const value = new Uint8Array(10_000);
  await cluster.settle(Promise.all(keys.map((key) => bucket.put(key, value))));
  sentBytes = 0;
  const found: unknown[] = [];
  const listing = async () => {
    for await (const key of bucket.keys()) found.push(key);
  };
  await cluster.settle(listing());
  t.deepEqual(found, keys);
  t.true(sentBytes < value.length, `${sentBytes} bytes for ${keys.length} keys`);
});

test('skipping 950 tombstones increases the network traffic of a scan less than fivefold', async (t) => {
  let sentBytes = 0;
  const cluster = SimulatedCluster.open({
    nodes: 3,
    partitions: 8,
    observer: {
      onMessage: ({ encoded }) => {
        sentBytes += encoded.length;
      },
    },
  });
  const queue = cluster.map<number>('queue');
  const jobs = Array.from({ length: 1000 }, (_, index) => ['jobs', String(1000 + index)] as const);
  await cluster.settle(queue.setMany(jobs.map((job, index) => [job, index])));
  const costOfFirst = async (wanted: number) => {
    sentBytes = 0;
    for await (const [, value] of queue.entries({ group: 'jobs', limit: 1 })) t.is(value, wanted);
    return sentBytes;
  };
  const before = await cluster.settle(costOfFirst(0));
  await cluster.settle(Promise.all(jobs.slice(0, 950).map((job) => queue.delete(job))));
  const after = await cluster.settle(costOfFirst(950));
  t.true(after < 5 * before, `${before} bytes, then ${after}`);
});

test('a scan does not resurrect keys from a replica that missed their deletes [slow]', async (t) => {
  const fixture = new VirtualFixture({
    seed: 1,
    nodes: 3,
    partitions: 8,
    background: { collectMs: 1_000_000 },
  });
  const { bucket, cluster, world, nodes } = fixture;
  const keys = Array.from({ length: 400 }, (_, index) => `key ${100 + index}`);
  const list = async () => {
    const found: unknown[] = [];
    for await (const key of bucket.keys()) found.push(key);
    return found;
  };
  await cluster.settle(Promise.all(keys.map((key) => bucket.put(key, 'old'))));
  await cluster.run(1000);
  const late = nodes[2]!;
  const old = keys.slice(0, 350).map((key) => [key, fixture.recordAt(late, key)!] as const);
  await cluster.settle(Promise.all(old.map(([key]) => bucket.delete(key))));
  await cluster.run(1000);
  t.deepEqual(await cluster.settle(list()), keys.slice(350));
  cluster.node('c').crash();
  cluster.node('c').restart();
  await cluster.run(1000);
  for (const [name, record] of old) {
    // No replica can be stale for a key whose tombstone was garbage-collected.
    if (fixture.recordAt(nodes[0]!, name) === null) continue;
    const { partition, key } = fixture.locate(name);
    world.cell(late).store.put(partition, key, record);
  }
  // With one of the other nodes paused, the quorum must include the stale replica.
  for (const node of nodes.slice(0, 2)) {
    world.pause(node);
    t.deepEqual(await cluster.settle(list()), keys.slice(350));
    world.resume(node);
  }
});

class Fixture {
  readonly cluster: SimulatedCluster;
  private readonly bucket: Bucket<string>;
  private readonly random: Prng;
  private readonly wanted = new Map<string, string>();
  private failureCount = 0;
  private changeCount = 0;

  constructor(seed: number) {
    this.cluster = SimulatedCluster.open({
      seed,
      nodes: 5,
      threads: 3,
      partitions: 16,
      replication: { n: 3, r: 2, w: 2, strict: true },
      requestTimeoutMs: 1000,
      background: { gossipMs: 100, antiEntropyMs: 3000, collectMs: 200 },
    });
    this.bucket = this.cluster.bucket('b', { codec: string });
    this.random = new Prng(seed);
  }

  get summary(): string {
    const { world } = this.cluster;
    return `ring ${world.ring.epoch}, ${this.changeCount} changes, ${this.failureCount} failures`;
  }

  /**
   * Writes each key twice, each time while a random node is down: so some replicas have only the
   * old value.
   */
  async write(): Promise<void> {
    for (const value of ['old', 'new']) {
      const down = this.cluster.node(this.random.pick(this.cluster.nodeIds));
      down.crash();
      for (let index = 0; index < KEY_COUNT; index++) {
        const key = `key ${String(index).padStart(3, '0')}`;
        await this.bucket.update(key, () => value);
        this.wanted.set(key, value);
      }
      down.restart();
    }
  }

  async scanAll(t: ExecutionContext): Promise<void> {
    for (let index = 0; index < SCAN_COUNT; index++) {
      const reverse = index % 2 === 1;
      const keysOnly = index % 4 >= 2;
      const found = await this.scan(reverse, keysOnly);
      const wanted: Found[] = keysOnly
        ? [...this.wanted.keys()].map((key) => [key])
        : [...this.wanted];
      t.deepEqual(found, reverse ? wanted.reverse() : wanted);
    }
  }

  /** Runs a complete scan, and resumes after the last key if it fails. */
  private async scan(reverse: boolean, keysOnly: boolean): Promise<Found[]> {
    const found: Found[] = [];
    let last: string | undefined;
    for (;;) {
      const rest = last === undefined ? {} : reverse ? { lt: last } : { gt: last };
      try {
        for await (const item of this.list(keysOnly, { reverse, ...rest })) {
          last = item[0];
          if (this.wanted.has(last)) found.push(item);
          if (this.random.chance(0.05)) await this.cluster.sleep(20);
        }
        return found;
      } catch (error) {
        if (!isRingletError(error) || !transientCodes.includes(error.code)) throw error;
        this.failureCount++;
        await this.cluster.sleep(50);
      }
    }
  }

  private async *list(keysOnly: boolean, options: ScanOptions): AsyncGenerator<Found> {
    if (keysOnly) {
      for await (const key of this.bucket.keys(options)) yield [key as string];
    } else {
      for await (const [key, { siblings }] of this.bucket.entries(options)) {
        yield [key as string, siblings.join()];
      }
    }
  }

  /** Writes and deletes keys between the others. */
  async touchOthers(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const key = `key ${String(this.random.int(KEY_COUNT)).padStart(3, '0')}+`;
      const isDelete = this.random.chance(0.5);
      const request = isDelete ? this.bucket.delete(key) : this.bucket.put(key, 'other');
      await request.catch(() => {});
      await this.cluster.sleep(this.random.int(10));
    }
  }

  async breakThings(isOver: () => boolean): Promise<void> {
    const { cluster, random } = this;
    this.change({ type: 'leave', address: cluster.world.nodes[1]! });
    const address = cluster.world.addNode('f');
    this.change({ type: 'join', member: { address, id: 'f', weight: 1, rack: null } });
    while (!isOver()) {
      await cluster.network.setDefault(lossyLinks);
      const id = random.pick(cluster.nodeIds);
      const other = random.pick(cluster.nodeIds.filter((node) => node !== id));
      if (random.chance(0.3)) for (const node of [id, other]) cluster.node(node).crash();
      else if (random.chance(0.5)) cluster.node(id).crash();
      else await cluster.network.block([id], [other]);
      await cluster.sleep(random.int(1500));
      cluster.heal();
      await cluster.sleep(random.int(500));
    }
  }

  private change(request: ChangeRequest): void {
    const { world } = this.cluster;
    const settings = { timeoutMs: 60_000, signal: null };
    const changes = [{ id: ++this.changeCount, request }];
    world.clients[0]!.startChangeRing(
      changes,
      settings,
      () => {},
      () => {},
    );
  }
}
