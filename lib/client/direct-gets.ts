/**
 * Direct gets, in which the client compares the replicas of a key itself. One replica node supplies
 * the record, and the others of the quorum supply its digest. The client looks for them in the nodes'
 * shared-memory caches (`shared-cache-reads.ts`). The batched gets of one event loop iteration that miss
 * those caches share one request for each node.
 *
 * Invariant: a direct get succeeds only if the record has all of those digests, or if the key is absent
 * on the entire quorum. It never merges, repairs or fails. A coordinator reads all other keys.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../core/base/address.ts';
import type { RingletError } from '../core/errors.ts';
import type { WantedKey } from '../core/protocol/messages.ts';
import { agreedRecord, RowCursor } from '../core/scan/read-rows.ts';
import {
  type DirectReadOptions,
  isOver,
  type NodeRequest,
  type ReadCaller,
  type ReadExchanges,
  remainingSettings,
} from './read-exchanges.ts';
import { pathOf, type ReadPlan, sharePlan } from './read-plans.ts';
import { GetRequest, type GetResult, NOT_SENT, type RequestSettings } from './request.ts';
import type { SharedCacheReads } from './shared-cache-reads.ts';

/**
 * The client yields to the event loop after this many reads from the shared-memory cache, which
 * together take 1 to 2 ms.
 */
const CACHED_COUNT_MAX = 256;

/** Further gets go to coordinators, where the send window limits them. */
const BATCHED_COUNT_MAX = 4096;

/** Up to this many gets in flight, saving requests matters more than loading the nodes evenly. */
const LIGHT_COUNT_MAX = 32;

/** The limits on the number and the total length of the keys in one exchange. */
const KEY_COUNT_MAX = 256;
const KEY_BYTES_MAX = 32 * 1024;

interface BatchedGet extends ReadCaller {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  readonly onDone: (result: GetResult) => void;
  readonly onFailed: (error: RingletError) => void;
}

export class DirectGets {
  private readonly options: DirectReadOptions;
  private readonly exchanges: ReadExchanges;
  /** The batched gets of this iteration of the event loop, grouped by their plan. */
  private readonly batches: BatchedGet[][] = [];
  /** The number of keys that wait for replies. */
  pendingCount = 0;
  /** The reader of the nodes' caches, or `null` if the client shares no memory with the nodes. */
  caches: SharedCacheReads | null = null;
  /** The number of cached reads in this iteration of the event loop. */
  private cachedCount = 0;

  constructor(options: DirectReadOptions, exchanges: ReadExchanges) {
    this.options = options;
    this.exchanges = exchanges;
  }

  /** Starts a quorum read. Returns `false` if the caller must send it to a coordinator instead. */
  start(
    partition: PartitionId,
    key: RecordKey,
    settings: RequestSettings,
    onDone: (result: GetResult) => void,
    onFailed: (error: RingletError) => void,
  ): boolean {
    const { link, requests, limits, onEnded } = this.options;
    if (!this.exchanges.mayReadReplicas) return false;
    const beganMs = link.nowMs();
    const { tracer } = requests.sender;
    const owners = tracer === null ? undefined : [];
    const cached = this.readCached(partition, key, settings, owners);
    if (cached !== null) {
      tracer?.onCachedRead({ operation: 'get', key, rowCount: 1, owners });
      onEnded('get', link.nowMs() - beganMs, false, NOT_SENT, null);
      settings.meter?.addCacheHits(1);
      this.deliverCached(agreedResult(cached.record, cached.owner, true), onDone);
      return true;
    }
    // A single get prefers a coordinator, which hedges sooner and samples reads for read repair.
    if (settings.isBatched !== true || !this.exchanges.accepts(settings)) return false;
    const countMax = Math.min(BATCHED_COUNT_MAX, limits.clientCountMax);
    if (this.pendingCount + requests.table.count >= countMax) return false;
    this.pendingCount++;
    // The batch is sent in the async context of its first get.
    const own =
      tracer === null
        ? settings
        : { ...settings, traces: settings.traces ?? tracer.currentTraces() };
    this.enqueue({ partition, key, settings: own, beganMs, onDone, onFailed });
    return true;
  }

  private readCached(
    partition: PartitionId,
    key: RecordKey,
    settings: RequestSettings,
    agreeing: ActorAddress[] | undefined,
  ): ReturnType<SharedCacheReads['read']> {
    const { nodes, requests, shortcuts } = this.options;
    const replicas = shortcuts.replicasOf(partition, settings);
    if (replicas === null) return null;
    // A single replica may still cache the predecessor of a write in flight. A message to it arrives
    // after that write.
    if (settings.reader !== undefined && requests.sender.directWrites.pendingCount > 0) return null;
    const disks = settings.replication.strict ? nodes.disks : null;
    return this.caches!.read(
      partition,
      key,
      replicas,
      shortcuts.quorumOf(partition, settings),
      disks,
      agreeing,
    );
  }

  /**
   * Delivers the result of a read that needed no message. After {@link CACHED_COUNT_MAX} such
   * reads, it yields to the event loop first, so that a loop of reads cannot starve other work.
   */
  deliverCached<Result>(found: Result, onDone: (result: Result) => void): void {
    if (this.countCached(1)) onDone(found);
    else this.options.link.inNextRound(() => onDone(found));
  }

