/**
 * Reads an adapter's bucket for its move to a map. An ordinary scan could miss a write or a delete, because
 * a sloppy quorum may have stored it only as hints, or on one replica node. The move would then lose it.
 *
 * Invariant: the reader returns every acknowledged write that a reachable node has. With a node down, a
 * client from `connect()` finds only those that a majority of the replica nodes has, because it cannot repair.
 */
import { MAJORITY, quorumSize } from '../core/base/quorum-size.ts';
import { isTransient } from '../core/base/transient.ts';
import { RingletError } from '../core/errors.ts';
import type { Bucket, Cluster, ClusterMap, ListedKey, MapKey, ScanOptions } from '../index.ts';
import { environmentOf, replicasOf } from '../maps/api/internal.ts';

/** A client from `connect()` has neither method. */
export type ReplicaSource = Partial<Pick<Cluster, 'stats' | 'repair'>>;

export interface BucketPage {
  readonly found: readonly ListedKey<Uint8Array>[];
  readonly isLast: boolean;
}

interface PendingHints {
  readonly count: number;
  /** True if a node that is known to be reachable is waiting for some of them. */
  readonly areDeliverable: boolean;
}

/** With the adapter's record, a page has 256 items, for which the memory budget does not limit a transaction. */
const PAGE_COUNT_MAX = 255;
const PAGE_BYTES_MAX = 4 * 2 ** 20;

/** How long the reader waits for all replicas before it continues with a majority. */
const ALL_REPLICAS_MS = 2000;

/** The time without progress after which the remaining hints count as undeliverable. */
const STALL_MS = 5000;
const POLL_MS = 50;

export class BucketReader {
  private readonly source: ReplicaSource;
  private readonly bucket: Bucket<Uint8Array>;
  private readonly replicaCount: number;
  private readsAll: boolean;
  private isRepaired = false;

  /**
   * Waits for hinted handoff, and returns a reader.
   *
   * @param target The map to which the bucket is moved.
   * @throws {RingletError} RINGLET_UNAVAILABLE if a reachable node does not accept its hints
   */
  static async open(
    source: ReplicaSource,
    bucket: Bucket<Uint8Array>,
    target: ClusterMap<Uint8Array, MapKey>,
  ): Promise<BucketReader> {
    await awaitHandoff(source, target);
    const { count, memberCount } = replicasOf(target);
    const running = (await source.stats?.())?.flatMap(({ nodes }) => nodes);
    return new BucketReader(source, bucket, count, (running?.length ?? memberCount) >= memberCount);
  }

  private constructor(
    source: ReplicaSource,
    bucket: Bucket<Uint8Array>,
    replicaCount: number,
    readsAll: boolean,
  ) {
    this.source = source;
    this.bucket = bucket;
    this.replicaCount = replicaCount;
    this.readsAll = readsAll;
  }

  /** Returns the keys after `gt`, or the first keys. */
  async read(gt: Uint8Array | undefined): Promise<BucketPage> {
    const { replicaCount } = this;
    const range = gt === undefined ? {} : { gt };
    const majority = { ...range, r: quorumSize(MAJORITY, replicaCount) };
    try {
      if (this.readsAll)
        return await this.scan({ ...range, r: replicaCount, timeoutMs: ALL_REPLICAS_MS });
    } catch (error) {
      if (!isTransient(error)) throw error;
      this.readsAll = false;
    }
    const page = await this.scan(majority);
    // A repair checks the files of all nodes, which a new adapter need not wait for.
    if (this.isRepaired || page.found.length === 0 || this.source.repair === undefined) return page;
    await this.source.repair({ bucket: this.bucket.name });
    this.isRepaired = true;
    return this.scan(majority);
  }

  private async scan(options: ScanOptions): Promise<BucketPage> {
    const found: ListedKey<Uint8Array>[] = [];
    let byteCount = 0;
    for await (const listed of this.bucket.items({ ...options, local: false })) {
      byteCount += listed.siblings[0]!.value.length;
      if (found.push(listed) === PAGE_COUNT_MAX || byteCount >= PAGE_BYTES_MAX)
        return { found, isLast: false };
    }
    return { found, isLast: true };
  }
}

/** Resolves when only unreachable nodes are missing writes. Each of those writes has another replica or hint. */
async function awaitHandoff<T>(source: ReplicaSource, map: ClusterMap<T, MapKey>): Promise<void> {
  const { time } = environmentOf(map);
  let [lowestCount, endMs] = [Number.POSITIVE_INFINITY, 0];
  for (;;) {
    const { count, areDeliverable } = await findPending(source, map);
    if (count === 0) return;
    if (count < lowestCount) [lowestCount, endMs] = [count, time.nowMs + STALL_MS];
    else if (time.nowMs >= endMs) {
      if (!areDeliverable) return;
      const problem = `The adapter's values cannot be moved from their bucket to the map "${map.name}" yet, because hinted handoff has stalled`;
      const advice = 'Check the nodes for a full disk or overload, and retry.';
      throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, advice });
    }
    await time.sleep(POLL_MS);
  }
}

async function findPending<T>(
  source: ReplicaSource,
  map: ClusterMap<T, MapKey>,
): Promise<PendingHints> {
  if (source.stats === undefined)
    return { count: replicasOf(map).hasHints ? 1 : 0, areDeliverable: false };
  const nodes = (await source.stats()).flatMap((thread) => thread.nodes);
  const running = new Set(nodes.map(({ id }) => id));
  const waiting = nodes
    .filter(({ counters }) => counters.hintCount > 0)
    .flatMap(({ peers }) => peers.filter(({ id, hintCount }) => hintCount > 0 && running.has(id)));
  return {
    count: waiting.reduce((sum, { hintCount }) => sum + hintCount, 0),
    areDeliverable: waiting.some(({ verdict }) => verdict !== 'down'),
  };
}