  /** Counts reads that needed no message. Returns false if the caller must yield to the event loop. */
  countCached(count: number): boolean {
    if (this.cachedCount === 0) this.options.link.inNextRound(this.resetCachedCount);
    this.cachedCount += count;
    return this.cachedCount <= CACHED_COUNT_MAX;
  }

  private readonly resetCachedCount = (): void => {
    this.cachedCount = 0;
  };

  private enqueue(get: BatchedGet): void {
    for (const batch of this.batches) {
      if (sharePlan(batch[0]!.settings, get.settings)) return void batch.push(get);
    }
    if (this.batches.push([get]) === 1) this.options.link.inNextRound(this.sendAll);
  }

  readonly sendAll = (): void => {
    for (const batch of this.batches.splice(0)) this.send(batch, KEY_COUNT_MAX);
  };

  /** Requests up to `countMax` keys. The others wait for the replies, which bounds their memory. */
  private send(gets: readonly BatchedGet[], countMax: number): void {
    const { exchanges } = this;
    const { link, plans } = this.options;
    const nowMs = link.nowMs();
    const isSpread = this.pendingCount > LIGHT_COUNT_MAX || exchanges.pendingCount > 0;
    const plan = plans.planFor(gets[0]!.settings, isSpread, nowMs, gets);
    const wanted = new Map<ActorAddress, NodeRequest & { keys: WantedKey[] }>();
    const sent: BatchedGet[] = [];
    const waiting: BatchedGet[] = [];
    let bytes = 0;
    for (const get of gets) {
      const { partition, key } = get;
      const readers = plan[partition]!;
      if (readers === null || exchanges.isClosed || isOver(get, nowMs))
        this.leaveToCoordinator(get, nowMs);
      else if (sent.length === countMax || bytes >= KEY_BYTES_MAX) waiting.push(get);
      else {
        sent.push(get);
        bytes += key.length;
        for (let rank = 0; rank < readers.length; rank++) {
          const node = readers[rank]!;
          if (!wanted.has(node))
            wanted.set(node, { keys: [], range: null, supplied: [], slices: [] });
          wanted.get(node)!.keys.push({ partition, key, needsRecord: rank === 0 });
        }
      }
    }
    if (sent.length === 0) return;
    const paths =
      plan.paths === undefined ? [] : sent.map(({ partition }) => pathOf(plan, [partition]));
    exchanges.start(paths, wanted, sent.concat(waiting), nowMs, (replies) => {
      const endMs = link.nowMs();
      const cursors: RowCursor[] = [];
      for (const [node, reply] of replies) cursors[node] = new RowCursor(reply);
      const truncated: BatchedGet[] = [];
      for (const get of sent) {
        const readers = plan[get.partition]!;
        if (get.settings.meter !== undefined)
          get.settings.meter.counts.replicaReads += readers.length;
        let isTruncated = false;
        for (const node of readers) if (cursors[node]?.next() === false) isTruncated = true;
        if (isTruncated) truncated.push(get);
        else this.finishAfter(plan, get, agreedRecord(cursors, readers), endMs);
      }
      // Requests shrink while replies are truncated, so that nodes repeat few lookups.
      const nextCount = Math.min(KEY_COUNT_MAX, 2 * (sent.length - truncated.length));
      if (truncated.length + waiting.length > 0) this.send(truncated.concat(waiting), nextCount);
    });
  }

  /** Finishes a get once the latency between zones has passed. A coordinator pays that latency itself. */
  private finishAfter(
    plan: ReadPlan,
    get: BatchedGet,
    agreed: Uint8Array | null,
    nowMs: number,
  ): void {
    const { link, delays } = this.options;
    const node = plan[get.partition]![0]!;
    const delayMs = plan.paths?.[get.partition]?.delayMs ?? 0;
    if (agreed === null || delayMs === 0) return this.finish(get, agreed, node, nowMs);
    delays.hold(delayMs, nowMs, get.settings, () =>
      this.finish(get, this.exchanges.isClosed ? null : agreed, node, link.nowMs()),
    );
  }

  private finish(
    get: BatchedGet,
    agreed: Uint8Array | null,
    node: ActorAddress,
    nowMs: number,
  ): void {
    const { probe, onEnded } = this.options;
    probe.sometimes('client: a batched get needs a coordinator', agreed === null);
    probe.sometimes('client: a batched get succeeds', agreed !== null);
    if (agreed === null || get.settings.signal?.aborted) return this.leaveToCoordinator(get, nowMs);
    this.pendingCount--;
    onEnded('get', nowMs - get.beganMs, false, NOT_SENT, null);
    get.onDone(agreedResult(agreed.length === 0 ? null : agreed, node, false));
  }

  private leaveToCoordinator(get: BatchedGet, nowMs: number): void {
    const { partition, key, onDone, onFailed } = get;
    const settings = remainingSettings(get, nowMs);
    this.pendingCount--;
    this.options.requests.open(
      new GetRequest(partition, key, 'quorum', settings, onDone, onFailed),
    );
  }
}

function agreedResult(
  record: Uint8Array | null,
  preferred: ActorAddress,
  isCached: boolean,
): GetResult {
  return { record, preferred, isAgreed: true, isCached };
}
